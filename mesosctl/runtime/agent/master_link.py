"""Keeps the agent connected to the leading master: registers, exchanges messages in order, and reconnects.

The connection is one long HTTP request, which `mesosctl.runtime.agent_protocol` describes.

Each agent waits a random time before it connects, so that the agents do not all reach a new leader at once. The wait is
between zero and a maximum. The initial maximum is the flag `registration_backoff_factor` (in seconds), or less in a
small cluster. The maximum doubles with each failure, up to a minute.

The agent switches to a new leader as soon as it detects the leader. While no leader is known, the agent keeps its
current connection. That is safe, because a master closes its connections when it loses the leadership.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import aclosing
from typing import Any

import aiohttp
import msgspec
from yarl import URL

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.coordination.detection import SESSION_TIMEOUT_SECONDS, detect, format_endpoint
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.recordio import RecordDecoder, frame
from mesosctl.runtime.tls import Client
from mesosctl.runtime.tls_choice import TlsChoice

log = logging.getLogger(__name__)

MAX_BACKOFF_SECONDS = 60.0
REFUSED_BACKOFF_FACTOR = 4
"""The maximum wait after the master's port was found closed, as a multiple of `registration_backoff_factor`.

This wait can be short, because a master that is not listening cannot be overloaded.
"""
LARGE_CLUSTER = 1000
"""The number of agents from which the initial maximum wait is the whole `registration_backoff_factor`.

In a smaller cluster, the maximum is proportionally shorter.
"""
LEAST_SPREAD = 0.05
"""The lower bound for the initial maximum wait, as a fraction of `registration_backoff_factor`.

