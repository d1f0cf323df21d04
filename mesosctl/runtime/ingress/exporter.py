"""Configures and reads HAProxy's own Prometheus exporter, which listens only on a Unix socket for root.

The exporter's response time is an average of hundreds of requests, which takes hours to move on a quiet site. So
HAProxy also counts the slow responses of each backend in a stick table.
"""

from __future__ import annotations

import asyncio
import re
import socket
from collections import Counter
from contextlib import suppress
from typing import NamedTuple

from mesosctl.runtime.balancing.haproxy import Haproxy

SLOW_SECONDS = 5
SLOW = "slow"
STATUS_CLASSES = ("1xx", "2xx", "3xx", "4xx", "5xx")
_SOCKET = "counts.sock"
_READ_SECONDS = 3
"""This is short, because a reload waits for the last reading of the old worker."""
_RESPONSES = re.compile(r'\nhaproxy_backend_http_responses_total\{proxy="([^"]+)",code="(\dxx)"\} (\d+)')
_RESPONSE_TIME = re.compile(r'\nhaproxy_backend_response_time_average_seconds\{proxy="([^"]+)"\} (\S+)')
_SLOW_RESPONSES = re.compile(r" key=(\S+) .*\bconn_cnt=(\d+)")


class WorkerReading(NamedTuple):
    """What one worker of HAProxy has counted since it started."""

    pid: int
    counts: Counter[tuple[str, str]]
    """The number of responses, by backend and kind. A kind is one of `STATUS_CLASSES`, or `SLOW`."""
    response_seconds: dict[str, float]


def render_exporter(run_dir: str) -> str:
    """Return the exporter's frontend. On its own, it tests whether HAProxy was built with the exporter."""
    return f"""\
frontend _metrics
  mode http
  timeout client 10s
  bind {run_dir}/{_SOCKET} mode 600
  http-request use-service prometheus-exporter
  http-response set-header worker %pid
"""


def connect_to_exporter(run_dir: str) -> socket.socket:
    """Return a socket for one reading. If HAProxy is not listening, it is the reading that fails."""
    connection = socket.socket(socket.AF_UNIX)
    connection.setblocking(False)
    with suppress(OSError):
        connection.connect(f"{run_dir}/{_SOCKET}")
    return connection


async def read_exporter(connection: socket.socket, haproxy: Haproxy, pid: int) -> WorkerReading | None:
    """Return the counters of the worker `pid`, or None if it does not answer on this connection."""
    response = bytearray()
    try:
        async with asyncio.timeout(_READ_SECONDS):
            table = await haproxy.ask("show table _slow", pid)
            connection.sendall(b"GET /metrics?scope=backend HTTP/1.0\r\n\r\n")
            while chunk := await asyncio.get_running_loop().sock_recv(connection, 2**16):
                response += chunk
    except OSError:
        return None

    text = response.decode(errors="replace")
    # Around a reload, another worker may answer.
    if f"\nworker: {pid}\r" not in text or not table.startswith("# table"):
        return None

    counts = Counter({(backend, kind): int(count) for backend, kind, count in _RESPONSES.findall(text)})
    counts.update({(backend, SLOW): int(count) for backend, count in _SLOW_RESPONSES.findall(table)})
    return WorkerReading(pid, counts, {backend: float(value) for backend, value in _RESPONSE_TIME.findall(text)})
