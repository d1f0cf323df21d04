"""What an agent does when its host shuts down."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from mesosctl.runtime.agent import host_shutdown
from mesosctl.runtime.agent.host_shutdown import KILL_SECONDS, LIMIT_SECONDS, NOTICE_SECONDS
from mesosctl.runtime.protocol.basics import DurationInfo
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.executor import Event
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.task_labels import HOST_SHUTDOWN, label_value
from mesosctl.tasks.mesos.service import STOP_TASKS_SECONDS
from tests.helpers.runtime.agent_bench import CUSTOM, Bench, task


def grace(seconds: float) -> KillPolicy:
    return KillPolicy(DurationInfo(int(seconds * 1e9)))


def running(info: TaskInfo, *, knows_killing: bool = False, custom: bool = False) -> Bench:
    bench = Bench()
    if knows_killing:
        killing = FrameworkInfo.Capability(FrameworkInfo.Capability.Type.TASK_KILLING_STATE)
        bench.framework = replace(bench.framework, capabilities=(*bench.framework.capabilities, killing))
    bench.run(info, executor=CUSTOM if custom else None)
    bench.subscribe()
    bench.update(info.task_id.value, TaskState.TASK_RUNNING)
    bench.acknowledge_all()
    return bench


def kills(bench: Bench) -> list[Event.Kill]:
    return [event.kill for _, event in bench.events if event.kill]


def test_a_task_leaves_the_load_balancers_before_it_gets_its_signal() -> None:
    bench = running(task("a"), knows_killing=True)
    bench.agent.host_shutdown.begin()
    bench.update("a", TaskState.TASK_RUNNING)  # the late result of a health check
    assert {status.state for status in bench.acknowledge_all()} == {TaskState.TASK_KILLING}
    assert kills(bench) == []

    bench.clock.advance(NOTICE_SECONDS)
    assert len(kills(bench)) == 1


@pytest.mark.parametrize("ending", [TaskState.TASK_KILLED, TaskState.TASK_FAILED])
def test_the_end_of_a_task_names_the_shutdown(ending: TaskState) -> None:
    bench = running(task("a"))
    shutdown = bench.agent.host_shutdown
    shutdown.begin()
    bench.clock.advance(NOTICE_SECONDS)
    bench.update("a", ending)
    assert not shutdown.are_tasks_stopped
    bench.exit()
    assert (shutdown.are_tasks_stopped, shutdown.are_statuses_acknowledged) == (True, False)

    (status,) = bench.acknowledge_all()
    assert (status.state, status.reason) == (TaskState.TASK_KILLED, TaskStatus.Reason.REASON_AGENT_DRAINING)
    assert label_value(status.labels, HOST_SHUTDOWN)
    assert shutdown.are_statuses_acknowledged


def test_a_task_that_finishes_by_itself_has_succeeded() -> None:
    bench = running(task("a"))
    bench.agent.host_shutdown.begin()
    bench.update("a", TaskState.TASK_FINISHED)
    assert [status.state for status in bench.acknowledge_all()] == [TaskState.TASK_FINISHED]


@pytest.mark.parametrize(("own", "sent"), [(None, None), (grace(120), None), (grace(3600), grace(LIMIT_SECONDS))])
def test_a_task_keeps_its_grace_period_up_to_the_limit(own: KillPolicy | None, sent: KillPolicy | None) -> None:
    bench = running(replace(task("a"), kill_policy=own))
    bench.agent.host_shutdown.begin()
    bench.agent.host_shutdown.begin()  # a second signal changes nothing
    bench.clock.advance(NOTICE_SECONDS + LIMIT_SECONDS)
    assert [kill.kill_policy for kill in kills(bench)] == [sent]
    assert bench.destroyed == []

    bench.clock.advance(KILL_SECONDS)
    assert bench.destroyed == bench.launched


def test_an_executor_that_cannot_report_is_awaited_only_for_its_grace_period() -> None:
    bench = Bench(is_certificate_out_of_date=True)
    bench.run(replace(task("a"), kill_policy=grace(60)))
    bench.subscribe()
    bench.agent.host_shutdown.begin()
    bench.clock.advance(NOTICE_SECONDS + 60)
    assert (len(kills(bench)), bench.destroyed) == (1, [])

    bench.clock.advance(KILL_SECONDS)
    assert bench.destroyed == bench.launched
    bench.exit()
    assert "certificate is out of date" in (bench.acknowledge_all()[-1].message or "")


def test_no_task_is_started_any_more() -> None:
    bench = Bench()
    bench.run(task("being-pulled"))
    bench.agent.host_shutdown.begin()
    bench.run(task("late"))

    assert [executor.id for executor in bench.launched] == ["being-pulled"]
    assert bench.destroyed == bench.launched
    statuses = bench.acknowledge_all()
    assert [status.state for status in statuses] == [TaskState.TASK_DROPPED] * 2
    assert all(label_value(status.labels, HOST_SHUTDOWN) for status in statuses)


def test_an_executor_that_was_away_gets_its_kill_when_it_is_back() -> None:
    bench = running(task("a"))
    bench.agent.host_shutdown.begin()
    bench.clock.advance(NOTICE_SECONDS)
    bench.events.clear()
    bench.subscribe()
    assert bench.event_types() == ["SUBSCRIBED", "KILL"]


def test_a_frameworks_own_executor_is_shut_down_after_its_tasks() -> None:
    bench = running(task("a"), custom=True)
    bench.agent.host_shutdown.begin()
    bench.clock.advance(60)
    assert "SHUTDOWN" not in bench.event_types()

    bench.update("a", TaskState.TASK_KILLED)
    assert "SHUTDOWN" in bench.event_types()
    bench.clock.advance(5)
    assert bench.destroyed == bench.launched


def test_systemd_waits_longer_than_the_agent() -> None:
    assert host_shutdown.LONGEST_SECONDS + 30 <= STOP_TASKS_SECONDS