Even a tiny cluster waits a little, because the new leader needs some time to notice its own election.
"""
MISSED_PINGS = 5
"""The agent reconnects if the master is silent for this many ping intervals."""
USUAL_PING_SECONDS = 15.0
"""The ping interval that is assumed until the master has announced its actual interval."""

_encoder = msgspec.json.Encoder()
_decoder: msgspec.json.Decoder[agent_protocol.ToAgent] = msgspec.json.Decoder(agent_protocol.ToAgent)


class AgentRefusedError(Exception):
    """The master has refused to admit this agent, so the agent must stop."""


def compute_initial_backoff(backoff_factor: float, cluster_size: int | None) -> float:
    """Return the longest wait, in seconds, before the first attempt to connect to a new leader."""
    if cluster_size is None:
        return backoff_factor
    return backoff_factor * min(1.0, max(LEAST_SPREAD, cluster_size / LARGE_CLUSTER))


class MasterLink:
    """The agent's connection to whichever master leads. `run` maintains it, and `send` queues messages on it."""

    def __init__(
        self,
        master: str,
        backoff_factor: float,
        agent: Agent,
        clock: Clock,
        session_timeout: float = SESSION_TIMEOUT_SECONDS,
        headers: Mapping[str, str] | None = None,
        tls: Client | None = None,
        delegation_key: str | None = None,
    ) -> None:
        """Prepare the link, without connecting yet.

        `master` is the value of the flag `--master`: a master's address or a ZooKeeper URL. `backoff_factor` and
        ZooKeeper's `session_timeout` are in seconds. `headers` are sent with every request. `tls` holds the agent's
        client settings, or is None if the agent has TLS disabled.

        `delegation_key` is sent to the master. The master uses it to sign the requests that it forwards to this agent.
        """
        self._tls = TlsChoice(tls)
        self._delegation_key = delegation_key
        self._headers = headers or {}
        self._master = master
        self._session_timeout = session_timeout

        self._url = ""
        self._is_elected = False
        """Whether ZooKeeper has named the master at `_url` as the leader.

        If so, a redirect from that master is ignored. A newly elected master that has not noticed its election yet
        redirects to the previous leader, which may be hanging.
        """
        self._hostname: str | None = None
        """The host name to expect in the master's certificate."""

        self._backoff_factor = backoff_factor
        self._cluster_size: int | None = None
        self._agent = agent
        self.recipients: dict[str, Callable[[agent_protocol.SchedulerMessage], None]] = {}
        """Handlers for scheduler messages that are meant for the agent itself, by executor id.

        Schedulers can only send messages to executors. So the agent receives such messages under made-up executor ids.
        """
        self._clock = clock

        self._outgoing: asyncio.Queue[agent_protocol.FromAgent] | None = None
        self._watchdog: Timer | None = None
        self._response: aiohttp.ClientResponse | None = None
        self._is_leaving = False
        self._was_registered = False
        self.withheld = agent_protocol.Withheld()

    def withhold(self, withheld: agent_protocol.Withheld) -> None:
        """Tell the master which resources not to offer. The information is repeated in every later registration."""
        self.withheld = withheld
        self.send(agent_protocol.Pong(withheld))  # a Pong may also be sent without a Ping

    def register_again(self) -> None:
        """Close the connection so that the agent registers anew. Only a registration can report changed resources."""
        if self._response is not None:
            self._response.close()

    def send(self, message: agent_protocol.FromAgent) -> None:
        """Queue a message for the master, or drop it if there is no connection.

        The agent repeats important messages, such as status updates, after the next registration.
        """
        if isinstance(message, agent_protocol.Unregister):
            self._is_leaving = True
        if self._outgoing is not None:
            self._outgoing.put_nowait(message)

    async def run(self) -> None:
        """Follow the leader elections, and keep a connection to the leading master. Never returns.

        Raises AgentRefusedError if a master refuses the agent. Raises ValueError or OSError if the leader cannot be
        looked up.
        """
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=10)
        connection: asyncio.Task[None] | None = None
        async with (
            aiohttp.ClientSession(timeout=timeout, headers=self._headers) as session,
            aclosing(detect(self._master, self._session_timeout)) as leaders,
        ):
            next_leader: asyncio.Task[MasterInfo | None] = asyncio.create_task(anext(leaders))
            try:
                while True:
                    # Wait for news about the leader, or for the connection task, which ends only with an exception.
                    tasks: list[asyncio.Task[Any]] = [next_leader] if connection is None else [next_leader, connection]
                    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                    if connection is not None and connection.done():
                        connection.result()  # raises that exception
                    if not next_leader.done():
                        continue

                    if leader := next_leader.result():
                        await _cancel(connection)
                        log.info("The leading master is %s", format_endpoint(leader))
                        connection = asyncio.create_task(self._stay_connected(session, leader))
                    next_leader = asyncio.create_task(anext(leaders))
            finally:
                await _cancel(connection)
                await _cancel(next_leader)

    async def _stay_connected(self, session: aiohttp.ClientSession, master: MasterInfo) -> None:
        """Connect to one master, and reconnect with a growing random delay whenever the connection ends.

        Never returns. Raises AgentRefusedError if the master refuses the agent.
        """
        detected_url = f"http://{format_endpoint(master)}{agent_protocol.PATH}"
        self._url = detected_url
        self._is_elected = bool(master.id)  # a master that `--master` gives by its address has no id
        self._hostname = master.hostname
        max_wait = compute_initial_backoff(self._backoff_factor, self._cluster_size)

        while True:
            await asyncio.sleep(random.uniform(0, min(max_wait, MAX_BACKOFF_SECONDS)))
            # An agent that has unregistered waits here forever. If it registered again, it would get new tasks.
            if self._is_leaving:
                await asyncio.Event().wait()

            max_wait *= 2
            try:
                if await self._run_connection(session):
                    max_wait = self._backoff_factor
            except (aiohttp.ClientError, OSError, TimeoutError, msgspec.MsgspecError, ValueError) as error:
                log.warning("Lost the master at %s: %s", self._url, str(error) or type(error).__name__)
                is_port_closed = isinstance(error, aiohttp.ClientConnectorError) and isinstance(
                    error.os_error, ConnectionRefusedError
                )
                if is_port_closed:
                    max_wait = min(max_wait, REFUSED_BACKOFF_FACTOR * self._backoff_factor)
                # Forget any redirect, and begin again with the master that was detected.
                self._url = detected_url
                self._hostname = master.hostname
            finally:
                self._outgoing = None

    async def _run_connection(self, session: aiohttp.ClientSession) -> bool:
        """Open one connection, and exchange messages until it ends. Returns whether the master has admitted the agent.

        A redirect or an error status ends the attempt at once.
        """
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        outgoing: asyncio.Queue[agent_protocol.FromAgent] = asyncio.Queue()
        admitted = asyncio.Event()
        body = self._stream_messages(outgoing, admitted)
        async with asyncio.timeout(USUAL_PING_SECONDS * MISSED_PINGS):
            answer = await self._post(session, body, headers)

        async with answer as response:
            if response.status == 307:
                if not self._is_elected:  # the next attempt goes to the leader that this master has named
                    self._url = str(response.url.join(URL(response.headers["Location"])))
                    self._hostname = None  # the certificate must match the URL
                return False
            if response.status != 200:
                text = (await response.text()).strip()
                log.warning("The master at %s responded with status %d: %s", self._url, response.status, text)
                return False

            self._response = response
            try:
                return await self._read_messages(response, admitted)
            finally:
                if self._watchdog:
                    self._watchdog.cancel()
                self._agent.on_disconnected()
                response.close()

    async def _post(
        self, session: aiohttp.ClientSession, body: AsyncIterator[bytes], headers: Mapping[str, str]
    ) -> aiohttp.ClientResponse:
        """Send the request to the master, with TLS or without, and return the response once its headers are in."""
        url = URL(self._url)
        tls = await self._tls.choose_settings(url.host or "", url.port or 0)
        url = url.with_scheme("https" if tls else "http")
        self._url = str(url)

        try:
            return await session.post(
                url,
                data=body,
                headers=headers,
                allow_redirects=False,
                ssl=tls.context if tls else True,
                server_hostname=tls.choose_expected_name(self._hostname) if tls else None,
            )
        except aiohttp.ClientConnectorError:
            raise
        except aiohttp.ClientError:
            # The master was reached, but may expect plain HTTP instead of TLS, or the reverse. Make `_tls` test that
            # before the next attempt.
            self._tls.record_failure()
            raise

    async def _stream_messages(
        self, outgoing: asyncio.Queue[agent_protocol.FromAgent], admitted: asyncio.Event
    ) -> AsyncIterator[bytes]:
        """Yield the request body. It begins with the registration.

        The other messages follow only after the master has admitted the agent.
        """
        self._outgoing = outgoing
        registration = msgspec.structs.replace(
            self._agent.make_registration(),
            delegation_key=self._delegation_key,
            withheld=self.withheld,
            was_registered=self._was_registered,
        )
        yield frame(_encoder.encode(registration))
        await admitted.wait()
        while True:
            yield frame(_encoder.encode(await outgoing.get()))

    async def _read_messages(self, response: aiohttp.ClientResponse, admitted: asyncio.Event) -> bool:
        """Handle the master's messages until the connection closes. Returns whether the master has admitted the agent.

        Messages about the connection itself are handled here, and the others go to the agent. Raises AgentRefusedError
        if the master refuses the agent.
        """
        records = RecordDecoder()
        ping_seconds = USUAL_PING_SECONDS
        self._reset_watchdog(ping_seconds, response)

        async for chunk in response.content.iter_any():
            for record in records.feed(chunk):
                message = _decoder.decode(record)
                match message:
                    case agent_protocol.Registered():
                        ping_seconds, self._cluster_size = message.ping_seconds, message.cluster_size
                        self._was_registered = True
                        admitted.set()
                        log.info("Registered as %s", message.agent_id.value)
                        self._agent.on_registered(message.agent_id, message.master)
                    case agent_protocol.Refused():
                        raise AgentRefusedError(message.reason)
                    case agent_protocol.Ping():
                        self.send(agent_protocol.Pong(self.withheld))
                    case agent_protocol.SchedulerMessage() if message.executor_id.value in self.recipients:
                        self.recipients[message.executor_id.value](message)
                    case _:
                        self._agent.handle_master_message(message)
                self._reset_watchdog(ping_seconds, response)

        log.warning("The master at %s closed the connection", self._url)
        return admitted.is_set()

    def _reset_watchdog(self, ping_seconds: float, response: aiohttp.ClientResponse) -> None:
        """Restart the timer that closes the connection when the master has been silent for too long."""
        if self._watchdog:
            self._watchdog.cancel()
        self._watchdog = self._clock.after(ping_seconds * MISSED_PINGS, response.close)


async def _cancel(task: asyncio.Task[Any] | None) -> None:
    if task is not None:
        task.cancel()
        await asyncio.wait([task])
