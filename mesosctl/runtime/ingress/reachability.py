"""Tests whether this ingress host (with HAProxy) can connect to a task, and whether the task speaks the right protocol.

Marathon's health checks cannot replace this test, because they take another path through the network. If the test
fails, Marathon may roll back the app's new version. A false alarm would be costly, so the test is lenient. A task that
accepts the connection passes, even if it then answers slowly or not at all.
"""

from __future__ import annotations

import asyncio
import os
import re
from typing import NamedTuple

from mesosctl.runtime import raw_http
from mesosctl.runtime.ingress.proofs import get_probe_tls_context

TaskAddress = tuple[str, int]

_CONNECT_SECONDS = 2.0
_ANSWER_SECONDS = 1.0
_MAX_READ_BYTES = 65536
_EMPTY_SETTINGS_FRAME = b"\0\0\0\x04\0\0\0\0\0"
"""An HTTP/2 SETTINGS frame without settings. It consists only of a frame's header."""
_HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + _EMPTY_SETTINGS_FRAME
_HTTP2_ANSWER = re.compile(rb"...[\x04\x07].\0\0\0\0", re.DOTALL)
"""Matches the header of an HTTP/2 SETTINGS or GOAWAY frame."""
_USUAL_HTTP1_ANSWER = re.compile(rb"HTTP/1\.[01] (?!400)")
"""Matches an HTTP/1 status line with any status but 400. Many TLS servers answer 400 to plain HTTP."""


class TaskContact(NamedTuple):
    """How HAProxy talks to a task: the address of the task's port, the protocol, and the host name in requests."""

    address: TaskAddress
    protocol: str = ""
    """`http1` or `h2`, or "" to test only that a connection can be opened."""
    host_name: str = ""


async def find_contact_error(contact: TaskContact) -> str | None:
    """Test a task, and return a short description of what is wrong, or None if it passes."""
    try:
        if contact.protocol == "h2":
            return await _find_http2_error(contact)
        if contact.protocol == "http1":
            return await _find_http1_error(contact)
        await _exchange(contact.address, b"", enough=0)
    except TimeoutError:
        return "no answer"
    except OSError as error:
        return os.strerror(error.errno).lower() if error.errno else str(error)
    return None


async def _find_http2_error(contact: TaskContact) -> str | None:
    """Return an error if the task answers the HTTP/2 preface with something that is not HTTP/2."""
    answer = await _exchange(contact.address, _HTTP2_PREFACE, enough=len(_EMPTY_SETTINGS_FRAME))
    if answer is None or _HTTP2_ANSWER.match(answer):
        return None
    return "TLS instead of plain HTTP/2" if await _speaks_tls(contact) else "no answer in HTTP/2"


async def _find_http1_error(contact: TaskContact) -> str | None:
    """Return an error if the task turns out to speak TLS or HTTP/2 instead of plain HTTP/1.

    An app may refuse or drop this particular test request, so a bad response alone is not an error. After a bad
    response, the task is tried with TLS and with HTTP/2. An error is returned only if one of those works.
    """
    request = raw_http.format_request("OPTIONS", "/", {"Host": contact.host_name, "User-Agent": "mesos-ingress"})
    answer = await _exchange(contact.address, request, enough=_MAX_READ_BYTES)
    if answer is None or _USUAL_HTTP1_ANSWER.match(answer):
        return None

    if await _speaks_tls(contact):
        return "TLS instead of plain HTTP"
    if answer.startswith(b"HTTP/"):
        return None

    answer = await _exchange(contact.address, _HTTP2_PREFACE, enough=len(_EMPTY_SETTINGS_FRAME))
    return "HTTP/2 instead of HTTP/1" if answer and _HTTP2_ANSWER.match(answer) else None


async def _exchange(address: TaskAddress, message: bytes, *, enough: int) -> bytes | None:
    return await raw_http.exchange(
        address, message, enough=enough, connect_seconds=_CONNECT_SECONDS, answer_seconds=_ANSWER_SECONDS
    )


async def _speaks_tls(contact: TaskContact) -> bool:
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            _, writer = await asyncio.open_connection(
                *contact.address, ssl=get_probe_tls_context(), server_hostname=contact.host_name
            )
    except OSError:
        return False
    writer.close()
    return True
