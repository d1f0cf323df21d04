"""Reads files in the sandboxes of tasks, so that Marathon's API can serve the tasks' logs.

The master of mesosctl's own Mesos runtime passes file requests on to the agent (`master/agent_files.py`). The master of
Apache Mesos does not, so with Apache Mesos, Marathon asks the agent directly. `open_file` hides the difference.

Requests carry the credentials of the user who asked for the log, never Marathon's own. The agent can thus decide who
may read a sandbox.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any, NamedTuple, Protocol

import aiohttp
import msgspec
from aiohttp import hdrs
from yarl import URL

from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.core.structs import TaskPlace
from mesosctl.runtime.tls import Client
from mesosctl.shared.log_pages import LogPage

_TIMEOUT = aiohttp.ClientTimeout(total=30, sock_connect=5)
_SMALL_BYTES = 1024
"""The size limit for reading a response that should be short, such as an error message or a file's size."""
_JSON_BYTES = 2**22
"""The size limit for reading a JSON response: the description of an agent, or a piece of a file in base64."""


class LeadingMaster(NamedTuple):
    """The master that Marathon is subscribed to."""

    page: str
    """The URL of the master's web UI, with the host name that the master announces. It is only shown to people."""
    url: URL
    """The URL at which Marathon itself reaches the master."""
    tls: Client | None

    def request(
        self, session: aiohttp.ClientSession, method: str, url: URL, **options: Any
    ) -> AbstractAsyncContextManager[aiohttp.ClientResponse]:
        """Send a request to the master. No redirect is followed, so the user's credentials go nowhere else."""
        ssl = self.tls.context if self.tls else True  # True means aiohttp's default.
        return session.request(method, url, allow_redirects=False, ssl=ssl, **options)

    async def fetch(self, url: URL, authorization: str | None, timeout: aiohttp.ClientTimeout) -> bytes:
        """GET a URL of the master with a user's credentials, and return the body. An error status raises too."""
        headers = {hdrs.AUTHORIZATION: authorization} if authorization else {}
        async with (
            aiohttp.ClientSession(timeout=timeout, headers=headers, raise_for_status=True) as session,
            self.request(session, "GET", url) as answer,
        ):
            return await answer.read()


class _Size(msgspec.Struct):
    """The response to `/files/read?offset=-1`. Mesos returns the file's size in the field `offset`.

    An agent that understands `?position=` returns a page instead.
    """

    offset: int = 0
    page: LogPage | None = None


class _ListedAgent(msgspec.Struct):
    id: str
    pid: str
    """The agent's process name and address, as in `slave(1)@10.0.0.5:5051`."""
    hostname: str


class _Agents(msgspec.Struct):
    slaves: list[_ListedAgent]


class _Piece(msgspec.Struct):
    size: int
    """The size of the whole file, not of this piece."""
    data: bytes = b""


class _ReadFile(msgspec.Struct):
    read_file: _Piece


class SandboxFile(Protocol):
    """A file in a sandbox on an agent, which is read over HTTP."""

    size: int
    page: LogPage | None

    async def look_up(self, page_query: dict[str, str]) -> bool:
        """Set `page` if one is asked for and the agent has pages, or else `size`. Return whether the file exists."""

    async def read(self, start: int, end: int) -> bytes: ...


