"""Which apps `doctor` names because all their instances share a host."""

from dataclasses import replace

import pytest

from mesosctl.inspection.spread import check_single_host_apps
from mesosctl.problems import Severity
from tests.unit.operations.agents import agent, app

H1, H2 = agent("h1"), agent("h2")
TOGETHER = ["h1", "h1"]


def test_the_warning_names_the_app_its_host_and_another():
    (warning,) = check_single_host_apps(
        [app("/web", TOGETHER), app("/spread", ["h1", "h2"]), app("/single", ["h1"])], [H1, H2]
    )

    assert (warning.id, warning.severity) == ("one-host", Severity.WARNING)
    assert (warning.hosts, warning.apps) == (("h1",), ("/web",))
    assert warning.text == "/web has all 2 instances on h1; h2 would suit it"


@pytest.mark.parametrize(
    ("fields", "fix"),
    [
        ({}, 'mesosctl app restart /web (if it stays on one host, give it the constraint ["hostname", "GROUP_BY"])'),
        ({"constraints": [["hostname", "GROUP_BY", "2"]]}, "mesosctl app restart /web"),
        ({"volume_sizes": [0]}, "stay with their volumes"),
    ],
)
def test_the_fix_suits_the_app(fields, fix):
    (warning,) = check_single_host_apps([app("/web", TOGETHER, **fields)], [H1, H2])
    assert fix in warning.fix


@pytest.mark.parametrize(
    "other",
    [
        replace(H2, deactivated=True),
        replace(H2, connected=False),
        replace(H2, free={"cpus": 0.5}),
        replace(H2, attributes={"@region": "remote"}, master_region="home"),
        replace(H2, hostname="h1"),
    ],
    ids=["drained", "disconnected", "full", "another region", "the same host"],
)
def test_an_agent_that_could_not_take_an_instance_is_no_alternative(other):
    assert check_single_host_apps([app("/web", TOGETHER)], [H1, other]) == []


@pytest.mark.parametrize("constraint", [["hostname", "CLUSTER"], ["hostname", "IS", "h1"], ["rack", "LIKE", "a"]])
def test_constraints_may_keep_an_app_on_one_host(constraint):
    assert check_single_host_apps([app("/web", TOGETHER, constraints=[constraint])], [H1, agent("h2", rack="b")]) == []


def test_an_app_in_a_deployment_is_left_alone():
    assert check_single_host_apps([replace(app("/web", TOGETHER), deployments=("d",))], [H1, H2]) == []


def test_an_agent_whose_port_is_taken_is_no_alternative():
    web = app("/web", TOGETHER, portDefinitions=[{"port": 10000}])
    full = replace(H2, ports=(range(31000, 31001),), taken_ports=frozenset({31000}))
    assert check_single_host_apps([web], [H1, full]) == []
