"""The live and trashed volumes of apps and pods, for `volume list`."""

from __future__ import annotations

from collections.abc import Sequence

from mesosctl.clients.marathon import absolute
from mesosctl.clients.trash import Holdings
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.model import Host


def volumes_of(connection: ClusterConnection, hosts: Sequence[Host], app: str | None) -> list[Holdings]:
    """What the agents among `hosts` hold, measured. With `app`, only what belongs to that app or pod."""
    holdings = connection.trash().holdings(hosts, measure=True)
    return [agent.of(absolute(app).__eq__) for agent in holdings] if app else holdings
