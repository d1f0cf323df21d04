"""What the test app of an edit concludes from Marathon's answers, and that it is deleted again."""

import json
from unittest.mock import Mock

import pytest

from mesosctl.clients.probe_app import PROBE_APP, PROBE_LABEL
from mesosctl.operations.regressions import probe_app
from mesosctl.operations.regressions.probe_app import Outcome, ProbeApp
from mesosctl.shared.marathon_model import parse_app

OURS = {"id": PROBE_APP, "version": "new", "labels": {PROBE_LABEL: "true"}}
HEALTHY = OURS | {"tasks": [{}], "tasksHealthy": 1}


class FakeMarathon:
    """`states` has the app's JSON from each second on. A deletion takes `seconds_to_delete`."""

    def __init__(self):
        self.now, self.states, self.deleted_at, self.seconds_to_delete = 0.0, {0: HEALTHY}, None, 0
        self.statuses = {"POST": 201, "GET": 200, "DELETE": 200}
        self.posted = None

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += 1

    def answer(self, method, path, body=""):
        if path == "/v2/deployments":
            is_deleting = self.now < self.deleted_at + self.seconds_to_delete
            return 200, [{"affectedApps": ["/other"]}, *[{"affectedApps": [PROBE_APP]}] * is_deleting]
        if (method, path) == ("POST", "/v2/apps"):
            self.posted = json.loads(body)
        if method == "DELETE":
            self.deleted_at = self.now
        return self.statuses[method], {"app": self.states[max(second for second in self.states if second <= self.now)]}


@pytest.fixture
def marathon(monkeypatch):
    marathon = FakeMarathon()
    monkeypatch.setattr(probe_app, "time", marathon)
    monkeypatch.setattr(ProbeApp, "_request", marathon.answer)
    return marathon


def fail_as(version):
    return OURS | {"lastTaskFailure": {"version": version, "message": "it has crashed"}}


@pytest.mark.parametrize(
    ("states", "outcome"),
    [
        pytest.param({0: OURS, 15: OURS | {"tasks": [{}]}, 50: HEALTHY}, Outcome.STARTED, id="a slow start"),
        pytest.param({0: fail_as("earlier"), 5: HEALTHY}, Outcome.STARTED, id="an earlier test app has failed"),
        pytest.param({0: fail_as("new"), 5: HEALTHY}, Outcome.FAILED, id="this one fails"),
        pytest.param({0: OURS | {"tasks": [{}]}}, Outcome.FAILED, id="never healthy"),
        pytest.param({0: OURS, 30: HEALTHY}, Outcome.UNPLACED, id="not placed in time"),
    ],
)
def test_the_app_is_judged_by_its_own_task_and_then_deleted(marathon, states, outcome):
    marathon.states, app = states, ProbeApp(Mock())
    assert app.try_start(None).outcome is outcome
    assert (marathon.deleted_at is not None, app.may_be_left) == (True, False)


@pytest.mark.parametrize(
    ("status", "outcome"),
    [
        (201, Outcome.STARTED),
        (409, Outcome.STARTED),
        (400, Outcome.FAILED),
        (403, Outcome.FAILED),
        (422, Outcome.FAILED),
        (413, Outcome.NO_ROOM),
        (503, Outcome.NO_ANSWER),
        (0, Outcome.NO_ANSWER),
    ],
)
def test_only_a_refusal_of_the_app_counts_as_a_failure(marathon, status, outcome):
    marathon.statuses["POST"] = status
    assert ProbeApp(Mock()).try_start(None).outcome is outcome


def test_a_users_app_with_the_same_id_proves_nothing_and_stays(marathon):
    marathon.states, marathon.statuses["POST"] = {0: HEALTHY | {"labels": {}}}, 409
    assert (ProbeApp(Mock()).try_start(None).outcome, marathon.deleted_at) == (Outcome.NO_ROOM, None)


@pytest.mark.parametrize(
    ("method", "status", "may_be_left"), [("GET", 404, False), ("GET", 0, True), ("DELETE", 503, True)]
)
def test_an_app_that_may_be_left_is_reported(marathon, method, status, may_be_left):
    marathon.statuses[method], app = status, ProbeApp(Mock())
    app.delete()
    assert (app.may_be_left, app.observer.note.called) == (may_be_left, may_be_left)


@pytest.mark.parametrize(("seconds", "waited"), [(3, 3), (3600, probe_app.PLACEMENT_SECONDS)])
def test_the_deletion_is_awaited_but_not_for_ever(marathon, seconds, waited):
    marathon.seconds_to_delete = seconds
    ProbeApp(Mock()).delete()
    assert marathon.now == waited


def test_the_app_checks_its_only_port_and_asks_for_no_particular_one(marathon):
    ProbeApp(Mock()).try_start(None)
    app = parse_app(marathon.posted)
    assert [app.portDefinitions[check.portIndex].port for check in app.healthChecks] == [0]
