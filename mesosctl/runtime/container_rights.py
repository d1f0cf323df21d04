"""Rules that keep an account of the kind `deploy` from becoming root on a host by way of a Docker container.

A `deploy` account may run apps through the cluster's APIs, but is not trusted with the hosts. Marathon applies these
rules before it runs a container for such an account. An agent applies them before it lets the account enter a
container.

It is harmless to be root inside a container only if the container shares nothing with the host except its own sandbox.
The host's network, a persistent volume and fetched files all count as shared. Through them, root could leave a setuid
program or a device where a task on the host can reach it. Files that hold secrets are read-only, so they do not count
as shared.

Authors of apps should not have to think about this. So Marathon marks an app that has a volume as "never root". Each
task of such an app is set to run as a harmless account of the host. A Docker label on the task names the "preferred
user": the app's own `user`, or else the default user of its image. The agent inspects the image, and runs the container
as the preferred user if that is safe.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import PurePosixPath

Parameter = tuple[str, str]
"""An option of `docker run`, as a key and a value."""

STAY_UNPRIVILEGED: Parameter = ("security-opt", "no-new-privileges")
"""The option that keeps a container with an unprivileged user from becoming root, whatever its image contains."""
_PREFERRED_USER_PREFIX = "mesosctl.user="
_HARMLESS_KEYS = frozenset({"cap-drop", "hostname", "init", "label", "read-only", "shm-size", "stop-signal", "workdir"})


def is_harmless(key: str, value: str) -> bool:
    """Check that a parameter of Docker gives a container no further access to its host."""
    return key in _HARMLESS_KEYS or (key, value) == STAY_UNPRIVILEGED


def is_root_inside(has_unprivileged_user: bool, parameters: Iterable[Parameter]) -> bool:
    """Check whether a process of a container is root, or can become root."""
    return not (has_unprivileged_user and STAY_UNPRIVILEGED in parameters)


def stays_in_sandbox(host_path: str) -> bool:
    """Check that the source of a mount is in the task's sandbox. The task's persistent volumes appear there too."""
    path = PurePosixPath(host_path)
    return not path.is_absolute() and ".." not in path.parts


def make_never_root_parameters(user: str | None) -> tuple[Parameter, Parameter]:
    """Return the Docker parameters that mark a container as "never root".

    `user` is the user that the container would prefer to run as. None stands for the default user of its image.
    """
    return STAY_UNPRIVILEGED, ("label", f"{_PREFERRED_USER_PREFIX}{user or ''}")


def find_preferred_user(parameters: Iterable[Parameter]) -> str | None:
    """Return the preferred user of a "never root" container, or None for any other container.

    An empty string stands for the default user of the image.
    """
    labels = [value for key, value in parameters if key == "label" and value.startswith(_PREFERRED_USER_PREFIX)]
    return labels[-1].removeprefix(_PREFERRED_USER_PREFIX) if labels else None
