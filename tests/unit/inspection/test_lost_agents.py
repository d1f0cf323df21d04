"""What `doctor` says about an unreachable host, depending on whether the master has lost its agent too."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from mesosctl.clients.errors import NotFound
from mesosctl.clients.master import Agent, AgentRoster
from mesosctl.errors import MesosctlError
from mesosctl.inspection.doctor import lost_agents
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import HostFailure
from mesosctl.problems import Problem
from mesosctl.shared.marathon_model.answers.residents import Resident, ResidentList, VolumeSite
from mesosctl.tasks.marathon.component import MarathonHealth
from mesosctl.tasks.mesos.master import MastersHealth
from mesosctl.tasks.status import HostStatus
from tests.helpers.repository.advice import commands_in, parse

HOSTS = (
    Host(name="srv", address="192.0.2.1", roles=frozenset({Role.MASTER, Role.MARATHON})),
    Host(name="a2", address="192.0.2.2", roles=frozenset({Role.AGENT})),
    Host(name="a3", address="192.0.2.3", roles=frozenset({Role.AGENT})),
)
CLUSTER = Cluster(name="c", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"))
NO_ROUTE = Problem("ssh", ("a2",), "unreachable: no route to host", "check the address", title="unreachable")
A2 = Agent(id="2", hostname="a2", endpoint="", deactivated=False, state="")
INACTIVE = replace(A2, connected=False)


def resident(app, host, **fields):
    site = VolumeSite(host=host, agent_id=host, volumes=())
    return Resident(id=f"{app}.{host}", app=app, incarnation=1, site=site, **{"stopped": False, **fields})


def status_with(failure="unreachable", leaders=("srv",)):
    members = {"leaders": leaders, "followers": (), "missing": (), "address": "", "tasks": 0}
    masters = MastersHealth(**members, agents=1, agents_declared=2, drained=(), draining=(), frameworks=1)
    hosts = tuple(HostStatus(host=name, failure=HostFailure(cause=failure, message="")) for name in ("a2", "a3"))
    return ClusterStatus(hosts=hosts, healths={"masters": masters, "marathon": MarathonHealth(**members, apps=0)})


class FakeApis:
    """Answers as the master and Marathon. With `residents` of None, it is a Marathon without `/v2/volumes`."""

    def __init__(self):
        self.agents = {"registered": [], "recovering": [], "unreachable": []}
        self.residents = []
        self.marathon = SimpleNamespace(url="fake", request=self.list_volumes)

    def list_volumes(self, method, path):
        if self.residents is None:
            raise NotFound("no such route")
        return msgspec.json.decode(msgspec.json.encode(ResidentList(tuple(self.residents))))

    def master(self):
        if self.agents is None:
            raise MesosctlError("no master responds")
        return SimpleNamespace(roster=lambda: AgentRoster(**self.agents))

    def close(self):
        pass


@pytest.fixture
def apis(monkeypatch):
    fake = FakeApis()
    monkeypatch.setattr(lost_agents, "ClusterApis", lambda cluster, via_ssh: fake)
    return fake


def advised_commands(cause):
    commands = list(commands_in(cause.fix))
    for words in commands:
        parse(words)
    return [" ".join(words) for words in commands]


@pytest.mark.parametrize("failure", ["unreachable", "timeout"])
def test_apps_with_volumes_are_restored_before_the_host_is_removed(apis, failure):
    apis.agents["unreachable"] = [A2]
    apis.residents = [
        resident("/idle", "a2", stopped=True, suspended=True),
        resident("/db", "a2"),
        resident("/elsewhere", "srv"),
        resident("/still-has-its-original", "a2", stopped=True, awaits_first_start=True),
    ]

    [cause] = lost_agents.explain_lost_hosts(CLUSTER, status_with(failure), [NO_ROUTE])

    assert (cause.id, cause.title, cause.hosts) == ("ssh", "unreachable", ("a2",))
    assert cause.text.startswith(f"{NO_ROUTE.text}\nthe master has lost its agent too")
    assert cause.fix.startswith("start the host")
    assert "(/db, /idle)" in cause.fix
    assert advised_commands(cause) == ["remove a2 --force", "restore FILE --app /db --app /idle"]


@pytest.mark.parametrize("listed_as", ["registered", "recovering", "unreachable"])
def test_a_lost_host_without_volumes_needs_no_restore(apis, listed_as):
    apis.agents[listed_as] = [INACTIVE]
    [cause] = lost_agents.explain_lost_hosts(CLUSTER, status_with(), [NO_ROUTE])
    assert advised_commands(cause) == ["remove a2 --force"]
    assert "restore" not in cause.fix


def test_a_volume_shows_that_an_agent_which_the_master_has_forgotten_was_a_member(apis):
    apis.residents = [resident("/db", "a2")]
    [cause] = lost_agents.explain_lost_hosts(CLUSTER, status_with(), [NO_ROUTE])
    assert "--app /db" in cause.fix


def test_the_restore_is_still_advised_if_marathon_does_not_list_the_volumes(apis):
    apis.agents["unreachable"], apis.residents = [A2], None
    [cause] = lost_agents.explain_lost_hosts(CLUSTER, status_with(), [NO_ROUTE])
    assert "restore from a backup any app that had a volume on it" in cause.fix


@pytest.mark.parametrize(
    "agents",
    [
        pytest.param({"registered": [A2]}, id="connected"),
        pytest.param({"registered": [A2], "unreachable": [replace(A2, id="former")]}, id="back with a new id"),
        pytest.param({"registered": [replace(INACTIVE, deactivated=True)]}, id="drained"),
        pytest.param({}, id="never joined"),
    ],
)
def test_the_route_is_still_suspected_if_the_master_has_not_lost_the_agent(apis, agents):
    apis.agents.update(agents)
    assert lost_agents.explain_lost_hosts(CLUSTER, status_with(), [NO_ROUTE]) == [NO_ROUTE]


@pytest.mark.parametrize("status", [status_with("refused"), status_with("authentication"), status_with(leaders=())])
def test_no_removal_is_advised_for_a_host_that_answers_or_without_a_leading_master(apis, status):
    apis.agents["unreachable"] = [A2]
    assert lost_agents.explain_lost_hosts(CLUSTER, status, [NO_ROUTE]) == [NO_ROUTE]


def test_the_causes_stay_if_the_master_does_not_respond(apis):
    apis.agents = None
    assert lost_agents.explain_lost_hosts(CLUSTER, status_with(), [NO_ROUTE]) == [NO_ROUTE]


def test_a_shared_cause_is_split_and_other_causes_stay(apis):
    apis.agents["unreachable"] = [A2]
    others = [Problem("certificate", ("a2",), "expired"), Problem("rotation", (), "unfinished")]

    lost, *rest = lost_agents.explain_lost_hosts(
        CLUSTER, status_with(), [replace(NO_ROUTE, hosts=("a2", "a3")), *others]
    )

    assert lost.hosts == ("a2",)
    assert rest == [replace(NO_ROUTE, hosts=("a3",)), *others]
