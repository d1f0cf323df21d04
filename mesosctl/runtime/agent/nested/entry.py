"""Builds the command prefix that moves a new process into a running container.

The agent uses this prefix to start a nested container within its parent. The prefix is a chain of shell snippets and
programs of util-linux (`nsenter`, `setpriv`). The chain joins the container's control groups and namespaces, switches
to the container's user, and then executes the actual command. No prefix is needed if the container has neither control
groups nor namespaces of its own.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from mesosctl.runtime.process.user import build_user_arguments

_NAMESPACES = {"mnt": "mount", "pid_for_children": "pid", "ipc": "ipc", "net": "net", "uts": "uts"}
"""Maps the name of each namespace in /proc/PID/ns to the option of nsenter(1) that enters it."""
# A shell program with the arguments `GROUP… -- COMMAND…`. It joins each control group, and then executes the command.
# Writing 0 to a group's file moves the writing process into the group. The file `tasks` of cgroup v1 is preferred,
# because writing to `cgroup.procs` takes a slow, global lock.
_JOIN_CGROUPS = """\
while test "$1" != --; do
    if test -f "$1/tasks"; then echo 0 >"$1/tasks"; else echo 0 >"$1/cgroup.procs"; fi || exit 125
    shift
done
shift
exec "$@\""""
_CHANGE_DIRECTORY = 'cd "$1" && shift && exec "$@"'
"""A shell program with the arguments `DIRECTORY COMMAND…`. It executes the command in that directory."""
_VARIABLE_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_HIDDEN_PREFIX = "MESOS_HELD_"
"""A prefix that hides the container's environment variables while the chain runs as root.

For example, `PATH` is passed as `MESOS_HELD_PATH`.
"""


@dataclass(frozen=True)
class ContainerEntry:
    """How to start a process so that it runs inside a container."""

    command: list[str]
    """The prefix to put before the actual command."""
    environment: dict[str, str]
    """The environment for starting `command`. The last step of `command` restores the container's own variables."""
    is_forking: bool
    """Whether the actual command runs as a child of the started process.

    This happens when `nsenter` enters a PID namespace, because it then forks. Signals must be sent to the child.
    """


def build_entry(
    pid: int, groups: Sequence[str], directory: str, user: str | None, environment: Mapping[str, str]
) -> ContainerEntry | None:
    """Return the command prefix and environment for entering the container of process `pid`.

    `groups` are the directories of the control groups to join. The result is None if there are neither control groups
    nor namespaces to enter. Raises OSError and LookupError.
    """
    namespaces = _find_separate_namespaces(pid)
    if not groups and not namespaces:
        return None

    # Each step of the chain executes the next step. The argument "sh" after a shell program only becomes the shell's
    # `$0`.
    command = ["/bin/sh", "-c", _JOIN_CGROUPS, "sh", *groups, "--"]
    if namespaces:
        command += ["nsenter", *(f"--{option}=/proc/{pid}/ns/{name}" for name, option in namespaces.items()), "--"]
        command += ["/bin/sh", "-c", _CHANGE_DIRECTORY, "sh", directory]
    if user_ids := build_user_arguments(user):
        command += ["setpriv", f"--reuid={user_ids['user']}", f"--regid={user_ids['group']}", "--init-groups", "--"]

    # The steps above run as root, so the container's PATH or LD_PRELOAD must not take effect until the user has
    # changed. The variables are therefore passed with `_HIDDEN_PREFIX`, and a last shell gives them their real names
    # back.
    names = [*filter(_VARIABLE_NAME.fullmatch, environment)]
    renamed_variables = {f"{_HIDDEN_PREFIX}{name}": environment[name] for name in names}
    restore_script = "".join(
        f'export {name}="${_HIDDEN_PREFIX}{name}"; unset {_HIDDEN_PREFIX}{name}; ' for name in names
    )
    command += ["/bin/sh", "-c", f'{restore_script}exec "$@"', "sh"]
    return ContainerEntry(
        command=command,
        environment={"PATH": os.environ.get("PATH", os.defpath), **renamed_variables},
        is_forking="pid_for_children" in namespaces,
    )


def _find_separate_namespaces(pid: int) -> dict[str, str]:
    """Return the entries of `_NAMESPACES` for the namespaces that process `pid` does not share with the agent."""

    def is_separate(name: str) -> bool:
        return os.readlink(f"/proc/{pid}/ns/{name}") != os.readlink(f"/proc/self/ns/{name}")

    return {name: option for name, option in _NAMESPACES.items() if is_separate(name)}
