"""Connects to an https server through a proxy that speaks TLS itself.

That puts one TLS session inside another, which `ssl.SSLSocket` cannot do. aiohttp can, but it may lose the end of a
response if the server closes the connection while the reader lags behind.
"""

from __future__ import annotations

import http.client
import io
import ssl
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.shared import client_tls

_READ_BYTES = 1 << 16

Result = TypeVar("Result")


class TunnelConnection(http.client.HTTPConnection):
    """A connection to the https server `host`. `proxy` is the proxy's host and port."""

    default_port = http.client.HTTPS_PORT

    def __init__(self, host: str, *, proxy: str, proxy_headers: Mapping[str, str], **options: Any) -> None:
        super().__init__(host, **options)
        self._proxy, self._proxy_headers = proxy, proxy_headers

    def connect(self) -> None:
        context = client_tls.create_context()
        server = format_host_and_port(self.host, self.port)
        proxy = http.client.HTTPSConnection(self._proxy, timeout=self.timeout, context=context)
        try:
            proxy.request("CONNECT", server, headers={"Host": server, **self._proxy_headers})
            # `getresponse` would close the socket.
            with http.client.HTTPResponse(proxy.sock, method="CONNECT") as response:
                response.begin()
            if response.status != http.HTTPStatus.OK:
                raise OSError(f"Tunnel connection failed: {response.status} {response.reason}")
            self.sock = _InnerSocket(_InnerSession(proxy.sock, context, self.host))
        except BaseException:
            proxy.close()
            raise


class _InnerSession(io.RawIOBase):
    """The TLS session with the server, whose records travel through the socket to the proxy."""

    def __init__(self, outer: ssl.SSLSocket, context: ssl.SSLContext, hostname: str) -> None:
        self._outer = outer
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=hostname)
        self._complete(self._tls.do_handshake)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            data = self._complete(lambda: self._tls.read(len(buffer)))
        except (ssl.SSLEOFError, ssl.SSLZeroReturnError):
            return 0  # as an SSLSocket does; http.client and the fetcher check the response's length
        buffer[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        return self._complete(lambda: self._tls.write(data))

    def close(self) -> None:
        self._outer.close()
        super().close()

    def _complete(self, step: Callable[[], Result]) -> Result:
        """Repeat a step of TLS until it has received all that it needs, and send what it has produced."""
        while True:
            try:
                result = step()
            except ssl.SSLWantReadError:
                self._outer.sendall(self._outgoing.read())
                if data := self._outer.recv(_READ_BYTES):
                    self._incoming.write(data)
                else:
                    self._incoming.write_eof()
            else:
                self._outer.sendall(self._outgoing.read())
                return result


class _InnerSocket:
    """The methods of a socket that http.client calls."""

    def __init__(self, session: _InnerSession) -> None:
        self.sendall = session.write
        self._session = session

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self._session)

    def close(self) -> None:
        """Do nothing, because urllib calls this before it reads the response. The response closes the session."""
