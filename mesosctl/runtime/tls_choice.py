"""Decides whether a connection uses TLS when only some servers do, by probing the server.

A probe sends a TLS ClientHello or a plain HTTP request. The first byte of the answer shows whether the server
understood it. Executors import this module, so it is kept small.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from mesosctl.runtime.tls import Client, unverified

PATIENCE_SECONDS = 5.0
"""How long a probe waits for the connection, and then for the answer."""
_TLS_ANSWERS = (b"\x15", b"\x16")
"""The first bytes of an alert and of a handshake."""
_PLAIN_REQUEST = b"GET /health HTTP/1.0\r\n\r\n"


class TlsChoice:
    """Chooses between TLS and plain HTTP for a client.

    With TLS switched on, it uses TLS, and with `SUPPORT_DOWNGRADE` only for servers that offer it. With TLS switched
    off, it uses plain HTTP, unless a server accepts only TLS.
    """

    def __init__(
        self, own: Client | None, *, asks_first: bool = True, read_again: Callable[[], Client | None] | None = None
    ) -> None:
        """`own`: this client's TLS settings, None if TLS is off. `asks_first`: probe servers before the first
        connection, not only after one has failed. `read_again`: reads the settings again after a failure, because the
        authorities may have been replaced. It may raise ValueError.
        """
        self._read_again = read_again
        self._own = own
        self._probes = asks_first and own is not None and own.downgrades

    def failed(self) -> bool:
        """Call this when a server may not have understood a connection: it is probed before the next one. Returns
        whether the next one may use other settings.
        """
        if self._read_again:
            with suppress(ValueError):
                self._own = self._read_again()
        may_change = not self._probes and (self._own is None or self._own.downgrades)
        self._probes = True
        return may_change

    async def settings(self, host: str, port: int) -> Client | None:
        """Return the settings for the next connection to this server, or None for plain HTTP. Raises OSError if
        nobody listens there."""
        own = self._own
        if not self._probes or (own and not own.downgrades):
            return own
        if own:
            return own if await offers_tls(host, port) else None
        only_tls = not await accepts_plain(host, port) and await offers_tls(host, port)
        return unverified() if only_tls else None


async def scheme_of(host: str, port: int, *, secure: bool) -> str:
    """Return the scheme for forwarding a request to this server; `secure` says whether it came by HTTPS. The scheme
    stays the same if possible.

    Raises OSError if nobody listens there.
    """
    if secure:
        return "https" if await offers_tls(host, port) else "http"
    return "http" if await accepts_plain(host, port) else "https"


async def offers_tls(host: str, port: int) -> bool:
    """Check whether the server accepts TLS. Raises OSError if nobody listens there."""
    return await _first_byte(host, port, _client_hello()) in _TLS_ANSWERS


async def accepts_plain(host: str, port: int) -> bool:
    """Check whether the server answers plain HTTP. Raises OSError if nobody listens there."""
    return await _first_byte(host, port, _PLAIN_REQUEST) == b"H"


async def _first_byte(host: str, port: int, sent: bytes) -> bytes:
    """Return the first byte of the answer, or nothing if there is none."""
    async with asyncio.timeout(PATIENCE_SECONDS):
        reader, writer = await asyncio.open_connection(host, port)
    try:
        async with asyncio.timeout(PATIENCE_SECONDS):
            writer.write(sent)
            return await reader.read(1)
    except OSError:
        return b""
    finally:
        writer.close()


@cache
def _client_hello() -> bytes:
    written = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        unverified().context.wrap_bio(ssl.MemoryBIO(), written).do_handshake()
    return written.read()
