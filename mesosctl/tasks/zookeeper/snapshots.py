"""Lets a newer ZooKeeper start on the data of a 3.4 server that never wrote a snapshot.

Newer releases treat a transaction log without a snapshot as damaged (ZOOKEEPER-3056), which is correct unless 3.4 wrote
the log. So if mesosctl finds a 3.4 server running on such data, it puts a marker file next to the data. The script that
starts the server sets `snapshot.trust.empty` only while the marker exists, and removes the marker once there is a
snapshot.
"""

from mesosctl.facts import Facts
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.zookeeper import versions
from mesosctl.templates.filters import sh

MARKER = "version-2/.mesosctl-log-is-complete"
"""The marker's path below the data directory. facts/zookeeper.sh and the server's start script use the same path."""
SETTING = "snapshot.trust.empty"


def resources(facts: Facts) -> list[Resource]:
    """Return the command that creates the marker, if the host runs ZooKeeper 3.4 and has no snapshot."""
    server = facts.zookeeper
    if not (server.lacks_snapshot and versions.needs_no_snapshot(server.version)):
        return []

    path = sh(f"{server.data_dir}/{MARKER}")
    name = "permission for a newer ZooKeeper to start without a snapshot"
    return [Command(name=name, check=f"[ -e {path} ]", apply=f"touch {path}")]
