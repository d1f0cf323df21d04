"""The settings on which hosts must agree. While only some hosts have a new value, their connections may be broken."""

import posixpath
from collections.abc import Collection

from mesosctl.model import Role

SHARED_FILES = ("zk", "masters", "credential", "credentials", "http_credentials", "credentials.env", "ca.pem")
SHARED_FLAGS = {
    Role.ZOOKEEPER: ("clientPort",),
    Role.MASTER: (
        *("zk", "ip", "port", "quorum"),
        *("authenticate_agents", "authenticate_http_frameworks", "LIBPROCESS_SSL_ENABLED"),
    ),
    Role.AGENT: ("zk", "ip", "port", "LIBPROCESS_SSL_ENABLED"),
    Role.MARATHON: ("http_port", "https_port", "disable_http"),
}


def is_shared_change(path: str, settings: Collection[str]) -> bool:
    """Return whether other hosts must follow a change of these settings, which are named as in the file at `path`."""
    flags = {name.removeprefix("MESOS_") for name in settings}
    return posixpath.basename(path) in SHARED_FILES or any(map(flags.intersection, SHARED_FLAGS.values()))
