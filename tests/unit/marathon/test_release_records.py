"""Marathon stores the last good version and judges releases. `releases/` tests whole sequences of requests."""

from __future__ import annotations

import pytest
from aiohttp.test_utils import make_mocked_request
from msgspec.structs import replace
from yarl import URL

from mesosctl.runtime.marathon.api.context import read_startup_check
from mesosctl.runtime.marathon.core.effects import ProbeResult, Purpose
from mesosctl.shared.marathon_model import ValidationError, Violation, parse_app, put
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom, SymptomKind
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlState
from mesosctl.shared.marathon_model.own_labels import RESTARTED
from tests.unit.marathon.release_site import OPEN, REFUSED, Site

ROLL_BACK = StartupCheck(rolls_back=True, timeout_seconds=10, stable_seconds=1)
HEALTH_CHECKS = [{"protocol": "TCP", "intervalSeconds": 2, "timeoutSeconds": 1, "gracePeriodSeconds": 100}]


def test_the_last_good_definition_outlasts_the_limit_on_versions():
    site = Site(answers={"bad": REFUSED})
    good = site.diagnosis.last_good
    for number in range(5):
        site.release(None, cmd="bad", env={"N": str(number)})
        site.run(7)
    site = site.fail_over()
    assert (site.commands, site.diagnosis.last_good) == (["bad"], good)

    site.release(ROLL_BACK, env={})
    site.run(24)
    assert (site.commands, site.diagnosis.release.state) == (["v1"], "rolled-back")


def test_a_port_without_a_health_check_is_required_before_anything_stops():
    site = Site(portDefinitions=[{"port": 0}] * 2, healthChecks=HEALTH_CHECKS)
    old = site.list_tasks("v1")
    site.answers["v2", Purpose.PORT, 1] = REFUSED
    site.release(StartupCheck(rolls_back=True), cmd="v2")
    site.run(110)
    assert site.diagnosis.release.state == "deploying"
    site.run(20)
    assert (site.list_tasks("v1"), site.commands) == (old, ["v1"])
    assert site.diagnosis.release.reason == "is not served: the port $PORT1 refuses connections on a1"


def test_a_failing_readiness_check_is_reported_and_fails_at_the_timeout():
    site = Site(portDefinitions=[{"port": 0, "name": "http-api"}])
    site.answers["v2"] = ProbeResult(connected=True, status=500)
    policy = StartupCheck(rolls_back=True, timeout_seconds=90)
    site.release(policy, cmd="v2", readinessChecks=[{"name": "warm", "intervalSeconds": 11}])
    site.run(90)
    assert (site.diagnosis.deploying.stuck, site.diagnosis.release.state) == (True, "deploying")
    assert site.diagnosis.deploying.reason == "waiting for the readiness check: warm fails: HTTP status 500"
    site.run(15)
    assert site.commands == ["v1"]
    assert site.diagnosis.release.reason.endswith("90 s: the readiness check warm fails on a1: HTTP status 500")


def test_the_deadline_pauses_without_a_master():
    site = Site(answers={"v2": REFUSED})
    site.release(ROLL_BACK, cmd="v2")
    site.run(2)
    site.marathon.on_disconnected()
    site.clock.advance(100)
    site.marathon.on_connected()
    site.run(5)
    assert site.diagnosis.release.state == "deploying"
    site.run(10)
    assert site.diagnosis.release.state == "rolled-back"


@pytest.mark.parametrize(("pause", "state"), [(60, "rolled-back"), (86400, "failed")])
def test_a_new_leader_rolls_back_only_a_recent_release(pause, state):
    site = Site(answers={"v2": REFUSED})
    site.release(ROLL_BACK, cmd="v2")
    site.run(2)
    site = site.fail_over(after=pause)
    site.run(18)
    assert (site.diagnosis.release.state, site.routed) == (state, ["v1"])


def test_a_failed_release_can_still_succeed():
    site = Site(answers={"v2": REFUSED})
    site.release(StartupCheck(timeout_seconds=1), cmd="v2")
    site.run(14)
    assert site.diagnosis.release.state == "failed"
    site.answers["v2"] = OPEN
    site.run(9)
    release = site.diagnosis.release
    assert (release.state, release.reason, site.diagnosis.last_good) == ("succeeded", "", release.version)


def test_cancelling_a_rollback_does_not_bring_the_failed_version_back():
    site = Site(answers={"v2": REFUSED})
    release = site.release(cmd="v2")
    site.run(2)
    site.marathon.cancel(site.marathon.cancel(release.id).id)
    site.run(3)
    assert (site.commands, site.diagnosis.release.state) == (["v1"], "rolled-back")


def test_no_rollback_takes_a_host_name_from_the_app_that_has_it_by_now():
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "a.test"}
    site = Site(labels=labels, answers={"v2": REFUSED})
    site.release(ROLL_BACK, cmd="v2", labels={})
    site.put({"id": "new", "cmd": "v1", "cpus": 1, "mem": 32, "portDefinitions": [{"port": 0}], "labels": labels})
    for _ in range(16):
        site.marathon.note_ingress()
        site.run(1)
    release = site.diagnosis.release
    assert (release.state, site.marathon.apps["/web"].cmd) == ("failed", "v2")
    assert release.note.startswith("the earlier version is no longer valid")


