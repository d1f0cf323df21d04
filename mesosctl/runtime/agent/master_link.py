"""Keeps the agent connected to the leading master: registers, exchanges messages in order, and reconnects.

The protocol is in `mesosctl.runtime.agent_protocol`. The wait before an attempt is random, up to a limit that doubles
from `registration_backoff_factor` to a minute, so that not all agents come at once. The agent follows a new leader as
soon as it is detected, and in a small cluster begins with a lower limit. While no leader is known, a working connection
is kept: a deposed master closes it.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import aclosing
from typing import Any, Protocol

import aiohttp
import msgspec
from yarl import URL

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.coordination.detection import SESSION_TIMEOUT_SECONDS, detect, endpoint
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.recordio import RecordDecoder, frame
from mesosctl.runtime.tls import Client
from mesosctl.runtime.tls_choice import TlsChoice

log = logging.getLogger(__name__)

MAX_BACKOFF_SECONDS = 60.0
REFUSED_BACKOFF = 4
"""The limit if no master listens, in units of `registration_backoff_factor`: then no master needs protection."""
LARGE_CLUSTER = 1000
"""From this many agents on, their first attempts at a new leader are spread over `registration_backoff_factor`."""
LEAST_SPREAD = 0.05
"""The part of that time that the smallest cluster uses. The leader itself may need as long to notice its election."""
MISSED_PINGS = 5
USUAL_PING_SECONDS = 15.0
"""Assumed until the master says how often it pings."""

_encoder = msgspec.json.Encoder()
_decoder: msgspec.json.Decoder[agent_protocol.ToAgent] = msgspec.json.Decoder(agent_protocol.ToAgent)


class ConnectedAgent(Protocol):
    """The agent, as far as its connection to the master needs it."""

    def registration(self) -> agent_protocol.Register: ...

    def registered(self, agent_id: AgentID, master: MasterInfo) -> None: ...

    def disconnected(self) -> None: ...

    def from_master(self, message: agent_protocol.ToAgent) -> None: ...


class AgentRefusedError(Exception):
    """The master refused this agent, which must stop."""


def spread(backoff_factor: float, cluster_size: int | None) -> float:
    """Return the longest wait before the first attempt at a new leader, in seconds."""
    if cluster_size is None:
        return backoff_factor
    return backoff_factor * min(1.0, max(LEAST_SPREAD, cluster_size / LARGE_CLUSTER))


class MasterLink:
    def __init__(
        self,
        master: str,
        backoff_factor: float,
        agent: ConnectedAgent,
        clock: Clock,
        session_timeout: float = SESSION_TIMEOUT_SECONDS,
        headers: Mapping[str, str] | None = None,
        tls: Client | None = None,
        delegation_key: str | None = None,
    ) -> None:
        """`master`: see `detect`. `backoff_factor` and `session_timeout` (of ZooKeeper) are in seconds.

        `headers` are sent with every request. `tls`: see `TlsChoice`.
        """
        self._tls = TlsChoice(tls)
        self._delegation_key = delegation_key
        self._headers = headers or {}
        self._master = master
        self._session_timeout = session_timeout
        self._url = ""
        self._is_elected = False
        """Whether ZooKeeper says that this master leads. If it still redirects, it has not noticed yet, and names its
        predecessor, which may hang."""
        self._hostname: str | None = None
        """The master's, for its certificate."""
        self._backoff_factor = backoff_factor
        self._cluster_size: int | None = None
        self._agent = agent
        self.recipients: dict[str, Callable[[agent_protocol.SchedulerMessage], None]] = {}
        """Parts of the agent that get messages of schedulers in place of an executor, by its id."""
        self._clock = clock
        self._outgoing: asyncio.Queue[agent_protocol.FromAgent] | None = None
        self._watchdog: Timer | None = None
        self._response: aiohttp.ClientResponse | None = None
        self._leaves = False
        self._was_registered = False
        self.withheld = agent_protocol.Withheld()

    def withhold(self, withheld: agent_protocol.Withheld) -> None:
        """Tell this master, and every later one, what not to offer."""
        self.withheld = withheld
        self.send(agent_protocol.Pong(withheld))

    def register_again(self) -> None:
        """Close the connection, because only a registration tells the master of changed resources."""
        if self._response is not None:
            self._response.close()

    def send(self, message: agent_protocol.FromAgent) -> None:
        """Send a message. Dropped while not registered: whatever must not be lost is repeated after registration."""
        self._leaves = self._leaves or isinstance(message, agent_protocol.Unregister)
        if self._outgoing is not None:
            self._outgoing.put_nowait(message)

    async def run(self) -> None:
        """Stay connected to the leading master. Never returns. Raises RefusedError, ValueError and OSError."""
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=10)
        connection: asyncio.Task[None] | None = None
        async with (
            aiohttp.ClientSession(timeout=timeout, headers=self._headers) as session,
            aclosing(detect(self._master, self._session_timeout)) as leaders,
        ):
            coming: asyncio.Task[MasterInfo | None] = asyncio.create_task(anext(leaders))
            try:
                while True:
                    tasks: list[asyncio.Task[Any]] = [coming] if connection is None else [coming, connection]
                    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                    if connection is not None and connection.done():
                        connection.result()
                    if not coming.done():
                        continue
                    if leader := coming.result():
                        await _cancel(connection)
                        log.info("The leading master is %s", endpoint(leader))
                        connection = asyncio.create_task(self._follow(session, leader))
                    coming = asyncio.create_task(anext(leaders))
            finally:
                await _cancel(connection)
                await _cancel(coming)

    async def _follow(self, session: aiohttp.ClientSession, master: MasterInfo) -> None:
        """Stay connected to one master. Never returns. Raises RefusedError."""
        url = self._url = f"http://{endpoint(master)}{agent_protocol.PATH}"
        self._is_elected = bool(master.id)
        self._hostname = master.hostname
        limit = spread(self._backoff_factor, self._cluster_size)
        while True:
            await asyncio.sleep(random.uniform(0, min(limit, MAX_BACKOFF_SECONDS)))
            if self._leaves:  # for good: after another registration it would get new tasks
                await asyncio.Event().wait()
            limit *= 2
            try:
                if await self._connection(session):
                    limit = self._backoff_factor
            except (aiohttp.ClientError, OSError, TimeoutError, msgspec.MsgspecError, ValueError) as error:
                log.warning("Lost the master at %s: %s", self._url, error or type(error).__name__)
                if isinstance(error, aiohttp.ClientConnectorError) and isinstance(
                    error.os_error, ConnectionRefusedError
                ):
                    limit = min(limit, REFUSED_BACKOFF * self._backoff_factor)
                self._url = url
                self._hostname = master.hostname
            finally:
                self._outgoing = None

    async def _connection(self, session: aiohttp.ClientSession) -> bool:
        """Open a connection and serve it until it ends. Returns whether the agent was registered."""
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        outgoing: asyncio.Queue[agent_protocol.FromAgent] = asyncio.Queue()
        admitted = asyncio.Event()
        body = self._messages(outgoing, admitted)
        async with asyncio.timeout(USUAL_PING_SECONDS * MISSED_PINGS):
            answer = await self._post(session, body, headers)
        async with answer as response:
            if response.status == 307:
                if not self._is_elected:  # the next attempt goes to the leader that it named
                    self._url = str(response.url.join(URL(response.headers["Location"])))
                    self._hostname = None  # the certificate must match the URL
                return False
            if response.status != 200:
                text = (await response.text()).strip()
                log.warning("The master at %s responded with status %d: %s", self._url, response.status, text)
                return False
            self._response = response
            try:
                return await self._read(response, admitted)
            finally:
                if self._watchdog:
                    self._watchdog.cancel()
                self._agent.disconnected()
                response.close()

    async def _post(
        self, session: aiohttp.ClientSession, body: AsyncIterator[bytes], headers: Mapping[str, str]
    ) -> aiohttp.ClientResponse:
        """Send the request with TLS or without it, as the master wants it."""
        url = URL(self._url)
        tls = await self._tls.settings(url.host or "", url.port or 0)
        url = url.with_scheme("https" if tls else "http")
        self._url = str(url)
        try:
            return await session.post(
                url,
                data=body,
                headers=headers,
                allow_redirects=False,
                ssl=tls.context if tls else True,
                server_hostname=tls.name(self._hostname) if tls else None,
            )
        except aiohttp.ClientConnectorError:
            raise
        except aiohttp.ClientError:
            self._tls.failed()
            raise

    async def _messages(
        self, outgoing: asyncio.Queue[agent_protocol.FromAgent], admitted: asyncio.Event
    ) -> AsyncIterator[bytes]:
        """Iterate over the messages to the master: the registration, then, once the agent is admitted, all others."""
        self._outgoing = outgoing
        registration = msgspec.structs.replace(
            self._agent.registration(),
            delegation_key=self._delegation_key,
            withheld=self.withheld,
            was_registered=self._was_registered,
        )
        yield frame(_encoder.encode(registration))
        await admitted.wait()
        while True:
            yield frame(_encoder.encode(await outgoing.get()))

    async def _read(self, response: aiohttp.ClientResponse, admitted: asyncio.Event) -> bool:
        records = RecordDecoder()
        ping_seconds = USUAL_PING_SECONDS
        self._expect_ping(ping_seconds, response)
        async for chunk in response.content.iter_any():
            for record in records.feed(chunk):
                message = _decoder.decode(record)
                match message:
                    case agent_protocol.Registered():
                        ping_seconds, self._cluster_size = message.ping_seconds, message.cluster_size
                        self._was_registered = True
                        admitted.set()
                        log.info("Registered as %s", message.agent_id.value)
                        self._agent.registered(message.agent_id, message.master)
                    case agent_protocol.Refused():
                        raise AgentRefusedError(message.reason)
                    case agent_protocol.Ping():
                        self.send(agent_protocol.Pong(self.withheld))
                    case agent_protocol.SchedulerMessage() if message.executor_id.value in self.recipients:
                        self.recipients[message.executor_id.value](message)
                    case _:
                        self._agent.from_master(message)
                self._expect_ping(ping_seconds, response)
        log.warning("The master at %s closed the connection", self._url)
        return admitted.is_set()

    def _expect_ping(self, ping_seconds: float, response: aiohttp.ClientResponse) -> None:
        if self._watchdog:
            self._watchdog.cancel()
        self._watchdog = self._clock.after(ping_seconds * MISSED_PINGS, response.close)


async def _cancel(task: asyncio.Task[Any] | None) -> None:
    if task is not None:
        task.cancel()
        await asyncio.wait([task])
