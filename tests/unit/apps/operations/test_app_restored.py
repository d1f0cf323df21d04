"""How long `mesosctl restore` waits for the apps, against a simulated clock."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from mesosctl.apps.operations import restored
from mesosctl.clients.errors import NotFound
from mesosctl.errors import MesosctlError
from tests.unit.apps.answers import answered, queued

DECLINED = {"rejectSummaryLastOffers": [{"reason": "UnfulfilledConstraint", "declined": 3, "processed": 3}]}


def wait(states, queue=(), drained=None, saved=None, defined=("/web",), tell=str):
    """The seconds that it waited, and its error. `states` gives the states of an app's two tasks at a time."""
    now = [0.0]

    def apps(**_):
        return [
            answered({"id": "/web", "instances": 2, "tasks": [{"id": "t", "state": state} for state in states(now[0])]})
        ]

    def sleep(seconds):
        now[0] += seconds

    try:
        restored.await_tasks(
            SimpleNamespace(apps=apps, pod=Mock(side_effect=NotFound("no such pod")), queue=lambda: queued(queue)),
            saved or {"/web": 2},
            tell,
            lambda: now[0],
            sleep,
            defined=defined,
            drained=drained or {},
        )
    except MesosctlError as error:
        return now[0], str(error)
    return now[0], ""


def test_a_backup_without_apps_has_no_tasks_to_wait_for():
    told = []
    clock = iter(range(100)).__next__
    restored.await_tasks(SimpleNamespace(), {}, told.append, clock, lambda seconds: None, defined=(), drained={})
    assert told == ["no tasks to wait for"]


def test_a_task_may_take_minutes_to_start():
    assert wait(lambda now: ["TASK_RUNNING", "TASK_RUNNING" if now >= 300 else "TASK_STAGING"]) == (305, "")


def test_tasks_that_only_the_backup_knows_do_not_count():
    assert wait(lambda now: [] if 2 <= now < 20 else ["TASK_RUNNING"] * 2) == (25, "")


@pytest.mark.parametrize("saved", [{"/web": 3}, {"/web": 2, "/removed": 1}])
def test_tasks_that_a_deployment_in_the_backup_ends_are_not_waited_for(saved):
    told = []
    assert wait(lambda now: ["TASK_RUNNING"] * (2 if now >= 20 else 1), saved=saved, tell=told.append) == (25, "")
    assert told[-1] == "2 of 2 tasks running (the backup had 1 more, which no app asks for)"


def test_an_app_of_the_backup_that_marathon_lacks_is_an_error():
    waited, error = wait(lambda now: ["TASK_RUNNING"] * 2, saved={"/web": 2, "/lost": 1}, defined=("/web", "/lost"))
    assert waited == restored.DECLINED_SECONDS + 1
    assert "only 2 of 3" in error
    assert "/lost: Marathon does not have it" in error
    assert "`mesosctl restore FILE --app /lost`" in error


def test_an_app_that_marathon_lacks_does_not_shorten_the_wait_for_the_others():
    waited, error = wait(
        lambda now: ["TASK_RUNNING", "TASK_RUNNING" if now >= 300 else "TASK_STAGING"],
        saved={"/web": 2, "/lost": 1},
        defined=("/web", "/lost"),
    )
    assert waited > 300
    assert "/web" not in error


def test_an_instance_that_did_not_run_at_the_backup_is_not_waited_for():
    assert wait(lambda now: ["TASK_RUNNING"], saved={"/web": 1}) == (5, "")


def test_only_the_instances_of_a_drained_host_are_not_waited_for():
    queue, drained = [{"app": {"id": "/web"}, "processedOffersSummary": DECLINED}], {"/web": ["a1"]}
    assert wait(lambda now: ["TASK_RUNNING"], queue, drained) == (5, "")
    assert "only 0 of 2" in wait(lambda now: [], queue, drained)[1]


@pytest.mark.parametrize(
    ("queue", "seconds", "why"),
    [
        ([{"app": {"id": "/web"}, "processedOffersSummary": DECLINED}], 61, "constraints are not met"),
        ([], 601, "1 of 2"),
    ],
)
def test_an_app_that_does_not_come_is_named(queue, seconds, why):
    waited, error = wait(lambda now: ["TASK_RUNNING"], queue)
    assert waited == seconds
    assert why in error.splitlines()[1]
