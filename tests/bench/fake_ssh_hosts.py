"""A thousand hosts, played by one process: an SSH server that answers the engine's programs, far away.

Run as a program (`python -m tests.bench.fake_ssh_hosts FOLDER PORT LATENCY RESULT`) it is that server. It runs no
shell: it reads the program that arrives, and prints the facts of a new host, or RESULT for each resource. Half of the
latency is added in each direction, so one round trip takes LATENCY seconds.
"""

import asyncio
import platform
import re
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import asyncssh

from tests.bench.measure import Sample, measure
from tests.bench.targets import inventory
from tests.helpers.ports import free_port

BEGIN = re.compile(r"echo (\w+)-'begin'")
"""What every program prints first."""
NONCE = re.compile(r"^n=(\S+) w=", re.MULTILINE)
STEPS = re.compile(
    r"^(?:if )?(?:put_file|put_directory|home_file|(?:home_)?(?:restore|block)|setting|link|account|packages"
    r"|archive|(?:un)?service|command_)"
    r" (\d+) ",
    re.MULTILINE,
)
FACTS = f"""\
os debian|12|bookworm|
manager apt
init systemd
kernel host 6.1.0 {platform.machine()}
home root /root
group root root
cpus 8
memory 16000000
libc glibc 2.36
python /usr/bin/python3 Python {platform.python_version()}
"""


@dataclass(frozen=True)
class Crowd:
    """How to log in to the hosts. Each has an `address` of the benchmark's targets."""

    port: int
    host_key: str
    key: Path


@contextmanager
def serving(folder: Path, *, latency: float, result: str = "ok") -> Iterator[Crowd]:
    """Run the server, which reports this result for every resource."""
    folder.mkdir()
    for name in ("host_key", "id_ed25519"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", folder / name], check=True)
    port = free_port("")
    command = [sys.executable, "-m", "tests.bench.fake_ssh_hosts", str(folder), str(port), str(latency), result]
    with subprocess.Popen(command, cwd=Path(__file__).parents[2], stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout is not None
            server.stdout.readline()
            yield Crowd(port, (folder / "host_key.pub").read_text().strip(), folder / "id_ed25519")
        finally:
            server.kill()


def sample(folder: Path, hosts: int, *, latency: float, timeout: float) -> Sample:
    """Take so many hosts through the payload. RuntimeError where not all of them got through."""
    with serving(folder, latency=latency) as crowd:
        file, names = folder / "inventory.yaml", [f"h{number}" for number in range(1, hosts + 1)]
        file.write_text(inventory(names, crowd.port, [crowd.host_key] * hosts, crowd.key))
        found = measure(
            [sys.executable, "-m", "tests.bench.client", str(file)],
            folder / "log",
            timeout=timeout,
            env={"MESOSCTL_STATE": str(folder / "state")},
        )
    if found.status != 0:
        raise RuntimeError(f"the crowd: status {found.status}\n{(folder / 'log').read_text()[-2000:]}")
    return found


class FarTransport:
    """A transport whose writes arrive later."""

    def __init__(self, transport: asyncio.Transport, later: Callable[..., object]) -> None:
        self._transport = transport
        self._later = later

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)

    def write(self, data: bytes) -> None:
        self._later(self._transport.write, bytes(data))

    def writelines(self, pieces: Sequence[bytes]) -> None:
        self.write(b"".join(pieces))

    def close(self) -> None:
        self._later(self._transport.close)


class FarProtocol(asyncio.Protocol):
    """Stands before a protocol, and tells it of everything later."""

    def __init__(self, inner: asyncio.Protocol, delay: float) -> None:
        self._inner = inner
        self._delay = delay

    def _later(self, call: Callable[..., object], *arguments: object) -> None:
        asyncio.get_running_loop().call_later(self._delay, call, *arguments)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._inner.connection_made(FarTransport(transport, self._later))  # type: ignore[arg-type]

    def data_received(self, data: bytes) -> None:
        self._later(self._inner.data_received, data)

    def eof_received(self) -> bool:
        self._later(self._inner.eof_received)
        return True

    def connection_lost(self, error: Exception | None) -> None:
        self._later(self._inner.connection_lost, error)


class FarLoop(asyncio.SelectorEventLoop):
    """An event loop whose servers are far away."""

    delay = 0.0

    async def create_server(self, protocol_factory: Any, *args: Any, **kwargs: Any) -> Any:
        return await super().create_server(lambda: FarProtocol(protocol_factory(), self.delay), *args, **kwargs)


async def _answer(result: str, process: asyncssh.SSHServerProcess[str]) -> None:
    while end := await process.stdin.readline():
        program = await process.stdin.readuntil("main </dev/null; exit\n")
        begin, named = BEGIN.match(program), NONCE.search(program)
        assert begin
        assert named
        results = [f"{step} {result}" for step in STEPS.findall(program)]
        lines = FACTS.splitlines() if "tell clock" in program else results
        answer = "".join(f"{named[1]} {line}\n" for line in [*lines, "end"])
        process.stdout.write(f"{begin[1]}-begin\n{answer}{end}")
    process.exit(0)


async def _serve(folder: Path, port: int, result: str) -> None:
    # All hosts share this limit on pending logins. Releases of asyncssh without one ignore it only in a file.
    (folder / "sshd_config").write_text("MaxStartups 1000\n")
    await asyncssh.listen(
        "",
        port,
        server_host_keys=[str(folder / "host_key")],
        authorized_client_keys=str(folder / "id_ed25519.pub"),
        process_factory=partial(_answer, result),
        kex_algs=["curve25519-sha256", "curve25519-sha256@libssh.org"],
        config=[str(folder / "sshd_config")],
        backlog=1000,
        login_timeout=600,
    )
    print("ready", flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    FarLoop.delay = float(sys.argv[3]) / 2
    asyncio.Runner(loop_factory=FarLoop).run(_serve(Path(sys.argv[1]), int(sys.argv[2]), sys.argv[4]))
