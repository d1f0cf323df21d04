"""The runs of jobs in Marathon's core: schedules, restarts and deadlines, under changes of leader and of the clock."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from itertools import count
from random import Random
from typing import Any

import pytest

from mesosctl.runtime import docker_down
from mesosctl.runtime.marathon.core import timetable
from mesosctl.runtime.marathon.core.effects import StateChange
from mesosctl.runtime.marathon.core.job_runner import ONE_OFF_SECONDS
from mesosctl.runtime.marathon.core.job_runs import KEPT_RUNS, parse_task_id
from mesosctl.runtime.marathon.core.job_structs import JobState
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.basics import Label, Labels, TaskID
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.task_labels import HOST_SHUTDOWN
from mesosctl.shared.marathon_model import Setup
from mesosctl.shared.marathon_model.job import JobSchedule
from mesosctl.shared.marathon_model.job_admission import admit_job
from tests.helpers.cases import limit_cases, sample_cases
from tests.helpers.runtime.marathon_core import FakeEffects, World

NOON = datetime(2030, 1, 1, 12, tzinfo=UTC).timestamp()
YEAR = 365 * 86400
ID = "shop.dump"
EVERY_MINUTE = {"id": "often", "cron": "* * * * *"}
AGAIN = {"restart": {"policy": "ON_FAILURE"}}
EXIT_3 = "Command exited with status 3"
_Reason, _Source = TaskStatus.Reason, TaskStatus.Source


class CrashError(Exception):
    """The leader's process ends."""


class Store(FakeEffects):
    """Writes to `values`. `step` is called before and after each write, and may raise."""

    def __init__(self, values: dict[str, bytes], step: Callable[[], None] = lambda: None) -> None:
        super().__init__()
        self.values, self.archive, self.step = values, Archive(dict(values), 5), step

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        self.step()
        for key, value in self.archive.record(changes).items():
            self.values.pop(key, None) if value is None else self.values.update({key: value})
        self.step()
        then()


class Leader(World):
    def __init__(
        self,
        values: dict[str, bytes] | None = None,
        start: float = NOON + 30,
        seed: int = 1,
        options: Options | None = None,
    ) -> None:
        self.store = Store({} if values is None else values)
        super().__init__(options, snapshot=self.store.archive.snapshot(), start=start, effects=self.store, seed=seed)
        self.jobs = self.marathon.jobs

    def define(self, schedule: dict[str, Any] | None = None, labels: object = None, **run: Any) -> Leader:
        raw = {"id": ID, "labels": labels, "run": {"cmd": "dump", "cpus": 1, "mem": 64, **run}}
        self.jobs.put(admit_job(raw | {"schedules": [schedule] if schedule else []}, Setup()))
        return self

    @property
    def state(self) -> JobState:
        return self.jobs.state(ID)

    def launch(self) -> list[str]:
        return [task.task_id.value for task in self.offer()]

    def started(self) -> str:
        self.jobs.run(ID)
        (task,) = self.launch()
        self.status(task)
        return task

    def minutes(self, number: int) -> list[float]:
        """Let every run succeed for so long. Returns their planned times, in minutes after noon."""
        planned = []
        for _ in range(number):
            self.clock.advance(60)
            planned += [(run.planned_at - NOON) / 60 for run in self.state.active if run.planned_at]
            for task in self.launch():
                self.status(task, TaskState.TASK_FINISHED)
        return planned


def test_run_takes_what_apps_leave_and_is_not_an_app() -> None:
    leader = Leader().define(cpus=5)
    leader.put({"id": "/web", "cmd": "serve", "cpus": 5})
    run = leader.jobs.run(ID)
    assert [task.name for task in leader.offer()] == ["web"]
    assert (leader.effects.suppressed, leader.jobs.explain_waiting(ID)) == (0, "needs 5 CPUs; the largest offer has 3")
    (task,) = leader.offer("a2")
    assert (task.name, task.discovery, leader.effects.suppressed) == (f"{run.id}.dump.shop", None, 1)
    assert {each.name for each in task.resources} == {"cpus", "mem"}
    leader.status(task.task_id.value)
    assert ([each.app_id for each in leader.marathon.instances()], leader.effects.kills) == (["/web"], [])


