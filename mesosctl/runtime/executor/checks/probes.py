"""Makes single attempts of a task's checks with asyncio: runs a command, sends an HTTP GET, or opens a TCP connection.

The module `machine` decides when to make an attempt.

An executor that starts check commands itself uses `LoopProber`. Other executors must ask the agent or the Docker engine
to start the commands, and use `IndirectProber`. If the agent or the engine is down, the result is a `NotTried`, which
does not count as a failure of the task.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import closing
from urllib.parse import urljoin, urlsplit

from mesosctl.runtime import raw_http
from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.executor.checks.targets import (
    CancelAttempt,
    CommandTarget,
    HttpTarget,
    NotTried,
    Result,
    ResultHandler,
    Target,
    TcpTarget,
)
from mesosctl.runtime.executor.log import log
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.shared import client_tls

MAX_REDIRECTIONS = 50
_REDIRECTS = (301, 302, 303, 307, 308)
_MAX_HEAD_BYTES = 64 * 1024

RunCommand = Callable[[CommandInfo], Awaitable[int | NotTried]]
"""A function that runs a command inside the task and returns its exit code.

Cancelling the call kills the command. The function raises OSError, ValueError or LookupError if the command cannot run.
"""


class LoopProber:
    """Runs each attempt of a check as a task on the event loop."""

    def __init__(self, run_command: RunCommand, host: str | None = None) -> None:
        """`host` is the address at which the task listens. The default is this host's loopback address."""
        self._run_command = run_command
        self._host = host
        self._attempts: set[asyncio.Task[None]] = set()
        """The attempts in progress. They are kept here because asyncio holds only weak references to its tasks."""

    def probe(self, target: Target, done: ResultHandler) -> CancelAttempt:
        """Start an attempt that calls `done` with its result, and return a function that cancels the attempt."""
        task = asyncio.get_running_loop().create_task(self._run_attempt(target, done))
        self._attempts.add(task)
        task.add_done_callback(self._attempts.discard)
        return lambda: _cancel(task)

    async def _run_attempt(self, target: Target, done: ResultHandler) -> None:
        """Make one attempt, and call `done` with the result.

        After an error, the result is False for a TCP check, and None ("no result") for the other kinds.
        """
        try:
            result = await self._try_target(target)
        except (OSError, ValueError, LookupError, EOFError) as error:
            problem = "Connection closed without an answer" if isinstance(error, EOFError) else str(error)
            if isinstance(target, TcpTarget):
                done(False, problem)
            else:
                log(f"A check had no result: {problem}")
                done(None, problem)
        else:
            done(result)

    async def _try_target(self, target: Target) -> Result | NotTried:
        """Return the command's exit code, the HTTP status, or True if the TCP connection was accepted."""
        match target:
            case CommandTarget():
                return await self._run_command(target.command)
            case HttpTarget():
                return await fetch_http_status(
                    _make_url(target, self._choose_address(is_ipv6=target.is_ipv6)), target.host_name
                )
            case TcpTarget():
                _, writer = await _connect(self._choose_address(is_ipv6=target.is_ipv6), target.port)
                writer.close()
                return True

    def _choose_address(self, *, is_ipv6: bool) -> str:
        return self._host or ("::1" if is_ipv6 else "127.0.0.1")


class IndirectProber:
    """Checks a container whose commands are started by another program: the agent or the Docker engine.

    An attempt may time out before that program has started the command. Such a timeout does not count as a failure of
    the task.
    """

    def __init__(
        self,
        run: Callable[[CommandInfo, asyncio.Event], Awaitable[int | NotTried]],
        not_tried: NotTried,
        host: str | None = None,
    ) -> None:
        """Create a prober for one container.

        `run` asks the other program to run a command in the container. The second argument of `run` is an event, which
        `run` sets once the command is running. If an attempt times out while the event is not set, the attempt's result
        is `not_tried`.

        `host` is the address at which the task listens. The default is this host's loopback address.
        """
        self._run = run
        self._not_tried = not_tried
        self._host = host

    def probe(self, target: Target, done: ResultHandler) -> CancelAttempt:
        """Start an attempt that calls `done` with its result, and return a function that cancels the attempt.

        The cancelling function returns a `NotTried` if the attempt was still waiting for the other program, and None
        otherwise.
        """
        running = asyncio.Event()
        prober = LoopProber(lambda command: self._run(command, running), self._host)
        cancel = prober.probe(target, done)

        def give_up() -> NotTried | None:
            cancel()
            awaits_other_program = isinstance(target, CommandTarget) and not running.is_set()
            return self._not_tried if awaits_other_program else None

        return give_up