def test_a_plain_request_leaves_a_new_app_in_place():
    site = Site()
    marathon = site.marathon
    root = put(marathon.root, parse_app({"id": "huge", "cmd": "v1", "cpus": 64}))
    marathon.commit_update(marathon.plan_update(marathon.root, root, startup_check=ROLL_BACK), force=False)
    site.run(15)
    release = marathon.diagnose(marathon.apps["/huge"]).release
    assert (release.state, release.note) == ("failed", "no earlier version has worked")


def test_scaling_may_add_a_standby_and_stops_it_first():
    site = Site(killSelection="OLDEST_FIRST")
    active = site.list_tasks("v1")
    site.answers |= {"v1": REFUSED, active[0]: OPEN}
    site.release(ROLL_BACK, instances=2)
    site.run(3)
    assert site.diagnosis.release.state == "succeeded"
    instances = site.marathon.list_availability(site.marathon.apps["/web"])
    assert [instance.may_be_standby for instance in instances] == [False, True]

    site = site.fail_over()
    site.release(None, instances=1)
    site.run(2)
    assert site.list_tasks("v1") == active


@pytest.mark.parametrize(("seconds_leading", "has_standby"), [(0, False), (40, True)])
def test_a_new_leader_does_not_take_a_task_that_is_being_killed_for_a_standby(seconds_leading, has_standby):
    site = Site(instances=2, age=70).fail_over()
    site.answers |= {site.list_tasks("v1")[0]: REFUSED, "v2": REFUSED}
    site.run(seconds_leading)
    site.release(cmd="v2")
    site.run(3)
    required_of_each = site.marathon.release_records.list_required_ports(site.marathon.apps["/web"])
    assert required_of_each == (() if has_standby else (0,))


def test_a_restart_that_has_to_protect_an_older_version_is_not_rolled_back_to_it():
    site = Site(healthChecks=HEALTH_CHECKS, answers={"v2": REFUSED})
    site.release(None, cmd="v2")
    site.run(3)
    site.release(ROLL_BACK, labels={RESTARTED: "1"})
    site.run(18)
    assert (site.diagnosis.release.state, site.marathon.apps["/web"].cmd, site.routed) == ("failed", "v2", ["v1"])


@pytest.mark.parametrize("answer", [OPEN, REFUSED])
def test_a_settled_app_causes_no_writes_or_probes(answer):
    site = Site(answers={"v1": answer}, age=90)
    assert site.probe_count <= 8
    site = site.fail_over()
    writes = len(site.effects.changes)
    site.clock.advance(1000)
    assert (len(site.effects.changes), site.effects.probes) == (writes, [])


def test_the_whole_policy_travels_in_the_query():
    policy = StartupCheck(
        rolls_back=True,
        patience_seconds=0,
        grace_seconds=300,
        timeout_seconds=0.5,
        extends_timeout=True,
        allows_unserved=True,
    )
    assert read_startup_check(make_mocked_request("PUT", str(URL("/v2/apps") % policy.to_query()))) == policy


@pytest.mark.parametrize("query", ["rollback=true", "stableSeconds=5&timeoutSeconds=nan"])
def test_a_bad_policy_is_refused(query):
    with pytest.raises(ValidationError):
        read_startup_check(make_mocked_request("PUT", f"/v2/apps?{query}"))


@pytest.mark.parametrize(("is_allowed", "state"), [(False, "rolled-back"), (True, "deploying")])
def test_an_unserved_url_fails_a_release_unless_it_is_allowed(monkeypatch, is_allowed, state):
    site = Site()
    diagnose = site.marathon.diagnose
    url = AppUrl(url="http://web/", port_index=0, state=UrlState.NOT_SERVED, reason="port-not-allowed")
    symptom = Symptom(kind=SymptomKind.NOT_SERVED, reason=url.url, seconds=60)

    def diagnose_as_unserved(app):
        return replace(diagnose(app), urls=(url,), symptoms=(symptom,)) if app.cmd == "v2" else diagnose(app)

    monkeypatch.setattr(site.marathon, "diagnose", diagnose_as_unserved)
    site.release(StartupCheck(rolls_back=True, stable_seconds=60, allows_unserved=is_allowed), cmd="v2")
    site.run(30)
    assert site.diagnosis.release.state == state


def test_no_rollback_returns_to_a_version_whose_secret_is_gone(monkeypatch):
    site = Site(answers={"v2": REFUSED})
    missing = [Violation("/secrets", "the secret pw does not exist")]
    monkeypatch.setattr(site.marathon.secrets, "violations", lambda spec: missing if spec.cmd == "v1" else [])
    site.release(ROLL_BACK, cmd="v2")
    site.run(20)
    assert (site.diagnosis.release.state, site.diagnosis.release.note) == ("failed", missing[0].message)


@pytest.mark.parametrize("is_running", [True, False])
def test_an_unproven_version_is_a_target_only_if_it_runs(is_running):
    site = Site(instances=0, age=0)
    site.delete("/web", force=True)
    site.run(1)
    marathon = site.marathon
    root = put(marathon.root, parse_app({"id": "web", "cmd": "v1", "cpus": 1 if is_running else 64}))
    first = marathon.commit_update(
        marathon.plan_update(marathon.root, root, startup_check=StartupCheck(60)), force=False
    )
    site.run(1)
    site.release(ROLL_BACK, cmd="v2")
    assert site.diagnosis.release.rollback_version == (first.version if is_running else "")
