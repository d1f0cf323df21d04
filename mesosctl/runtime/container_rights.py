"""Rules for whether a Docker container is safe to entrust to a `deploy` login.

A `deploy` login is an account of the cluster's APIs that may run apps, but must not become root on a host. Marathon
applies the rules before it runs a container for such an account, and an agent applies them before it lets the account
enter a container.

Root inside a container is harmless only if the container shares nothing with the host except its own sandbox. With the
host's network, a persistent volume or fetched files, root could leave a setuid program or a device where a task on the
host can reach it. Files that hold secrets are read-only, so they do not count as shared.

To spare the author of an app these considerations, Marathon marks an app that has a volume as "never root". The tasks
of such an app name a harmless account of the host as their user, and carry a Docker label with the user that the app
would prefer. The agent, which can inspect the image, switches to the preferred user if that is safe.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import PurePosixPath

Parameter = tuple[str, str]
"""An option of `docker run`, as a key and a value."""

STAY_UNPRIVILEGED: Parameter = ("security-opt", "no-new-privileges")
"""If a container has this option and an unprivileged user, none of its processes can become root, whatever the image.
"""
_PREFERRED_USER_PREFIX = "mesosctl.user="
_HARMLESS_KEYS = frozenset({"cap-drop", "hostname", "init", "label", "read-only", "shm-size", "stop-signal", "workdir"})


def is_harmless(key: str, value: str) -> bool:
    """Check that a parameter of Docker gives a container no further access to its host."""
    return key in _HARMLESS_KEYS or (key, value) == STAY_UNPRIVILEGED


def is_root_inside(has_unprivileged_user: bool, parameters: Iterable[Parameter]) -> bool:
    """Check whether a process of a container is root, or can become root."""
    return not (has_unprivileged_user and STAY_UNPRIVILEGED in parameters)


def stays_in_sandbox(host_path: str) -> bool:
    """Check that the source of a mount is in the task's sandbox, or in one of its persistent volumes."""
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
