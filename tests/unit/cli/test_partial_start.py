"""`start-cluster` says whether the cluster works if it has failed on some hosts."""

import json
from unittest.mock import Mock

import pytest

from mesosctl.cli.session import Session
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.tasks.marathon.component import MarathonHealth
from mesosctl.tasks.mesos.master import MastersHealth
from tests.helpers.toolkit.fake_hosts import FakeHosts


@pytest.fixture
def fetch_status(monkeypatch):
    """Turn m3 off, and return the mock that replaces the query of the cluster's status."""
    FakeHosts(monkeypatch)["m3"].is_up = False
    monkeypatch.setattr(Session, "status", Mock())
    return Session.status


@pytest.mark.parametrize(
    ("leaders", "agents", "result"),
    [(("m1",), 1, "works, despite the failure on m3"), (("m1",), 0, "does not work"), ((), 0, "does not work")],
)
def test_it_prints_the_health_and_the_addresses_and_still_fails(cli, fetch_status, leaders, agents, result):
    shared = {"leaders": leaders, "followers": (), "missing": ("m3",), "address": "", "tasks": 0}
    masters = MastersHealth(agents=agents, agents_declared=1, drained=(), draining=(), frameworks=1, **shared)
    healths = {"masters": masters, "marathon": MarathonHealth(apps=0, **shared)}
    fetch_status.return_value = ClusterStatus(hosts=(), healths=healths)

    screen = cli("start-cluster", 1).out

    assert f"The cluster {result}" in screen
    assert ("http://10.0.0.1:8080" in screen) == bool(leaders)


def test_a_document_does_not_wait_for_the_status(cli, fetch_status):
    assert json.loads(cli("start-cluster -o json", 1).out)["hosts"]["m3"]["failure"]["cause"] == "unreachable"
    fetch_status.assert_not_called()
