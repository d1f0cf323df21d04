"""Volumes as tar streams, with a real Marathon, master, agent, sshd and GNU tar."""

import hashlib
import io
import json
import os
import re
import signal
import stat
import subprocess
import tarfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.inspection.doctor import volume_findings
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.operations.storage import volume_file
from mesosctl.operations.storage.volume_data import copy_volume, fill_volume
from tests.integration.resident_app import FLAGS
from tests.integration.sshd import SSHD
from tests.integration.volume_store import Store, described, plant, store_in

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server")


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """Its app /idle has two volumes and no task."""
    with store_in(tmp_path_factory.mktemp("store")) as store:
        store.deploy("/idle", instances=2)
        store.marathon.change("PUT", "/v2/apps/idle", {"instances": 0})
        store.marathon.until(lambda: not any(volume.used_by for volume in store.volumes("/idle")))
        yield store


def member(name: str, kind: bytes = tarfile.REGTYPE, *, target: str = "", mode: int = 0o644) -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.type, info.linkname, info.mode = kind, target, mode
    return info


def tar_of(*members: tarfile.TarInfo) -> bytes:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for info in members:
            archive.addfile(info)
    return file.getvalue()


def test_a_copy_is_exact_and_what_it_replaces_is_in_the_trash(store: Store) -> None:
    source, target = store.volumes("/idle")
    plant(Path(source.path))
    before = described(Path(target.path))
    assert copy_volume(store.context, source, target) < 2**20
    assert described(Path(target.path)) == described(Path(source.path))
    assert described(store.trash()[-1]) == before


def test_without_a_trash_a_copy_is_exact_and_what_it_replaces_is_set_aside(store: Store) -> None:
    source, target = store.volumes("/idle")
    Path(target.path, "previous").touch()
    before = described(Path(target.path))
    context = store.context.with_cluster(replace(store.context.cluster, distribution="preinstalled"))
    with pytest.raises(MesosctlError, match="cannot be filled"):
        fill_volume(context, target, [tar_of(member("half"), member("../escaped"))])
    copy_volume(context, source, target)
    assert described(Path(target.path)) == described(Path(source.path))
    assert list(map(described, store.inventory.parent.glob("agent/volumes/previous/*/*/*"))) == [before]


def test_an_untrusted_stream_writes_nothing_outside_its_volume(store: Store, tmp_path: Path) -> None:
    volume = store.volumes("/idle")[1]
    before = described(Path(volume.path))
    (tmp_path / "secret").write_text("x")
    for members in (
        [member("../escaped")],
        [member("door", tarfile.SYMTYPE, target=str(tmp_path)), member("door/escaped")],
        [member("alias", tarfile.LNKTYPE, target=str(tmp_path / "secret"))],
    ):
        with pytest.raises(MesosctlError, match="cannot be filled"):
            fill_volume(store.context, volume, [tar_of(*members)])
    assert described(Path(volume.path)) == before
    assert [path.name for path in tmp_path.iterdir()] == ["secret"]
    assert not list(store.inventory.parent.glob("agent/volumes/trash/*.receiving"))


def test_an_untrusted_stream_creates_no_device_and_no_privileged_program(store: Store) -> None:
    volume = store.volumes("/idle")[1]
    stream = tar_of(member("null", tarfile.CHRTYPE), member("program", mode=0o6755))
    assert fill_volume(store.context, volume, [stream]) == 2
    modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in Path(volume.path).iterdir()}
    assert modes == {"program": 0o755}


def test_an_export_fills_an_app_that_has_never_run(store: Store, tmp_path: Path) -> None:
    file = tmp_path / "db.tar"
    store.deploy("/db")
    task, (volume,) = store.task("/db"), store.volumes("/db")
    store.marathon.until(Path(volume.path, "seen").read_text)
    plant(Path(volume.path))
    before = described(Path(volume.path))
    exported = store.run(f"export /db {file} -y")
    assert [pause["local_copy"] for pause in exported["pauses"]] == [True]
    assert exported["sha256"] == hashlib.sha256(file.read_bytes()).hexdigest()
    assert store.task("/db") != task
    listing = subprocess.run(["tar", "-tf", file], capture_output=True, check=True)
    assert (b"./rows" in listing.stdout, listing.stderr) == (True, b"")

    store.deploy("/copy", instances=0)
    assert store.run(f"import /copy {file} -y")["verified"]
    assert described(Path(store.volumes("/copy")[0].path)) == before
    assert not store.marathon.running("/copy")
    store.marathon.change("PUT", "/v2/apps/copy", {"instances": 1})
    tasks = [task, store.task("/copy")]
    store.marathon.until(lambda: Path(store.volumes("/copy")[0].path, "seen").read_text().split() == tasks)


@pytest.mark.parametrize(("fields", "is_killed"), [({}, False), ({"taskKillGracePeriodSeconds": 1}, True)])
def test_an_export_waits_for_a_slow_save_or_reports_the_kill(
    store: Store, tmp_path: Path, fields: dict[str, int], is_killed: bool
) -> None:
    app, file = f"/saver{len(fields)}", tmp_path / "saver.tar"
    store.deploy(app, cmd="trap 'sleep 4; touch data/saved; exit' TERM; touch data/seen; sleep 1000 & wait", **fields)
    store.marathon.until(Path(store.volumes(app)[0].path, "seen").exists)

    output, errors = store.start(f"export {app} {file} -y -o json").communicate(timeout=120)
    with tarfile.open(file) as archive:
        assert ("./saved" in archive.getnames()) is not is_killed
    assert [pause["killed"] for pause in json.loads(output)["pauses"]] == [is_killed]
    assert (b"did not stop within its grace period of 1 s, and was killed" in errors) is is_killed
    store.marathon.change("PUT", f"/v2/apps{app}", {"instances": 0})


