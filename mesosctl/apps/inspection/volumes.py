"""Fetches the persistent volumes of apps and pods from the agents, for `mesosctl volume list`.

While a volume is being moved to another agent, it exists on both agents. The instance uses only one of the two, and the
other is called a "spare".
"""

from collections.abc import Sequence
from enum import StrEnum

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import Holdings
from mesosctl.errors import MesosctlError
from mesosctl.model import Host
from mesosctl.shared.marathon_model.answers.residents import MoveStage
from mesosctl.support.app_ids import absolute


class Spare(StrEnum):
    """The two kinds of spare volumes.

    Until the instance switches to the new agent, the spare is the copy. After the switch, it is the original.
    """

    INCOMPLETE = "incomplete copy"
    OUTDATED = "outdated original"


def fetch_volumes(connection: ClusterConnection, hosts: Sequence[Host], app: str | None) -> list[Holdings]:
    """Return the volumes of the agents among `hosts`, with their used space. `app` selects one app's volumes."""
    holdings = connection.trash().holdings(hosts, measure=True)
    if not app:
        return holdings
    app_id = absolute(app)
    return [agent.select_apps(lambda id: id == app_id) for agent in holdings]


def find_spares(connection: ClusterConnection, holdings: Sequence[Holdings]) -> dict[str, Spare]:
    """Return the spare volumes that unfinished moves have left in `holdings`, by volume id.

    Only Marathon knows about moves, so the result is empty if it cannot be asked.
    """
    unused_ids = {volume.id for agent in holdings for volume in agent.volumes if volume.app and not volume.used_by}
    try:
        residents = Residents(connection.marathon).list() if unused_ids else ()
    except MesosctlError:
        return {}

    spares: dict[str, Spare] = {}
    for resident in residents:
        kind = Spare.OUTDATED if resident.move is MoveStage.SWITCHED else Spare.INCOMPLETE
        if resident.spare:
            spares |= {volume.id: kind for volume in resident.spare.volumes if volume.id in unused_ids}
    return spares
