"""Long-polls an endpoint of Marathon, and switches to another Marathon server if the current server stops answering.

The load balancer (the "ingress") and the DNS service subclass `MarathonFollower` to learn about changes of apps and
tasks. Each answer has a digest. The next request sends that digest back, and Marathon then delays its answer until
something has changed.

One Marathon server is the leader, and the other servers forward requests to it. A leader that hangs does not close its
connections, so to a client it looks like a slow leader. While an answer is overdue, the follower therefore asks the
other servers who the leader is. Those servers delay their reply until there is a leader that responds.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from abc import ABC, abstractmethod
from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple, Protocol, TypeVar

import aiohttp
import msgspec

from mesosctl.shared import client_tls

log = logging.getLogger(__name__)

T = TypeVar("T")

_TIMEOUT = aiohttp.ClientTimeout(total=30, sock_connect=2, sock_read=10)
_LEADER_HEADER = "X-Marathon-Leader"
FIRST_ANSWER_SECONDS = 0.5
"""After this time, the answer to the first request is overdue. Marathon normally sends that answer at once."""
NEXT_ANSWER_SECONDS = 5.5
"""After this time, a later answer is overdue. Marathon waits up to five seconds for a change."""


class MarathonAccess(Protocol):
    """The settings for reaching Marathon.

    `marathons` are the servers' URLs. `login` is `name:password`, or empty. `authorities` are the trusted CAs, as PEM.
    """

    @property
    def marathons(self) -> tuple[str, ...]: ...
    @property
    def login(self) -> str: ...
    @property
    def authorities(self) -> str: ...


class MarathonConnection(NamedTuple):
    session: aiohttp.ClientSession
    url: str


class _NewLeaderError(Exception):
    """The current Marathon server does not answer, and another server, at `url`, reports a new leader."""

    def __init__(self, url: str) -> None:
        self.url = url


class MarathonFollower(ABC):
    """The base class for polling one endpoint of Marathon. A subclass implements `_poll`."""

    def __init__(self, access: Callable[[], MarathonAccess], data_name: str, retry_seconds: float) -> None:
        """`access` is a function that returns the current settings.

        `data_name` names the polled data in log messages, for example "routes". `retry_seconds` is the pause after an
        error.
        """
        self._get_settings = access
        self._data_name = data_name
        self._retry_seconds = retry_seconds
        self.trouble = "no answer from Marathon yet"
        """A message that says why the last answer may be out of date. Empty if nothing is wrong."""
        self.connection: MarathonConnection | None = None
        """The connection to the Marathon server in use, or None while there is none."""
        self.get_own_host: Callable[[], str | None] = lambda: None
        """Returns the name under which this host confirms that tasks may stop. Marathon then waits for it."""
        self._leader: str | None = None
        """The Marathon leader that produced the last answer. Another server may have forwarded that answer."""
        self._is_failing = False
        self.has_contact = False
        """Whether Marathon has answered the last request."""

    async def follow(self) -> None:
        """Poll Marathon forever. After an error, continue with the next server in the list."""
        url, authorities, tls = "", "", None
        while True:
            access = self._get_settings()
            if url not in access.marathons:
                url = access.marathons[0]
            try:
                # Loading the CAs costs far more than a refused connection, so retries keep the context.
                if tls is None or access.authorities != authorities:
                    tls = client_tls.create_context(ca_pem=access.authorities)
                    authorities = access.authorities
                await self._follow_at(access, url, tls)
            except _NewLeaderError as new_leader:
                log.info("Marathon at %s does not answer, and %s leads now", url, self._leader)
                url = new_leader.url
            except (aiohttp.ClientError, OSError, msgspec.MsgspecError) as error:
                self._record_failure(url, error)
                if isinstance(error, aiohttp.ClientSSLError):
                    tls = None  # somebody may add the missing CA to the system's
                # Continue with the next server. After the last server, begin again with the first.
                url = access.marathons[(access.marathons.index(url) + 1) % len(access.marathons)]
                await asyncio.sleep(self._retry_seconds)

    @abstractmethod
    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        """Wait for the next answer, process it, and return its digest.

        `digest` is the digest of the previous answer, and is empty for the first request. The call is cancelled if a
        new leader is found meanwhile.
        """

    async def _fetch_next_answer(
        self, session: aiohttp.ClientSession, url: str, path: str, digest: str, kind: type[T]
    ) -> T:
        """Send one long-poll request for `path`, and return the answer decoded as `kind`. A helper for `_poll`."""
        query = {"after": digest}
        if host := self.get_own_host():
            query["host"] = host
        async with session.get(f"{url}{path}", params=query, raise_for_status=True) as response:
            answer = msgspec.json.decode(await response.read(), type=kind)
        if not digest:
            log.info("following Marathon at %s", url)
        return answer

    async def _follow_at(self, access: MarathonAccess, url: str, tls: ssl.SSLContext) -> None:
        """Poll the Marathon server at `url` until the settings change or an error is raised."""
        other_urls = [other for other in access.marathons if other != url]
        async with self._create_session(access, tls) as session:
            self.connection = MarathonConnection(session, url)
            try:
                digest = ""
                # When the settings change, they are replaced by a new object, so comparing identity is enough.
                while access is self._get_settings():
                    digest = await self._poll_or_detect_failover(session, url, digest, other_urls)
                    self._is_failing, self.has_contact = False, True
            finally:
                self.connection = None

    async def _poll_or_detect_failover(
        self, session: aiohttp.ClientSession, url: str, digest: str, other_urls: list[str]
    ) -> str:
        """Run `_poll` once and return the new digest. Meanwhile, watch the other servers for a new leader.

        Raises _NewLeaderError if one of `other_urls` reports a new leader before the poll is answered. Errors of
        `_poll` are passed on.
        """
        overdue_after = NEXT_ANSWER_SECONDS if digest else FIRST_ANSWER_SECONDS
        poll = asyncio.create_task(self._poll(session, url, digest))
        leader_watches = {
            asyncio.create_task(self._wait_for_new_leader(session, other, overdue_after)): other for other in other_urls
        }

        tasks = [poll, *leader_watches]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        if poll in done:
            return poll.result()
        watch = done.pop()
        self._leader = watch.result()
        raise _NewLeaderError(leader_watches[watch])

    async def _wait_for_new_leader(self, session: aiohttp.ClientSession, url: str, delay: float) -> str:
        """After `delay` seconds, keep asking the server at `url` who leads, until it names a new leader. Return that
        leader.
        """
        pause = delay
        while True:
            await asyncio.sleep(pause)
            pause = self._retry_seconds
            with suppress(aiohttp.ClientError, OSError):
                async with session.get(f"{url}/v2/leader") as response:
                    leader = response.headers.get(_LEADER_HEADER)
                if leader not in (None, self._leader):
                    return leader
                if response.status < 500:
                    # The leader has not changed, and is merely slow. Ask less often, because frequent requests from
                    # every host would add to the leader's load.
                    pause = NEXT_ANSWER_SECONDS

    def _create_session(self, access: MarathonAccess, tls: ssl.SSLContext) -> aiohttp.ClientSession:
        headers = {"Authorization": f"Basic {b64encode(access.login.encode()).decode()}"} if access.login else {}
        connector = aiohttp.TCPConnector(ssl=tls)
        tracing = aiohttp.TraceConfig()
        tracing.on_request_end.append(self._note_leader)
        return aiohttp.ClientSession(connector=connector, headers=headers, timeout=_TIMEOUT, trace_configs=[tracing])

    async def _note_leader(
        self, session: aiohttp.ClientSession, context: object, request: aiohttp.TraceRequestEndParams
    ) -> None:
        """Remember the leader that is named in a response's header. aiohttp calls this after every request.

        Answers from `/v2/leader` must not change the remembered leader. `_wait_for_new_leader` compares those answers
        with the remembered leader, and would never see a difference.
        """
        if not request.url.path.endswith("/v2/leader"):
            self._leader = request.response.headers.get(_LEADER_HEADER, self._leader)

    def _record_failure(self, url: str, error: Exception) -> None:
        """Store an error in `trouble`. Only the first of consecutive failures is logged."""
        reason = f"status {error.status}" if isinstance(error, aiohttp.ClientResponseError) else str(error)
        self.trouble = f"cannot follow Marathon at {url}: {reason or 'no answer in time'}"
        if not self._is_failing:
            log.warning("%s; serving the last %s", self.trouble, self._data_name)
        self._is_failing, self.has_contact = True, False
