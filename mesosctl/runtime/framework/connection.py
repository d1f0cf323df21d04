"""HTTP connections to masters, with aiohttp: subscriptions, their events, and calls."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Mapping
from typing import Self

import aiohttp
from aiohttp import hdrs
from yarl import URL

from mesosctl.runtime.framework.errors import RefusedError
from mesosctl.runtime.http.authentication import basic_header
from mesosctl.runtime.protocol.basics import Credential
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.recordio import RecordDecoder
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.tls import Client, unverified
from mesosctl.runtime.tls_choice import TlsChoice, accepts_plain, offers_tls

log = logging.getLogger(__name__)

PATH = "/api/v1/scheduler"
STREAM_ID = "Mesos-Stream-Id"
CONNECT_SECONDS = 10.0
CALL_SECONDS = 60.0
MAX_REDIRECTS = 3

_LOST = ("Framework cannot be found", "stream ID")
"""Parts of masters' messages, with status 400, for a call on a subscription that has ended."""


class LostError(ConnectionError):
    """There is no subscription (any more): the master did not accept the call."""


class MasterConnection:
    """A connection with one subscription at a time. Raises RefusedError, ConnectionError and its subclasses, and
    aiohttp.ClientError."""

    def __init__(self, credential: Credential | None, tls: Client | None, media_type: MediaType) -> None:
        self._tls = TlsChoice(tls)
        self._has_unprotected_secret = credential is not None and tls is None
        self._has_warned = False
        self._media_type = media_type
        self._stream: tuple[URL, Client | None, str] | None = None
        """The master of the subscription, and its stream id."""
        self._waiting: set[asyncio.Timeout] = set()
        """One for each unanswered call."""
        headers = {hdrs.CONTENT_TYPE: media_type.value, hdrs.ACCEPT: media_type.value}
        if credential:
            headers[hdrs.AUTHORIZATION] = basic_header(credential)
        self._session = aiohttp.ClientSession(
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_SECONDS),
            headers=headers,
        )

    @property
    def endpoint(self) -> tuple[URL, Client | None] | None:
        """The master of the subscription, and the TLS settings for it."""
        return None if self._stream is None else (self._stream[0].origin(), self._stream[1])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def subscribe(self, master: str, call: Call, *, is_elected: bool) -> AsyncGenerator[Event, None]:
        """Yield the events of a subscription at `master` (host:port), or at the master that it redirects to, until the
        stream ends.

        `is_elected`: ZooKeeper says that it leads. If it redirects nevertheless, it has not noticed its election yet,
        and names the former leader, which may hang. Then this raises LostError.
        """
        url = URL(f"http://{master}{PATH}")
        body = encode(call, self._media_type)
        for _ in range(MAX_REDIRECTS + 1):
            tls = await self._tls_for(url.host or "", url.port or 0)
            url = url.with_scheme("https" if tls else "http")
            async with await self._post(url, tls, body) as answer:
                if answer.status == 307 and not is_elected:
                    url = url.join(URL(answer.headers[hdrs.LOCATION])) if hdrs.LOCATION in answer.headers else url
                    continue
                await _check(answer)
                self._stream = url, tls, answer.headers.get(STREAM_ID, "")
                try:
                    records = RecordDecoder()
                    async for chunk in answer.content.iter_any():
                        for record in records.feed(chunk):
                            yield decode(Event, record, self._media_type)
                    return
                finally:
                    self._stream = None
        raise LostError(f"{master} redirects in a loop")

    async def call(self, call: Call) -> None:
        """Make a call other than SUBSCRIBE. Raises LostError as well, also after `give_up`."""
        if self._stream is None:
            raise LostError("Not subscribed")
        url, tls, stream_id = self._stream
        headers = {STREAM_ID: stream_id} if stream_id else {}
        body = encode(call, self._media_type)
        limit = asyncio.timeout(CALL_SECONDS)
        self._waiting.add(limit)
        try:
            async with limit, await self._post(url, tls, body, headers) as answer:
                await _check(answer)
        except TimeoutError as error:
            raise LostError(f"{url.authority} is not responding") from error
        finally:
            self._waiting.discard(limit)

    async def _tls_for(self, host: str, port: int) -> Client | None:
        """Without TLS settings, a secret is sent in the clear only to a master that accepts nothing else."""
        if not self._has_unprotected_secret:
            return await self._tls.settings(host, port)

        if not await offers_tls(host, port):
            if await accepts_plain(host, port):
                return None
            raise LostError(f"{host}:{port} answers neither HTTPS nor HTTP")

        if not self._has_warned:
            self._has_warned = True
            log.warning(
                "The certificate of the master at %s:%d is not verified, so an impostor could obtain the framework's "
                "secret. Give the scheduler the cluster's authority: tls=ssl.create_default_context(cafile='ca.pem')",
                host,
                port,
            )
        return unverified()

    async def _post(
        self, url: URL, tls: Client | None, body: bytes, headers: Mapping[str, str] | None = None
    ) -> aiohttp.ClientResponse:
        context = tls.context if tls else True
        try:
            return await self._session.post(url, data=body, headers=headers, allow_redirects=False, ssl=context)
        except aiohttp.ClientConnectorError:
            raise
        except aiohttp.ClientError:
            self._tls.failed()
            raise

    def give_up(self) -> None:
        """Stop waiting for answers: a master that hangs would delay the calls to the next one."""
        for limit in self._waiting:
            if not limit.expired():
                limit.reschedule(0)


async def _check(answer: aiohttp.ClientResponse) -> None:
    """Raise if a call was not accepted: RefusedError if it never will be, LostError otherwise."""
    if answer.status in (200, 202):
        return
    text = (await answer.text(errors="replace")).strip()
    gone = answer.status == 403 and "not subscribed" in text
    if answer.status >= 500 or answer.status in (307, 408, 429) or gone or any(part in text for part in _LOST):
        raise LostError(f"{answer.url.authority} answers {answer.status}: {text}")
    raise RefusedError(answer.status, text)