@pytest.mark.parametrize(
    ("message", "code"),
    [
        (EXIT_3, 3),
        ("Command terminated with signal Killed", 137),
        ("Command terminated with signal Killed; killed after its grace period of 3 s", 137),
        ("", None),
    ],
)
def test_failed_run_has_the_exit_code_of_a_shell(message: str, code: int | None) -> None:
    leader = Leader().define()
    leader.status(leader.started(), TaskState.TASK_FAILED, message=message)
    assert (leader.state.finished[0].exit_code, leader.state.failure_count, leader.launch()) == (code, 1, [])


def test_failed_task_is_restarted_with_backoff_until_the_active_deadline() -> None:
    leader = Leader().define(restart={"policy": "ON_FAILURE", "activeDeadlineSeconds": 20})
    leader.jobs.run(ID)
    launches = []
    for second in range(60):
        for task in leader.launch():
            launches.append(second)
            leader.status(task, TaskState.TASK_FAILED, message=EXIT_3)
        leader.clock.advance(1)
    assert (launches, leader.state.failure_count, leader.state.active) == ([0, 2, 6, 14], 1, ())


def test_unreachable_run_is_not_replaced_and_ends_when_its_agent_returns() -> None:
    leader = Leader().define(EVERY_MINUTE | {"concurrencyPolicy": "FORBID"}, **AGAIN)
    task = leader.started()
    leader.status(task, TaskState.TASK_UNREACHABLE)
    leader.minutes(30)
    assert (len(leader.effects.tasks()), leader.state.missed_count, len(leader.state.missed)) == (1, 30, 10)
    leader.status(task, TaskState.TASK_FINISHED)
    assert leader.state.success_count == 1


def test_time_limit_kills_a_stuck_run_without_a_retry_so_that_the_next_one_starts() -> None:
    leader = Leader().define(EVERY_MINUTE | {"concurrencyPolicy": "FORBID"}, timeoutSeconds=70, **AGAIN)
    task = leader.started()
    leader.clock.advance(69)
    assert (leader.effects.kills, leader.state.missed_count) == ([], 1)
    leader.clock.advance(2)
    assert [kill[0] for kill in leader.effects.kills] == [task]
    leader.status(task, TaskState.TASK_KILLED)
    assert [run.message for run in leader.state.finished] == ["not finished within 70 s (timeoutSeconds)"]
    assert (leader.minutes(1), leader.state.failure_count, leader.state.success_count) == ([2], 1, 1)


@pytest.mark.parametrize("seconds_until_lost", [10, 80])
def test_time_limit_ends_an_unreachable_run_whose_task_is_killed_when_it_returns(seconds_until_lost: int) -> None:
    leader = Leader().define(EVERY_MINUTE | {"concurrencyPolicy": "FORBID"}, timeoutSeconds=70)
    task = leader.started()
    leader.clock.advance(seconds_until_lost)
    leader.status(task, TaskState.TASK_UNREACHABLE)
    leader.clock.advance(81 - seconds_until_lost)
    assert "(timeoutSeconds); a1 is unreachable, so its task may still be running" in leader.state.finished[0].message
    assert leader.minutes(1) == [2]
    leader.effects.kills.clear()
    leader.status(task)
    assert [kill[0] for kill in leader.effects.kills] == [task]


def test_time_limit_covers_waiting_and_retries_and_says_what_went_wrong() -> None:
    leader = Leader().define(timeoutSeconds=20, **AGAIN)
    leader.jobs.run(ID)
    leader.clock.advance(21)
    leader.status(leader.started(), TaskState.TASK_FAILED, message=EXIT_3)
    leader.clock.advance(21)
    reasons = [run.message.partition("(timeoutSeconds): ")[2] for run in leader.state.finished]
    assert (reasons, leader.launch()) == ([EXIT_3, "no agent has made an offer"], [])


def test_time_limit_outlasts_a_change_of_leader() -> None:
    leader = Leader().define(timeoutSeconds=100)
    task = leader.started()
    leader = Leader(leader.store.values, start=NOON + 30 + 90)
    leader.status(task)
    leader.clock.advance(5)
    assert leader.effects.kills == []
    leader.clock.advance(6)
    assert [kill[0] for kill in leader.effects.kills] == [task]


def test_active_deadline_does_not_stop_a_running_command() -> None:
    leader = Leader().define(restart={"policy": "ON_FAILURE", "activeDeadlineSeconds": 10})
    leader.started()
    leader.clock.advance(100)
    assert (leader.effects.kills, len(leader.state.active)) == ([], 1)


