"""Sends the health, readiness and port checks that Marathon itself makes on tasks.

A port check tests whether a task listens on one of its ports. A "probe" is one attempt of any check: one HTTP(S)
request or one TCP connection. Marathon's core decides when to probe and what the result means. This module limits how
many probes run at once, and shares that limit fairly among the apps.
"""

from __future__ import annotations

import asyncio
import errno
import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Self

import aiohttp
from aiohttp import hdrs
from yarl import URL

from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.coordination.address import HostPort
from mesosctl.runtime.marathon.core.effects import Probe, ProbeResult, Purpose
from mesosctl.runtime.marathon.fair_share import FairShare

log = logging.getLogger(__name__)

MAX_BODY_BYTES = 10_000
"""Of the response to a readiness check, only this many bytes are read."""
_HANG_UP_SECONDS = 0.2
"""How long a port check waits to see whether the other side closes the connection at once."""

ProbeCallback = Callable[[Probe, ProbeResult], None]


class Prober:
    """Runs probes concurrently. Enter it with `async with` before starting a probe."""

    def __init__(self, at_once: int = 256) -> None:
        """Allow `at_once` probes at a time. Without a limit, a new leading Marathon would probe all tasks at once."""
        self._queue: FairShare[tuple[Probe, ProbeCallback]] = FairShare(at_once)
        """The waiting probes. `take()` returns the next probe only while fewer than `at_once` probes are running."""

    async def __aenter__(self) -> Self:
        # Do not verify certificates. The certificates of tasks are seldom signed by a CA, and a check asks whether a
        # task answers, not who it is.
        connector = aiohttp.TCPConnector(ssl=False, limit=0, force_close=True)
        self._session = aiohttp.ClientSession(connector=connector, cookie_jar=aiohttp.DummyCookieJar())
        self._running: set[asyncio.Task[None]] = set()
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._running:
            task.cancel()
        await self._session.close()

    def start(self, probe: Probe, on_result: ProbeCallback) -> None:
        """Queue a probe. `on_result` gets its result at most `probe.timeout` seconds after the probe is sent."""
        self._queue.add(probe.app_id, (probe, on_result))
        self._start_waiting_probes()

    def _start_waiting_probes(self) -> None:
        # During shutdown, the core's timers still ask for probes. Do not start any once the HTTP session is closed.
        while not self._session.closed and (queued := self._queue.take()):
            probe, on_result = queued
            task = start_one_off(self._run_probe(probe, on_result))
            self._running.add(task)
            task.add_done_callback(partial(self._on_probe_done, probe))

    def _on_probe_done(self, probe: Probe, task: asyncio.Task[None]) -> None:
        self._running.discard(task)
        self._queue.release(probe.app_id)
        if not task.cancelled():
            self._start_waiting_probes()

    async def _run_probe(self, probe: Probe, on_result: ProbeCallback) -> None:
        """Send one probe, and call `on_result` with its result. Every error becomes a failed result."""
        try:
            async with asyncio.timeout(probe.timeout):
                result = await (_probe_tcp(probe) if probe.protocol == "TCP" else self._probe_http(probe))
        except TimeoutError:
            result = ProbeResult(connected=False, cause=f"No answer within {probe.timeout:g} s")
        except (OSError, aiohttp.ClientError, ValueError) as error:
            refused = isinstance(error, ConnectionRefusedError)
            result = ProbeResult(connected=False, cause=_describe_probe_error(probe, error), refused=refused)
        # Always report a result, because the next probe of this check is sent only after a result has arrived.
        except Exception as error:
            log.exception("A probe of %s has ended unexpectedly", probe.app_id)
            result = ProbeResult(connected=False, cause=f"Unexpected error: {error!r}")
        on_result(probe, result)

    async def _probe_http(self, probe: Probe) -> ProbeResult:
        """Send a request without following redirects. The body is read only for a readiness check."""
        path = probe.path if probe.path.startswith("/") else f"/{probe.path}"
        url = URL(f"{probe.protocol.lower()}://{HostPort(probe.host, probe.port)}{path}", encoded=True)
        headers = {hdrs.HOST: probe.host_name} if probe.host_name else None
        tls_name = probe.host_name if url.scheme == "https" else None
        # The app's author has not chosen the path of a port check, so its request must have no effect.
        method = hdrs.METH_OPTIONS if probe.purpose is Purpose.PORT else hdrs.METH_GET

        async with self._session.request(
            method, url, allow_redirects=False, headers=headers, server_hostname=tls_name
        ) as response:
            body = b""
            if probe.purpose is Purpose.READINESS:
                body = await response.content.read(MAX_BODY_BYTES)
            return ProbeResult(
                connected=True,
                status=response.status,
                cause="" if response.status < 400 else f"{response.status} {response.reason}",
                content_type=response.headers.get(hdrs.CONTENT_TYPE),
                body=body.decode(errors="replace") if body else None,
            )


def _describe_probe_error(probe: Probe, error: Exception) -> str:
    # A refused connection is the usual failure, and aiohttp's own message for it is very long.
    if getattr(error, "errno", None) == errno.ECONNREFUSED:
        return f"Connection refused by {HostPort(probe.host, probe.port)}"
    return str(error) or type(error).__name__


async def _probe_tcp(probe: Probe) -> ProbeResult:
    """Open a TCP connection and close it again.

    A port check also notes whether the other side hangs up at once. Docker's proxy for a mapped port accepts every
    connection, and hangs up if nothing listens behind it.
    """
    reader, writer = await asyncio.open_connection(probe.host, probe.port)
    try:
        hung_up = probe.purpose is Purpose.PORT and await _hangs_up(reader)
    finally:
        writer.close()
    with suppress(OSError):
        await writer.wait_closed()
    return ProbeResult(connected=True, hung_up=hung_up)


async def _hangs_up(reader: asyncio.StreamReader) -> bool:
    """Check whether the other side closes or resets the connection right away, without sending anything."""
    try:
        return not await asyncio.wait_for(reader.read(1), _HANG_UP_SECONDS)
    except TimeoutError:
        return False
    except ConnectionError:
        return True
