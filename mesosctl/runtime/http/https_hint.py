"""Tells a person who sends plain HTTP to a server's TLS port to use HTTPS instead.

The response is an error, and the request never reaches the server's routes. The response is deliberately not a redirect
or a request for a password. A script would follow a redirect and succeed, so nobody would notice that it keeps sending
its password unencrypted.

Only browsers and command-line clients such as curl get the response. Programs and libraries get none, because many
take a closed connection as the sign to use TLS: the cluster's own programs (see the module `tls_choice`), and clients
such as mesoshttp. An error status would do harm. mesoshttp would conclude that the port speaks plain HTTP, and send its
secret that way. An executor that was started before the cluster switched to TLS would conclude that its agent rejects
it, and would kill its task.
"""

from __future__ import annotations

import asyncio
import re
import socket
from collections.abc import Mapping
from typing import NamedTuple

MAX_HEAD_BYTES = 16 * 2**10
MAX_DISCARDED_BYTES = 2**20

_METHOD = re.compile(rb"[A-Z]{1,16}(?: |\Z)")
_REQUEST_LINE = re.compile(r"([A-Z]+) (\S+) HTTP/1\.[01]")
_HOST = re.compile(r"([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\])(:[0-9]{1,5})?")
_PERSONAL_CLIENTS = ("Mozilla/", "curl/", "Wget/", "HTTPie/")
"""How the `User-Agent` of a browser or a command-line client begins."""
_FRAMEWORK_APIS = ("/api/v1/executor", "/api/v1/scheduler")


class _Request(NamedTuple):
    method: str
    path: str
    headers: Mapping[str, str]
    """The headers, by their names in lower case."""


async def send_https_hint(connection: socket.socket) -> None:
    """Read a plain request from a non-blocking socket, and answer it if a person may have sent it. Raises OSError.

    The caller must close the socket, and must limit how long this takes, as for any unauthenticated connection.
    """
    request = _parse_head(await _read_head(connection))
    if request is None or not _is_from_person(request):
        return

    await asyncio.get_running_loop().sock_sendall(connection, _build_answer(request))
    connection.shutdown(socket.SHUT_WR)
    await _discard_input(connection)


async def _read_head(connection: socket.socket) -> bytes:
    """Return the request line and the headers, or nothing if they are too long, cut off, or not HTTP."""
    loop = asyncio.get_running_loop()
    received = b""
    while len(received) < MAX_HEAD_BYTES:
        piece = await loop.sock_recv(connection, MAX_HEAD_BYTES - len(received))
        received += piece
        if not piece or not _METHOD.match(received):
            break

        head, end, _ = received.partition(b"\r\n\r\n")
        if end:
            return head
    return b""


def _parse_head(head: bytes) -> _Request | None:
    first_line, *header_lines = head.decode("latin-1").split("\r\n")
    request_line = _REQUEST_LINE.fullmatch(first_line)
    if not request_line:
        return None

    headers = {}
    for line in header_lines:
        name, _, value = line.partition(":")
        headers[name.lower()] = value.strip()
    return _Request(method=request_line[1], path=request_line[2].partition("?")[0], headers=headers)


def _is_from_person(request: _Request) -> bool:
    # A standby Marathon keeps the client's User-Agent when it forwards a request to the leader, but adds
    # X-Marathon-Via. Only programs use the APIs for executors and schedulers.
    if "x-marathon-via" in request.headers or request.path.endswith(_FRAMEWORK_APIS):
        return False
    return request.headers.get("user-agent", "").startswith(_PERSONAL_CLIENTS)


def _build_answer(request: _Request) -> bytes:
    """Return the 400 response, which gives the HTTPS address and warns if a password was sent in clear text."""
    # The response quotes the Host header only if the header is well formed, so that nobody can make the server print a
    # text of their choice.
    host = _HOST.fullmatch(request.headers.get("host", ""))
    if host:
        name, colon_and_port = host.groups()
        # A Host without a port means that the client connected to port 80, which an https:// URL has to spell out.
        address = f"https://{name}{colon_and_port or ':80'}/"
    else:
        address = "https://"
    line = f"This port accepts only HTTPS: use {address} instead."
    if "authorization" in request.headers:
        line += " Your password was sent unencrypted, so consider changing it."

    body = f"{line}\n"
    head = (
        "HTTP/1.1 400 Bad Request\r\n"
        "Content-Type: text/plain; charset=utf-8\r\n"
        f"Content-Length: {len(body)}\r\n"
        "X-Content-Type-Options: nosniff\r\n"
        "Cache-Control: no-store\r\n"
        "Connection: close\r\n\r\n"
    )
    return (head if request.method == "HEAD" else head + body).encode()


async def _discard_input(connection: socket.socket) -> None:
    """Read and discard the rest of the request.

    Closing a socket with unread data would reset the connection, and the client might lose the response.
    """
    loop = asyncio.get_running_loop()
    remaining = MAX_DISCARDED_BYTES
    while remaining > 0 and (piece := await loop.sock_recv(connection, min(remaining, 2**16))):
        remaining -= len(piece)
        # Let other connections run. `sock_recv` does not yield to the event loop while data are waiting.
        await asyncio.sleep(0)
