"""Which tasks and volumes a restored Marathon gives up, and how long `restore` waits for their release."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from mesosctl.clients.volumes import AgentReport, Volume
from mesosctl.errors import MesosctlError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.recovery import orphaned_workloads
from mesosctl.operations.recovery.orphaned_workloads import END_SECONDS, OFFER_SECONDS, Losses, Workloads

CLUSTER = Cluster(
    name="c",
    path=Path("i"),
    state_dir=Path("s"),
    hosts=(Host(name="a1", address="192.0.2.1", roles=frozenset({Role.AGENT})),),
)
NEVER = 10_000


def make_volume(id, framework_id=""):
    return Volume("a1", "/db", id, f"/volumes/{id}", "data", "marathon", 16.0, framework_id=framework_id)


@pytest.mark.parametrize(
    ("framework_id", "released", "ownerless"),
    [("F1", ["", "F1"], ["F2", "F3"]), ("", ["", "F1", "F2", "F3", "F4"], [])],
    ids=["the id is known", "any volume may be Marathon's"],
)
def test_marathon_releases_only_unknown_volumes_that_may_be_its_own(framework_id, released, ownerless):
    volumes = tuple(make_volume(f"db#data#id{owner}", owner) for owner in ("", "F1", "F2", "F3", "F4"))
    workloads = Workloads(tasks=(Mock(id="db.1", framework_id="F3"),), volumes=volumes)
    context = Mock(cluster=CLUSTER, facts={})
    losses = orphaned_workloads.compute_losses(context, workloads, Data({}, {}), framework_id, former="F2")
    assert [volume.framework_id for volume in losses.volumes] == released
    assert [volume.framework_id for volume in losses.ownerless] == ownerless


def gather(report, resources=""):
    agent = ServiceConfiguration(flags={"resources": resources})
    facts = replace(make_typical_facts("debian"), mesos=MesosFacts(agent=agent))
    context = MagicMock(cluster=CLUSTER, facts={"a1": facts})
    context.apis.return_value.__enter__.return_value.agent_reports = lambda _: [report]
    return orphaned_workloads.gather_workloads(context)


@pytest.mark.parametrize(
    ("resources", "unasked"), [("cpus:2", ()), ("file:///etc/resources", ("a1",)), ('[{"source": {}}]', ("a1",))]
)
def test_a_silent_agent_may_have_unknown_volumes_if_it_may_have_further_disks(resources, unasked):
    assert gather(AgentReport("a1", error=MesosctlError("no answer")), resources).unasked == unasked
    assert gather(AgentReport("a1"), resources).unasked == ()


def test_marathons_former_ids_are_known_from_its_tasks_and_from_its_volumes():
    tasks = (Mock(framework="marathon", framework_id="F1"), Mock(framework="spark", framework_id="F3"))
    workloads = gather(AgentReport("a1", tasks=tasks, volumes=(make_volume("db#1", "F2"),)))
    assert (workloads.summary.frameworks, workloads.tasks) == ({"F1", "F2"}, tasks[:1])


class Release:
    """An agent with one task and one volume, which are gone after so many seconds."""

    def __init__(self, monkeypatch, *, task_seconds=0, volume_seconds=0, error=None, drained=()):
        self.now, self.restarts, self.context = 0, [], MagicMock(cluster=CLUSTER)
        task, volume = Mock(id="db.1"), make_volume("db#1")

        def report(hosts):
            tasks, volumes = (task,) * (self.now < task_seconds), (volume,) * (self.now < volume_seconds)
            return [AgentReport("a1", tasks=tasks, volumes=volumes, error=error)]

        def sleep(seconds):
            self.now += seconds

        self.context.apis.return_value.__enter__.return_value.agent_reports = report
        monkeypatch.setattr(orphaned_workloads, "time", Mock(monotonic=lambda: self.now, sleep=sleep))
        monkeypatch.setattr(orphaned_workloads, "find_drained_hosts", lambda _: {name: name for name in drained})
        monkeypatch.setattr(orphaned_workloads, "run_steps", lambda *_: self.restarts.append(self.now))
        orphaned_workloads.await_release(self.context, Losses(tasks=(task,), volumes=(volume,)))


@pytest.mark.parametrize(
    ("agent", "restarts", "is_released"),
    [
        pytest.param({"volume_seconds": 3}, [], True, id="at once"),
        pytest.param({"task_seconds": 60, "volume_seconds": 65}, [], True, id="the task stops slowly"),
        pytest.param({"volume_seconds": OFFER_SECONDS + 5}, [OFFER_SECONDS], True, id="Marathon is idle"),
        pytest.param({"task_seconds": NEVER, "volume_seconds": NEVER}, [END_SECONDS], False, id="the task stays"),
        pytest.param({"error": MesosctlError("no answer")}, [OFFER_SECONDS], False, id="the agent is silent"),
        pytest.param({"volume_seconds": NEVER, "drained": ["a1"]}, [], False, id="the agent is drained"),
    ],
)
def test_marathon_is_restarted_only_if_it_could_have_released_the_volume(monkeypatch, agent, restarts, is_released):
    release = Release(monkeypatch, **agent)
    events = release.context.events
    assert (release.restarts, events.say.called, events.warn.called) == (restarts, is_released, not is_released)
