"""Finds out why apps wait in a cluster in which `mesosctl doctor` has found nothing broken."""

from collections import defaultdict
from collections.abc import Mapping
from contextlib import closing

from mesosctl.apps.inspection.blockers import SHORTAGE_REASONS, Blocker, find_blockers
from mesosctl.clients import workloads
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.placement import is_crowded_out
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.inspection.doctor import work_causes
from mesosctl.inspection.probes.agent_probes import should_be_offered
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.support.text import list_some, printable


def find_causes(cluster: Cluster, facts: Mapping[str, Facts], status: ClusterStatus) -> list[Problem]:
    """Return the causes for the apps that are correctly defined, but cannot run.

    Marathon sees only offers of free resources. So it cannot tell agents that are too small from agents that are full,
    or whose resources go to another framework. For such apps, the master is asked too.
    """
    reasons = {app.id: app.cause for app in status.troubled_apps if app.cause in SHORTAGE_REASONS}
    if not reasons:
        return list(work_causes.find_stuck_apps(cluster, status.troubled_apps))

    try:
        with closing(ClusterApis(cluster, via_ssh=True)) as apis:
            apps = [app for id, app in workloads.read_states(apis.marathon).items() if id in reasons]
            master = apis.master()
            agents, blockers = master.agents(), find_blockers(master, apis.marathon.framework_id(), apps)
    except MesosctlError:
        # The apps are still reported as waiting, only without these details.
        return list(work_causes.find_stuck_apps(cluster, status.troubled_apps))

    unexplained = [app for app in status.troubled_apps if app.id not in blockers]
    gets_no_offers = any(app.cause == "no-offers" for app in unexplained)
    with_room = sorted(agent.hostname for agent in agents if gets_no_offers and should_be_offered(agent))
    crowded_out = {app.id for app in apps if reasons[app.id] == "resources" and is_crowded_out(app, agents)}
    withheld = list(work_causes.find_withheld_offers(facts, unexplained, with_room))
    return [*_convert_blockers(blockers), *(withheld or work_causes.find_stuck_apps(cluster, unexplained, crowded_out))]


def _convert_blockers(blockers: Mapping[str, Blocker]) -> list[Problem]:
    """Return a cause for each distinct blocker. `blockers` has the blocker of each app, by app id."""
    ids_by_blocker: dict[Blocker, list[str]] = defaultdict(list)
    for id, blocker in blockers.items():
        ids_by_blocker[blocker].append(id)

    return [
        Problem(
            "full" if blocker.is_full else "offers-withheld",
            (),
            printable(f"{list_some(ids, 'apps')} cannot start: {blocker.reason}"),
            blocker.fix,
            title=blocker.title,
            apps=tuple(ids),
        )
        for blocker, ids in ids_by_blocker.items()
    ]
