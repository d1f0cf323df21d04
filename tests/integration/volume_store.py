"""A cluster of one host on loopback, with a real Marathon, master, agent and sshd, and files for its volumes."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from mesosctl.clients.trash import StoredVolume
from mesosctl.engine.limit import Limit
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.context import ClusterWriter
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.integration.marathon import Marathon, alone, site
from tests.integration.resident_app import DATABASE, FLAGS
from tests.integration.sshd import Sshd, make_key


@dataclass
class Store:
    marathon: Marathon
    inventory: Path
    context: ClusterWriter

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


@contextmanager
def store_in(folder: Path) -> Iterator[Store]:
    """The agent's work directory is `agent` in the folder."""
    key = make_key(folder / "key")
    sshd = Sshd(folder / "sshd", key)
    try:
        with (
            site(folder, "--volume_retention=7days") as programs,
            alone(folder, programs, *FLAGS, "--volume_grace_period=60000") as marathon,
        ):
            host = {"address": "127.0.0.1", "roles": ["zookeeper", "master", "marathon", "agent"]}
            document = {
                "name": "store",
                "ssh": {"port": sshd.port, "key": str(key)},
                "hosts": {"h1": {**host, "host_keys": [sshd.public_key]}},
                "mesos": {"master": {"port": programs.master_port}, "agent": {"port": programs.agent_port}},
                "marathon": {"port": marathon.port},
            }
            inventory = folder / "inventory.yaml"
            inventory.write_text(format_open_inventory(document))
            cluster = load_inventory(inventory)
            limit = Limit(hosts=cluster.hosts, stages=None)
            yield Store(marathon, inventory, ClusterWriter(cluster=cluster, limit=limit))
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
