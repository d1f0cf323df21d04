"""When Marathon reports an app or a job to the alert rules."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from mesosctl.runtime.marathon.api.alert_metrics import (
    MIN_REPORTED_SECONDS,
    STALLED_SECONDS,
    find_app_conditions,
    find_certificate_order_conditions,
    find_job_conditions,
    find_url_conditions,
)
from mesosctl.runtime.marathon.core.job_structs import JobState, MissedRuns, Run, RunTask
from mesosctl.runtime.marathon.core.serving import STALE_SECONDS
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import Setup
from mesosctl.shared.marathon_model.job import ONE_OFF, JobSpec
from mesosctl.shared.marathon_model.job_admission import admit_job
from tests.helpers.runtime.marathon_api import Api, api_test
from tests.helpers.runtime.marathon_core import World
from tests.unit.marathon.diagnoses import APP, crash, crash_loop, diagnosis, launch
from tests.unit.marathon.samples import NIGHTLY, job
from tests.unit.marathon.served_apps import SHOP, Cluster

NOW = 10_000.0


def conditions(world: World) -> dict[str, str]:
    return {each.metric: each.reason for each in find_app_conditions(diagnosis(world))}


def finished(seconds_ago: float, exit_code: int) -> Run:
    at = NOW - seconds_ago
    task = RunTask("t", "a", "a1", at, ended=True)
    return Run("r", at, tasks=(task,), exit_code=exit_code, finished_at=at, succeeded=not exit_code)


@pytest.fixture
def nightly() -> JobSpec:
    return admit_job(job() | {"schedules": [NIGHTLY]}, Setup())


def test_instances_are_missing_only_outside_a_deployment() -> None:
    world = World()
    world.put(APP)
    assert conditions(world) == {"deploying": ""}
    task = launch(world)
    assert conditions(world) == {}
    crash(world, task)
    assert conditions(world) == {"instances.missing": "0 of 1 are available; tasks fail: exit status 3"}
    world.put({"id": "a", "instances": 0})
    world.settle()
    assert conditions(world) == {}


def test_crash_loop_begins_with_the_third_crash_and_keeps_its_reason() -> None:
    assert "crash.looping" not in conditions(crash_loop(2))
    assert conditions(crash_loop(3)) == conditions(crash_loop(8))
    assert conditions(crash_loop(3))["crash.looping"] == "exit status 3"


def test_deployment_that_cannot_be_placed_is_stuck() -> None:
    world = World()
    world.put(APP | {"constraints": [["rack", "LIKE", "c"]]})
    world.offer()
    world.clock.advance(20)
    assert "rack:LIKE:c" in conditions(world)["deploying.stuck"]


def test_deployment_without_a_ready_instance_is_stuck_in_the_end() -> None:
    world = World()
    world.put(APP)
    starting = diagnosis(world)
    for ready, is_stuck in ((0, True), (1, False)):
        late = replace(starting, deploying=replace(starting.deploying, seconds=STALLED_SECONDS, ready=ready))
        assert ("deploying.stuck" in [each.metric for each in find_app_conditions(late)]) is is_stuck


@pytest.mark.parametrize(
    ("runs", "is_failing"),
    [
        ((), False),
        ((finished(5000, 3),), True),
        ((finished(1, 0), finished(2, 3)), True),
        ((finished(1, 0), finished(MIN_REPORTED_SECONDS, 3)), False),
    ],
)
def test_job_is_failing_until_a_run_succeeds_and_for_at_least_a_minute(nightly, runs, is_failing) -> None:
    assert (
        list(find_job_conditions(nightly, JobState(finished=runs), NOW))
        == [("job.failing", "exit status 3", 1)] * is_failing
    )


def test_url_is_not_served_if_one_host_says_so_and_unconfirmed_while_one_is_silent() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    assert not list(find_url_conditions(cluster.diagnosis.urls))
    cluster.report("h2", *cluster.refusals())
    reason = "https://shop.example/: the ingress on h2 cannot connect to its tasks: connection refused"
    assert list(find_url_conditions(cluster.diagnosis.urls)) == [("not.served", reason, 1)]
    cluster.clock.advance(STALE_SECONDS)
    cluster.report("h1")
    assert list(find_url_conditions(cluster.diagnosis.urls)) == [("serving.unconfirmed", "", 1)]


def test_failed_order_belongs_to_the_app_of_its_name_until_that_host_reports_a_success() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    serving, app = cluster.marathon.serving, cluster.marathon.apps["/web"]
    cluster.report("h2", failed_orders={"shop.example": "NXDOMAIN", "other.example": "timeout"})
    cluster.clock.advance(STALE_SECONDS)
    cluster.report("h1")
    reason = "the order for shop.example has failed on h2: NXDOMAIN"
    assert list(find_certificate_order_conditions(serving.describe_failed_orders(app))) == [
        ("order.failing", reason, 1)
    ]
    assert [(warning.code, warning.message) for warning in serving.find_warnings(app)] == [("order-failed", reason)]
    cluster.report("h2")
    assert not list(find_certificate_order_conditions(serving.describe_failed_orders(app)))


def test_run_that_is_restarted_without_end_is_failing(nightly: JobSpec) -> None:
    for attempts, expected in ((2, []), (3, ["job.failing"])):
        run = Run("r", NOW, tasks=finished(1, 3).tasks * attempts, exit_code=3)
        assert [each.metric for each in find_job_conditions(nightly, JobState(active=(run,)), NOW)] == expected


def test_one_off_job_is_not_reported(nightly: JobSpec) -> None:
    one_off = replace(nightly, labels={ONE_OFF: "true"}, schedules=())
    assert not list(find_job_conditions(one_off, JobState(finished=(finished(1, 3),)), NOW))


@pytest.mark.parametrize(("launched", "is_missing"), [(5000, True), (1, True), (MIN_REPORTED_SECONDS, False)])
def test_missed_run_is_reported_until_a_minute_after_the_next_launch(nightly, launched, is_missing) -> None:
    state = JobState(missed=(MissedRuns(NOW - 1000, 1, "full"),), finished=(finished(launched, 0),))
    assert list(find_job_conditions(nightly, state, NOW)) == [("job.missing", "full", 1)] * is_missing
    assert not list(find_job_conditions(replace(nightly, schedules=()), state, NOW))


@api_test
async def test_conditions_are_in_the_metrics(api: Api) -> None:
    await api("POST", "/v1/jobs", job())
    await api("POST", "/v1/jobs/shop.dump/runs")
    await api.settle()
    api.status(api.effects.tasks()[0].task_id.value, TaskState.TASK_FAILED, message="Cannot\nfetch")
    await api("POST", "/v2/apps", APP)
    metrics = (await api("GET", "/metrics/prometheus")).body.decode().splitlines()
    assert 'service_mesosphere_marathon_job_failing{id="shop.dump",reason="Cannot fetch"} 1' in metrics
    assert 'service_mesosphere_marathon_deploying{id="/a",kind="app"} 1' in metrics


def test_failing_requests_are_a_warning_of_their_app_while_a_host_reports_them() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    serving, app = cluster.marathon.serving, cluster.marathon.apps["/web"]
    cluster.report("h2", failing_requests={"/web": "9 of 9 failed", "/other": "2 of 2 failed"})
    assert [warning.message for warning in serving.find_warnings(app)] == ["at the ingress on h2, 9 of 9 failed"]
    cluster.clock.advance(STALE_SECONDS + 1)
    assert not list(serving.find_warnings(app))
