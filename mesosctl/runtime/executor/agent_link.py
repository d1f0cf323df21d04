"""An executor's connection to its agent, over the v1 executor HTTP API.

`AgentLink` is the base class of the built-in executors. It keeps the executor subscribed, passes the agent's events to
the executor's core (the part that makes decisions), and sends the core's calls. It uses one connection for the event
stream and one for calls, optionally with TLS and a token.

The small HTTP/1.1 client is written here by hand, because importing aiohttp takes longer than most tasks run.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Mapping
from contextlib import suppress
from typing import Any, Protocol

import msgspec

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.executor.log import log
from mesosctl.runtime.executor.task_life import Identity
from mesosctl.runtime.protocol.basics import ExecutorID, FrameworkID
from mesosctl.runtime.protocol.codec import decode, encode
from mesosctl.runtime.protocol.errors import RecordError
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.recordio import RecordDecoder
from mesosctl.runtime.raw_http import read_head
from mesosctl.runtime.tls import load_client_tls
from mesosctl.runtime.tls_choice import TlsChoice
from mesosctl.shared.durations import parse_mesos_duration

_MAX_BACKOFF_SECONDS = 1.0
"""The longest wait before the executor tries to reconnect to the agent.

The agent sets another limit in MESOS_SUBSCRIPTION_BACKOFF_MAX, and expects its executors to reconnect within that time.
To be safe, the executor waits at most half of the agent's limit.
"""
_LAST_CALLS_SECONDS = 5.0
"""How long a crashed executor keeps trying to report its failure.

If the report does not arrive, the agent marks the executor's tasks as failed anyway.
"""


class ExecutorCore(Protocol):
    """The part of an executor that makes the decisions. `AgentLink` calls these methods."""

    def subscription(self) -> Call:
        """Return the SUBSCRIBE call to send on a new connection."""

    def event(self, event: Event) -> None:
        """Handle an event from the agent."""

    def disconnected(self) -> None:
        """Handle the loss of the connection to the agent, which may be temporary."""

    def abandoned(self) -> None:
        """Handle the final loss of the agent, which has either rejected this executor or not come back in time."""


class AgentLink:
    """Connects an `ExecutorCore` to the agent, and runs the executor's background tasks."""

    def __init__(self, environment: Mapping[str, str], agent: AgentEndpoint | None = None) -> None:
        """Read the settings from the `environment` that the agent has prepared for this executor.

        If `agent` is given, it is used instead of the address in the environment. Raises KeyError if a variable is
        missing, and ValueError if a value is invalid.
        """
        self.endpoint = agent or parse_agent_endpoint(environment)
        self.identity = Identity(
            FrameworkID(environment["MESOS_FRAMEWORK_ID"]), ExecutorID(environment["MESOS_EXECUTOR_ID"])
        )
        self.shutdown_grace_seconds = parse_mesos_duration(environment["MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD"])

        self._connection = AgentConnection(self.endpoint)
        self._uses_checkpointing = environment["MESOS_CHECKPOINT"] == "1"
        self._recovery_seconds = parse_mesos_duration(environment.get("MESOS_RECOVERY_TIMEOUT", "15mins"))
        max_backoff = parse_mesos_duration(environment.get("MESOS_SUBSCRIPTION_BACKOFF_MAX", "1secs"))
        self._backoff_seconds = min(max_backoff / 2, _MAX_BACKOFF_SECONDS)

        self._call_queue: asyncio.Queue[Call] = asyncio.Queue()
        self._done = asyncio.Event()
        self._background_tasks: set[asyncio.Task[None]] = set()
        self._logged_failures: set[str] = set()

    def send(self, call: Call) -> None:
        self._call_queue.put_nowait(call)

    def stop(self) -> None:
        self._done.set()

    def log_once(self, text: str) -> None:
        """Log a failure, unless the same text has been logged since the executor last subscribed.

        Only the agent rotates the executor's log. If the agent is down for a long time, a message for each attempt to
        reconnect could fill the disk.
        """
        if text not in self._logged_failures:
            self._logged_failures.add(text)
            log(text)

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run the coroutine `work` in the background.

        An exception from `work` is passed to the event loop's exception handler, where `serve_or_fail` notices it.
        """
        task = asyncio.create_task(work)
        self._background_tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._background_tasks.discard(task)
        if not task.cancelled():
            # This raises the task's exception, if it has one.
            task.result()

    async def serve(self, executor: ExecutorCore) -> None:
        """Exchange events and calls with the agent until `stop` is called."""
        tasks = [self.spawn(self._receive_events(executor)), self.spawn(self._send_calls())]
        await self._done.wait()
        for task in tasks:
            task.cancel()

    async def serve_or_fail(self, executor: ExecutorCore, on_crashed: Callable[[str], list[Call]]) -> None:
        """Like `serve`, but also handle unexpected exceptions.

        This replaces the event loop's exception handler, so use it only in a program that owns the loop.

        After an unexpected exception, the executor's state cannot be trusted. `on_crashed` is then called with the
        error message, and returns the last calls for the agent. This method sends those calls and raises RuntimeError.
        """
        errors: list[Exception] = []

        def handle_loop_exception(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
            # asyncio also calls this handler for mere warnings. Only an exception from a callback has both of these
            # keys.
            if "handle" in context and "exception" in context:
                errors.append(context["exception"])
                self.stop()
            else:
                loop.default_exception_handler(context)

        asyncio.get_running_loop().set_exception_handler(handle_loop_exception)
        await self.serve(executor)
        if not errors:
            return

        message = f"The executor failed: {type(errors[0]).__name__}: {errors[0]}"
        # Use a new connection, because the regular connection may have been interrupted in the middle of a call.
        connection = AgentConnection(self.endpoint)
        with suppress(OSError, EOFError, CallRefusedError, ValueError):
            async with asyncio.timeout(_LAST_CALLS_SECONDS):
                for call in on_crashed(message):
                    await connection.call(encode(call))
        raise RuntimeError(message) from errors[0]

    async def _receive_events(self, executor: ExecutorCore) -> None:
        """Subscribe, pass each event to the executor, and subscribe again whenever the connection is lost.

        If the agent rejects the executor or does not come back, call `executor.abandoned` and return. The tasks of a
        framework with checkpointing survive a restart of the agent, so their executor keeps trying until the recovery
        timeout. Without checkpointing, the executor gives up as soon as it loses the connection.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._recovery_seconds
        while True:
            was_subscribed = False
            try:
                async for record in self._connection.subscribe(encode(executor.subscription())):
                    if not was_subscribed:
                        self._logged_failures.clear()
                    was_subscribed = True
                    executor.event(decode(Event, record))
            except CallRefusedError as error:
                log(f"The agent rejected this executor: {error}")
                break
            except (OSError, EOFError, RecordError, ValueError) as error:
                self.log_once(f"Lost the agent: {error}")

            executor.disconnected()
            if was_subscribed:
                deadline = loop.time() + self._recovery_seconds
            else:
                # The agent may have been restarted with TLS switched on or off. Have the next attempt check that.
                self.endpoint.tls.record_failure()
            if not self._uses_checkpointing or loop.time() > deadline:
                break
            await asyncio.sleep(random.uniform(0, self._backoff_seconds))
        executor.abandoned()

    async def _send_calls(self) -> None:
        """Send the queued calls in order.

        A call that fails is not retried here. The executor's next SUBSCRIBE call includes every status update that the
        agent has not acknowledged.
        """
        while True:
            call = await self._call_queue.get()
            try:
                await self._connection.call(encode(call))
            except (OSError, EOFError, CallRefusedError, ValueError) as error:
                log(f"Cannot send to the agent: {error}")


