"""Warns about apps that got an empty persistent volume because their previous volume was lost.

Marathon records each such loss. `mesosctl doctor` shows the loss as a warning for a week, and `mesosctl restore --app`
uses the same description.
"""

import time
from contextlib import closing

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.residents import Residents
from mesosctl.errors import MesosctlError
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster
from mesosctl.problems import Problem, Severity
from mesosctl.shared.marathon_model.answers.residents import LostVolume
from mesosctl.support.text import printable
from mesosctl.tasks.marathon.component import MarathonHealth

ID = "started-empty"
WARNED_SECONDS = 7 * 86400
"""How long after a loss the warning is shown.

The warning must expire, because some apps never need a restore. A database replica, for example, refills itself.
"""


def describe_loss(loss: LostVolume) -> str:
    """Return a sentence for the operator that says which app has lost its volume, why and when."""
    verb = "started" if loss.has_started else "will start"
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(loss.at))
    return printable(f"{loss.app} {verb} with an empty volume: {loss.message} on {when}")


def find_warnings(cluster: Cluster, status: ClusterStatus) -> list[Problem]:
    """Return a warning for each app that has recently lost a volume, and has not been restored since."""
    # Marathon can only be asked if it has a leader, and ZooKeeper has lost neither its data nor its quorum
    # (`disasters`).
    marathons = status.healths.get("marathon")
    if status.disasters or not (isinstance(marathons, MarathonHealth) and marathons.leaders):
        return []

    try:
        with closing(ClusterApis(cluster, via_ssh=True)) as apis:
            # Marathon calls an instance with a persistent volume "resident".
            losses = Residents(apis.marathon).list_lost()
    except MesosctlError:
        # Other findings explain why Marathon does not answer.
        return []
    return [_make_warning(loss) for loss in losses if time.time() - loss.at < WARNED_SECONDS]


def _make_warning(loss: LostVolume) -> Problem:
    fix = (
        f"to get the data of a backup: mesosctl restore FILE --app {printable(loss.app)} --replace-volume. "
        "If the app does not need them, ignore this; the warning ends after a week"
    )
    return Problem(ID, (), describe_loss(loss), fix, title="an app has lost its data", severity=Severity.WARNING)
