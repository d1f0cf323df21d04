"""Which apps a plan lists when Docker will restart."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.model.report import Action, Result, Status
from mesosctl.operations.dependents.docker_restart import describe_interruptions, find_restarts
from mesosctl.tasks.docker.restart import TASKS_RESTART
from tests.unit.operations.agents import host

RESTART = Result(
    resource="service docker", status=Status.PENDING, actions=frozenset({Action.RESTART}), subject="docker"
)


def make_app(id, agent, *, mode="container/bridge", ports=(31000,)):
    tasks = [{"host": agent, "ports": ports}]
    return {"id": id, "container": {"type": "DOCKER"}, "networks": [{"mode": mode}], "tasks": tasks}


APPS = [
    make_app("/db", "a1"),
    make_app("/worker", "a1", ports=()),
    make_app("/on-host", "a1", mode="host"),
    make_app("/alone", "a2"),
    {"id": "/command", "tasks": [{"host": "a1"}]},
]


def list_warnings(agent, *results, **engine):
    typical = make_typical_facts("debian")
    facts = {agent: replace(typical, docker_engine=replace(typical.docker_engine, **engine))}
    report = SimpleNamespace(results=lambda: [(agent, result) for result in results])
    restarts = find_restarts(SimpleNamespace(hosts=[host("a1"), host("a2")]), facts, report)
    return list(describe_interruptions(restarts, facts, APPS))


def test_surviving_containers_are_listed_only_if_a_neighbour_may_use_their_ports():
    (warning,) = list_warnings("a1", RESTART)
    assert warning.endswith("only through a VIP or the ingress: /db")
    assert list_warnings("a2", RESTART) == []
    assert list_warnings("a1", replace(RESTART, subject="mesos-agent")) == []


@pytest.mark.parametrize(
    ("results", "swarm"), [([], True), ([Result(resource=TASKS_RESTART, status=Status.PENDING)], False)]
)
def test_all_docker_apps_of_a_host_are_listed_if_its_containers_stop(results, swarm):
    assert list_warnings("a1", RESTART, *results, swarm=swarm) == [
        "Docker will restart on a1, and stop the instances of these apps there: /db, /on-host, /worker"
    ]
