"""Tells whether ZooKeeper and the masters keep their quorum while an upgrade or a rollback restarts them."""

import time
from collections.abc import Collection, Mapping, Sequence, Set

from mesosctl.model import Cluster, Host
from mesosctl.model.report import Action, Report
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.preconditions import LOST_HOST_ADVICE
from mesosctl.operations.upgrade.canary import gather_statuses
from mesosctl.problems import Problem
from mesosctl.support.frozen import frozen
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.mesos.service import ELECTION_SECONDS
from mesosctl.tasks.quorum import VOTER_ROLES, Quorum, get_quorum
from mesosctl.tasks.status import HostStatus

HostService = tuple[str, str]
"""The names of a host and of one of its services."""


@frozen(kw_only=True)
class Voters:
    """The hosts of a component that needs a quorum."""

    component: Component
    quorum: Quorum
    names: frozenset[str]
    working: frozenset[str]

    @property
    def has_quorum(self) -> bool:
        return not self.quorum.is_lost(len(self.working))

    def are_enough(self, available: Collection[str], restarted: Collection[str]) -> bool:
        """Return whether the `available` voters keep the service up during a run that restarts these hosts."""
        if self.has_quorum and not self.working.isdisjoint(restarted):
            return self.quorum.can_spare_one(len(available))
        return not self.quorum.is_lost(len(available))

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


def find_active(statuses: Mapping[str, HostStatus]) -> set[HostService]:
    """Return the services whose process runs, whether or not it works."""
    return {(name, one.name) for name, host in statuses.items() for one in host.services if one.state == "active"}


def list_voters(cluster: Cluster, statuses: Mapping[str, HostStatus]) -> list[Voters]:
    """Return the voters of ZooKeeper and of the masters. A host without a status does not count as working."""
    down = find_down(statuses)
    groups = []
    for component in COMPONENTS:
        names = frozenset(host.name for host in cluster.with_role(component.role))
        if names and component.role in VOTER_ROLES:
            working = frozenset(name for name in names if name in statuses and (name, component.service) not in down)
            groups.append(
                Voters(component=component, quorum=get_quorum(cluster, component.role), names=names, working=working)
            )
    return groups


def check_canaries_can_restart(
    context: ClusterReader, dry_run: Report, statuses: Mapping[str, HostStatus], canaries: Sequence[Host]
) -> list[Problem]:
    """Return a refusal for each voter that does not work, although the upgrade's restarts need it.

    The canaries would fail, and so would their rollback, although nothing is wrong with the new version.
    """
    if not any(host.roles & VOTER_ROLES for host in canaries):
        return []

    statuses, canary_names = add_server_statuses(context, statuses), {host.name for host in canaries}
    missing = _find_missing_voters(context.cluster, dry_run, statuses, canary_names)
    if electing := {name for name, _ in missing & find_active(statuses)}:
        time.sleep(ELECTION_SECONDS)
        statuses = {**statuses, **gather_statuses(context.on(*map(context.cluster.host, electing)))[0]}
        missing = _find_missing_voters(context.cluster, dry_run, statuses, canary_names)

    refusals = []
    for name, service in sorted(missing):
        if name in statuses:
            what = f"{service} is down, so its restart on another host would cost the quorum"
            fix = "start it with `mesosctl start-cluster`. If it does not stay up, `mesosctl doctor` shows the cause"
        else:
            what = f"cannot be reached, so a restart of {service} on another host would cost the quorum"
            fix = f"bring it back first. {LOST_HOST_ADVICE}"
        refusals.append(Problem(id="no-spare-voter", hosts=(name,), text=what, fix=fix))
    return refusals


def _find_missing_voters(
    cluster: Cluster, dry_run: Report, statuses: Mapping[str, HostStatus], canaries: Set[str]
) -> set[HostService]:
    """Return the voters that do not work, but are needed for the run on the canaries or for the run on all hosts."""
    missing: set[HostService] = set()
    for voters in list_voters(cluster, statuses):
        for hosts in (canaries, voters.names):
            # A service that is down goes first in its run, and the new version may repair it.
            affected = voters.find_affected(dry_run, {Action.START, Action.RESTART}) & hosts
            available = voters.working | affected
            if voters.has_quorum and not voters.are_enough(available, restarted=affected):
                missing |= {(name, voters.component.service) for name in voters.names - available}
    return missing