_PATH = "/api/v1/executor"


class CallRefusedError(Exception):
    """The agent refused a call. Repeating it would not help."""


class AgentConnection:
    """A minimal HTTP client for the executor API.

    All calls share one connection. Each subscription opens a separate connection.
    """

    def __init__(self, agent: AgentEndpoint) -> None:
        self._agent = agent
        self._call_connection: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def subscribe(self, body: bytes) -> AsyncIterator[bytes]:
        """Yield the records of the event stream, until it ends. Raises OSError, CallRefusedError, RecordError."""
        reader, writer = await self._agent.open()
        try:
            headers = await self._exchange(reader, writer, body, expected=200)
            if headers.get("transfer-encoding", "").lower() != "chunked":
                raise ConnectionError("The agent's event stream is not chunked")
            records = RecordDecoder()
            async for chunk in read_chunks(reader):
                for record in records.feed(chunk):
                    yield record
        except asyncio.IncompleteReadError:
            return
        finally:
            writer.close()

    async def call(self, body: bytes) -> None:
        """Send a call. Raises OSError and CallRefusedError.

        A reused connection may have been closed because it was idle for too long. So if the call fails on a reused
        connection, it is repeated once on a new connection.
        """
        is_new_connection = self._call_connection is None
        try:
            await self._call(body)
        except (OSError, asyncio.IncompleteReadError):
            self._close_call_connection()
            if is_new_connection:
                raise ConnectionError("The agent closed the connection") from None
            await self._call(body)

    async def _call(self, body: bytes) -> None:
        if self._call_connection is None:
            self._call_connection = await self._agent.open()
        await self._exchange(*self._call_connection, body, expected=202)

    def _close_call_connection(self) -> None:
        if self._call_connection:
            _, writer = self._call_connection
            writer.close()
            self._call_connection = None

    async def _exchange(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, body: bytes, expected: int
    ) -> dict[str, str]:
        """Send a request and return the response's headers.

        The response's body is read too, if it has a Content-Length. An event stream is left for the caller to read.

        Raises ConnectionError for status 503, and CallRefusedError for any other status than `expected`.
        """
        writer.write(self._agent.format_request_head(_PATH, body, "Accept: application/json\r\n") + body)
        status, headers = await read_head(reader)
        content = b""
        if "content-length" in headers:
            content = await reader.readexactly(int(headers["content-length"]))
        if status == 503:
            raise ConnectionError("The agent is not ready")
        if status != expected:
            raise CallRefusedError(f"{status}: {content.decode(errors='replace')}")
        return headers