def test_stopped_unreachable_run_ends_and_its_task_is_killed_when_it_returns() -> None:
    leader = Leader().define()
    task = leader.started()
    leader.status(task, TaskState.TASK_UNREACHABLE)
    leader.jobs.stop(ID, leader.state.active[0], "stopped")
    assert "may still be running" in leader.state.finished[0].message
    leader.effects.kills.clear()
    leader.status(task)
    assert [kill[0] for kill in leader.effects.kills] == [task]


@pytest.mark.parametrize(
    ("state", "more", "launches"),
    [
        (TaskState.TASK_UNKNOWN, {}, 0),
        (TaskState.TASK_GONE_BY_OPERATOR, {}, 0),
        (TaskState.TASK_GONE, {"source": _Source.SOURCE_MASTER, "reason": _Reason.REASON_RECONCILIATION}, 0),
        (TaskState.TASK_ERROR, {}, 0),
        (TaskState.TASK_GONE, {"source": _Source.SOURCE_AGENT}, 1),
        (TaskState.TASK_KILLED, {}, 1),
        (TaskState.TASK_DROPPED, {"reason": _Reason.REASON_INVALID_OFFERS}, 1),
    ],
)
def test_task_is_restarted_only_if_it_is_known_to_have_failed(state: TaskState, more: Any, launches: int) -> None:
    leader = Leader().define(**AGAIN)
    leader.jobs.run(ID)
    leader.status(*leader.launch(), state, **more)
    leader.clock.advance(10)
    assert (len(leader.launch()), leader.state.failure_count) == (launches, 1 - launches)


def launch_unheard(**options: Any) -> tuple[Leader, str]:
    """A leader whose run has a task that no status has confirmed, and the task's id."""
    leader = Leader(options=Options(**options)).define()
    leader.marathon.on_connected(None, "framework")
    leader.jobs.run(ID)
    return leader, *leader.launch()


def report_missing(leader: Leader, task: str, state: TaskState = TaskState.TASK_GONE) -> tuple[int, int]:
    """Report that the agent lacks the task. Returns the numbers of further launches and of failed runs."""
    leader.status(task, state, source=_Source.SOURCE_MASTER, reason=_Reason.REASON_RECONCILIATION)
    leader.clock.advance(2)
    return len(leader.launch()), leader.state.failure_count


def test_launch_that_never_reached_its_agent_is_repeated() -> None:
    leader, task = launch_unheard()
    successor = Leader(dict(leader.store.values))
    for each in (leader, successor):
        each.marathon.on_connected(None, "framework")
        assert report_missing(each, task) == (1, 0)
    assert report_missing(*launch_unheard(), TaskState.TASK_DROPPED) == (1, 0)


@pytest.mark.parametrize("doubt", ["in flight", "heard of", "new framework", "restored", "no checkpoint", "apache"])
def test_launch_is_not_repeated_in_doubt(doubt: str) -> None:
    leader, task = launch_unheard(checkpoint=doubt != "no checkpoint", apache_mesos=doubt == "apache")
    if doubt == "heard of":
        leader.status(task, TaskState.TASK_STARTING)
    if doubt == "restored":
        leader = Leader({key: value for key, value in leader.store.values.items() if key != records.JOBS_CURRENT})
        leader = Leader(leader.store.values)  # the doubt outlasts the first leader
    if doubt != "in flight":
        leader.marathon.on_connected(None, "other" if doubt == "new framework" else "framework")
    assert report_missing(leader, task) == (0, 1)


def test_run_that_a_host_refuses_during_its_shutdown_starts_elsewhere_even_without_restarts() -> None:
    leader = Leader().define()
    leader.jobs.run(ID)
    labels = Labels((Label(HOST_SHUTDOWN, "true"),))
    leader.status(*leader.launch(), TaskState.TASK_DROPPED, source=_Source.SOURCE_AGENT, labels=labels)
    leader.clock.advance(10)
    assert (len(leader.launch()), leader.state.failure_count) == (1, 0)


def test_run_that_finds_docker_down_starts_elsewhere_even_without_restarts() -> None:
    leader = Leader().define()
    leader.jobs.run(ID)
    labels = Labels((docker_down.LABEL,))
    leader.status(*leader.launch(), TaskState.TASK_FAILED, source=_Source.SOURCE_AGENT, labels=labels)
    leader.clock.advance(10)
    assert (len(leader.launch()), leader.state.failure_count) == (1, 0)


