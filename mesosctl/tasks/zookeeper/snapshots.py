"""Lets a newer ZooKeeper start on the data of a 3.4 server that never wrote a snapshot.

Newer releases take a transaction log without a snapshot for damage (ZOOKEEPER-3056), and they are right unless 3.4
wrote it. So such data get a note while 3.4 is seen to serve them. The launcher sets `snapshot.trust.empty` only while
the note is there, and removes the note once there is a snapshot.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.zookeeper import versions
from mesosctl.templates.filters import sh

NOTE = "version-2/.mesosctl-log-is-complete"
"""Below the data directory. facts/zookeeper.sh and the launcher know it too."""
SETTING = "snapshot.trust.empty"


def resources(facts: Facts) -> list[Resource]:
    server = facts.zookeeper
    if not (server.lacks_snapshot and versions.needs_no_snapshot(server.version)):
        return []
    path = sh(f"{server.data_dir}/{NOTE}")
    name = "permission for a newer ZooKeeper to start without a snapshot"
    return [Command(name=name, check=f"[ -e {path} ]", apply=f"touch {path}")]
