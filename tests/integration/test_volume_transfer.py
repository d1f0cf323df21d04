"""Volumes as tar streams, with a real Marathon, master, agent, sshd and GNU tar."""

from __future__ import annotations

import io
import os
import stat
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from mesosctl.clients.trash import StoredVolume
from mesosctl.engine.limit import Limit
from mesosctl.errors import MesosctlError
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.context import Context, Ledger
from mesosctl.operations.volume_data import copy_volume, fill_volume
from tests.integration.marathon import Marathon, alone, site
from tests.integration.sshd import SSHD, Sshd, make_key
from tests.integration.test_marathon_residency import DATABASE, FLAGS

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
            marathon.change("POST", "/v2/apps", {**DATABASE, "id": "/idle", "instances": 2})
            marathon.until_deployed()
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