def test_next_leader_repeats_a_kill_and_does_not_restart_the_stopped_run() -> None:
    leader = Leader().define(**AGAIN)
    task = leader.started()
    leader.jobs.stop(ID, leader.state.active[0], "stopped by ops")
    leader = Leader(leader.store.values)
    assert [(task, "agent-a1")] in leader.effects.reconciled
    leader.clock.advance(31)
    assert [kill[0] for kill in leader.effects.kills] == [task]
    leader.status(task, TaskState.TASK_KILLED)
    assert (leader.state.active, leader.state.finished[0].message) == ((), "stopped by ops")


def test_exit_code_survives_a_reconciliation_that_overtakes_it() -> None:
    leader = Leader().define()
    task = leader.started()
    leader.marathon.handle_status(TaskStatus(TaskID(task), TaskState.TASK_FAILED, reason=_Reason.REASON_RECONCILIATION))
    leader.status(task, TaskState.TASK_FAILED, message=EXIT_3)
    assert [run.exit_code for run in leader.state.finished] == [3]


def test_deadlines_end_waiting_runs_whatever_the_wall_clock_does() -> None:
    leader = Leader().define({"id": "once", "cron": "1 12 1 1 *", "startingDeadlineSeconds": 20}, maxLaunchDelay=100)
    leader.jobs.run(ID)
    leader.clock.advance(40)
    leader.clock.set(86400)
    leader.clock.advance(1)
    assert len(leader.state.active) == 2
    leader.clock.set(-2 * 86400)
    leader.clock.advance(61)
    assert (leader.state.missed_count, leader.state.failure_count, leader.launch()) == (1, 1, [])
    assert "maxLaunchDelay" in leader.state.finished[0].message


def test_new_leader_starts_the_latest_planned_time_and_records_the_others_as_missed() -> None:
    values = Leader().define(EVERY_MINUTE).store.values
    leader = Leader(values, NOON + 5 * 60 + 10)
    leader.clock.advance(1)
    assert ([run.planned_at for run in leader.state.active], leader.state.missed_count) == ([NOON + 5 * 60], 4)
    leader = Leader(Leader().define({"id": "daily", "cron": "0 13 * * *"}).store.values, NOON + 3600 + 901)
    leader.clock.advance(1)
    assert (leader.state.active, leader.state.missed_count) == ((), 1)


def test_clock_that_is_set_back_repeats_no_run() -> None:
    leader = Leader().define(EVERY_MINUTE)
    assert leader.minutes(20) == list(range(1, 21))
    leader.clock.set(-15 * 60)
    assert (leader.minutes(17), leader.state.missed_count) == ([21, 22], 0)
    assert len(leader.state.finished) == KEPT_RUNS


def test_clock_that_was_a_year_ahead_does_not_silence_the_job() -> None:
    leader = Leader().define(EVERY_MINUTE)
    leader.minutes(20)
    leader.clock.set(YEAR)
    assert len(leader.minutes(20)) == 21
    leader.clock.set(-YEAR)
    assert leader.minutes(3) == [41, 42, 43]


def test_restored_backup_repeats_neither_a_planned_nor_a_waiting_run() -> None:
    leader = Leader().define(EVERY_MINUTE)
    leader.jobs.run(ID)
    backup = {key: value for key, value in leader.store.values.items() if key != records.JOBS_CURRENT}
    leader = Leader(backup, NOON + 5 * 60 + 10)
    leader.clock.advance(2)
    assert (leader.launch(), leader.state.failure_count, leader.minutes(1)) == ([], 1, [6])
    assert records.JOBS_CURRENT in backup


def test_abandoned_one_off_job_is_removed_after_its_run() -> None:
    leader = Leader().define(labels={"MESOSCTL_ONE_OFF": "true"})
    task = leader.started()
    leader.clock.advance(2 * ONE_OFF_SECONDS)
    leader.status(task, TaskState.TASK_FINISHED)
    leader.clock.advance(ONE_OFF_SECONDS + 2)
    assert (leader.jobs.jobs, set(leader.store.values)) == ({}, {records.JOBS_CURRENT})


