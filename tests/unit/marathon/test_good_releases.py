"""The limits of the rules that protect good releases and old instances. `releases/` tests their usual cases."""

from __future__ import annotations

import pytest

from mesosctl.runtime.marathon.core.effects import ProbeResult, Purpose
from mesosctl.runtime.marathon.core.room_claims import CLAIM_SECONDS
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from tests.unit.marathon.release_site import DEFAULT_CHECK, REFUSED, Site

ROLL_BACK = StartupCheck(rolls_back=True, timeout_seconds=600, extends_timeout=True)
HEALTHY, SICK = ProbeResult(connected=True, status=200), ProbeResult(connected=True, status=503)
HEALTH_CHECK = {"intervalSeconds": 10, "timeoutSeconds": 1, "gracePeriodSeconds": 100}
ONE_AT_A_TIME = {"minimumHealthCapacity": 1, "maximumOverCapacity": 0}
STOP_FIRST = {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}


def limit_room(site, cpus):
    def list_free_resources():
        used = sum(instance.app.cpus for instance in site.marathon.instances() if instance.task)
        return f"cpus:{cpus - used};mem:4096;ports:[31000-31999]"

    site.resources = list_free_resources


def crash(site, cmd, *, times=1):
    for _ in range(times):
        for task_id in site.list_tasks(cmd):
            site.status(task_id, TaskState.TASK_FAILED)
        site.run(4)


def test_a_refusal_from_before_the_readiness_check_passed_does_not_count():
    site = Site(portDefinitions=[{"port": 0, "name": "http-api"}], answers={"v2": REFUSED})
    site.release(ROLL_BACK, cmd="v2", readinessChecks=[{"intervalSeconds": 2, "timeoutSeconds": 1}])
    site.run(200)
    site.answers["v2"] = HEALTHY
    site.run(12)
    assert site.diagnosis.release.state == "succeeded"


@pytest.mark.parametrize(("extends", "seconds"), [(False, 20), (True, 124)])
def test_an_extended_timeout_ends_too(extends, seconds):
    site = Site(healthChecks=[HEALTH_CHECK], answers={"v1": HEALTHY, "v2": REFUSED}, age=15)
    site.release(StartupCheck(0, patience_seconds=900, timeout_seconds=20, extends_timeout=extends), cmd="v2")
    site.run(seconds - 4)
    assert site.diagnosis.release.state == "deploying"
    site.run(8)
    assert site.diagnosis.release.reason.startswith("timed out after 20 s")


@pytest.mark.parametrize(("failures", "seconds"), [(5, 80), (0, 330)])
def test_a_broken_instance_gives_its_room_to_the_repair(failures, seconds):
    check = HEALTH_CHECK | {"maxConsecutiveFailures": failures}
    site = Site(healthChecks=[check], upgradeStrategy=ONE_AT_A_TIME, answers={"v1": HEALTHY, "v2": HEALTHY}, age=15)
    limit_room(site, 1)
    site.answers["v1", Purpose.HEALTH, 0] = SICK
    site.run(11)
    site.release(ROLL_BACK, cmd="v2")
    site.run(20)
    assert site.commands == ["v1"]
    site.run(seconds)
    assert (site.commands, site.diagnosis.release.state) == (["v2"], "succeeded")


def test_a_restarted_instance_that_hangs_gives_its_room_to_the_repair():
    site = Site(upgradeStrategy=ONE_AT_A_TIME)
    limit_room(site, 1)
    site.release(cmd="huge", cpus=64)
    site.answers["v1"] = REFUSED
    crash(site, "v1")
    assert site.commands == ["v1"]
    site.release(ROLL_BACK, cmd="v3", cpus=1)
    site.run(100)
    assert (site.commands, site.diagnosis.release.state) == (["v3"], "succeeded")


@pytest.mark.parametrize(("check", "commands"), [(DEFAULT_CHECK, ["v1"]), (None, [])])
def test_only_a_release_restarts_old_instances_and_after_their_backoff(check, commands):
    site = Site(backoffSeconds=6)
    site.release(check, cmd="huge", cpus=64)
    crash(site, "v1")
    assert site.commands == []
    site = site.fail_over()
    site.run(4)
    assert site.commands == commands


def test_crashes_of_the_old_version_fail_no_release():
    site = Site(answers={"v2": REFUSED})
    site.release(ROLL_BACK, cmd="v2")
    crash(site, "v1", times=5)
    assert site.commands == ["v1", "v2"]
    del site.answers["v2"]
    site.run(12)
    assert (site.commands, site.diagnosis.release.state) == (["v2"], "succeeded")


def test_restarted_instances_stay_within_the_maximum_and_yield_if_they_crash():
    site = Site(instances=3, upgradeStrategy=ONE_AT_A_TIME, answers={"v2": REFUSED}, age=70)
    site.release(cmd="v2")
    crash(site, "v1")
    assert site.commands == ["v1", "v1", "v1", "v2"]
    crash(site, "v1")
    assert site.commands == ["v1", "v2", "v2", "v2"]


def test_room_is_kept_for_a_limited_time():
    site = Site(upgradeStrategy=STOP_FIRST, backoffSeconds=200)
    limit_room(site, 1)
    site.put({"id": "other", "cmd": "other", "cpus": 1, "mem": 32})
    site.release(cmd="v2")
    site.run(3)
    crash(site, "v2")
    site.run(CLAIM_SECONDS - 10)
    assert not site.running("/other")
    site.run(10)
    assert site.running("/other")


@pytest.mark.parametrize(
    ("check", "is_kept", "is_good"), [(None, False, True), (DEFAULT_CHECK, True, True), (DEFAULT_CHECK, False, False)]
)
def test_only_a_plain_or_kept_version_becomes_good_by_waiting(check, is_kept, is_good):
    site = Site(upgradeStrategy=STOP_FIRST, answers={"v2": REFUSED})
    deployment = site.release(check, cmd="v2")
    site.run(3)
    if is_kept:
        site.marathon.cancel(deployment.id, force=True)
    site.run(50)
    assert site.diagnosis.last_good != deployment.version
    site.run(40)
    assert (site.diagnosis.last_good == deployment.version) is is_good


@pytest.mark.parametrize("pause", [1, 90])
def test_cancelling_a_scaling_leaves_a_kept_version_in_place(pause):
    site = Site(upgradeStrategy=STOP_FIRST)
    limit_room(site, 1)
    kept = site.release(cmd="v2", instances=2)
    site.run(20)
    site.marathon.cancel(kept.id, force=True)
    site.run(pause)

    scaling = site.release(instances=30)
    plan = site.diagnosis.deploying
    assert (plan.cancel_version, plan.cancel_instances) == (kept.version, 2)
    site.marathon.cancel(scaling.id, startup_check=DEFAULT_CHECK)
    site.run(3)
    assert (site.commands, site.marathon.apps["/web"].instances) == (["v2"], 2)
