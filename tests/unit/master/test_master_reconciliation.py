"""What schedulers are told when they ask for their tasks: the situations of Apache Mesos' own tests of reconciliation.

`test_master` has the table of explicit questions; here is what depends on updates under way, and on earlier masters.
"""

from __future__ import annotations

import itertools
from typing import Any

import msgspec
import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.basics import FrameworkID, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from tests.helpers.runtime.master_cluster import AGENT, FRAMEWORK, INFO, OLD_INFO, Cluster, running
from tests.unit.master.partitions import acknowledge, launched, partitioned

STATES = ["TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING"]


def ask(cluster: Cluster, *tasks: tuple[str, str | None], stream: str = "s1") -> list[tuple[str, str]]:
    """What the master answers to a question for tasks (and agents), or for all."""
    cluster.take(stream)
    asked = [
        {"task_id": {"value": task_id}, **({"agent_id": {"value": agent_id}} if agent_id else {})}
        for task_id, agent_id in tasks
    ]
    cluster.call(stream, "RECONCILE", tasks=asked)
    events = cluster.take(stream, "UPDATE")
    assert all(event.update and event.update.status.reason == "REASON_RECONCILIATION" for event in events)
    assert all(event.update and event.update.status.uuid is None for event in events)
    return [(event.update.status.task_id.value, event.update.status.state.value) for event in events if event.update]


@pytest.mark.parametrize("state", STATES)
def test_reconciliation_reports_the_current_state(state: str) -> None:
    cluster = launched(INFO)
    cluster.launch("t")
    if state != "TASK_STAGING":
        cluster.update("t", state)
    assert ask(cluster, ("t", AGENT)) == ask(cluster, ("t", None)) == ask(cluster) == [("t", state)]


@pytest.mark.parametrize("explicit", [True, False])
def test_others_have_their_turn_between_many_answers(explicit: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = launched(INFO)
    names = [f"t{number}" for number in range(20)]
    for name in names:
        cluster.launch(name)
    seconds = itertools.count(cluster.clock.monotonic(), 0.001)  # each look at the clock takes a millisecond
    monkeypatch.setattr(cluster.clock, "monotonic", lambda: next(seconds))
    first = ask(cluster, *((name, None) for name in names if explicit))
    assert 0 < len(first) < 20
    cluster.update(names[-1], "TASK_FINISHED")
    cluster.clock.advance(0)
    later = [event.update.status for event in cluster.take("s1", "UPDATE") if event.update]
    rest = [status.task_id.value for status in later if status.reason == "REASON_RECONCILIATION"]
    told = [name for name, _ in first] + rest
    assert told == (names if explicit else names[:-1])


def test_an_unacknowledged_end_is_reported_only_on_explicit_reconciliation() -> None:
    cluster = launched(INFO, "t")
    uuid = cluster.update("t", "TASK_FINISHED")
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_FINISHED")]
    assert ask(cluster) == []
    acknowledge(cluster, uuid)
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_GONE")]


def test_reconciliation_reports_the_last_forwarded_state() -> None:
    """Else an end could be told before the update that has to be acknowledged for it."""
    cluster = launched(INFO, "t")
    old = TaskStatus(task_id=TaskID("t"), state=TaskState.TASK_RUNNING, uuid=b"r" * 16)
    new = TaskStatus(task_id=TaskID("t"), state=TaskState.TASK_FINISHED, uuid=b"f" * 16)
    cluster.send("a1", agent_protocol.StatusUpdate(FrameworkID(FRAMEWORK), old, latest=new))
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_RUNNING")]


@pytest.mark.parametrize(("info", "state"), [(INFO, "TASK_UNKNOWN"), (OLD_INFO, "TASK_LOST")])
def test_killing_an_unknown_task_is_answered(info: dict[str, Any], state: str) -> None:
    cluster = launched(info)
    cluster.call("s1", "KILL", task_id={"value": "never"})
    assert cluster.statuses() == [("never", state, "REASON_RECONCILIATION")]
    cluster.call("s1", "KILL", task_id={"value": "never"}, agent_id={"value": AGENT})
    gone = "TASK_GONE" if info is INFO else "TASK_LOST"
    assert cluster.statuses() == [("never", gone, "REASON_RECONCILIATION")]


def test_nothing_is_said_of_an_agent_that_a_new_master_waits_for() -> None:
    """Nor, without the agent's id, of any task that may run there."""
    cluster = Cluster(launched(INFO, "t").registry)
    cluster.subscribe()
    assert ask(cluster, ("t", AGENT)) == ask(cluster, ("t", None)) == ask(cluster) == []
    assert ask(cluster, ("u", "another")) == [("u", "TASK_UNKNOWN")]
    info = msgspec.convert({**INFO, "id": {"value": FRAMEWORK}}, FrameworkInfo)
    cluster.register("a1", AGENT, (running("t"),), (info,))
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_RUNNING")]
    assert ask(cluster, ("u", None)) == [("u", "TASK_UNKNOWN")]


def test_nothing_is_said_of_an_agent_that_is_about_to_be_admitted() -> None:
    cluster = Cluster(launched(INFO, "t").registry)
    cluster.subscribe()
    cluster.holds_writes = True
    info = msgspec.convert({**INFO, "id": {"value": FRAMEWORK}}, FrameworkInfo)
    # An agent that returns unchanged needs no write, and would be admitted at once.
    cluster.register("a1", AGENT, (running("t"),), (info,), port=5052)
    assert AGENT not in cluster.master.state.agents
    assert ask(cluster, ("t", AGENT)) == []

    cluster.write()
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_RUNNING")]


def test_a_recovered_agent_that_does_not_come_back_is_unreachable() -> None:
    cluster = Cluster(launched(INFO, "t").registry)
    cluster.subscribe()
    cluster.clock.advance(601)
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_UNREACHABLE")]


def test_unreachable_agents_stay_so_for_the_next_master() -> None:
    cluster = Cluster(partitioned(INFO, "t").registry)
    cluster.subscribe()
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_UNREACHABLE")]
    assert ask(cluster, ("t", None)) == [("t", "TASK_UNKNOWN")]


def test_nothing_is_said_of_an_agent_that_is_about_to_be_unreachable() -> None:
    """Until the registry holds that, the task is what it was."""
    cluster = launched(INFO, "t")
    cluster.holds_writes = True
    cluster.clock.advance(76)
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_RUNNING")]
    cluster.write()
    assert ask(cluster, ("t", AGENT)) == [("t", "TASK_UNREACHABLE")]


def test_a_question_for_many() -> None:
    cluster = launched(INFO, "a", "b")
    cluster.update("b", "TASK_FAILED")
    asked = [("a", AGENT), ("b", None), ("c", AGENT), ("d", "elsewhere"), ("a", None)]
    assert ask(cluster, *asked) == [
        ("a", "TASK_RUNNING"),
        ("b", "TASK_FAILED"),
        ("c", "TASK_GONE"),
        ("d", "TASK_UNKNOWN"),
        ("a", "TASK_RUNNING"),
    ]