class _FileThroughMaster:
    """A file that is read through mesosctl's master, which passes each request on to the agent."""

    def __init__(self, session: aiohttp.ClientSession, master: LeadingMaster, place: TaskPlace, path: str) -> None:
        self._session = session
        self._master = master
        self._place = place
        self._path = path
        self.size = 0
        self.page: LogPage | None = None

    async def look_up(self, page_query: dict[str, str]) -> bool:
        body = await self._fetch("read", _JSON_BYTES, {}, offset="-1", **page_query)
        if body is not None:
            answer = msgspec.json.decode(body, type=_Size)
            self.size, self.page = answer.offset, answer.page
        return body is not None

    async def read(self, start: int, end: int) -> bytes:
        """Return the bytes from `start` up to `end`.

        This uses `/files/download` with a range. `/files/read` is unsuitable, because it responds with text in which
        invalid UTF-8 has been replaced. The length of that text would not match the offsets in the file.
        """
        if start >= end:
            return b""
        return await self._fetch("download", end - start, {hdrs.RANGE: f"bytes={start}-{end - 1}"}) or b""

    async def _fetch(self, action: str, max_bytes: int, headers: dict[str, str], **query: str) -> bytes | None:
        """Call the agent's `/files/ACTION` through the master, and return up to `max_bytes` of the response.

        Return None if the file or the range does not exist. Raise ApiError for any other error status.
        """
        master, host = self._master, self._place.host
        url = master.url.with_path("/page/agents") / self._place.agent_id / "files" / action
        url = url.with_query(path=self._path, **query)

        async with master.request(self._session, "GET", url, headers=headers) as answer:
            if answer.status in (200, 206):
                return await _read_at_most(answer, max_bytes)
            reason = (await _read_at_most(answer, _SMALL_BYTES)).decode(errors="replace").strip()

        # A 404 that mentions the agent's id means that the agent is unknown, and not that the file is missing.
        if answer.status == 404 and self._place.agent_id in reason:
            raise _make_unregistered_agent_error(host)
        if answer.status in (404, 416):
            return None
        raise _make_read_error(host, answer.status, reason)


class _FileAtAgent:
    """A file that is read directly from an agent of Apache Mesos.

    It is read with the call READ_FILE of the agent's operator API, because Apache's `/files/download` does not support
    ranges.
    """

    def __init__(self, session: aiohttp.ClientSession, master: LeadingMaster, agent: _ListedAgent, path: str) -> None:
        self._session = session
        self._url = f"{master.url.scheme}://{agent.pid.rpartition('@')[2]}/api/v1"
        self._tls = master.tls
        self._host = agent.hostname
        self._path = path
        self.size = 0
        self.page: LogPage | None = None

    async def look_up(self, page_query: dict[str, str]) -> bool:
        piece = await self._fetch_piece(0, 0)
        if piece is not None:
            self.size = piece.size
        return piece is not None

    async def read(self, start: int, end: int) -> bytes:
        """Return the bytes from `start` up to `end`, in several requests if the agent limits the size of a response."""
        data = b""
        while (offset := start + len(data)) < end:
            piece = await self._fetch_piece(offset, end - offset)
            if piece is None or not piece.data:
                break
            data += piece.data[: end - offset]
        return data

    async def _fetch_piece(self, offset: int, length: int) -> _Piece | None:
        """Return the file's size and up to `length` bytes from `offset`, or None if the file does not exist."""
        try:
            async with self._session.post(
                self._url,
                json={"type": "READ_FILE", "read_file": {"path": self._path, "offset": offset, "length": length}},
                headers={hdrs.ACCEPT: "application/json"},
                allow_redirects=False,
                ssl=self._tls.context if self._tls else True,
                server_hostname=self._tls.choose_expected_name(self._host) if self._tls else None,
            ) as answer:
                if answer.status == 404:
                    return None
                return msgspec.json.decode(await _read_ok_body(answer, self._host), type=_ReadFile).read_file
        except (aiohttp.ClientError, OSError, msgspec.DecodeError) as error:
            raise _make_read_error(self._host, 502, str(error) or "no answer in time") from None


async def _look_up_agent(session: aiohttp.ClientSession, master: LeadingMaster, place: TaskPlace) -> _ListedAgent:
    """Ask the master for the address of the task's agent. Raise a 404 error if that agent is not registered."""
    url = master.url.with_path("/slaves").with_query(slave_id=place.agent_id)
    async with master.request(session, "GET", url) as answer:
        listed = msgspec.json.decode(await _read_ok_body(answer, place.host), type=_Agents)
    for agent in listed.slaves:
        if agent.id == place.agent_id:
            return agent
    raise _make_unregistered_agent_error(place.host)


async def _read_ok_body(answer: aiohttp.ClientResponse, host: str) -> bytes:
    """Return the body of a response, as bytes. Raise ApiError unless the response's status is 200."""
    if answer.status != 200:
        raise _make_read_error(
            host, answer.status, (await _read_at_most(answer, _SMALL_BYTES)).decode(errors="replace").strip()
        )
    return await _read_at_most(answer, _JSON_BYTES)


