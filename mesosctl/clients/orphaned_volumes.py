"""Finds orphaned persistent volumes, which Marathon reserved under a Mesos framework id that it no longer has.

Marathon gets a new id when its framework is torn down or times out, or when ZooKeeper has lost its data. The volumes
stay on their agents with their data, but Marathon uses only reservations that carry its current id.
"""

from collections.abc import Iterable

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.volumes import Volume
from mesosctl.errors import MesosctlError


def find_orphaned_volumes(apis: ClusterApis, volumes: Iterable[Volume]) -> set[str]:
    """Return the persistence ids of the orphaned volumes among these. Raises MesosctlError if that cannot be known."""
    # Only Marathon's volumes belong to an app.
    reserved = [volume for volume in volumes if volume.app and volume.framework_id]
    current_id = _fetch_framework_id(apis) if reserved else None
    foreign = [volume for volume in reserved if volume.framework_id != current_id]
    if not foreign:
        return set()

    # A volume is not orphaned if its framework is connected, because a second Marathon may share the cluster.
    connected = {framework.id for framework in apis.master().list_frameworks() if framework.connected}
    ids = {volume.id for volume in foreign if volume.framework_id not in connected}
    if ids and current_id is None:
        raise MesosctlError("Marathon does not tell its framework id", fix="mesosctl doctor says why")
    return ids


def _fetch_framework_id(apis: ClusterApis) -> str | None:
    """Return Marathon's current framework id, or None if it has none or does not respond."""
    try:
        return apis.marathon.framework_id()
    except MesosctlError:
        return None