def test_an_import_that_is_cut_off_changes_nothing_and_the_app_runs_again(store: Store) -> None:
    store.deploy("/cut")
    task, (volume,) = store.task("/cut"), store.volumes("/cut")
    truncated = volume_file.HEADER + tar_of(member("half"))
    assert "truncated" in store.run("import /cut - -y", ExitCode.FAILED, truncated)["error"]["message"]
    assert store.task("/cut") != task
    assert not Path(volume.path, "half").exists()


@pytest.mark.parametrize(
    ("end", "code"),
    [("pipe", ExitCode.FAILED), ("SIGINT", ExitCode.INTERRUPTED), pytest.param("SIGTERM", 130, marks=pytest.mark.slow)],
)
def test_the_app_runs_again_however_an_export_ends(store: Store, end: str, code: ExitCode) -> None:
    app = f"/{end.lower()}"
    store.deploy(app)
    task = store.task(app)
    Path(store.volumes(app)[0].path, "rows").write_bytes(bytes(2**21))  # more than a pipe holds
    line = f"export {app} - -y --no-local-copy"
    with store.start(line, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as export:
        assert export.stdout.read(len(volume_file.HEADER)) == volume_file.HEADER
        assert not store.marathon.running(app)
        if end == "pipe":
            export.stdout.close()
        else:
            export.send_signal(signal.Signals[end])
        try:
            _, errors = export.communicate(timeout=120)
        finally:
            export.kill()
        assert export.returncode == code, errors
    assert not any(instance["heldFor"] for instance in store.marathon.get("/v2/volumes").json["instances"])
    assert store.task(app) != task


def orphan_all_volumes(store: Store) -> None:
    """As when Marathon's framework has timed out: it exits, and its next process registers with a new id."""
    with store.context.apis() as apis:
        apis.master().tear_down(apis.marathon.framework_id())
    store.marathon.wait()
    store.marathon.start(*FLAGS)
    store.marathon.until(lambda: store.marathon.get("/v2/info").json["frameworkId"])


def examine_volumes(store: Store) -> volume_findings.VolumeFindings:
    facts = {"h1": replace(make_typical_facts("debian"), mesos=MesosFacts(volume_paths=("some",)))}
    return volume_findings.examine_volumes(store.context.cluster, facts, ClusterStatus(hosts=()))


def orphans_by_doctor(store: Store) -> tuple[list[str], list[str]]:
    """The apps whose orphaned volumes are causes, and those that are warnings."""
    found = examine_volumes(store)
    return [volume.app for volume in found.still_needed], [volume.app for volume in found.left_over]


def test_doctor_warns_while_a_volume_is_larger_than_its_size(store: Store) -> None:
    volume = store.volumes("/idle")[0]
    ballast = Path(volume.path, "ballast")
    ballast.write_bytes(os.urandom(int(volume.megabytes + 1) * 2**20))
    (warning,) = store.marathon.until(lambda: examine_volumes(store).list_warnings())
    assert (warning.id, warning.hosts) == ("volume-size", ("h1",))
    assert "of /idle" in warning.text

    ballast.unlink()
    assert volume.id not in {large.id for large in examine_volumes(store).over_size}


@pytest.mark.slow
def test_an_export_and_an_import_recover_orphaned_volumes(store: Store, tmp_path: Path) -> None:
    """This must be the module's last test: it orphans the volumes of the others too."""
    for app in ("/kept", "/again"):
        store.deploy(app, cpus=0.01)
        store.task(app)
    orphans = {app: store.volumes(app)[0] for app in ("/kept", "/again")}
    store.marathon.until(lambda: all(Path(volume.path, "seen").exists() for volume in orphans.values()))
    assert orphans_by_doctor(store) == ([], [])

    orphan_all_volumes(store)
    store.marathon.until(lambda: not any(volume.used_by for app in orphans for volume in store.volumes(app)))
    assert set(orphans) <= set(orphans_by_doctor(store)[0])
    for app in orphans:
        store.run(f"export {app} {tmp_path}{app}.tar -y")
    refusal = store.run(f"import /kept {tmp_path}/kept.tar -y", ExitCode.REFUSED)
    assert re.search(r"app scale -i \S+ /kept 0", refusal["error"]["fix"])

    # One app keeps its definition, and the other is destroyed and applied again.
    store.marathon.change("PUT", "/v2/apps/kept", {"instances": 0})
    store.marathon.change("DELETE", "/v2/apps/again")
    store.marathon.until_deployed()
    store.deploy("/again", cpus=0.01, instances=0)
    for app, orphan in orphans.items():
        (first_task,) = Path(orphan.path, "seen").read_text().split()
        (filled,) = store.run(f"import {app} {tmp_path}{app}.tar -y")["volumes"]
        store.marathon.change("PUT", f"/v2/apps{app}", {"instances": 1})
        seen, expected = Path(filled["path"], "seen"), [first_task, store.task(app)]
        store.marathon.until(lambda seen=seen, expected=expected: seen.read_text().split() == expected)
        assert Path(orphan.path, "seen").read_text().split() == [first_task]

    awaited, left_over = orphans_by_doctor(store)
    assert set(orphans).isdisjoint(awaited)
    assert set(orphans) <= set(left_over)
    (exported,) = store.run(f"export /kept {tmp_path}/new.tar -y")["volumes"]
    assert exported["id"] != orphans["/kept"].id
