"""The files through which mesos-names, the service for DNS names, tells the agent how tasks should resolve names.

The service writes them (see `resolv_conf`), and the agent mounts them into tasks. Because they are mounted, they are
only ever changed in place, never replaced.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

RESOLV_CONF = "/etc/resolv.conf"
RUN_DIR = "/run/mesos-names"
FOLDER = "tasks"
"""The folder with the files, inside the service's runtime directory (normally `RUN_DIR`).

In a task's mount namespace, the folder is mounted onto itself. The service recognizes the namespaces of tasks by that
mount.
"""
HOST_FILE, BRIDGE_FILE = "host.conf", "bridge.conf"
"""The resolv.conf for tasks that use the host's network, and the one for tasks in a network of their own."""
SERVING = "serving"
"""A file that exists from the start of the service until it is stopped on purpose."""
SERVERS_FILE = "servers"
"""A file with the addresses of the resolver and its fallbacks, for containers whose resolv.conf Docker must write."""


class ContainerResolver(msgspec.Struct, frozen=True):
    """The paths of the two resolv.conf files, and the DNS servers for containers that can use neither."""

    host_file: str
    bridge_file: str
    servers: tuple[str, ...]


def read_container_resolver() -> ContainerResolver | None:
    """Return the DNS settings for Docker containers, or None if this host does not run mesos-names."""
    folder = Path(RUN_DIR, FOLDER)
    try:
        servers = tuple((folder / SERVERS_FILE).read_text().split())
    except OSError:
        return None
    return ContainerResolver(str(folder / HOST_FILE), str(folder / BRIDGE_FILE), servers)
