"""Forwards API requests to the leading Marathon, so that a client can talk to any Marathon of the cluster.

A request for the event stream, `/v2/events`, is redirected to the leader instead. Some paths are not forwarded: each
Marathon handles `/ping`, `/metrics`, `/logging`, `/v2/plugins` and `/v2/schemas` itself, and serves the files of the
web UI. The API requests that the web UI then makes are forwarded like any others.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from typing import Self

import aiohttp
from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware
from multidict import CIMultiDict
from yarl import URL

from mesosctl.runtime.http.audit import skip_audit
from mesosctl.runtime.http.browsers import FORWARDED_HOST
from mesosctl.runtime.http.routing import route_path
from mesosctl.runtime.marathon.api.authentication import CLIENT_HEADER, get_signed_client_address
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.events import PATH as EVENTS
from mesosctl.runtime.marathon.leader import MarathonLeadership
from mesosctl.runtime.tls import Client
from mesosctl.runtime.tls_choice import TlsChoice, choose_scheme

log = logging.getLogger(__name__)

LEADER_HEADER = "X-Marathon-Leader"
VIA_HEADER = "X-Marathon-Via"
_FORWARDED_FOR = "X-Forwarded-For"
_LOCAL_PATHS = ("/ping", "/metrics", "/logging", "/v2/plugins", "/v2/schemas", "/ui", "/help", "/api-console")
_HOP_BY_HOP_HEADERS = frozenset(
    {"connection", "content-length", "host", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"}
)
"""The headers that belong to a single connection, and are therefore not forwarded."""
_NEVER_ADDED = (hdrs.ACCEPT, hdrs.ACCEPT_ENCODING, hdrs.USER_AGENT)
"""aiohttp must not add its defaults for these headers. The leader gets them only if the client has sent them."""
WAIT_SECONDS = 2.5
"""How long a request waits for a new leader. A change of leader usually takes less."""
POLL_SECONDS = 0.05
"""How often a waiting request checks whether there is a new leader."""


class _LeaderAbsentError(Exception):
    """No connection to the leader could be made, so the leader has not seen the request."""


class Proxy:
    """Forwards requests to the leader while this Marathon does not lead. Use it in `async with`."""

    def __init__(
        self,
        leadership: MarathonLeadership,
        scheme: str,
        connect_timeout: float,
        read_timeout: float,
        tls: Client | None,
    ) -> None:
        """Set up the proxy, and register a callback for changes of the leader.

        `leadership.own` is this Marathon's address and `leadership.leader` is the leader's address, both as
        `host:port`. `scheme` is `http` or `https`, as in this Marathon's own URL. The timeouts are in seconds. `tls`
        has this Marathon's settings as a TLS client, if any.
        """
        self._leadership = leadership
        self._scheme = scheme
        self._via = f"1.1 {leadership.own}"
        self._timeout = aiohttp.ClientTimeout(total=None, sock_connect=connect_timeout, sock_read=read_timeout)

        self._is_tls_optional = tls is not None and tls.downgrades
        """Whether TLS is optional, so that the leader's scheme may differ from this Marathon's."""
        self._tls = TlsChoice(tls)
        """Decides whether a connection to the leader uses TLS or plain HTTP."""
        self._negotiated_tls: tuple[str, Client | None] | None = None
        """The leader that was contacted last, and the TLS settings for it (None for plain HTTP)."""

        self._waiting: dict[asyncio.Timeout, str] = {}
        """The forwarded requests that have no response yet.

        The key is the request's timeout object, and the value is the address of the leader to which the request was
        sent.
        """
        leadership.follow = self._on_leader_change

    async def __aenter__(self) -> Self:
        self._session = aiohttp.ClientSession(
            timeout=self._timeout,
            connector=aiohttp.TCPConnector(limit=0),
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=False,
        )
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    def middleware(self) -> Middleware:
        """Return the middleware that handles a request locally if this Marathon leads, and forwards it otherwise.

        If the leader changes while a request is being forwarded, the request is normally sent again to the new leader.
        A request that changes something is not sent again if the former leader may have received it.
        """

        @web.middleware
        async def handle_or_forward(request: web.Request, handler: Handler) -> web.StreamResponse:
            leadership = self._leadership
            path = route_path(request)
            is_local_path = path == "/" or path.startswith(_LOCAL_PATHS)

            while True:
                if not is_local_path:
                    await self._wait_for_leader()
                if is_local_path or leadership.serves:
                    response = await handler(request)
                    if leadership.ready and not response.prepared:
                        response.headers[LEADER_HEADER] = f"{self._scheme}://{leadership.own}"
                    return response

                leader = leadership.leader or ""
                try:
                    return await self._forward_until_replaced(request, leader)
                except _LeaderAbsentError:
                    # The leader has not seen the request, so it is safe to send it to a successor.
                    if not await _wait_until(partial(self._is_replaced, leader)):
                        raise ApiError(502, "Connection to leader refused.") from None
                # The leader was replaced while the request was under way. Only a read is repeated, because the old
                # leader may already have carried out a write.
                except TimeoutError:
                    if request.method not in ("GET", "HEAD"):
                        raise ApiError(504, "Connection to leader timed out.") from None

        return handle_or_forward

    async def _forward_until_replaced(self, request: web.Request, leader: str) -> web.StreamResponse:
        """Forward the request, and raise TimeoutError as soon as another Marathon becomes the leader.

        Without this, the request would keep waiting for a former leader that hangs. The timeout has no deadline. It
        only gives `_on_leader_change` a way to abort the request.
        """
        timeout = asyncio.timeout(None)
        self._waiting[timeout] = leader
        try:
            async with timeout:
                return await self._forward_request(request, leader)
        finally:
            del self._waiting[timeout]

    def _on_leader_change(self) -> None:
        """Forget the negotiated TLS settings, and abort the requests that are waiting for a former leader."""
        self._negotiated_tls = None
        current_leader = self._leadership.leader
        for timeout, leader in self._waiting.items():
            is_replaced = current_leader not in (None, leader)
            if is_replaced and not timeout.expired():
                timeout.reschedule(0)  # expires at once

    async def _wait_for_leader(self) -> None:
        """Wait until this Marathon is ready to serve as the leader, or until another Marathon leads.

        Raise a 503 error if neither has happened after `WAIT_SECONDS`.
        """
        leadership = self._leadership
        if not await _wait_until(lambda: leadership.serves or leadership.leader not in (None, leadership.own)):
            raise ApiError(503, "Could not determine the current leader")

    def _is_replaced(self, leader: str) -> bool:
        return self._leadership.leader != leader

    async def _forward_request(self, request: web.Request, leader: str) -> web.StreamResponse:
        """Send the request to the leader, and return its response. A request for the event stream is redirected.

        Raise _LeaderAbsentError if no connection can be made, and ApiError for any other failure.
        """
        if route_path(request) == EVENTS:
            scheme = await self._detect_leader_scheme(leader, request) if self._is_tls_optional else self._scheme
            return web.Response(status=302, headers={hdrs.LOCATION: f"{scheme}://{leader}{request.raw_path}"})

        if self._via in request.headers.getall(VIA_HEADER, []):
            raise ApiError(502, "Detected proxying loop.")

        headers = CIMultiDict((k, v) for k, v in request.headers.items() if k.lower() not in _HOP_BY_HOP_HEADERS)
        headers.add(VIA_HEADER, self._via)
        # To detect cross-site requests, the leader compares `Origin` with the host that the client asked for.
        headers.add(FORWARDED_HOST, request.headers.get(hdrs.HOST, ""))
        # Any client can forge `X-Forwarded-For`, so the leader also gets the client's address with a signature.
        headers[CLIENT_HEADER] = get_signed_client_address(request)
        forwarded_for = [*request.headers.getall(_FORWARDED_FOR, []), request.remote or ""]
        headers[_FORWARDED_FOR] = ",".join(address for address in forwarded_for if address)

        data = await request.read() if request.body_exists else None
        if data is not None:
            headers.setdefault(hdrs.CONTENT_TYPE, "application/json")

        tls = await self._negotiate_tls(leader)
        url = URL(f"{'https' if tls else 'http'}://{leader}{request.raw_path}", encoded=True)
        try:
            async with self._session.request(
                request.method,
                url,
                headers=headers,
                data=data,
                allow_redirects=False,
                skip_auto_headers=_NEVER_ADDED,
                ssl=tls.context if tls else True,
            ) as answer:
                # The leader writes the audit line for this request.
                skip_audit(request)
                return await self._copy_response(request, answer)
        except aiohttp.ServerTimeoutError:
            raise ApiError(504, "Connection to leader timed out.") from None
        except aiohttp.ClientConnectorError:
            raise _LeaderAbsentError from None
        except (aiohttp.ClientError, OSError) as error:
            log.warning("Cannot forward a request to the leader %s: %s", leader, error)
            self._negotiated_tls = None
            self._tls.record_failure()
            raise ApiError(502, "Failed to successfully establish a connection to the leader.") from None

    async def _negotiate_tls(self, leader: str) -> Client | None:
        """Return the TLS settings for requests to the leader, or None for plain HTTP.

        The result is cached. Raise _LeaderAbsentError if the leader cannot be reached.
        """
        if self._negotiated_tls is None or self._negotiated_tls[0] != leader:
            try:
                self._negotiated_tls = leader, await self._tls.choose_settings(*_split_host_and_port(leader))
            except OSError:
                raise _LeaderAbsentError from None
        return self._negotiated_tls[1]

    async def _detect_leader_scheme(self, leader: str, request: web.Request) -> str:
        """Return `http` or `https`, for a redirect to the leader. Raise _LeaderAbsentError if the leader is down."""
        try:
            return await choose_scheme(*_split_host_and_port(leader), secure=request.secure)
        except OSError:
            raise _LeaderAbsentError from None

    async def _copy_response(self, request: web.Request, answer: aiohttp.ClientResponse) -> web.Response:
        """Return a copy of the leader's response for the client, without the hop-by-hop headers."""
        body = await answer.read()
        response = web.Response(status=answer.status, reason=answer.reason, body=body)

        response.headers.popall(hdrs.CONTENT_TYPE, None)
        for name, value in answer.headers.items():
            if name.lower() not in _HOP_BY_HOP_HEADERS:
                response.headers.add(name, value)
        if request.method == "HEAD" and hdrs.CONTENT_LENGTH in answer.headers:
            response.headers[hdrs.CONTENT_LENGTH] = answer.headers[hdrs.CONTENT_LENGTH]
        response.headers.add(VIA_HEADER, self._via)
        return response


async def _wait_until(condition: Callable[[], bool]) -> bool:
    """Wait up to `WAIT_SECONDS` for the condition to become true, and return whether it did."""
    seconds_left = WAIT_SECONDS
    while not condition():
        if seconds_left <= 0:
            return False
        await asyncio.sleep(POLL_SECONDS)
        seconds_left -= POLL_SECONDS
    return True


def _split_host_and_port(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)
