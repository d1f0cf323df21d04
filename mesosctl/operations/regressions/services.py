"""Derives the services' abilities from the hosts' answers to the script of `mesosctl status`."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from mesosctl.model import Cluster, Role
from mesosctl.operations.regressions.baseline import Ability, Kind
from mesosctl.shared.host_and_port import strip_port
from mesosctl.shared.marathon_model.names_trouble import may_be_waiting_for_marathon
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.ingress.component import IngressState
from mesosctl.tasks.mesos.master import MasterState, is_connected
from mesosctl.tasks.names.component import ResolverState
from mesosctl.tasks.status import HostStatus, ServiceState

STEADY_SECONDS = 10.0
"""How long a service must work without a break, once it has been seen to exit or to reconnect by itself."""
ROLE_BY_SERVICE = {component.service: component.role for component in COMPONENTS}
SUBSCRIPTION = Ability(Role.MARATHON, Kind.CONNECTS)
LEADERSHIP = Ability(Role.MASTER, Kind.SERVES)
KEEPS_EXITING = "keeps exiting"
_NOT_REGISTERED = "is not registered with the master"


class Observation(NamedTuple):
    """The state of one ability at one moment."""

    fault: str = ""
    """What is wrong, or "" if the ability is there."""
    incarnation: object = None
    """A value that changes if the service restarts or reconnects, such as its process id."""
    exits: int = 0
    """How often systemd has had to start the service again."""


def assess_abilities(
    cluster: Cluster,
    statuses: Mapping[str, HostStatus],
    agents: Sequence[Mapping[str, Any]] | None,
    framework_names: Collection[str],
) -> dict[Ability, Observation]:
    """Return an observation for each ability whose state is known.

    `agents` is the leading master's list of agents, or None if it is unknown. It also covers the hosts that were not
    asked. `framework_names` are the names under which the master may know Marathon.
    """
    observations = dict(pair for status in statuses.values() for pair in _assess_host(status))
    if agents is not None:
        observations.update(_assess_registrations(cluster, agents))

    leader = find_leading_master(statuses)
    master = statuses[leader].standings[Role.MASTER] if leader else None
    if isinstance(master, MasterState) and master.subscribed is not None:
        is_subscribed = any(name in framework_names for name in master.subscribed)
        observations[SUBSCRIPTION] = Observation("" if is_subscribed else "is not subscribed to the master")

    # Followers keep pointing to a leader for a while after it has gone.
    if leader or all(host.name in statuses for host in cluster.with_role(Role.MASTER)):
        observations[LEADERSHIP] = Observation("" if leader else "has no leader", leader)
    return observations


def find_leading_master(statuses: Mapping[str, HostStatus]) -> str:
    """Return the name of the host whose master leads, or ""."""
    masters = {name: status.standings.get(Role.MASTER) for name, status in statuses.items()}
    return next((name for name, master in masters.items() if master and master.state.leads), "")


def parse_address(agent: Mapping[str, Any]) -> str:
    """Return the address in an agent's entry of the master's `/slaves`, or ""."""
    return strip_port(str(agent.get("pid", "")).rpartition("@")[2])


def _assess_host(status: HostStatus) -> Iterator[tuple[Ability, Observation]]:
    for service in status.services:
        role = ROLE_BY_SERVICE[service.name]
        standing = status.standings[role]
        yield Ability(role, Kind.RUNS, status.host), _assess_process(service)

        connection = Ability(role, Kind.CONNECTS, status.host)
        if role is Role.AGENT:
            yield connection, Observation("" if standing.state.works else _NOT_REGISTERED)
            continue

        yield Ability(role, Kind.SERVES, status.host), Observation("" if standing.state.works else "does not serve")
        if isinstance(standing, IngressState):
            yield connection, Observation(standing.trouble and f"reports: {standing.trouble}")
        elif isinstance(standing, ResolverState):
            # The other findings come and go with the apps on the host.
            troubles = [finding.message for finding in standing.findings if may_be_waiting_for_marathon(finding.code)]
            yield connection, Observation(f"reports: {troubles[0]}" if troubles else "")


def _assess_process(service: ServiceState) -> Observation:
    # Between two exits, a service looks as if it runs.
    has_just_started = service.seconds is not None and service.seconds < STEADY_SECONDS
    if service.state == "activating" or (service.restarts > 1 and has_just_started):
        return Observation(KEEPS_EXITING, exits=service.restarts)
    return Observation("" if service.state == "active" else "is not running", service.pid, service.restarts)


def _assess_registrations(
    cluster: Cluster, agents: Sequence[Mapping[str, Any]]
) -> Iterator[tuple[Ability, Observation]]:
    connected: dict[str, Observation] = {}
    for agent in filter(is_connected, agents):
        registration = Observation(incarnation=(agent.get("registered_time"), agent.get("reregistered_time")))
        connected[parse_address(agent)] = connected[str(agent.get("hostname"))] = registration

    for host in cluster.with_role(Role.AGENT):
        registrations = (connected[name] for name in (host.address, *host.aliases) if name in connected)
        yield Ability(Role.AGENT, Kind.CONNECTS, host.name), next(registrations, Observation(_NOT_REGISTERED))
