"""What `bootstrap` does with an agent that was deleted from the inventory, and that only the masters reach."""

from unittest.mock import Mock

import pytest

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent
from mesosctl.errors import MesosctlError
from mesosctl.model.record import Member
from mesosctl.tasks.record import members
from tests.helpers.toolkit.fake_hosts import FakeHosts

ADDRESS = "192.0.2.99"
NOTE = "The inventory no longer has a9"


def agent(name, *, connected=True):
    return Agent(id=name, hostname=name, endpoint=f"{name}:5051", deactivated=False, state="", connected=connected)


@pytest.fixture
def mesosctl(cli):
    return cli


@pytest.fixture
def hosts(mesosctl, monkeypatch):
    return FakeHosts(monkeypatch)


@pytest.fixture
def master(hosts, monkeypatch):
    """It has a task on a1, which is in the inventory, and one on a9, which is not."""
    leader = Mock()
    leader.agents.return_value = [agent("a1"), agent("a9")]
    leader.tasks.return_value = [Mock(id="web.1", agent_id="a1"), Mock(id="db.1", agent_id="a9")]
    monkeypatch.setattr(ClusterApis, "master", lambda apis: leader)
    monkeypatch.setattr(members, "find_unlisted", lambda *_: [Member(name="a9", address=ADDRESS, roles=("agent",))])
    hosts["a9"].is_up = False
    return leader


@pytest.mark.parametrize("line", ["plan", "bootstrap --yes"])
def test_an_agent_with_tasks_is_not_cut_off(line, mesosctl, hosts, master):
    said = mesosctl(line, 4).err
    assert "outside the cluster: db.1 [agent-removed]" in said
    assert "mesosctl remove a9" in said
    assert "web.1" not in said
    assert hosts.written == []


def test_the_operator_can_cut_it_off(mesosctl, master):
    assert NOTE in mesosctl("bootstrap --yes --accept agent-removed").out


def test_an_empty_agent_is_dropped_with_a_note(mesosctl, master):
    master.tasks.return_value.pop()
    assert NOTE in mesosctl("bootstrap --yes").out


def test_a_dead_agent_is_dropped_with_a_note(mesosctl, master):
    master.agents.return_value = [agent("a9", connected=False)]
    assert NOTE in mesosctl("bootstrap --yes").out


def test_silent_masters_can_still_be_repaired(mesosctl, master):
    master.agents.side_effect = MesosctlError("no master leads")
    assert NOTE in mesosctl("bootstrap --yes").out
