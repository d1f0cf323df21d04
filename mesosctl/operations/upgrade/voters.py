"""Tells whether ZooKeeper and the masters keep their quorum while an upgrade or a rollback restarts them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import Action, Report
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.upgrade.canary import gather_statuses
from mesosctl.problems import Problem
from mesosctl.support.frozen import frozen
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.status import HostStatus, majority

VOTER_ROLES = frozenset({Role.ZOOKEEPER, Role.MASTER})

HostService = tuple[str, str]
"""The names of a host and of one of its services."""


@frozen(kw_only=True)
class Voters:
    """The hosts of a component that needs a quorum."""

    component: Component
    names: frozenset[str]
    working: frozenset[str]

    @property
    def has_quorum(self) -> bool:
        return len(self.working) >= majority(len(self.names))

    def count_required(self, dry_run: Report) -> int:
        """Return how many voters must work before a run: a majority, and one more to cover each restart.

        With fewer than three voters, every restart loses the quorum, so no voter is required to cover it.
        """
        restarted = self.find_affected(dry_run, {Action.RESTART})
        needs_spare = self.has_quorum and len(self.names) >= 3 and bool(restarted & self.working)
        return majority(len(self.names)) + needs_spare

    def find_affected(self, dry_run: Report, actions: Collection[Action]) -> set[str]:
        """Return the hosts on which the run takes one of these actions on the voters' service."""
        return {
            name
            for name, result in dry_run.results()
            if result.subject == self.component.service and any(action in actions for action in result.actions)
        }


def add_server_statuses(context: ClusterReader, statuses: Mapping[str, HostStatus]) -> Mapping[str, HostStatus]:
    """Return `statuses` together with those of the other voters, which count even if `--limit` leaves them out."""
    known = {*statuses, *context.unreachable}
    unasked = [host for host in context.cluster.hosts if host.roles & VOTER_ROLES and host.name not in known]
    return {**statuses, **gather_statuses(context.on(*unasked))[0]} if unasked else statuses


def find_down(statuses: Mapping[str, HostStatus]) -> set[HostService]:
    return {
        (name, component.service)
        for name, host in statuses.items()
        for component in COMPONENTS
        if component.role in host.standings and not host.standings[component.role].state.works
    }


def list_voters(cluster: Cluster, statuses: Mapping[str, HostStatus]) -> list[Voters]:
    """Return the voters of ZooKeeper and of the masters. A host without a status does not count as working."""
    down = find_down(statuses)
    groups = []
    for component in COMPONENTS:
        names = frozenset(host.name for host in cluster.with_role(component.role))
        if names and component.role in VOTER_ROLES:
            working = frozenset(name for name in names if name in statuses and (name, component.service) not in down)
            groups.append(Voters(component=component, names=names, working=working))
    return groups


def check_canaries_can_restart(
    context: ClusterReader, dry_run: Report, statuses: Mapping[str, HostStatus], canaries: Sequence[Host]
) -> list[Problem]:
    """Return a refusal for each service whose quorum cannot spare a voter for the upgrade's restarts.

    The canaries would fail, and so would their rollback, although nothing is wrong with the new version.
    """
    if not any(host.roles & VOTER_ROLES for host in canaries):
        return []

    refusals = []
    for voters in list_voters(context.cluster, add_server_statuses(context, statuses)):
        # A canary's service that is down goes first, and the new version may repair it.
        started = voters.find_affected(dry_run, {Action.START, Action.RESTART}) & {host.name for host in canaries}
        available = voters.working | started
        if voters.has_quorum and len(available) < voters.count_required(dry_run):
            what = f"{voters.component.service} is down, so its restart on another host would cost the quorum"
            fix = "start it with `mesosctl start-cluster`. If it does not stay up, `mesosctl doctor` shows the cause"
            hosts = tuple(sorted(voters.names - available))
            refusals.append(Problem(id="no-spare-voter", hosts=hosts, text=what, fix=fix))
    return refusals
