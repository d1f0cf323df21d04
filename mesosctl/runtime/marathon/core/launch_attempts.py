"""Counts the offers that each waiting app has used and declined, for `GET /v2/queue` and for diagnoses."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from mesosctl.runtime.marathon.core.obstacles import DeclinedOffer
from mesosctl.runtime.marathon.core.offer_matching import Reason, RemainingOffer
from mesosctl.runtime.marathon.core.structs import (
    QueueItem,
    UnusedOffer,
)
from mesosctl.shared.marathon_model import RunSpec, config_version

_MAX_OFFERS_KEPT = 5
"""How many declined offers the statistics of an app keep."""
_MAX_AGENTS_KEPT = 1000
"""An app's statistics keep the reasons for the last declined offer of at most this many agents."""


class LaunchAttempt:
    """Statistics on the offers that one app has seen since it began to wait."""

    def __init__(self, since: float) -> None:
        self._since = since
        self._processed = 0
        self._unused = 0
        self._last_unused: float | None = None
        self.last_used: float | None = None
        self._declined_counts: Counter[Reason] = Counter()
        """How many offers were declined for each reason. An offer counts only under its first reason."""
        self._reasons_by_agent: dict[str, tuple[Reason, ...]] = {}
        """Why the last offer of each agent was declined, by agent id. The tuple is empty if that offer was used."""
        self._offers: dict[str, UnusedOffer] = {}
        """The last few declined offers by agent id, oldest first."""
        self.configuration = ""
        """The version of the app's configuration that the offers in `declined` were tested against."""
        self.declined: dict[str, DeclinedOffer] = {}
        """The last offer of each agent by agent id, if that offer did not fit."""

    def record_used_offer(self, agent_id: str, now: float) -> None:
        self._processed += 1
        self.last_used = now
        self.declined.pop(agent_id, None)
        self._reasons_by_agent[agent_id] = ()

    def record_unused_offer(
        self, app: RunSpec, remaining: RemainingOffer, reasons: Sequence[Reason], now: float
    ) -> None:
        """Count an offer that did not fit the app. Remember the offer and the reasons as the latest from its agent."""
        offer = remaining.offer
        if self.configuration != config_version(app):
            self.configuration, self.declined = config_version(app), {}

        self._processed += 1
        self._unused += 1
        self._last_unused = now
        self._declined_counts[reasons[0]] += 1

        agent_id = offer.agent_id.value
        if len(self._reasons_by_agent) < _MAX_AGENTS_KEPT or agent_id in self._reasons_by_agent:
            self._reasons_by_agent[agent_id] = tuple(reasons)
            self.declined[agent_id] = DeclinedOffer(remaining, tuple(reasons))

        self._offers.pop(agent_id, None)
        self._offers[agent_id] = UnusedOffer(offer, tuple(reason.value for reason in reasons), now)
        if len(self._offers) > _MAX_OFFERS_KEPT:
            del self._offers[next(iter(self._offers))]

    def to_queue_item(self, app: RunSpec, count: int, delayed_until: float) -> QueueItem:
        last_offer_counts = Counter(reasons[0] for reasons in self._reasons_by_agent.values() if reasons)
        return QueueItem(
            app=app,
            count=count,
            since=self._since,
            delayed_until=delayed_until,
            processed=self._processed,
            unused=self._unused,
            last_unused_at=self._last_unused,
            last_used_at=self.last_used,
            reject_launch_attempt=_summarize_rejections(self._declined_counts, self._processed),
            reject_last_offers=_summarize_rejections(last_offer_counts, len(self._reasons_by_agent)),
            last_unused_offers=tuple(self._offers.values()),
        )


class LaunchAttempts:
    """The offer statistics of all waiting apps: one `LaunchAttempt` for each app."""

    def __init__(self) -> None:
        self._attempts: dict[str, LaunchAttempt] = {}

    def get_or_create(self, app_id: str, since: float) -> LaunchAttempt:
        """Return the app's statistics. If it has none yet, they begin at `since`."""
        attempt = self._attempts.get(app_id)
        if attempt is None:
            attempt = self._attempts[app_id] = LaunchAttempt(since)
        return attempt

    def last_used(self, app_id: str) -> float:
        """Return when the app last used an offer, or 0 if it has not."""
        attempt = self._attempts.get(app_id)
        return (attempt and attempt.last_used) or 0.0

    def list_declined_offers(self, app: RunSpec) -> list[DeclinedOffer]:
        """Return the last offer of each agent that did not fit. Only offers for this configuration of the app count."""
        attempt = self._attempts.get(app.id)
        return list(attempt.declined.values()) if attempt and attempt.configuration == config_version(app) else []

    def keep_only(self, waiting: Iterable[str]) -> None:
        """Forget the statistics of all apps whose ids are not in `waiting`."""
        kept = set(waiting)
        for app_id in self._attempts.keys() - kept:
            del self._attempts[app_id]


def _summarize_rejections(declined: Counter[Reason], processed: int) -> dict[str, tuple[int, int]]:
    """Return two numbers for each reason: the offers declined for that reason, and the offers tested for it.

    The reasons are tested in the order of `Reason`, and a declined offer is not tested further. `processed` is the
    total number of offers.
    """
    summary = {}
    for reason in Reason:
        summary[reason.value] = (declined[reason], processed)
        processed -= declined[reason]
    return summary
