"""In a deployment with a startup check, an app keeps its old instances until the new ones work."""

from __future__ import annotations

import msgspec
import pytest
from aiohttp.test_utils import make_mocked_request

from mesosctl.runtime.marathon.api.context import read_startup_check
from mesosctl.runtime.marathon.core.port_checks import LISTEN_SECONDS
from mesosctl.runtime.marathon.store.records import StoredDeployment, decode_value, encode_value, to_stored_deployment
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import ValidationError
from mesosctl.shared.marathon_model.answers.release import PATIENCE, StartupCheck, find_release_failure
from tests.unit.marathon.release_site import DEFAULT_CHECK, OPEN, REFUSED, SILENT, Site


def test_the_old_instances_stay_until_a_new_one_has_stayed_up():
    site = Site(instances=2)
    site.release(cmd="v2")
    site.run(4.5)
    assert site.commands == site.routed == ["v1", "v1", "v2", "v2"]
    assert site.diagnosis.deploying.waits_for == "stable"
    assert sorted(site.diagnosis.deploying.starting) == sorted(site.list_tasks("v2"))
    site.run(2)
    assert (site.commands, site.marathon.deployments, site.warnings) == (["v2", "v2"], [], [])


@pytest.mark.parametrize(
    ("check", "fields"),
    [
        (None, {}),
        (StartupCheck(stable_seconds=0), {}),
        (DEFAULT_CHECK, {"upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}}),
    ],
    ids=["plain request", "no stable time", "no overlap"],
)
def test_releases_that_do_not_wait(check, fields):
    site = Site()
    site.release(check, cmd="v2", **fields)
    site.run(3.5)
    assert (site.commands, site.marathon.deployments) == (["v2"], [])


def test_a_crashing_release_never_stops_an_old_instance():
    site = Site()
    old = site.list_tasks("v1")
    deployment = site.release(cmd="v2")
    for _ in range(3):
        site.run(4)
        site.status(*site.list_tasks("v2"), TaskState.TASK_FAILED)
    assert "keeps failing" in find_release_failure(site.diagnosis.symptoms).message

    site.marathon.cancel(deployment.id)
    site.run(2)
    assert (site.list_tasks("v1"), site.commands, site.marathon.deployments) == (old, ["v1"], [])


def test_a_slow_starter_gets_no_requests_until_it_listens():
    site = Site()
    site.answers["v2"] = REFUSED
    site.release(cmd="v2")
    site.run(LISTEN_SECONDS)
    assert (site.commands, site.routed) == (["v1", "v2"], ["v1"])
    assert site.diagnosis.deploying.waits_for == "port"
    assert not find_release_failure(site.diagnosis.symptoms)

    site.answers["v2"] = OPEN
    site.run(10)
    assert site.commands == site.routed == ["v2"]


@pytest.mark.parametrize("later", [REFUSED, SILENT])
def test_each_replacement_must_open_the_port(later):
    site = Site(instances=2)
    site.answers["v2"] = REFUSED
    site.release(cmd="v2")
    site.run(2)
    good, bad = site.list_tasks("v2")
    site.answers |= {good: OPEN, bad: later}
    site.run(LISTEN_SECONDS + PATIENCE + 5)
    failure = find_release_failure(site.diagnosis.symptoms)
    assert failure.message == "is not served: the port $PORT0 refuses connections on a1"
    assert (failure.symptom.task_id, site.diagnosis.deploying.stuck) == (bad, True)

    site.run(600)
    assert site.commands == ["v1", "v2", "v2"]
    site.answers[bad] = OPEN
    site.run(35)
    assert site.commands == ["v2", "v2"]


@pytest.mark.parametrize(("silent", "seconds"), [(["v2"], LISTEN_SECONDS), (["v1", "v2"], 4)])
def test_a_release_goes_on_with_a_warning_if_no_probe_is_answered(silent, seconds):
    site = Site(answers=dict.fromkeys(silent, SILENT))
    site.release(cmd="v2")
    site.run(seconds - 1)
    assert site.commands == ["v1", "v2"]
    site.run(9)
    assert (site.commands, site.warnings) == (["v2"], ["port-unanswered"])
    site.clock.advance(600)
    assert site.warnings == []


@pytest.mark.parametrize("case", ["unused", "removed", "udp", "standby"])
def test_ports_that_are_not_required(case):
    site = Site(instances=2, age=1)
    site.answers["v2"] = REFUSED
    refusing = {"unused": site.list_tasks("v1"), "standby": site.list_tasks("v1")[:1]}.get(case, [])
    site.answers |= dict.fromkeys(refusing, REFUSED)
    site.run(10)
    ports = {"removed": [], "udp": [{"port": 0, "protocol": "udp"}]}.get(case, [{"port": 0}])
    site.release(cmd="v2", portDefinitions=ports)
    site.run(7)
    assert (site.commands, site.marathon.deployments, site.warnings) == (["v2", "v2"], [], [])


def test_a_port_that_the_old_version_opens_late_is_required_too():
    site = Site(answers={"v1": REFUSED, "v2": REFUSED})
    site.release(cmd="v2")
    site.run(2)
    site.answers["v1"] = OPEN
    site.run(30)
    assert site.commands == ["v1", "v2"]


def test_a_correction_replaces_the_stuck_release_first():
    site = Site(killSelection="OLDEST_FIRST")
    site.answers = {"v2": REFUSED, "v3": REFUSED}
    site.release(cmd="v2")
    site.run(10)
    site.release(cmd="v3")
    site.run(20)
    assert site.commands == ["v1", "v3"]


def test_only_the_first_replacement_waits_for_the_stable_time():
    site = Site(instances=4, upgradeStrategy={"minimumHealthCapacity": 1, "maximumOverCapacity": 0.25})
    site.release(StartupCheck(stable_seconds=30), cmd="v2")
    site.run(29)
    assert site.commands == [*["v1"] * 4, "v2"]
    site.run(8)
    assert site.commands == ["v2"] * 4


def test_an_old_instance_still_gives_way_in_a_full_cluster():
    def list_free_resources():
        used = sum(instance.task is not None for instance in site.marathon.instances())
        return f"cpus:{2.5 - used};mem:4096;ports:[31000-31999]"

    site = Site(instances=2)
    site.resources = list_free_resources
    site.release(cmd="v2")
    for _ in range(40):
        site.run(1)
        assert site.routed
        assert not find_release_failure(site.diagnosis.symptoms)
    assert (site.commands, site.marathon.deployments) == (["v2", "v2"], [])


def test_a_new_leader_continues_the_check():
    site = Site()
    site.answers["v2"] = REFUSED
    site.release(cmd="v2")
    site.run(10)
    site = site.fail_over()
    site.run(30)
    assert site.commands == ["v1", "v2"]
    site.answers["v2"] = OPEN
    site.run(10)
    assert (site.commands, site.marathon.deployments) == (["v2"], [])


def test_the_time_without_a_leader_does_not_count_as_stable():
    site = Site()
    site.release(cmd="v2")
    site.run(1)
    site = site.fail_over(after=60)
    site.run(4)
    assert site.commands == ["v1", "v2"]
    site.run(2)
    assert site.commands == ["v2"]


@pytest.mark.parametrize(("is_move", "starting"), [(True, 1), (False, 0)])
def test_added_instances_are_checked_only_in_a_move(is_move, starting):
    site = Site()
    site.answers = {"v1": REFUSED, site.list_tasks("v1")[0]: OPEN}
    site.release(StartupCheck(is_move=is_move), instances=2)
    site.run(20)
    assert len(site.marathon.deployments) == starting
    assert len(site.routed) == 2 - starting


def make_stuck_move(**fields):
    """Return a site on which only the original task listens, that task's id, and the deployment of the move."""
    site = Site(**fields)
    (original,) = site.list_tasks("v1")
    site.answers = {"v1": REFUSED, "v2": REFUSED, original: OPEN}
    move = site.release(StartupCheck(is_move=True), instances=2)
    site.run(20)
    return site, original, move


def list_port_warnings(site):
    return [warning.code for warning in site.marathon.list_port_warnings("/web")]


@pytest.mark.parametrize("selection", ["YOUNGEST_FIRST", "OLDEST_FIRST"])
@pytest.mark.parametrize(
    "change",
    [{}, {"instances": 1}, {"instances": 1, "healthChecks": [{"protocol": "TCP"}]}],
    ids=["restart", "original count", "health check"],
)
def test_failed_releases_during_a_stuck_move_keep_the_instance_that_serves(change, selection):
    site, original, _ = make_stuck_move(killSelection=selection)
    assert list_port_warnings(site) == []

    for _ in range(2):
        release = site.release(cmd="v2", **change)
        site.run(30)
        assert original in site.list_tasks("v1")

        site.marathon.cancel(release.id)
        site.run(30)
        site = site.fail_over()
        site.run(2)
        assert original in site.list_tasks("v1")
        assert list_port_warnings(site) == ["port-unopened"]

    site.answers["v1"] = OPEN
    site.run(10)
    assert (site.commands, site.marathon.deployments) == (["v1", "v1"], [])
    assert list_port_warnings(site) == []


@pytest.mark.parametrize("ending", ["undrain", "cancel"])
def test_ending_a_stuck_move_stops_the_instance_that_does_not_listen(ending):
    site, original, move = make_stuck_move(killSelection="OLDEST_FIRST")
    if ending == "cancel":
        site.marathon.cancel(move.id)
    else:
        site.release(None, instances=1)
    site.run(5)
    assert site.list_tasks("v1") == [original]

    # From now on, an instance that does not listen is a standby again.
    site.release(None, instances=2)
    site.run(5)
    assert list_port_warnings(site) == []


def test_the_check_is_stored_as_one_more_optional_field():
    deployment = Site().release(StartupCheck(stable_seconds=7), cmd="v2")
    stored = encode_value(to_stored_deployment(deployment))
    assert decode_value(stored, StoredDeployment).startup_check == StartupCheck(stable_seconds=7)
    assert set(msgspec.json.decode(stored)) == {"version", "original", "target", "steps", "startupCheck"}


@pytest.mark.parametrize(
    ("query", "check"),
    [("", None), ("?stableSeconds=0.5", StartupCheck(0.5)), ("?stableSeconds=0&move=true", StartupCheck(0, True))],
)
def test_only_a_request_that_asks_for_the_check_gets_it(query, check):
    assert read_startup_check(make_mocked_request("PUT", f"/v2/apps/web{query}")) == check


@pytest.mark.parametrize("seconds", ["", "soon", "-1", "nan", "inf", "86401"])
def test_a_bad_stable_time_is_refused(seconds):
    with pytest.raises(ValidationError):
        read_startup_check(make_mocked_request("PUT", f"/v2/apps/web?stableSeconds={seconds}"))
