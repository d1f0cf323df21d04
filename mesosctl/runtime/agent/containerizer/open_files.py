"""Chooses the limit of open files for Docker containers.

A container inherits this limit from containerd, whose unit allows only 1024 files since version 2. Where containerd
passes on less than the agent's own limit, containers get the agent's limit, as far as the host permits.
"""

from __future__ import annotations

import functools
import json
import os
import re
import resource
import socket
import struct
import subprocess
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.process.processes import read_processes

PROC = Path("/proc")
_DAEMON_JSON = "/etc/docker/daemon.json"
_PID_FILE = Path("/run/docker.pid")
_INIT_PID = 1
_KERNEL_SOFT_LIMIT = 1024
_CAP_SYS_RESOURCE = 1 << 24
_HOST_UID_MAP = ["0", "0", "4294967295"]
_ANSWER_SECONDS = 5.0
_PEER_CREDENTIALS = struct.Struct("3i")


def choose_open_files_limit(engine_socket: str) -> tuple[int, int] | None:
    """Return the soft and hard limit for a new container, or None to leave them to the engine. The call blocks."""
    try:
        dockerd = _find_dockerd(engine_socket)
        return None if has_default_limit(dockerd) else compute_limit(_find_containerd(dockerd))
    except (OSError, ValueError):
        # The engine's processes cannot be examined, for example because they run in a virtual machine. A guessed limit
        # could keep the container from starting.
        return None


def compute_limit(containerd: int) -> tuple[int, int] | None:
    """Return the limits for containers of the process `containerd`, or None if they inherit enough."""
    desired, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    soft, hard = _read_inherited_limit(containerd)
    if desired > hard and not _may_raise_hard_limit(containerd):
        desired = hard
    # The hard limit is never lowered, because Java and Go programs raise their soft limit to it.
    return (desired, max(desired, hard)) if desired > soft else None


def has_default_limit(dockerd: int) -> bool:
    """Return whether the engine's command line or configuration file sets the containers' limit."""
    arguments = _read_process_file(dockerd, "cmdline")
    if re.search("--default-ulimit[=\0]nofile=", arguments):
        return True

    config = re.search("--config-file[=\0]([^\0]+)", arguments)
    try:
        return "nofile" in json.loads(Path(config[1] if config else _DAEMON_JSON).read_bytes())["default-ulimits"]
    except (OSError, ValueError, KeyError, TypeError):
        return False


def _find_dockerd(engine_socket: str) -> int:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(_ANSWER_SECONDS)
        connection.connect(engine_socket.removeprefix("unix://"))
        credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _PEER_CREDENTIALS.size)
    listener: int = _PEER_CREDENTIALS.unpack(credentials)[0]

    # With socket activation, it is systemd that has opened the socket.
    pid = int(_PID_FILE.read_text()) if listener == _INIT_PID else listener
    if not _is_program(pid, "dockerd"):
        raise ProcessLookupError("dockerd")
    return pid


def _find_containerd(dockerd: int) -> int:
    """Return the pid of the containerd that dockerd has started for itself, or else of the host's containerd."""
    processes = list(read_processes())
    for parent in (dockerd, _INIT_PID):
        for process in processes:
            if process.parent == parent and _is_program(process.pid, "containerd"):
                return process.pid
    raise ProcessLookupError("containerd")


def _read_inherited_limit(pid: int) -> tuple[int, int]:
    """Return the soft and hard limit that the children of a Go program inherit.

    Go raises a program's own soft limit to the hard limit, or in newer versions to one less. Children get the original
    soft limit back, which /proc no longer shows.
    """
    soft, hard = map(int, _read_process_file(pid, "limits").partition("Max open files")[2].split()[:2])
    unit = re.search(r"/([^/\n]*(?:containerd|docker)[^/\n]*\.service)$", _read_process_file(pid, "cgroup"), re.M)
    if unit:
        with suppress(OSError, ValueError, subprocess.SubprocessError):
            return min(soft, _ask_systemd_for_soft_limit(unit[1], pid) or hard), hard
    return (_KERNEL_SOFT_LIMIT if soft == hard - 1 else soft), hard


@functools.lru_cache(maxsize=1)
def _ask_systemd_for_soft_limit(unit: str, _pid: int) -> int | None:
    """Return a unit's soft limit, or None if it has none. The pid makes the cached answer expire with the process."""
    command = ["systemctl", "show", "--property=LimitNOFILESoft", "--value", unit]
    value = subprocess.run(command, capture_output=True, text=True, check=True, timeout=_ANSWER_SECONDS).stdout.strip()
    return None if value == "infinity" else int(value)


def _may_raise_hard_limit(pid: int) -> bool:
    """Return whether a process has CAP_SYS_RESOURCE. Inside a user namespace, as in LXC, that does not count."""
    capabilities = int(_read_process_file(pid, "status").partition("CapEff:")[2].partition("\n")[0], 16)
    return bool(capabilities & _CAP_SYS_RESOURCE) and _read_process_file(pid, "uid_map").split() == _HOST_UID_MAP


def _is_program(pid: int, name: str) -> bool:
    try:
        return _read_process_file(pid, "comm").strip() == name
    except OSError:
        return False


def _read_process_file(pid: int, name: str) -> str:
    return os.fsdecode((PROC / str(pid) / name).read_bytes())
