"""Follows a route of Marathon that waits for changes, on whichever of its hosts answers."""

from __future__ import annotations

import asyncio
import logging
import ssl
from base64 import b64encode
from collections.abc import Callable
from typing import NamedTuple, Protocol

import aiohttp
import msgspec

log = logging.getLogger(__name__)

_TIMEOUT = aiohttp.ClientTimeout(total=30, sock_connect=2, sock_read=10)


class MarathonAccess(Protocol):
    @property
    def marathons(self) -> tuple[str, ...]: ...
    @property
    def login(self) -> str: ...
    @property
    def authorities(self) -> str: ...


class MarathonConnection(NamedTuple):
    session: aiohttp.ClientSession
    url: str


class MarathonFollower:
    def __init__(self, access: Callable[[], MarathonAccess], what: str, retry_seconds: float) -> None:
        self._access = access
        self._what = what
        self._retry_seconds = retry_seconds
        self.trouble = "no answer from Marathon yet"
        """Why the last answer may be out of date."""
        self.connection: MarathonConnection | None = None
        """The one in use, while it is open."""

    async def follow(self) -> None:
        turn, digest = 0, ""
        while True:
            access = self._access()
            url = access.marathons[turn % len(access.marathons)]
            login = {"Authorization": f"Basic {b64encode(access.login.encode()).decode()}"} if access.login else {}
            try:
                connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cadata=access.authorities or None))
                async with aiohttp.ClientSession(connector=connector, headers=login, timeout=_TIMEOUT) as session:
                    self.connection = MarathonConnection(session, url)
                    try:
                        while access is self._access():
                            digest = await self._poll(session, url, digest)
                    finally:
                        self.connection = None
            except (aiohttp.ClientError, OSError, msgspec.MsgspecError) as error:
                reason = f"status {error.status}" if isinstance(error, aiohttp.ClientResponseError) else str(error)
                trouble = f"cannot follow Marathon at {url}: {reason or 'no answer in time'}"
                if digest or not turn:
                    log.warning("%s; serving the last %s", trouble, self._what)
                self.trouble, turn, digest = trouble, turn + 1, ""
                await asyncio.sleep(self._retry_seconds)

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        """Wait for an answer that differs from the one with this digest ("": none yet), and return its digest."""
        raise NotImplementedError
