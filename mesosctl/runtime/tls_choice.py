"""Decides whether a connection uses TLS or plain HTTP, in a cluster where only some servers use TLS.

To find out what a server accepts, a "probe" sends it a TLS ClientHello or a plain HTTP request. The first byte of the
answer shows whether the server understood.

Keep this module and its imports small, because the executor of every task loads it.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from mesosctl.runtime import raw_http
from mesosctl.runtime.tls import Client, get_unverified_client

PROBE_TIMEOUT_SECONDS = 5.0
"""How long a probe waits for the connection, and then for the answer."""
_TLS_ANSWERS = (b"\x15", b"\x16")
"""The first byte of a TLS alert record, and of a TLS handshake record."""
_PLAIN_REQUEST = b"GET /health HTTP/1.0\r\n\r\n"


class TlsChoice:
    """Chooses between TLS and plain HTTP for each connection of a client.

    A client that has TLS enabled uses TLS. With `LIBPROCESS_SSL_SUPPORT_DOWNGRADE`, the client may "downgrade" to plain
    HTTP for servers that do not offer TLS. A client that has TLS disabled uses plain HTTP, unless a server accepts only
    TLS.
    """

    def __init__(
        self,
        own_settings: Client | None,
        *,
        probes_first: bool = True,
        read_again: Callable[[], Client | None] | None = None,
    ) -> None:
        """Start with the client's configured settings.

        `own_settings` holds the client's own TLS settings. It is None if the client has TLS disabled.

        `probes_first` matters only for a client that may downgrade. If it is True, the client probes the server from
        the first connection on. Otherwise the client probes only after a connection has failed.

        `read_again` is a function that reloads the settings. It is called after a failure, because the CAs may have
        been replaced. If it raises ValueError, the old settings are kept.
        """
        self._reload_settings = read_again
        self._own_settings = own_settings
        self._should_probe = probes_first and own_settings is not None and own_settings.downgrades

    def record_failure(self) -> bool:
        """Record that a connection has failed, and return whether it is worth trying again at once.

        The server may expect the other protocol. So from now on the client probes the server before each connection,
        unless the client may use only TLS. A retry is worthwhile if the failed connection was made without a probe, and
        the client may use either protocol.
        """
        if self._reload_settings:
            with suppress(ValueError):
                self._own_settings = self._reload_settings()

        may_use_either_protocol = self._own_settings is None or self._own_settings.downgrades
        is_worth_retrying = not self._should_probe and may_use_either_protocol
        self._should_probe = True
        return is_worth_retrying

    async def choose_settings(self, host: str, port: int) -> Client | None:
        """Return the TLS settings for the next connection to a server, or None for plain HTTP.

        Raises OSError if the server is probed and cannot be reached.
        """
        own_settings = self._own_settings
        if not self._should_probe or (own_settings and not own_settings.downgrades):
            return own_settings

        # A client with TLS enabled prefers TLS. A client with TLS disabled prefers plain HTTP.
        if own_settings:
            return own_settings if await offers_tls(host, port) else None
        only_tls = not await accepts_plain(host, port) and await offers_tls(host, port)
        return get_unverified_client() if only_tls else None


async def choose_scheme(host: str, port: int, *, secure: bool) -> str:
    """Return "https" or "http" as the scheme for forwarding a request to a server.

    `secure` says whether the request arrived by HTTPS. The request keeps its scheme if the server accepts that scheme.
    Raises OSError if the server cannot be reached.
    """
    if secure:
        return "https" if await offers_tls(host, port) else "http"
    return "http" if await accepts_plain(host, port) else "https"


async def offers_tls(host: str, port: int) -> bool:
    """Check whether the server accepts TLS. Raises OSError if nobody listens there."""
    return await _fetch_first_byte(host, port, _make_client_hello()) in _TLS_ANSWERS


async def accepts_plain(host: str, port: int) -> bool:
    """Check whether the server answers plain HTTP. Raises OSError if nobody listens there."""
    # An HTTP response begins with `HTTP/`.
    return await _fetch_first_byte(host, port, _PLAIN_REQUEST) == b"H"


async def _fetch_first_byte(host: str, port: int, request: bytes) -> bytes:
    """Send a request to a server, and return the first byte of its answer, or b"" if it does not answer."""
    answer = await raw_http.exchange(
        (host, port), request, enough=1, connect_seconds=PROBE_TIMEOUT_SECONDS, answer_seconds=PROBE_TIMEOUT_SECONDS
    )
    return (answer or b"")[:1]


@cache
def _make_client_hello() -> bytes:
    """Return a TLS ClientHello, the first message of a handshake."""
    written = ssl.MemoryBIO()
    # Start a handshake in memory. It writes the ClientHello, and then raises an error because no server answers.
    with suppress(ssl.SSLWantReadError):
        get_unverified_client().context.wrap_bio(ssl.MemoryBIO(), written).do_handshake()
    return written.read()
