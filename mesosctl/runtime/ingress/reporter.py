"""Tells Marathon which apps and URLs the HAProxy on this ingress host serves.

The report is sent at once after each change, and repeated regularly so that Marathon knows that the host is alive.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging

import aiohttp
import msgspec

from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.shared.marathon_model.answers.serving import REPORT_SECONDS, IngressReport

log = logging.getLogger(__name__)

_PAUSE_SECONDS = 0.1
"""The shortest time between two reports."""
_TIMEOUT = aiohttp.ClientTimeout(total=REPORT_SECONDS)


class IngressReporter:
    """Posts the latest report to Marathon.

    `follower` is the object that fetches the apps' routes from Marathon. The reporter borrows its working connection.
    """

    def __init__(self, follower: MarathonFollower) -> None:
        self._follower = follower
        self._report: IngressReport | None = None
        self._changed = asyncio.Event()
        self._failure = ""

    def set_report(self, report: IngressReport | None) -> None:
        """Replace the report to send. None means that nothing is sent."""
        if report != self._report:
            self._report = report
            self._changed.set()

    async def run(self) -> None:
        """Send the report whenever it changes, and every REPORT_SECONDS. The same failure is logged only once."""
        while True:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._changed.wait(), REPORT_SECONDS)
            self._changed.clear()
            if self._report and (connection := self._follower.connection):
                failure = await _send_report(connection.session, connection.url, self._report)
                if failure and failure != self._failure:
                    log.warning("cannot report to Marathon at %s: %s", connection.url, failure)
                self._failure = failure
            await asyncio.sleep(_PAUSE_SECONDS)


async def _send_report(session: aiohttp.ClientSession, url: str, report: IngressReport) -> str:
    """Post a report to the Marathon at `url`. Return the reason if that fails, and "" otherwise."""
    body, headers = msgspec.json.encode(report), {"Content-Type": "application/json"}
    try:
        async with session.post(f"{url}/v2/ingress/reports", data=body, headers=headers, timeout=_TIMEOUT) as response:
            return "" if response.ok else f"status {response.status}"
    except (aiohttp.ClientError, OSError) as error:
        return str(error) or "no answer in time"
