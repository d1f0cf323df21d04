"""Volumes as tar streams, with a real Marathon, master, agent, sshd and GNU tar."""

from __future__ import annotations

import hashlib
import io
import json
import os
import signal
import stat
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from mesosctl.clients.trash import StoredVolume
from mesosctl.engine.limit import Limit
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.facts import assumed
from mesosctl.facts.mesos import MesosFacts
from mesosctl.inspection import orphaned_volumes
from mesosctl.inspection.status import ClusterStatus
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.context import Context, Ledger
from mesosctl.operations.storage import volume_file
from mesosctl.operations.storage.volume_data import copy_volume, fill_volume
from tests.integration.marathon import Marathon, alone, site
from tests.integration.resident_app import DATABASE, FLAGS
from tests.integration.sshd import SSHD, Sshd, make_key

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server")


@dataclass
class Store:
    """A cluster of one host, whose app /idle has two volumes and no task."""

    marathon: Marathon
    inventory: Path
    context: Context

    def volumes(self, app: str) -> list[StoredVolume]:
        with self.context.apis() as apis:
            return [volume for volume in apis.trash().holdings()[0].volumes if volume.app == app]

    def start(self, line: str, **streams: Any) -> subprocess.Popen[bytes]:
        command = [sys.executable, "-m", "mesosctl", "volume", *line.split(), "-i", str(self.inventory)]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **streams)

    def run(self, line: str, code: ExitCode = ExitCode.OK, stdin: bytes = b"") -> Any:
        process = self.start(f"{line} -o json", stdin=subprocess.PIPE)
        output, errors = process.communicate(stdin, timeout=120)
        assert process.returncode == code, errors.decode()
        return json.loads(output)

    def deploy(self, app: str, **fields: Any) -> None:
        self.marathon.change("POST", "/v2/apps", {**DATABASE, "id": app, **fields})
        self.marathon.until_deployed()

    def task(self, app: str) -> str:
        """Wait until the app runs."""
        return str(self.marathon.until(lambda: self.marathon.running(app))[0]["id"])

    def trash(self) -> list[Path]:
        with self.context.apis() as apis:
            return [Path(entry.path) for entry in apis.trash().holdings()[0].trash]


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    folder = tmp_path_factory.mktemp("store")
    key = make_key(folder / "key")
    sshd = Sshd(folder / "sshd", key)
    try:
        with site(folder, "--volume_retention=7days") as programs, alone(folder, programs, *FLAGS) as marathon:
            host = {"address": "127.0.0.1", "roles": ["zookeeper", "master", "marathon", "agent"]}
            document = {
                "name": "store",
                "ssh": {"port": sshd.port, "key": str(key)},
                "hosts": {"h1": {**host, "host_keys": [sshd.public_key]}},
                "mesos": {"master": {"port": programs.master_port}, "agent": {"port": programs.agent_port}},
                "marathon": {"port": marathon.port},
            }
            inventory = folder / "inventory.yaml"
            inventory.write_text(yaml.safe_dump(document))
            cluster = load_inventory(inventory)
            limit = Limit(hosts=cluster.hosts, stages=None)
            store = Store(marathon, inventory, Context(cluster=cluster, limit=limit, ledger=Ledger(writable=True)))
            store.deploy("/idle", instances=2)
            marathon.change("PUT", "/v2/apps/idle", {"instances": 0})
            marathon.until(lambda: not any(volume.used_by for volume in store.volumes("/idle")))
            yield store
    finally:
        sshd.stop()


def plant(volume: Path) -> None:
    """Files of every kind that a copy can get wrong."""
    (volume / "rows").write_bytes(os.urandom(300_000))
    os.chown(volume / "rows", 70, 71)
    os.setxattr(volume / "rows", "user.kind", b"table")
    os.link(volume / "rows", volume / "same rows")
    (volume / "outside").symlink_to("/etc/passwd")
    (volume / os.fsdecode(b"\xff\n" + b"long" * 50)).mkdir(mode=0o700)
    with (volume / "sparse").open("wb") as sparse:
        sparse.seek(2**32)
        sparse.write(b"end")
    os.chown(volume, 70, 71)
    volume.chmod(0o2750)


def described(volume: Path) -> dict[str, tuple[object, ...]]:
    files = {}
    for path in (volume, *volume.iterdir()):
        status = path.lstat()
        facts: tuple[object, ...] = (status.st_mode, status.st_uid, status.st_gid, status.st_nlink, status.st_mtime_ns)
        if path.is_symlink():
            facts += (path.readlink(),)
        elif path.is_file():
            with path.open("rb") as file:
                facts += (status.st_size, status.st_blocks < 2048, file.read(2**19), os.listxattr(path))
        files[str(path.relative_to(volume))] = facts
    return files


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
    assert fill_volume(store.context, volume, [stream]).disarmed == 2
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
    with store.start(f"export {app} - -y", preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as export:
        assert export.stdout.read(len(volume_file.HEADER)) == volume_file.HEADER
        assert not store.marathon.running(app)
        if end == "pipe":
            export.stdout.close()
        else:
            export.send_signal(signal.Signals[end])
            export.stdout.read()
        assert export.wait(120) == code, export.stderr.read()
    assert not any(instance["heldFor"] for instance in store.marathon.get("/v2/volumes").json["instances"])
    assert store.task(app) != task


def orphan_all_volumes(store: Store) -> None:
    """As when Marathon's framework has timed out: it exits, and its next process registers with a new id."""
    with store.context.apis() as apis:
        apis.master().tear_down(apis.marathon.framework_id())
    store.marathon.wait()
    store.marathon.start(*FLAGS)
    store.marathon.until(lambda: store.marathon.get("/v2/info").json["frameworkId"])


def orphans_by_doctor(store: Store) -> tuple[list[str], list[str]]:
    """The apps whose orphaned volumes are causes, and those that are warnings."""
    facts = {"h1": replace(assumed("debian"), mesos=MesosFacts(volume_paths=("some",)))}
    found = orphaned_volumes.find(store.context.cluster, facts, ClusterStatus(hosts=()))
    return [volume.app for volume in found.awaited], [volume.app for volume in found.left_over]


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
    assert "app scale /kept 0" in json.dumps(refusal)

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
