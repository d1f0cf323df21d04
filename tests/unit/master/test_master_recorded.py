"""A whole session recorded with a real Mesos, played again: the same calls get the same statuses and events.

The agent is played from the recording: what its executors said is said again before the call that acknowledges it.
Left out: OFFERS, RESCIND and HEARTBEAT (they depend on the time calls took), times, and the repetition of an update.
"""

from __future__ import annotations

import json

import pytest

from tests.unit.master.recorded_session import CALLS, Event, Session, recorded_events


@pytest.fixture(scope="module")
def played() -> tuple[Session, dict[str, int]]:
    session = Session()
    statuses = {name: session.play(name, exchange.request["body"]) for name, exchange in CALLS.items()}
    session.collect()
    return session, statuses


@pytest.mark.parametrize("name", CALLS)
def test_each_call_gets_the_recorded_status(played: tuple[Session, dict[str, int]], name: str) -> None:
    assert played[1][name] == CALLS[name].response["status"]


def test_the_agent_said_all(played: tuple[Session, dict[str, int]]) -> None:
    assert not played[0].to_say


def test_events(played: tuple[Session, dict[str, int]]) -> None:
    assert sorted(map(comparable, played[0].seen)) == sorted(map(comparable, recorded_events()))


def comparable(event: Event) -> str:
    """The event as text, without its time. Offers have other numbers than in the recording."""
    status = dict(event.get("update", {}).get("status", {}))
    status.pop("timestamp", None)
    if status.get("reason") == "REASON_INVALID_OFFERS":
        status["message"] = (
            "Offer is no longer valid" if "is no longer valid" in status["message"] else status["message"]
        )
    return json.dumps({**event, "update": {"status": status}} if status else event, sort_keys=True)
