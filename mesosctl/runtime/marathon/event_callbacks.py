"""Event callbacks (`--event_subscriber http_callback`): every event is posted to each subscribed URL, in its order.

An event that a URL refuses is not sent again, and a URL that is too slow misses some. `/v2/events` disconnects such a
client instead.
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
    """Posts events. `run` it while this Marathon leads; what it has begun ends when it is cancelled."""

    def __init__(self, bus: Bus) -> None:
        self._bus = bus
        self._posting: dict[str, asyncio.Task[None]] = {}
        self._session: aiohttp.ClientSession

    @property
    def urls(self) -> list[str]:
        return [*self._posting]

    async def run(self, urls: list[str]) -> None:
        """Post to these URLs from the start. Never returns."""
        timeout = aiohttp.ClientTimeout(total=TIMEOUT_SECONDS)
        async with aiohttp.ClientSession(timeout=timeout, cookie_jar=aiohttp.DummyCookieJar()) as self._session:
            try:
                for url in urls:
                    self.add(url)
                await asyncio.get_running_loop().create_future()
            finally:
                for url in self.urls:
                    self.remove(url)

    def add(self, url: str) -> None:
        if url not in self._posting:
            self._posting[url] = keep_running(lambda: self._post(url))

    def remove(self, url: str) -> None:
        if posting := self._posting.pop(url, None):
            posting.cancel()

    async def _post(self, url: str) -> None:
        while True:
            subscription = self._bus.subscribe(frozenset(), light=False)
            try:
                while (event := await subscription.next()) is not None:
                    await self._send(url, event[1])
            finally:
                self._bus.leave(subscription)

    async def _send(self, url: str, event: bytes) -> None:
        headers = {"Content-Type": "application/json"}
        try:
            async with self._session.post(url, data=event, headers=headers, ssl=_tls_context()) as answer:
                if answer.status >= 400:
                    log.warning("%s responded to an event with status %d", url, answer.status)
        except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
            log.warning("Cannot post an event to %s: %s", url, str(error) or type(error).__name__)


@cache
def _tls_context() -> ssl.SSLContext:
    """Return the context for HTTPS URLs. It is built at the first event, because loading the system's CAs is slow."""
    return client_tls.create_context()