def _make_unregistered_agent_error(host: str) -> ApiError:
    return ApiError(404, f"The log is on {host}, which is not registered with the master")


def _make_read_error(host: str, status: int, reason: str) -> ApiError:
    # Report both statuses as 403. If Marathon answered with 401, a browser would forget the user's password for
    # Marathon.
    if status in (401, 403):
        return ApiError(403, f"Mesos does not let this login read the sandboxes on {host}")
    return ApiError(502, f"Cannot read the log on {host}: {reason or f'status {status}'}", agent=host)


def open_connection_pool() -> aiohttp.TCPConnector:
    """Return a pool of connections for `open_file`. It is closed when the event loop ends."""
    # With a limit, the requests for an agent that does not respond would hold up all others.
    pool = aiohttp.TCPConnector(limit=0)

    async def close_at_exit() -> None:
        async with pool:
            await asyncio.Future()

    start_one_off(close_at_exit())
    return pool


@asynccontextmanager
async def open_file(
    pool: aiohttp.TCPConnector,
    master: LeadingMaster,
    authorization: str | None,
    framework_id: str,
    place: TaskPlace,
    name: str,
    *,
    asks_agent: bool,
    page_query: dict[str, str],
) -> AsyncIterator[SandboxFile | None]:
    """Open the file `name` in a task's sandbox. The `async with` block gets None if the file does not exist.

    `authorization` is the value of the client's `Authorization` header. With `asks_agent`, the file is read directly
    from the agent, as Apache Mesos requires. A failure to connect or to read raises ApiError. `page_query` has the
    parameters that ask for a page of the log, and may be empty.
    """
    headers = {hdrs.ACCEPT_ENCODING: "identity", **({hdrs.AUTHORIZATION: authorization} if authorization else {})}

    try:
        # Users share the connections, but each request has its own session, and so its own credentials and cookies.
        async with aiohttp.ClientSession(
            connector=pool, connector_owner=False, timeout=_TIMEOUT, headers=headers, auto_decompress=False
        ) as session:
            agent = await _look_up_agent(session, master, place) if asks_agent else None
            for sandbox in _list_possible_sandboxes(place):
                path = f"/frameworks/{framework_id}/executors/{sandbox}/{name}"
                file: SandboxFile = (
                    _FileAtAgent(session, master, agent, path)
                    if agent
                    else _FileThroughMaster(session, master, place, path)
                )
                if await file.look_up(page_query):
                    yield file
                    return
            yield None
    except (aiohttp.ClientError, OSError, msgspec.DecodeError) as error:
        reason = str(error) or "no answer in time"
        raise ApiError(502, f"Cannot read the log through the master {master.url.authority}: {reason}") from None


def list_possible_executor_ids(place: TaskPlace) -> tuple[str, ...]:
    """Return the ids that the task's executor may have.

    An app's executor has the task's id, with or without the prefix `marathon-`. This function must agree with
    `core/pod_info.py` and `core/task_info.py`, which choose the ids.
    """
    # Only a pod's task has a container name. A pod's executor is named after the instance and its "incarnation", which
    # counts the instance's launches. The incarnation is the last part of the task's id.
    if place.container:
        incarnation = place.task_id.rpartition(".")[2]
        return (f"{place.instance}.{incarnation}",)
    return place.task_id, f"marathon-{place.task_id}"


def _list_possible_sandboxes(place: TaskPlace) -> list[str]:
    """Return the paths at which the task's sandbox may be, relative to the framework's directory of executors."""
    # The sandbox of a pod's container is inside the sandbox of the pod's executor.
    inner = f"/tasks/{place.task_id}" if place.container else ""
    return [f"{executor_id}/runs/latest{inner}" for executor_id in list_possible_executor_ids(place)]


async def _read_at_most(answer: aiohttp.ClientResponse, max_bytes: int) -> bytes:
    data = bytearray()
    while len(data) < max_bytes and (piece := await answer.content.read(max_bytes - len(data))):
        data += piece
    return bytes(data)
