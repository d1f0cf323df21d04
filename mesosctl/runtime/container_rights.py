"""When a Docker container is safe for a `deploy` login: Marathon asks before it runs one, agents before it is entered.

Root in a container is harmless only while the container shares nothing but its own sandbox with the host. With the
host's network, a persistent volume or fetched files it could leave a setuid program or a device where a task on the
host can reach it. Files of secrets are read-only, so they do not count.

So that its author need not think of this, Marathon marks an app with a volume as "never root". Its task names a
harmless account of the host, and has a label with the user that it would rather run as. The agent, which can see the
image, grants that if it is safe.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import PurePosixPath

Parameter = tuple[str, str]

STAY_UNPRIVILEGED: Parameter = ("security-opt", "no-new-privileges")
"""With this and a user, no process of a container is or becomes root, whatever the image."""
_WANTED_USER = "mesosctl.user="
_HARMLESS = frozenset({"cap-drop", "hostname", "init", "label", "read-only", "shm-size", "stop-signal", "workdir"})


def is_harmless(key: str, value: str) -> bool:
    """Check that a parameter of Docker gives a container no further access to its host."""
    return key in _HARMLESS or (key, value) == STAY_UNPRIVILEGED


def is_root_inside(has_unprivileged_user: bool, parameters: Iterable[Parameter]) -> bool:
    """Check whether a process of a container is root, or can become root."""
    return not (has_unprivileged_user and STAY_UNPRIVILEGED in parameters)


def stays_in_sandbox(host_path: str) -> bool:
    """Check that the source of a mount is in the task's sandbox, or in one of its persistent volumes."""
    path = PurePosixPath(host_path)
    return not path.is_absolute() and ".." not in path.parts


def never_root(user: str | None) -> tuple[Parameter, Parameter]:
    """The parameters for a container that wants to run as `user`, or else as its image's."""
    return STAY_UNPRIVILEGED, ("label", f"{_WANTED_USER}{user or ''}")


def wanted_user(parameters: Iterable[Parameter]) -> str | None:
    """The user in the parameters of `never_root`; empty for the image's. None for any other container."""
    labels = [value for key, value in parameters if key == "label" and value.startswith(_WANTED_USER)]
    return labels[-1].removeprefix(_WANTED_USER) if labels else None
