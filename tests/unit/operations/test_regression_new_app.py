"""When the test app of an edit fails the run, and when its question stays open for the next run."""

from unittest.mock import MagicMock, Mock

import pytest

from mesosctl.model import Role
from mesosctl.operations.regressions import user_checks
from mesosctl.operations.regressions.baseline import Baseline
from mesosctl.operations.regressions.probe_app import AppResult, Outcome
from mesosctl.problems.accepted import Accepted

STARTED, FAILED, NO_ANSWER = Outcome.STARTED, Outcome.FAILED, Outcome.NO_ANSWER


def confirm(monkeypatch, outcomes, *, apps=("/web",), is_due=True, is_answering=True):
    """Return whether the run fails, and whether the next one asks again, if the test app has these outcomes."""
    app = Mock(may_be_left=False, try_start=Mock(side_effect=[AppResult(outcome, "why") for outcome in outcomes]))
    listing = Mock(apps=apps, has_probe_app=False) if is_answering else None
    monkeypatch.setattr(user_checks, "ProbeApp", lambda _: app)
    monkeypatch.setattr(user_checks.listing, "fetch_in_run", lambda *_: listing)
    monkeypatch.setattr(user_checks.urls, "send_requests", lambda *_, **__: {})
    monkeypatch.setattr(user_checks.messages, "describe_change", lambda *_: [])

    observer = MagicMock(context=MagicMock(accepted=Accepted(), action="bootstrap"))
    observer.cluster.with_role = lambda role: [Mock()] if role is Role.MARATHON else []
    observer.context.open_run.return_value.__enter__.return_value.mask = str
    expectations = Mock(select_due=lambda abilities: set(abilities) if is_due else set())
    checks = user_checks.UserChecks(observer, Baseline(id="run", app_agent="a1"), expectations)
    error = checks.confirm()
    assert len(app.try_start.call_args_list) == len(outcomes)
    return error is not None, checks.is_unfinished


@pytest.mark.parametrize(
    ("outcomes", "fails", "stays_open"),
    [
        ([STARTED], False, False),
        ([FAILED, STARTED], False, False),
        ([FAILED, FAILED], True, True),
        ([FAILED, Outcome.UNPLACED], False, False),
        ([Outcome.NO_ROOM], False, False),
        ([NO_ANSWER], False, True),
        ([FAILED, NO_ANSWER], False, True),
    ],
)
def test_only_the_same_failure_twice_fails_the_run_and_silence_proves_nothing(monkeypatch, outcomes, fails, stays_open):
    assert confirm(monkeypatch, outcomes) == (fails, stays_open)


@pytest.mark.parametrize(
    ("marathon", "stays_open"), [({"is_due": False}, True), ({"is_answering": False}, True), ({"apps": ()}, False)]
)
def test_no_app_is_deployed_on_a_marathon_that_is_not_ready_or_has_lost_its_apps(monkeypatch, marathon, stays_open):
    assert confirm(monkeypatch, [], **marathon) == (False, stays_open)
