"""The Docker engine of the labs: a running one, or else our own for as long as there are labs.

Our own engine keeps its data, socket and process id apart from any other, and is stopped with the last lab.
`DockerEngine` runs the command line client of an engine.
"""

from __future__ import annotations

import io
import os
import shutil
import signal
import subprocess
import tarfile
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.lab.state import MACHINE_STATE, Progress
from mesosctl.support.polling import wait_until


class DockerError(MesosctlError):
    """A docker command failed. Has the last line of its output."""


@dataclass(frozen=True, slots=True)
class DockerEngine:
    """A Docker engine. `socket` is its address (`unix:///…`), or None for the default."""

    socket: str | None = None

    def command(self, *arguments: str) -> list[str]:
        """The full command line of `docker ARGUMENTS…` for this engine."""
        return ["docker", *(["--host", self.socket] if self.socket else []), *arguments]

    def run(self, *arguments: str, stdin: bytes | None = None, timeout: float = 120) -> str:
        """Run a docker command; its standard output without the last newline. Raises DockerError.

        `timeout` is in seconds.
        """
        try:
            done = subprocess.run(self.command(*arguments), input=stdin, capture_output=True, timeout=timeout)
        except subprocess.TimeoutExpired as error:
            raise DockerError(
                f"no answer within {timeout:.0f} s",
                where=f"docker {arguments[0]}",
                fix="check whether the Docker engine still works: docker info",
            ) from error
        if done.returncode:
            lines = done.stderr.decode(errors="replace").strip().splitlines()
            raise DockerError(lines[-1] if lines else "failed", where=f"docker {arguments[0]}")
        return done.stdout.decode(errors="replace").rstrip("\n")

    def share_of_cpu(self) -> list[str]:
        """Options with which a container gets as much CPU time as two processes of this machine.

        Docker's own control group gets as much as one process does, for all containers together: on a busy machine a
        lab stands still. systemd has the machine's processes in groups, too, and Docker's driver for it takes no `/`.
        """
        if self.run("info", "--format", "{{.CgroupDriver}}") != "cgroupfs":
            return []
        return ["--cgroup-parent=/", f"--cpu-shares={2 * PROCESS_SHARES}"]

    def answers(self) -> bool:
        """Whether the engine responds."""
        done = subprocess.run(self.command("info"), capture_output=True)
        return done.returncode == 0

    def exec(
        self, container: str, argv: Sequence[str], *, stdin: bytes | None = None, timeout: float = 600
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a program as root in a running container; the completed process, whatever its exit status."""
        options = ["--interactive"] if stdin is not None else []
        command = self.command("exec", *options, container, *argv)
        return subprocess.run(command, input=stdin, capture_output=True, timeout=timeout)


def archive(files: Mapping[str, bytes]) -> bytes:
    """A tar archive of files by their paths, as `docker cp` and `docker build` take it."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for path, content in files.items():
            member = tarfile.TarInfo(path.lstrip("/"))
            member.size = len(content)
            member.mode = 0o644
            tar.addfile(member, io.BytesIO(content))
    return packed.getvalue()


DATA = MACHINE_STATE / "docker"
RUN = Path("/run/mesosctl-lab")
SOCKET = RUN / "docker.sock"
PID_FILE = RUN / "docker.pid"
OWN = DockerEngine(f"unix://{SOCKET}")

INSTALL = "apt-get install docker.io mmdebstrap debian-archive-keyring"
PROCESS_SHARES = 1024
"""CPU shares of a process outside of all control groups."""
START_TIMEOUT = 60.0
"""Seconds for our own engine to answer, and to stop."""


def require_root_and_docker() -> None:
    """Raises RefusedError."""
    if os.geteuid() != 0:
        raise RefusedError("a lab needs root", fix="run it with sudo")
    if not shutil.which("docker"):
        raise RefusedError("a lab needs a Docker engine, and docker is not installed", fix=INSTALL)


def running_engine() -> DockerEngine | None:
    """The engine that the labs use, or None if there is none yet.

    That is our own while it has labs, restarted if the machine was rebooted; otherwise the one that runs. Raises
    RefusedError if this machine cannot host a lab at all.
    """
    require_root_and_docker()
    if SOCKET.exists() and OWN.answers():
        return OWN
    if _has_labs():
        return _start(lambda text: None)
    default = DockerEngine()
    return default if default.answers() else None


def engine(progress: Progress) -> DockerEngine:
    """The running engine, or a new one of our own. Raises RefusedError if neither is possible."""
    return running_engine() or _start(progress)


def stop_own_engine() -> None:
    """Stop our own engine and wait for its end. Its images stay for the next lab."""
    os.kill(int(PID_FILE.read_text()), signal.SIGTERM)
    wait_until(lambda: not PID_FILE.exists(), timeout=START_TIMEOUT, interval=0.1)


def _has_labs() -> bool:
    """Whether our own engine is stopped but still has containers."""
    containers = DATA / "containers"
    return containers.is_dir() and any(containers.iterdir())


def _start(progress: Progress) -> DockerEngine:
    dockerd = shutil.which("dockerd")
    if not dockerd:
        raise RefusedError("a lab needs a Docker engine, and dockerd is not installed", fix=INSTALL)
    if not Path("/sys/fs/cgroup").is_dir() or not any(Path("/sys/fs/cgroup").iterdir()):
        raise RefusedError("a Docker engine needs control groups, and none are mounted at /sys/fs/cgroup")
    progress("starting a Docker engine for the lab")
    for folder in (DATA, RUN):
        folder.mkdir(parents=True, exist_ok=True)
    if not _has_labs():
        # dockerd 20.10 panics if it was killed while it created or removed a network
        shutil.rmtree(DATA / "network", ignore_errors=True)
    log = MACHINE_STATE / "dockerd.log"
    command = [
        dockerd,
        f"--data-root={DATA}",
        f"--exec-root={RUN}/exec",
        f"--host={OWN.socket}",
        f"--pidfile={PID_FILE}",
        "--bridge=none",
    ]
    with log.open("wb") as output:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
    deadline = time.monotonic() + START_TIMEOUT
    try:
        while process.poll() is None and time.monotonic() < deadline:
            if SOCKET.exists() and OWN.answers():
                return OWN
            time.sleep(0.2)
    except BaseException:  # Ctrl-C does not reach it
        process.terminate()
        raise
    process.terminate()
    lines = log.read_text(errors="replace").strip().splitlines()
    raise RefusedError(
        f"the Docker engine does not start on this machine: {lines[-1] if lines else 'no reason was given'}",
        fix=f"its log is {log}",
    )