@pytest.mark.parametrize(
    ("cron", "day", "expected"),
    [
        ("30 2 * * *", "2030-03-30", ["30 01:30", "31 01:00", "01 00:30"]),  # 02:30 does not exist on the 31st
        ("30 2 * * *", "2030-10-26", ["26 00:30", "27 00:30", "28 01:30"]),  # it comes twice on the 27th
        ("30 * 27 10 *", "2030-10-26", ["26 22:30", "26 23:30", "27 00:30", "27 01:30", "27 02:30"]),
    ],
)
def test_daylight_saving_neither_skips_nor_repeats_a_run(cron: str, day: str, expected: list[str]) -> None:
    schedule, start = JobSchedule("s", cron, "Europe/Berlin"), datetime.fromisoformat(f"{day}T00:00:05Z").timestamp()
    state, times = JobState(planned_until=start), []
    for step in range(3 * 144):
        state, planned = timetable.take_due_time(schedule, state, start + 600 * step)
        times += [f"{datetime.fromtimestamp(planned, UTC):%d %H:%M}"] if planned else []
    assert (times[: len(expected)], state.missed_count) == (expected, 0)


def play(crashes_at: Callable[[int], bool], steps: Callable[[], float]) -> tuple[Counter[float | None], int, int]:
    """Six minutes of a job, with a master that keeps its tasks across leaders. `steps` gives the change of the clock
    for each new leader. Returns the launches for each planned time, the number of steps, and the number of runs."""
    values, now, numbers = Leader().define(EVERY_MINUTE, **AGAIN).store.values, NOON + 30, count()
    launches: Counter[float | None] = Counter()
    unacknowledged: dict[str, list[TaskState]] = {}
    planned_times: dict[str, float | None] = {}

    def step() -> None:
        if crashes_at(next(numbers)):
            raise CrashError

    def exchange(leader: Leader) -> None:
        for asked in filter(None, leader.effects.reconciled):
            for task in (task for task, _ in asked if task not in unacknowledged):
                leader.status(task, TaskState.TASK_GONE, source=_Source.SOURCE_MASTER)
        leader.effects.reconciled.clear()
        for task, states in unacknowledged.items():
            if states:
                leader.status(task, states[0])
                states.pop(0)
        leader.offer()

    leader = Leader(values, now)
    for turn in range(24):
        leader.store.step = step
        has_crashed = False
        try:
            leader.clock.advance(15)
            exchange(leader)
        except CrashError:
            has_crashed = True
        planned_times |= {run.id: run.planned_at for run in leader.state.active}
        for task in (each.task_id.value for each in leader.effects.tasks()):
            launches[planned_times[(parse_task_id(task) or "")[1]]] += 1
            unacknowledged[task] = [TaskState.TASK_RUNNING, TaskState.TASK_FINISHED]
        leader.effects.accepted.clear()
        if has_crashed:
            leader = Leader(values, leader.clock.now() + steps(), seed=turn + 2)
    leader.store.step = lambda: None
    return launches, next(numbers), leader.state.success_count + leader.state.failure_count + len(leader.state.active)


@pytest.mark.parametrize("clock_step", [0, -100, 100])
def test_no_run_starts_twice_when_the_leader_crashes_at_any_step(clock_step: float) -> None:
    undisturbed, steps, runs = play(lambda _: False, lambda: 0)
    assert (list(undisturbed.values()), runs, steps > 40) == ([1] * 6, 6, True)
    for crash in sample_cases(range(steps), seed=clock_step):
        launches, _, runs = play(crash.__eq__, lambda: clock_step)
        assert set(launches.values()) == {1}, crash
        assert runs - 1 <= len(launches) <= runs, crash  # a stored launch that never reached the master is lost
        assert runs >= 4, crash


def test_no_run_starts_twice_under_many_crashes_and_clock_steps() -> None:
    random, total = Random(1), 0
    for _ in range(limit_cases(50)):
        launches, _, _ = play(lambda _: random.random() < 0.1, lambda: random.choice((-200, -70, 0, 70, 200)))
        assert set(launches.values()) <= {1}
        total += len(launches)
    assert total > limit_cases(100)


def test_more_runs_of_a_job_that_fits_nowhere_ask_for_no_more_offers() -> None:
    leader = Leader().define(cpus=1000)
    leader.jobs.run(ID)
    leader.clock.advance(10)
    assert leader.launch() == []
    leader.clock.advance(10)
    revives = leader.effects.revives
    for _ in range(20):
        leader.jobs.run(ID)
        leader.clock.advance(1)
    assert leader.effects.revives == revives
