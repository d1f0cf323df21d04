"""Volumes in backups, on a secured cluster of two hosts. The tests run in this order; `pytest -s` shows the screens."""

import json
import subprocess
import sys

import pytest

from mesosctl.errors import ExitCode
from tests.cluster.workload import DATABASE
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

PINNED = {**DATABASE, "id": "/pinned", "constraints": [["hostname", "IS", "h2"]]}
PAIR = {**DATABASE, "id": "/pair", "instances": 2, "constraints": []}


@pytest.fixture(scope="module")
def cluster(empty_cluster):
    cluster, inventory = empty_cluster, empty_cluster.inventory
    for app in (PINNED, PAIR):
        inventory.with_name("app.json").write_text(json.dumps(app))
        cluster.mesosctl("app", "run", str(inventory.with_name("app.json")), "--stable", "0")
    inventory.with_name("passphrase").write_text("correct horse")
    return cluster


def with_file(cluster, command, *options, file="cluster.backup", expect=ExitCode.OK):
    folder = cluster.inventory.parent
    passphrase = ("--passphrase", f"file:{folder / 'passphrase'}")
    done = cluster.mesosctl(command, str(folder / file), *passphrase, "--yes", *options, expect=expect)
    print(f"$ mesosctl {command} {' '.join(options)}\n{done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def list_volumes(cluster, app):
    return cluster.report("volume", "list", app)["volumes"]


def on_volumes(cluster, script):
    """The output of a script in each live volume, with its app."""
    volumes = [volume for volume in cluster.report("volume", "list")["volumes"] if volume["state"] == "live"]
    return sorted(
        (volume["app"], cluster.sh(volume["host"], f"cd '{volume['path']}' && {script}")) for volume in volumes
    )


def test_a_backup_names_the_volumes_that_it_leaves_out(cluster):
    on_volumes(cluster, "echo saved >rows")
    assert "not the volumes of /pair, /pinned" in with_file(cluster, "backup", expect=ExitCode.FAILED)
    assert "not the volumes of /pair:" in with_file(cluster, "backup", "--volume", "pinned", "--no-stop")
    said = with_file(cluster, "backup", "--volumes")
    assert "not the volumes" not in said
    assert said.count("Copied the data of") == 3
    assert {starts for _, starts in on_volumes(cluster, "wc -l <starts")} == {"2\n"}


def test_a_restore_replaces_only_the_live_volumes_that_it_is_asked_to(cluster):
    on_volumes(cluster, "echo newer >rows")
    with_file(cluster, "restore", "--replace-volume", "/pinned")
    assert on_volumes(cluster, "cat rows") == [("/pair", "newer\n"), ("/pair", "newer\n"), ("/pinned", "saved\n")]
    (entry,) = (volume for volume in cluster.report("volume", "list")["volumes"] if volume["state"] == "trashed")
    assert cluster.sh("h2", f"cat {entry['path']}/rows") == "newer\n"


def test_a_restore_brings_back_no_drain(cluster):
    cluster.mesosctl("drain", "h2", "--yes")
    with_file(cluster, "backup", file="drained.backup", expect=ExitCode.FAILED)
    cluster.mesosctl("undrain", "h2")
    eventually(lambda: all(volume["used_by"] for volume in list_volumes(cluster, "/pair")))
    with_file(cluster, "restore", file="drained.backup")
    assert "drained" not in cluster.status_text()
    eventually(lambda: any(volume["used_by"] for volume in list_volumes(cluster, "/pinned")))


def test_a_restore_holds_the_instance_whose_data_it_lacks_until_they_come_from_the_trash(cluster, tmp_path):
    with_file(cluster, "backup", file="bare.backup", expect=ExitCode.FAILED)
    cluster.mesosctl("volume", "purge", "--all", "--yes")
    cluster.mesosctl("app", "destroy", "/pinned", "--yes")
    eventually(lambda: [volume["state"] for volume in list_volumes(cluster, "/pinned")] == ["trashed"])
    assert "/pinned: kept stopped" in with_file(cluster, "restore", file="bare.backup", expect=ExitCode.FAILED)
    assert [app for app, _ in on_volumes(cluster, "true")] == ["/pair", "/pair"]

    (entry,) = (volume["entry"] for volume in list_volumes(cluster, "/pinned"))
    refusal = cluster.mesosctl("volume", "restore", "/pinned", "--yes", expect=ExitCode.REFUSED).stderr
    assert f"volume export {entry} FILE" in refusal
    cluster.mesosctl("volume", "export", entry, str(tmp_path / "data.tar"), "--yes")
    cluster.mesosctl("volume", "import", "/pinned", str(tmp_path / "data.tar"), "--yes")
    assert ("/pinned", "saved\n") in on_volumes(cluster, "cat rows")
    eventually(lambda: any(volume["used_by"] for volume in list_volumes(cluster, "/pinned")))


def test_a_power_cut_during_a_transfer_leaves_no_copy_and_the_app_starts_again(cluster):
    def traces():
        return cluster.sh("h2", "find /var/lib/mesos /etc/tmpfiles.d -name 'mesosctl-copy-*'").split()

    def starts():
        return int(cluster.sh("h2", f"wc -l <'{path}/starts'"))

    (path,) = (volume["path"] for volume in list_volumes(cluster, "/pinned") if not volume["entry"])
    cluster.sh("h2", f"head -c 50M /dev/urandom >'{path}/table'")
    before = starts()

    command = [sys.executable, "-m", "mesosctl", "volume", "export", "/pinned", "-", "--yes"]
    with subprocess.Popen(command, env=cluster.environment(), stdout=subprocess.PIPE) as export:
        try:
            eventually(lambda: starts() == before + 1)  # nobody reads the export, so it cannot end
            assert len(traces()) == 2
            cluster.lab.stop("h2")
        finally:
            export.kill()

    cluster.lab.start("h2")
    eventually(lambda: starts() == before + 2)
    assert not traces()
    cluster.sh("h2", f"rm '{path}/table'")


def test_volumes_of_a_lost_host_are_filled_elsewhere_once_their_app_may_run_there(cluster):
    cluster.lab.stop("h2")
    cluster.mesosctl("remove", "h2", "--force", "--yes")
    cluster.mesosctl("app", "destroy", "/pair", "--yes")
    eventually(lambda: not on_volumes(cluster, "true"))
    assert "/pinned: no agent can take" in with_file(cluster, "restore", expect=ExitCode.FAILED)
    assert "was interrupted" in with_file(cluster, "backup", expect=ExitCode.REFUSED)
    print(cluster.mesosctl("app", "update", "/pinned", "constraints=[]", "--no-wait", "--no-rollback").stdout)
    with_file(cluster, "restore")
    assert [rows for _, rows in on_volumes(cluster, "cat rows")] == ["saved\n"] * 3
    assert {starts for _, starts in on_volumes(cluster, "wc -l <starts")} == {"2\n"}
    assert "will be filled" not in with_file(cluster, "restore", "--accept", "lost-apps", "--dry-run", expect=2)
