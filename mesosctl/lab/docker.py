"""Finds or starts the Docker engine for labs, which are throw-away hosts that run as containers on this machine.

If the machine already runs an engine, labs use it. Otherwise mesosctl starts a private `dockerd`, called "our own
engine" here, and stops it when the last lab is removed. That engine has its own data directory, socket and PID file.
`DockerEngine` runs the `docker` command against either engine.
"""

import io
import os
import shutil
import signal
import subprocess
import tarfile
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.lab.state import MACHINE_STATE, Progress
from mesosctl.shared.trees import delete_tree
from mesosctl.support.polling import wait_until


class DockerError(MesosctlError):
    """A docker command failed. The message is the last line of its error output."""


@dataclass(frozen=True, slots=True)
class DockerEngine:
    """A Docker engine. `socket` is its address (`unix:///…`), or None for the default."""

    socket: str | None = None

    def command(self, *arguments: str) -> list[str]:
        """Return the full command line of `docker ARGUMENTS…` for this engine."""
        return ["docker", *(["--host", self.socket] if self.socket else []), *arguments]

    def run(self, *arguments: str, stdin: bytes | None = None, timeout: float = 120) -> str:
        """Run a docker command, and return its standard output without trailing newlines.

        Raises DockerError if it fails, or takes longer than `timeout` seconds.
        """
        try:
            result = subprocess.run(self.command(*arguments), input=stdin, capture_output=True, timeout=timeout)
        except subprocess.TimeoutExpired as error:
            raise DockerError(
                f"no answer within {timeout:.0f} s",
                where=f"docker {arguments[0]}",
                fix="check whether the Docker engine still works: docker info",
            ) from error

        if result.returncode:
            lines = result.stderr.decode(errors="replace").strip().splitlines()
            raise DockerError(lines[-1] if lines else "failed", where=f"docker {arguments[0]}")
        return result.stdout.decode(errors="replace").rstrip("\n")

    def make_cpu_share_options(self) -> list[str]:
        """Return the docker options that give a container as much CPU time as two ordinary processes get.

        By default all containers share Docker's control group, and that whole group gets only as much CPU time as one
        process. A lab would then stall on a busy machine. So the options put each container directly under the root
        group.

        The list is empty if Docker uses systemd to manage its control groups. Docker then does not accept `/` as the
        parent group. The options are not needed either, because systemd puts the machine's other processes into groups
        too.
        """
        if self.run("info", "--format", "{{.CgroupDriver}}") != "cgroupfs":
            return []
        return ["--cgroup-parent=/", f"--cpu-shares={2 * PROCESS_SHARES}"]

    def is_responding(self) -> bool:
        """Return whether the engine answers `docker info`."""
        result = subprocess.run(self.command("info"), capture_output=True)
        return result.returncode == 0

    def exec(
        self, container: str, argv: Sequence[str], *, stdin: bytes | None = None, timeout: float = 600
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a program as root in a running container, and return the completed process even if it failed."""
        options = ["--interactive"] if stdin is not None else []
        command = self.command("exec", *options, container, *argv)
        return subprocess.run(command, input=stdin, capture_output=True, timeout=timeout)


def make_tar_archive(files: Mapping[str, bytes]) -> bytes:
    """Return a tar archive for `docker cp` or `docker build`. `files` maps each path to the file's content."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for path, content in files.items():
            member = tarfile.TarInfo(path.lstrip("/"))
            member.size = len(content)
            member.mode = 0o644
            tar.addfile(member, io.BytesIO(content))
    return packed.getvalue()


DATA_DIR = MACHINE_STATE / "docker"
RUN_DIR = Path("/run/mesosctl-lab")
SOCKET = RUN_DIR / "docker.sock"
PID_FILE = RUN_DIR / "docker.pid"
OWN_ENGINE = DockerEngine(f"unix://{SOCKET}")

INSTALL_COMMAND = "apt-get install docker.io mmdebstrap debian-archive-keyring"
PROCESS_SHARES = 1024
"""The CPU shares that the kernel gives to a single process in the root control group."""
START_TIMEOUT = 60.0
"""How many seconds to wait for our own engine to start or to stop."""


def require_root_and_docker() -> None:
    """Raise RefusedError unless this process runs as root and the `docker` command is installed."""
    if os.geteuid() != 0:
        raise RefusedError("a lab needs root", fix="run it with sudo")
    if not shutil.which("docker"):
        raise RefusedError("a lab needs a Docker engine, and docker is not installed", fix=INSTALL_COMMAND)


def find_running_engine() -> DockerEngine | None:
    """Return the engine that the labs use, or None if no engine is running yet.

    Our own engine is preferred. That engine may be stopped but still have labs, for example after a reboot, and is then
    started again. If our own engine is not in use, the machine's default engine is returned. Raises RefusedError if
    this machine cannot host a lab at all.
    """
    require_root_and_docker()
    if SOCKET.exists() and OWN_ENGINE.is_responding():
        return OWN_ENGINE
    if _has_labs():
        return _start_own_engine(lambda text: None)
    default = DockerEngine()
    return default if default.is_responding() else None


def ensure_engine(progress: Progress) -> DockerEngine:
    """Return the running engine, or start our own engine. Raises RefusedError if neither is possible."""
    return find_running_engine() or _start_own_engine(progress)


def stop_own_engine() -> None:
    """Stop our own engine, and wait until it has exited. Its images are kept for the next lab."""
    os.kill(int(PID_FILE.read_text()), signal.SIGTERM)
    wait_until(lambda: not PID_FILE.exists(), timeout=START_TIMEOUT, interval=0.1)


def _has_labs() -> bool:
    """Return whether our own engine has containers in its data directory. The engine need not be running."""
    containers = DATA_DIR / "containers"
    return containers.is_dir() and any(containers.iterdir())


def _start_own_engine(progress: Progress) -> DockerEngine:
    """Start our own engine in the background, and return it once it responds.

    Raises RefusedError if dockerd or control groups are missing, or if dockerd exits or does not respond in time.
    """
    dockerd = shutil.which("dockerd")
    if not dockerd:
        raise RefusedError("a lab needs a Docker engine, and dockerd is not installed", fix=INSTALL_COMMAND)
    if not Path("/sys/fs/cgroup").is_dir() or not any(Path("/sys/fs/cgroup").iterdir()):
        raise RefusedError("a Docker engine needs control groups, and none are mounted at /sys/fs/cgroup")

    progress("starting a Docker engine for the lab")
    for folder in (DATA_DIR, RUN_DIR):
        folder.mkdir(parents=True, exist_ok=True)
    if not _has_labs():
        # dockerd 20.10 panics at its start if it was killed while it created or removed a network. Deleting its stored
        # networks cures that, and is safe whenever no lab needs the networks.
        with suppress(OSError):
            delete_tree(DATA_DIR / "network")

    log = MACHINE_STATE / "dockerd.log"
    command = [
        dockerd,
        f"--data-root={DATA_DIR}",
        f"--exec-root={RUN_DIR}/exec",
        f"--host={OWN_ENGINE.socket}",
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
            if SOCKET.exists() and OWN_ENGINE.is_responding():
                return OWN_ENGINE
            time.sleep(0.2)
    # dockerd runs in its own session, so Ctrl-C does not reach it.
    except BaseException:
        process.terminate()
        raise

    process.terminate()
    lines = log.read_text(errors="replace").strip().splitlines()
    raise RefusedError(
        f"the Docker engine does not start on this machine: {lines[-1] if lines else 'no reason was given'}",
        fix=f"its log is {log}",
    )
