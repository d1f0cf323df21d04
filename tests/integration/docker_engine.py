"""A tiny image for tests, made of programs of this host: no registry is needed."""

import io
import os
import re
import shutil
import signal
import subprocess
import tarfile
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from mesosctl.lab.image import remove_build_folder
from tests.helpers.waiting import wait_until_started

IMAGE = f"mesosctl-test-tiny-{os.getpid()}:latest"
PROGRAMS = ("sh", "cat", "sleep", "env", "head", "tail", "ls", "id", "touch")

BRIDGE = f"tests{os.getpid()}"


@contextmanager
def engine(folder: Path) -> Iterator[None]:
    """The machine's Docker engine; where none answers, one of our own for docker and agents, gone with the block.

    Labs that come and go meanwhile are not on it, for its socket is another, and their engine, which removes docker0,
    leaves its bridge alone. It publishes ports by proxies: the rules of the firewall, and so of labs, stay as they are.
    """
    if _answers():
        yield
    else:
        with own_engine(folder):
            yield


class OwnEngine:
    """An engine whose root is `folder/data`. It can be stopped and started again."""

    def __init__(self, folder: Path, options: Iterable[str]) -> None:
        self.socket = folder / "socket"
        # containerd's sockets are in this folder. Below a test's own folder, their paths can be too long for sockets.
        self.exec_root = Path(tempfile.mkdtemp(prefix="engine-", dir="/run"))
        self._log = folder / "log"
        self._command = [
            *("dockerd", f"--host=unix://{self.socket}", "--iptables=false", "--ip6tables=false", f"--bridge={BRIDGE}"),
            *(f"--data-root={folder / 'data'}", f"--exec-root={self.exec_root}", f"--pidfile={folder / 'pid'}"),
            *options,
        ]
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        if self._process is None:
            with self._log.open("ab") as log:
                self._process = subprocess.Popen(self._command, stdout=log, stderr=log)
            wait_until_started(self._process, _answers, self._log.read_text)

    def stop(self) -> None:
        if self._process:
            self._process.terminate()
            self._process.wait()
            self._process = None

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Its socket accepts connections and nothing answers, as while systemd starts an engine."""
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)


@contextmanager
def own_engine(folder: Path, *options: str) -> Iterator[OwnEngine]:
    own = OwnEngine(folder, options)
    with own_bridge(), pytest.MonkeyPatch.context() as environment:
        environment.setenv("DOCKER_HOST", f"unix://{own.socket}")
        environment.setenv("MESOS_DOCKER_SOCKET", str(own.socket))
        try:
            own.start()
            yield own
        finally:
            own.stop()
            remove_build_folder(folder)
            remove_build_folder(own.exec_root)


@contextmanager
def own_bridge() -> Iterator[None]:
    subprocess.run(["ip", "link", "add", BRIDGE, "type", "bridge"], check=True)
    try:
        subprocess.run(["ip", "address", "add", "172.31.250.1/24", "dev", BRIDGE], check=True)
        subprocess.run(["ip", "link", "set", BRIDGE, "up"], check=True)
        yield
    finally:
        subprocess.run(["ip", "link", "delete", BRIDGE], check=True)


def _answers() -> bool:
    return subprocess.run(["docker", "info"], capture_output=True, check=False).returncode == 0


def make_image(name: str = IMAGE, *changes: str, programs: Iterable[str] = PROGRAMS) -> None:
    """`changes` are instructions of a Dockerfile, e.g. `ENTRYPOINT ["sh"]`."""
    options = [part for change in changes for part in ("--change", change)]
    subprocess.run(
        ["docker", "import", *options, "-", name], input=root_file_system(programs), check=True, capture_output=True
    )


def root_file_system(programs: Iterable[str]) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        libraries: set[str] = set()
        for program in programs:
            path = shutil.which(program)
            assert path is not None
            tar.add(Path(path).resolve(), f"bin/{program}")
            printed = subprocess.run(["ldd", path], capture_output=True, text=True, check=False).stdout
            libraries |= set(re.findall(r"(/\S+)", printed))
        for library in sorted(libraries):
            tar.add(Path(library).resolve(), library.lstrip("/"))
        for folder in ("tmp", "etc"):
            entry = tarfile.TarInfo(folder)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o777
            tar.addfile(entry)
    return archive.getvalue()
