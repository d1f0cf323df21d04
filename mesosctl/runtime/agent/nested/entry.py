"""Gets a process into a running container: into its control groups and namespaces.

Programs of util-linux do that, and then run the container's command. A container without control groups and namespaces
of its own needs none of this.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from mesosctl.runtime.process.user import identity

_NAMESPACES = {"mnt": "mount", "pid_for_children": "pid", "ipc": "ipc", "net": "net", "uts": "uts"}
"""By their names in /proc/PID/ns, those of nsenter(1)'s options."""
_JOIN = """\
while test "$1" != --; do
    if test -f "$1/tasks"; then echo 0 >"$1/tasks"; else echo 0 >"$1/cgroup.procs"; fi || exit 125
    shift
done
shift
exec "$@\""""
"""See `spawn._join` for the choice of the file."""
_GO = 'cd "$1" && shift && exec "$@"'
_VARIABLE = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_HELD = "MESOS_HELD_"


@dataclass(frozen=True)
class ContainerEntry:
    command: list[str]
    """Goes before the command to run."""
    environment: dict[str, str]
    """That of `command`, which restores the container's."""
    is_forking: bool
    """Whether the command becomes a child of the started process. Then signals must go to the child."""


def entry(
    pid: int, groups: Sequence[str], directory: str, user: str | None, environment: Mapping[str, str]
) -> ContainerEntry | None:
    """Return how to enter the container of process `pid`, or None if it has nothing to enter.

    `groups`: the directories of its control groups. Raises OSError and LookupError.
    """
    namespaces = _namespaces(pid)
    if not groups and not namespaces:
        return None
    command = ["/bin/sh", "-c", _JOIN, "sh", *groups, "--"]
    if namespaces:
        command += ["nsenter", *(f"--{option}=/proc/{pid}/ns/{name}" for name, option in namespaces.items()), "--"]
        command += ["/bin/sh", "-c", _GO, "sh", directory]
    if ids := identity(user):
        command += ["setpriv", f"--reuid={ids['user']}", f"--regid={ids['group']}", "--init-groups", "--"]
    # All this runs as root: the container's PATH or LD_PRELOAD must not take effect before the user has changed.
    names = [*filter(_VARIABLE.fullmatch, environment)]
    held = {f"{_HELD}{name}": environment[name] for name in names}
    restore = "".join(f'export {name}="${_HELD}{name}"; unset {_HELD}{name}; ' for name in names)
    command += ["/bin/sh", "-c", f'{restore}exec "$@"', "sh"]
    return ContainerEntry(
        command, {"PATH": os.environ.get("PATH", os.defpath), **held}, "pid_for_children" in namespaces
    )


def _namespaces(pid: int) -> dict[str, str]:
    def is_own(name: str) -> bool:
        return os.readlink(f"/proc/{pid}/ns/{name}") != os.readlink(f"/proc/self/ns/{name}")

    return {name: option for name, option in _NAMESPACES.items() if is_own(name)}
