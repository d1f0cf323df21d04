"""Which ports a release must keep open."""

from types import SimpleNamespace

import pytest

from mesosctl.apps.inspection.required_ports import NewInstancePorts, RequiredPorts
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom
from mesosctl.shared.marathon_model.answers.ports import AppPort, InstanceAvailability
from tests.unit.apps.answers import BEGUN, LATER, diagnosis, state, task

OPEN, CLOSED, VIP = {"state": "open"}, {"state": "closed"}, {"has_vip": True}


@pytest.mark.parametrize(
    ("ports", "awaited"),
    [
        pytest.param([CLOSED], [], id="no VIP"),
        pytest.param([CLOSED, CLOSED | VIP, OPEN | VIP], [1], id="closed"),
        pytest.param([{"state": "pending"} | VIP], [0], id="not yet tried"),
        pytest.param([{"state": "unknown"} | VIP], [], id="behind a firewall"),
    ],
)
def test_a_release_waits_for_ports_that_have_a_vip(ports, awaited):
    answer = [AppPort(index=index, **port) for index, port in enumerate(ports)]
    required = RequiredPorts(SimpleNamespace(ports=lambda id: answer))
    app = SimpleNamespace(id="/web", ready=True, release=None, addresses=("a1:31000",))
    assert [port.index for port in required.list_awaited_ports(app)] == awaited


def test_a_first_release_waits_for_the_port_that_the_user_has_named():
    required = RequiredPorts(SimpleNamespace(ports=lambda id: [AppPort(index=0, container_port=3000, **CLOSED)]))
    app = SimpleNamespace(id="/web", ready=True, release=None, addresses=("a1:31000",))
    assert required.list_awaited_ports(app) == []

    required.require_port("/web", 3000)
    assert [port.container_port for port in required.list_awaited_ports(app)] == [3000]


@pytest.mark.parametrize(
    ("number", "may_be_standby", "seconds", "is_last_poll", "awaited_closed_and_standbys"),
    [
        pytest.param(1, False, 900, False, (0, 0, 0), id="an earlier instance"),
        pytest.param(2, False, 10, True, (1, 1, 0), id="nothing listens"),
        pytest.param(2, True, 10, False, (1, 0, 1), id="slow or a standby"),
        pytest.param(2, True, 80, False, (0, 0, 1), id="a standby"),
        pytest.param(2, True, 10, True, (0, 0, 1), id="a standby at the timeout"),
    ],
)
def test_scaling_waits_for_new_instances_but_a_standby_is_no_failure(
    number, may_be_standby, seconds, is_last_poll, awaited_closed_and_standbys
):
    symptom = Symptom(kind="port", reason="it refuses connections", seconds=seconds, start_seconds=60)
    instance = InstanceAvailability(
        id=task(number=number)["id"], state="starting", symptom=symptom, may_be_standby=may_be_standby
    )
    app = state({"id": "/web", "tasks": [task()]})
    ports = NewInstancePorts(SimpleNamespace(availability=lambda id: [instance]), before=app)

    ports.update(app, is_last_poll=is_last_poll)
    assert (len(ports.list_awaited_ports(app)), len(ports.closed), len(ports.standbys)) == awaited_closed_and_standbys


@pytest.mark.parametrize(
    ("instances", "crashed_at", "awaited_and_crashes"),
    [
        pytest.param(2, BEGUN, (1, 0), id="it may have recovered"),
        pytest.param(2, LATER, (1, 1), id="it crashes again"),
        pytest.param(1, LATER, (0, 0), id="scaling down"),
    ],
)
def test_an_open_port_is_not_enough_for_a_crashing_app(instances, crashed_at, awaited_and_crashes):
    def make_state(count, at):
        crashing = diagnosis(symptoms=[{"kind": "crashes", "reason": "it crashed", "crashes": 8, "at": at}])
        young = task() | {"startedAt": "2999-01-01T00:00:00.000Z"}
        return state({"id": "/web", "instances": count, "tasks": [young], "diagnosis": crashing})

    ports = NewInstancePorts(SimpleNamespace(availability=lambda id: []), before=make_state(2, BEGUN))
    app = make_state(instances, crashed_at)
    ports.update(app, is_last_poll=False)
    assert (len(ports.list_awaited_ports(app)), len(ports.crashes)) == awaited_and_crashes
