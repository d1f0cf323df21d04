"""Reads files in the sandboxes of tasks through the master, which passes the requests on (`master/agent_files.py`).

They carry the login of Marathon's client, never Marathon's own: the agent decides who may read a sandbox.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import NamedTuple

import aiohttp
import msgspec
from aiohttp import hdrs
from yarl import URL

from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.core.structs import TaskPlace
from mesosctl.runtime.tls import Client

_TIMEOUT = aiohttp.ClientTimeout(total=30, sock_connect=5)
_SMALL_BYTES = 1024
"""Read of an answer that is not a file."""


class LeadingMaster(NamedTuple):
    """The master that Marathon is subscribed to."""

    page: str
    """Its URL for people, with the name that it announces."""
    url: URL
    tls: Client | None


class _Size(msgspec.Struct):
    offset: int


class SandboxFile:
    def __init__(self, session: aiohttp.ClientSession, master: LeadingMaster, place: TaskPlace, path: str) -> None:
        self._session = session
        self._master = master
        self._place = place
        self._path = path
        self.size = 0

    async def measure(self) -> bool:
        """Set `size`. Returns whether the file exists."""
        body = await self._get("read", _SMALL_BYTES, {}, offset="-1")
        if body is not None:
            self.size = msgspec.json.decode(body, type=_Size).offset
        return body is not None

    async def read(self, start: int, end: int) -> bytes:
        """Uses a download, because `/files/read` answers with text, in which invalid bytes would shift the offsets."""
        if start >= end:
            return b""
        return await self._get("download", end - start, {hdrs.RANGE: f"bytes={start}-{end - 1}"}) or b""

    async def _get(self, action: str, max_bytes: int, headers: dict[str, str], **query: str) -> bytes | None:
        """None if there is no such file or range."""
        master, host = self._master, self._place.host
        url = master.url.with_path("/page/agents") / self._place.agent_id / "files" / action
        async with self._session.get(
            url.with_query(path=self._path, **query),
            headers=headers,
            allow_redirects=False,
            ssl=master.tls.context if master.tls else True,
        ) as answer:
            if answer.status in (200, 206):
                return await _at_most(answer, max_bytes)
            reason = (await _at_most(answer, _SMALL_BYTES)).decode(errors="replace").strip()
        if answer.status in (401, 403):  # a 401 would make the browser forget its login for Marathon
            raise ApiError(403, f"Mesos does not let this login read the sandboxes on {host}")
        if answer.status == 404 and self._place.agent_id in reason:
            raise ApiError(404, f"The log is on {host}, which is not registered with the master")
        if answer.status in (404, 416):
            return None
        raise ApiError(502, f"Cannot read the log on {host}: {reason or f'status {answer.status}'}")


@asynccontextmanager
async def open_file(
    master: LeadingMaster, login: str | None, framework_id: str, place: TaskPlace, name: str
) -> AsyncIterator[SandboxFile | None]:
    """A file in the sandbox of a task, or None. `login`: an `Authorization` header. Raises ApiError."""
    headers = {hdrs.ACCEPT_ENCODING: "identity", **({hdrs.AUTHORIZATION: login} if login else {})}
    try:
        async with aiohttp.ClientSession(timeout=_TIMEOUT, headers=headers, auto_decompress=False) as session:
            for sandbox in _sandboxes(place):
                file = SandboxFile(session, master, place, f"/frameworks/{framework_id}/executors/{sandbox}/{name}")
                if await file.measure():
                    yield file
                    return
            yield None
    except (aiohttp.ClientError, OSError, msgspec.DecodeError) as error:
        reason = str(error) or "no answer in time"
        raise ApiError(502, f"Cannot read the log through the master {master.url.authority}: {reason}") from None


def executor_ids(place: TaskPlace) -> tuple[str, ...]:
    """The ids that the task's executor may have; see `pod_info.py` and `task_info.py`."""
    if place.container:
        incarnation = place.task_id.rpartition(".")[2]
        return (f"{place.instance}.{incarnation}",)
    return place.task_id, f"marathon-{place.task_id}"


def _sandboxes(place: TaskPlace) -> list[str]:
    """Where the sandbox may be, below the framework's executors."""
    inner = f"/tasks/{place.task_id}" if place.container else ""
    return [f"{executor_id}/runs/latest{inner}" for executor_id in executor_ids(place)]


async def _at_most(answer: aiohttp.ClientResponse, max_bytes: int) -> bytes:
    data = bytearray()
    while len(data) < max_bytes and (piece := await answer.content.read(max_bytes - len(data))):
        data += piece
    return bytes(data)
