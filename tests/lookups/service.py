"""The names service without a Marathon, at port 53 of a private network."""

import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.helpers.waiting import eventually
from tests.lookups.network import private_network
from tests.lookups.servers import Behaviour, NameServer, serving

RESOLVER, MASTER = "127.0.53.1", "192.0.2.1"


class NamesService:
    def __init__(self, folder: Path, servers: dict[str, NameServer]) -> None:
        self.folder, self.servers = folder, list(servers.values())
        self.host_file, self.task_file = folder / "resolv.conf", folder / "run" / "tasks" / "host.conf"
        self.host_file.write_text("".join(f"nameserver {address}\n" for address in servers))
        settings = {
            "marathons": ["http://127.0.0.1:1"],
            "masters": [MASTER],
            "work_dir": str(folder / "work"),
            "run_dir": str(folder / "run"),
            "address": RESOLVER,
            "vip_network": "127.0.54.0/24",
            "resolv_conf": str(self.host_file),
            "docker_settings": str(folder / "daemon.json"),
            "unbound": shutil.copy("/usr/sbin/unbound", folder),  # AppArmor confines the original to the system's paths
        }
        (folder / "settings.json").write_text(json.dumps(settings))

    def start(self) -> None:
        self.process = subprocess.Popen([sys.executable, "-m", "mesosctl.runtime.names", self.folder / "settings.json"])
        eventually(lambda: self.process.poll() is not None or self._is_serving())
        assert self.process.poll() is None

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(60) == 0

    def _is_serving(self) -> bool:
        return (self.folder / "run" / "status.json").exists() and RESOLVER in self.task_file.read_text()


@contextmanager
def names_service(behaviours: Sequence[Behaviour]) -> Iterator[NamesService]:
    """With a name server of the host for each behaviour."""
    with ExitStack() as stack:
        stack.enter_context(private_network())
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        folder.chmod(0o755)  # unbound reads its configuration again as its own user
        addresses = {f"127.0.0.{11 + number}": behaviour for number, behaviour in enumerate(behaviours)}
        servers = {address: stack.enter_context(serving(address, addresses[address])) for address in addresses}
        service = NamesService(folder, servers)
        service.start()
        stack.callback(service.stop)
        yield service
