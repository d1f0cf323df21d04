"""`rollback` finds out what the previous release lacks: features and credentials."""

import json
import subprocess
from pathlib import Path

from mesosctl.distribution import bundled
from mesosctl.engine.scripts import render_script
from mesosctl.model.distribution import Platform
from mesosctl.operations.upgrade import features
from mesosctl.resources.program import read_compact_script

SITE_PACKAGES = "lib/mesosctl/lib/python3.11/site-packages"


def lacked_by(tmp_path: Path, files: dict[str, str]) -> set[str]:
    """What a previous release whose package has these files lacks, compared with this release."""
    current, earlier = (tmp_path / release / SITE_PACKAGES for release in ("current", "earlier"))
    current.parent.mkdir(parents=True)
    current.symlink_to(Path(__file__).parents[3])
    for name, content in files.items():
        file = earlier / "mesosctl" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)
    (tmp_path / "link").symlink_to("earlier")
    (tmp_path / "former").mkdir()
    (tmp_path / "former/paths").touch()
    return told(tmp_path, "lacks")


def told(tmp_path: Path, key: str) -> set[str]:
    variables = {
        "release": f"{tmp_path}/current",
        "former_release": f"{tmp_path}/link",
        "bundled": f"{tmp_path}/current",
        "former_bundled": f"{tmp_path}/link",
        "zookeeper": f"{tmp_path}/none",
        **features.script_variables(),
    }
    program = f'S={tmp_path} n=N; tell() {{ echo "$n $*"; }}\n' + render_script(
        "operations/upgrade/rollback.sh", variables
    )
    lines = subprocess.check_output(["sh", "-c", program], text=True).splitlines()
    return {line.split()[2] for line in lines if line.startswith(f"N {key} ")}


def test_a_release_has_what_it_lists(tmp_path):
    lacked = lacked_by(tmp_path, {features.FEATURE_LIST_PATH: "# trash\njobs  unlike names\ningress_policy\n"})
    assert lacked == features.read_descriptions().keys() - {"jobs", "ingress_policy"}


def test_hosts_get_the_list_with_the_runtime():
    platform = Platform(interpreter="/usr/bin/python3", python=(3, 11), architecture="x86_64", libc="glibc 2.36")
    assert f"{SITE_PACKAGES}/mesosctl/{features.FEATURE_LIST_PATH}" in bundled.collect_entries(platform, {})


def test_credentials_that_were_added_removed_or_changed_are_told_without_their_secrets(tmp_path):
    present = tmp_path / "credentials"
    kept = tmp_path / "former/files" / str(present).replace("/", "%")
    kept.parent.mkdir(parents=True)
    (tmp_path / "former/paths").write_text(f"{present} file - mesos-master\n")

    secrets = {
        kept: {"same": 'a\t",', "removed": "b", "changed": "c"},
        present: {"added": "d", "changed": "e", "same": 'a\t",'},
    }
    for file, of_file in secrets.items():
        entries = [{"principal": principal, "secret": secret} for principal, secret in of_file.items()]
        file.write_text(json.dumps({"credentials": entries}, indent=2))

    assert told(tmp_path, "added") == {"added", "changed"}
    assert told(tmp_path, "withdrawn") == {"removed", "changed"}


def test_marathons_password_is_withdrawn_only_if_it_has_changed(tmp_path):
    present = tmp_path / "credentials.env"
    kept = tmp_path / "former/files" / str(present).replace("/", "%")
    kept.parent.mkdir(parents=True)
    (tmp_path / "former/paths").write_text(f"{present} file - marathon\n")
    kept.write_text("export MARATHON_HTTP_CREDENTIALS='admin:a b:c'\n")

    present.write_text(f"export OTHER=1\n{kept.read_text()}")
    assert told(tmp_path, "withdrawn") == set()
    present.write_text("export MARATHON_HTTP_CREDENTIALS=admin:new\n")
    assert told(tmp_path, "withdrawn") == {"admin"}


def test_a_rollback_restores_other_files_but_not_the_revoked_certificates(tmp_path):
    lines = [f"{tmp_path}/{name} absent - -\n" for name in ("revoked-certificates", "masters")]
    for line in lines:
        Path(line.split()[0]).touch()
    (tmp_path / "former").mkdir()
    (tmp_path / "former/paths").write_text("".join(lines))

    script = read_compact_script("tasks/common/former_version.sh")
    program = f"S={tmp_path} nl='\n'\n{script}former_changed -; printf %s \"$changed\""
    assert subprocess.check_output(["sh", "-c", program], text=True) == lines[1]
