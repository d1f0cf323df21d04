"""The HTTP connection of a Mesos scheduler to a master, built on aiohttp.

In Mesos' v1 scheduler API, a scheduler posts a SUBSCRIBE call, and the response stays open as a stream of events. This
open stream is called the subscription. Every other call is a separate request that carries the stream's id.
`scheduler.Scheduler` uses this module, and decides which master to connect to and when to try again.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Mapping
from typing import Self

import aiohttp
from aiohttp import hdrs
from yarl import URL

from mesosctl.runtime.framework.errors import FrameworkError, RefusedError
from mesosctl.runtime.http.authentication import basic_header
from mesosctl.runtime.protocol.basics import Credential
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.recordio import RecordDecoder
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.tls import Client, get_unverified_client
from mesosctl.runtime.tls_choice import TlsChoice, accepts_plain, offers_tls

PATH = "/api/v1/scheduler"
STREAM_ID = "Mesos-Stream-Id"
"""The name of the HTTP header that carries the stream's id."""
CONNECT_SECONDS = 10.0
CALL_SECONDS = 60.0
MAX_REDIRECTS = 3

_LOST_SUBSCRIPTION_TEXTS = ("Framework cannot be found", "stream ID")
"""If an error response contains one of these texts, the master no longer knows the subscription."""


class LostError(ConnectionError):
    """The master did not accept a call because there is no working subscription. Subscribing again may help."""


class MasterConnection:
    """Connects a scheduler to the masters, with one subscription at a time.

    The methods raise RefusedError, ConnectionError and its subclasses, and aiohttp.ClientError.
    """

    def __init__(
        self, credential: Credential | None, tls: Client | None, media_type: MediaType, *, verify: bool = True
    ) -> None:
        """Create the HTTP session. `tls` and `verify` are as for `Scheduler`."""
        self._tls_choice = TlsChoice(tls)
        """Chooses between HTTPS and plain HTTP for each master.

        After a failed request, this object tests which of the two protocols the master speaks.
        """
        self._has_credential_without_tls = credential is not None and tls is None
        self._verify = verify

        self._media_type = media_type
        self._stream: tuple[URL, Client | None, str] | None = None
        """The URL, the TLS settings and the stream id of the current subscription, if there is one."""
        self._call_timeouts: set[asyncio.Timeout] = set()
        """The timeout of each call that has not been answered yet."""

        headers = {hdrs.CONTENT_TYPE: media_type.value, hdrs.ACCEPT: media_type.value}
        if credential:
            headers[hdrs.AUTHORIZATION] = basic_header(credential)
        self._session = aiohttp.ClientSession(
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_SECONDS),
            headers=headers,
        )

    @property
    def endpoint(self) -> tuple[URL, Client | None] | None:
        """The URL of the subscribed master and the TLS settings for it, or None without a subscription."""
        if self._stream is None:
            return None
        url, tls, _ = self._stream
        return url.origin(), tls

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def subscribe(self, master: str, call: Call, *, is_elected: bool) -> AsyncGenerator[Event, None]:
        """Subscribe at `master` (host:port), and yield its events until the stream ends.

        A master that is not the leader redirects to the leader, and the redirect is normally followed.

        `is_elected` means that ZooKeeper lists `master` as the leader. If such a master redirects, it has not noticed
        its election yet, and points to the former leader. The former leader may hang, so this method raises LostError
        instead of following the redirect.
        """
        url = URL(f"http://{master}{PATH}")
        body = encode(call, self._media_type)

        for _ in range(MAX_REDIRECTS + 1):
            tls = await self._choose_tls(url.host or "", url.port or 0)
            url = url.with_scheme("https" if tls else "http")
            async with await self._post(url, tls, body) as response:
                if response.status == 307 and not is_elected:
                    if hdrs.LOCATION in response.headers:
                        url = url.join(URL(response.headers[hdrs.LOCATION]))
                    continue
                await _raise_unless_accepted(response)

                self._stream = url, tls, response.headers.get(STREAM_ID, "")
                try:
                    records = RecordDecoder()
                    async for chunk in response.content.iter_any():
                        for record in records.feed(chunk):
                            yield decode(Event, record, self._media_type)
                    return
                finally:
                    self._stream = None
        raise LostError(f"{master} redirects in a loop")

    async def call(self, call: Call) -> None:
        """Send a call other than SUBSCRIBE to the subscribed master.

        Raises LostError if there is no subscription, if the master does not answer in time, or if `give_up` is called
        meanwhile.
        """
        if self._stream is None:
            raise LostError("Not subscribed")

        url, tls, stream_id = self._stream
        headers = {STREAM_ID: stream_id} if stream_id else {}
        body = encode(call, self._media_type)

        timeout = asyncio.timeout(CALL_SECONDS)
        self._call_timeouts.add(timeout)
        try:
            async with timeout, await self._post(url, tls, body, headers) as response:
                await _raise_unless_accepted(response)
        except TimeoutError as error:
            raise LostError(f"{url.authority} is not responding") from error
        finally:
            self._call_timeouts.discard(timeout)

    async def _choose_tls(self, host: str, port: int) -> Client | None:
        """Return the TLS settings to use for a master, or None for plain HTTP.

        A scheduler may have a credential but no TLS settings. It sends the credential in clear text only if the master
        accepts nothing but plain HTTP. Otherwise raise FrameworkError, unless the master need not be verified.
        """
        if not self._has_credential_without_tls:
            return await self._tls_choice.choose_settings(host, port)

        if not await offers_tls(host, port):
            if await accepts_plain(host, port):
                return None
            raise LostError(f"{host}:{port} answers neither HTTPS nor HTTP")

        if self._verify:
            raise FrameworkError(
                f"the master at {host}:{port} uses TLS, and the secret is not sent to a master that cannot be "
                "verified. Give the scheduler the cluster's CA: tls=ssl.create_default_context(cafile='ca.pem')"
            )
        return get_unverified_client()

    async def _post(
        self, url: URL, tls: Client | None, body: bytes, headers: Mapping[str, str] | None = None
    ) -> aiohttp.ClientResponse:
        # For aiohttp, `ssl=True` means its default settings.
        context = tls.context if tls else True
        try:
            return await self._session.post(url, data=body, headers=headers, allow_redirects=False, ssl=context)
        # A failure to connect says nothing about the choice between HTTPS and HTTP, so it is not recorded.
        except aiohttp.ClientConnectorError:
            raise
        except aiohttp.ClientError:
            # The request may have failed because HTTP was sent to an HTTPS port, or the reverse. Recording the failure
            # makes the next connection probe the master's protocol first.
            self._tls_choice.record_failure()
            raise

    def give_up(self) -> None:
        """Make all unanswered calls fail at once, so that a hanging master does not delay calls to its successor."""
        for timeout in self._call_timeouts:
            if not timeout.expired():
                timeout.reschedule(0)


async def _raise_unless_accepted(response: aiohttp.ClientResponse) -> None:
    """Raise an error unless the master accepted a call.

    The error is LostError if another attempt may succeed, and RefusedError if the call will never be accepted.
    """
    if response.status in (200, 202):
        return

    text = (await response.text(errors="replace")).strip()
    is_unsubscribed = response.status == 403 and "not subscribed" in text
    is_temporary = response.status >= 500 or response.status in (307, 408, 429)
    if is_temporary or is_unsubscribed or any(part in text for part in _LOST_SUBSCRIPTION_TEXTS):
        raise LostError(f"{response.url.authority} answers {response.status}: {text}")
    raise RefusedError(response.status, text)
