"""The live and trashed volumes of apps and pods, for `volume list`."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

from mesosctl.clients.marathon import absolute
from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import Holdings
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.model import Host
from mesosctl.shared.marathon_model.answers.residents import MoveStage


class Spare(StrEnum):
    """The end of a move that its instance does not use."""

    INCOMPLETE = "incomplete copy"
    OUTDATED = "outdated original"


def volumes_of(connection: ClusterConnection, hosts: Sequence[Host], app: str | None) -> list[Holdings]:
    """What the agents among `hosts` hold, measured. With `app`, only what belongs to that app or pod."""
    holdings = connection.trash().holdings(hosts, measure=True)
    return [agent.of(absolute(app).__eq__) for agent in holdings] if app else holdings


def spares_among(connection: ClusterConnection, holdings: Sequence[Holdings]) -> dict[str, Spare]:
    """The volumes that unfinished moves have left, by their ids. Only Marathon knows; if it cannot say, none."""
    idle = {volume.id for agent in holdings for volume in agent.volumes if volume.app and not volume.used_by}
    try:
        residents = Residents(connection.marathon).list() if idle else ()
    except MesosctlError:
        return {}
    spares: dict[str, Spare] = {}
    for resident in residents:
        kind = Spare.OUTDATED if resident.move is MoveStage.SWITCHED else Spare.INCOMPLETE
        if resident.spare:
            spares |= {volume.id: kind for volume in resident.spare.volumes if volume.id in idle}
    return spares