async def read_chunks(reader: asyncio.StreamReader) -> AsyncGenerator[bytes, None]:
    """Yield the data of each chunk of a chunked HTTP body.

    A chunk consists of a line with its size in hexadecimal, the data, and CRLF.
    """
    while size := int((await reader.readuntil(b"\r\n")).partition(b";")[0], 16):
        yield await reader.readexactly(size)
        await reader.readexactly(2)


TOKEN_VARIABLE = "MESOS_EXECUTOR_AUTHENTICATION_TOKEN"
HOSTNAME_VARIABLE = "MESOSCTL_AGENT_HOSTNAME"
"""The environment variable with the agent's host name. It is set if the agent uses TLS."""
TLS_FILE_VARIABLE = "MESOSCTL_AGENT_TLS"
"""The environment variable with the path of a file that has the agent's current TLS settings.

The agent rewrites that file at each start. So a running executor can find out whether a restarted agent has different
settings.
"""


class AgentEndpoint(msgspec.Struct, frozen=True):
    """The agent's address, with the TLS settings and the token for connecting to it."""

    host: str
    port: int
    tls: TlsChoice = msgspec.field(default_factory=lambda: TlsChoice(None))
    """Decides for each connection whether to use TLS. The answer can change when the agent restarts."""
    name: str | None = None
    """The agent's hostname in its certificate."""
    token: str | None = None

    async def open(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a new connection. Raises OSError."""
        try:
            return await self._open()
        except OSError as error:
            # Drop the traceback, because its asyncio frames refer back to the error. That reference cycle would hold
            # 256 kB for each refused handshake until the next garbage collection. This matters because an executor's
            # memory counts against its task's limit.
            raise error.with_traceback(None) from None

    async def _open(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        tls = await self.tls.choose_settings(self.host, self.port)
        if tls is None:
            return await asyncio.open_connection(self.host, self.port)
        name = tls.choose_expected_name(self.name) or self.host
        return await asyncio.open_connection(self.host, self.port, ssl=tls.context, server_hostname=name)

    def format_request_head(self, path: str, body: bytes, headers: str) -> bytes:
        """Return the request line and headers for posting JSON. `headers` has extra lines, each ending in CRLF."""
        token = f"Authorization: Bearer {self.token}\r\n" if self.token else ""
        address = format_host_and_port(self.host, self.port)
        return (
            f"POST {path} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\n"
            f"{token}{headers}Content-Length: {len(body)}\r\n\r\n"
        ).encode()


def parse_agent_endpoint(environment: Mapping[str, str]) -> AgentEndpoint:
    """Parse the agent's address from the environment that the agent gives executors. Raises KeyError and ValueError."""
    host, _, port = environment["MESOS_AGENT_ENDPOINT"].rpartition(":")
    tls = load_client_tls(environment)
    # The first connection is made without testing whether the agent speaks TLS (`probes_first`). After a failure,
    # `read_again` loads the agent's current TLS settings.
    choice = TlsChoice(
        tls,
        probes_first=False,
        read_again=(lambda: load_client_tls(_read_current_tls_variables(environment))) if tls else None,
    )
    return AgentEndpoint(
        host.strip("[]"), int(port), choice, environment.get(HOSTNAME_VARIABLE), environment.get(TOKEN_VARIABLE)
    )


def _read_current_tls_variables(environment: Mapping[str, str]) -> Mapping[str, str]:
    """Return the TLS variables that the agent wrote at its latest start, or `environment` if they cannot be read."""
    try:
        with open(environment[TLS_FILE_VARIABLE], "rb") as file:
            return msgspec.json.decode(file.read(), type=dict[str, str])
    except (KeyError, OSError, msgspec.MsgspecError):
        return environment
