"""Which states of the services count as a fault after an edit."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.regressions.baseline import Ability, Kind
from mesosctl.operations.regressions.services import KEEPS_EXITING, LEADERSHIP, SUBSCRIPTION, assess_abilities
from mesosctl.shared.marathon_model.names_trouble import NamesTrouble
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.ingress.component import IngressState
from mesosctl.tasks.mesos.master import MasterState
from mesosctl.tasks.names.component import ResolverFinding, ResolverState
from mesosctl.tasks.status import HostStatus, ServiceState

MASTERS = [Host(name=f"m{number}", address=f"192.0.2.{number}", roles=frozenset({Role.MASTER})) for number in (1, 2)]
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=tuple(MASTERS))


def make_status(role, standing, host="m1", **fields):
    name = next(component.service for component in COMPONENTS if component.role is role)
    service = ServiceState(name=name, **{"state": "active", **fields})
    return HostStatus(host=host, services=(service,), standings={role: standing})


def find_faults(*statuses):
    observations = assess_abilities(CLUSTER, {status.host: status for status in statuses}, None, {"marathon"})
    return {ability: observation.fault for ability, observation in observations.items() if observation.fault}


@pytest.mark.parametrize(
    ("fields", "fault"),
    [
        pytest.param({"seconds": 1, "restarts": 0}, None, id="just started"),
        pytest.param({"seconds": 1, "restarts": 1}, None, id="exited once, as when ZooKeeper restarts"),
        pytest.param({"seconds": 1, "restarts": 2}, KEEPS_EXITING, id="between two exits"),
        pytest.param({"seconds": 60, "restarts": 2}, None, id="exited long ago"),
        pytest.param({"restarts": 2}, None, id="of unknown age"),
        pytest.param({"state": "activating"}, KEEPS_EXITING, id="waiting for its restart"),
        pytest.param({"state": "failed"}, "is not running", id="given up"),
    ],
)
def test_only_a_service_that_is_down_or_keeps_exiting_has_a_fault(fields, fault):
    faults = find_faults(make_status(Role.INGRESS, IngressState(serving=True), **fields))
    assert faults.get(Ability(Role.INGRESS, Kind.RUNS, "m1")) == fault


@pytest.mark.parametrize(("subscribed", "is_fault"), [(("marathon",), False), (("spark",), True), (None, False)])
def test_marathon_must_be_subscribed_if_the_master_lists_its_frameworks(subscribed, is_fault):
    leader = make_status(Role.MASTER, MasterState(standing="leader", subscribed=subscribed))
    assert (SUBSCRIPTION in find_faults(leader)) == is_fault


def test_the_leader_is_missing_only_once_all_masters_have_answered():
    followers = [make_status(Role.MASTER, MasterState(standing="follower"), host.name) for host in MASTERS]
    assert find_faults(followers[0]) == {}
    assert find_faults(*followers) == {LEADERSHIP: "has no leader"}


@pytest.mark.parametrize(("code", "is_fault"), [(NamesTrouble.MARATHON, True), (NamesTrouble.TASKS, False)])
def test_a_resolver_is_at_fault_for_losing_marathon_but_not_for_a_broken_app(code, is_fault):
    resolver = ResolverState(resolving=True, findings=(ResolverFinding(code=code, message="trouble"),))
    expected = {Ability(Role.NAMES, Kind.CONNECTS, "m1"): "reports: trouble"} if is_fault else {}
    assert find_faults(make_status(Role.NAMES, resolver)) == expected


def test_the_other_services_of_an_agents_host_are_judged_too():
    agent, resolver = make_status(Role.AGENT, Mock()), make_status(Role.NAMES, ResolverState(resolving=False))
    both = replace(agent, services=agent.services + resolver.services, standings=agent.standings | resolver.standings)
    assert find_faults(both) == {Ability(Role.NAMES, Kind.SERVES, "m1"): "does not serve"}
