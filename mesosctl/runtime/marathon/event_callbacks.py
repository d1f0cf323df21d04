"""Posts Marathon's events to webhooks, if Marathon runs with `--event_subscriber http_callback`.

The events are posted to each subscribed URL in order. An event that a URL refuses is not sent again. A URL that answers
too slowly misses some events, but stays subscribed.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from functools import cache

import aiohttp

from mesosctl.runtime.background import keep_running
from mesosctl.runtime.marathon.event_bus import Bus
from mesosctl.shared import client_tls

log = logging.getLogger(__name__)

TIMEOUT_SECONDS = 10.0


class Callbacks:
    """Runs one asyncio task for each subscribed URL, to post the events there. Only the leading Marathon does this."""

    def __init__(self, bus: Bus) -> None:
        self._bus = bus
        self._posting: dict[str, asyncio.Task[None]] = {}
        self._session: aiohttp.ClientSession

    @property
    def urls(self) -> list[str]:
        return [*self._posting]

    async def run(self, urls: list[str]) -> None:
        """Post events to `urls`, and to the URLs that are added later, until this coroutine is cancelled."""
        timeout = aiohttp.ClientTimeout(total=TIMEOUT_SECONDS)
        async with aiohttp.ClientSession(timeout=timeout, cookie_jar=aiohttp.DummyCookieJar()) as self._session:
            try:
                for url in urls:
                    self.add(url)
                await asyncio.get_running_loop().create_future()  # Wait until cancelled.
            finally:
                for url in self.urls:
                    self.remove(url)

    def add(self, url: str) -> None:
        if url not in self._posting:
            self._posting[url] = keep_running(lambda: self._post_events(url))

    def remove(self, url: str) -> None:
        if posting := self._posting.pop(url, None):
            posting.cancel()

    async def _post_events(self, url: str) -> None:
        """Post every event to `url`, forever.

        The bus ends a subscription that falls too far behind. This method then subscribes again, and misses the events
        in between.
        """
        while True:
            # Subscribe to all event types (an empty `kinds`), and to the full form of each event, not the shortened
            # "light" form.
            subscription = self._bus.subscribe(kinds=frozenset(), light=False)
            try:
                while (event := await subscription.next()) is not None:
                    _, event_json = event
                    await self._send_event(url, event_json)
            finally:
                self._bus.unsubscribe(subscription)

    async def _send_event(self, url: str, event: bytes) -> None:
        headers = {"Content-Type": "application/json"}
        try:
            async with self._session.post(url, data=event, headers=headers, ssl=_tls_context()) as response:
                if response.status >= 400:
                    log.warning("%s responded to an event with status %d", url, response.status)
        except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
            log.warning("Cannot post an event to %s: %s", url, str(error) or type(error).__name__)


@cache
def _tls_context() -> ssl.SSLContext:
    """Return the context for HTTPS URLs. It is built at the first event, because loading the system's CAs is slow."""
    return client_tls.create_context()
