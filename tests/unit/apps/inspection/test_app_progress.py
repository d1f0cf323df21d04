"""What a deployment's progress says that the apps are waiting for, and for how long."""

import pytest

from mesosctl.apps.inspection.judgement import FailureDetector
from mesosctl.apps.inspection.waiting import Snapshot, WaitGoal
from mesosctl.apps.inspection.waits import Wait, describe_waits
from mesosctl.cli.output.app_progress import AppLines, ProgressDisplay
from tests.unit.apps.answers import Clock, app, diagnosis, state, task, waiting

CHECKED = {"healthChecks": [{"protocol": "HTTP", "intervalSeconds": 10}]}


def describe_wait(shown, goal=None, queued=None):
    snapshot = Snapshot({"/web": state(shown, queued)}, seconds_left=600)
    limits = FailureDetector({"/web": shown}, patience=15, clock=Clock()).check(snapshot)
    return str(describe_waits(snapshot, goal or WaitGoal(), limits, "mesosctl app {}".format).get("/web", ""))


@pytest.mark.parametrize(("tasks", "is_waiting"), [([], True), ([task()], False)])
def test_only_an_app_that_is_not_ready_waits_for_the_others(tasks, is_waiting):
    waits = diagnosis("deploying", deploying={"waitsFor": "other-apps", "reason": "waiting for /db"})
    assert ("waiting for /db" in describe_wait(app(*tasks, diagnosis=waits))) is is_waiting


def test_the_limit_of_a_wait_is_the_time_until_its_symptom_fails_the_release():
    symptom = {"kind": "health-check", "reason": "", "seconds": 5, "startSeconds": 30, "intervalSeconds": 10}
    deploying = {"waitsFor": "health-check", "reason": "waiting for the health check"}
    shown = app(task(), diagnosis=diagnosis("deploying", deploying=deploying, symptoms=[symptom]), **CHECKED)
    assert describe_wait(shown) == "waiting for the health check (waiting at most 50 s more)"

    symptom["startSeconds"] = 3600
    assert describe_wait(shown) == "waiting for the health check (waiting at most 10 min more)", "the timeout"


@pytest.mark.parametrize(
    ("shown", "queued", "expected"),
    [
        (app(task(), **CHECKED), None, "waiting for the health check (waiting at most 5 min 25 s more)"),
        (app(task("TASK_STAGING")), None, "waiting for instances to start"),
        (app(task(), task(number=2)), None, "waiting for instances to stop"),
        (app(), waiting(("InsufficientCpus", 2, 2)), "not enough CPUs (2 of 2 offers) (waiting at most 15 s more)"),
        (app(task()), None, "checking that it keeps running for 5 s"),
    ],
)
def test_waits_are_derived_for_a_marathon_without_diagnoses(shown, queued, expected):
    assert describe_wait(shown, WaitGoal(stable_seconds=5), queued).endswith(expected)


def test_an_app_without_instances_is_not_said_to_keep_running():
    assert describe_wait(app(instances=0), WaitGoal(stable_seconds=5)) == ""


def test_a_log_repeats_a_long_wait(capsys):
    clock = Clock()
    log = AppLines(clock)
    for second in range(45):
        log.show_waits({"/web": Wait(reason=f"no room for {second} s", seconds_left=600 - second)})
        clock.sleep(1)

    assert capsys.readouterr().out.splitlines() == [
        "/web: no room for 0 s (waiting at most 10 min more)",
        "/web: no room for 30 s (waiting at most 9 min 30 s more)",
    ]


@pytest.mark.parametrize(("seconds", "lines"), [(3, 0), (10, 1)])
def test_a_log_mentions_a_routine_wait_only_if_it_lasts(seconds, lines, capsys):
    clock = Clock()
    log = AppLines(clock)
    for second in range(seconds):
        log.show_waits({"/web": Wait(reason="starting", seconds_left=600 - second, is_routine=True)})
        clock.sleep(1)
    assert len(capsys.readouterr().out.splitlines()) == lines


@pytest.mark.parametrize("quiet", [False, True])
def test_a_hint_is_printed_once(quiet, capsys):
    display = ProgressDisplay("apply", ["/web"], quiet=quiet)
    for _ in range(3):
        display.show_waits({}, {"/web": "It listens on port 80."})
    display.close(succeeded=False, is_interrupted=True)
    assert capsys.readouterr().err == "/web: It listens on port 80.\n"