def _cancel(task: asyncio.Task[None]) -> None:
    task.cancel()


def _make_url(target: HttpTarget, host: str) -> str:
    needs_slash = bool(target.path) and not target.path.startswith(("/", "?"))
    path = f"/{target.path}" if needs_slash else target.path
    return f"{target.scheme}://{format_host_and_port(host, target.port)}{path}"


async def _connect(
    host: str, port: int, tls_name: str | None = None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a connection, with TLS if `tls_name` gives a server name. Raises OSError."""
    context = client_tls.create_unverified_context() if tls_name else None
    try:
        return await asyncio.open_connection(host, port, ssl=context, server_hostname=tls_name, limit=_MAX_HEAD_BYTES)
    except ConnectionRefusedError:
        raise ConnectionRefusedError(f"Connection refused by {format_host_and_port(host, port)}") from None


async def fetch_http_status(url: str, host_name: str | None = None) -> int:
    """Send a GET request, and return the HTTP status of the final response.

    Like the `curl -L -k` that Apache Mesos runs, this follows redirects and does not verify certificates. `host_name`
    replaces the URL's host in the Host header. Raises OSError, EOFError or ValueError if there is no valid response.
    """
    for _ in range(MAX_REDIRECTIONS + 1):
        status, headers = await _request_head(url, host_name)
        location = headers.get("location")
        next_url = _resolve_redirect(url, location, host_name) if location and status in _REDIRECTS else None
        if next_url is None:
            return status
        url = next_url
    raise ValueError(f"More than {MAX_REDIRECTIONS} redirects")


def _resolve_redirect(url: str, location: str, host_name: str | None) -> str | None:
    """Return the URL to request after a redirect, or None if the redirect itself counts as the task's response.

    `url` was just requested, with `host_name` in the Host header. `location` is the response's Location header.
    """
    requested, target = urlsplit(url), urlsplit(urljoin(url, location))
    if target.netloc not in (requested.netloc, host_name):
        # The redirect leads to another server. Only apps behind the cluster's load balancer have a `host_name`. For
        # such an app, the other server could be the load balancer, which might pass the request to the app's previous
        # version instead of to this task. So the redirect is followed only without a `host_name`.
        return None if host_name else target.geturl()
    if target.scheme != requested.scheme:
        # For example, the app redirects from http to https because it expects a proxy to provide TLS. Following the
        # redirect would fail, since the task's port cannot speak both protocols.
        return None
    # Keep connecting to the task's own address, even if the redirect names `host_name`.
    return target._replace(netloc=requested.netloc).geturl()


async def _request_head(url: str, host_name: str | None) -> raw_http.ResponseHead:
    """Send one GET request, and return the response's status and headers. The body is not read."""
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or parts.hostname is None:
        raise ValueError(f"Cannot request '{url}'")

    is_https = parts.scheme == "https"
    tls_name = (host_name or parts.hostname) if is_https else None
    reader, writer = await _connect(parts.hostname, parts.port or (443 if is_https else 80), tls_name)

    with closing(writer):
        path = f"{parts.path or '/'}{'?' + parts.query if parts.query else ''}"
        if any(character.isspace() for character in path):
            raise ValueError(f"The path '{path}' has spaces")
        headers = {"Host": host_name or parts.netloc, "User-Agent": "mesos-executor", "Accept": "*/*"}
        writer.write(raw_http.format_request("GET", path, headers))
        return await raw_http.read_head(reader)
