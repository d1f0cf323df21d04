"""Reads files in the sandboxes of instances, from the agents and through Mesos' operator API.

The master knows the agent's address, and the agent's `/state` the path of the sandbox. Files are read with READ_FILE of
the v1 API, which counts bytes; `/files/read` answers with text, in which invalid bytes would shift the offset.
"""

from __future__ import annotations

import base64
import codecs
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from mesosctl.clients.state import Instance
from mesosctl.errors import MesosctlError
from mesosctl.support.text import bracketed, printable
from mesosctl.transport import TransportError
from mesosctl.transport.http import HttpAnswer, HttpServer

Json = dict[str, Any]
Connect = Callable[[str], HttpServer]
"""Connects to the server with this URL."""

AGENT_PORT = 5051
CHUNK = 65536
"""Bytes requested at a time. Answers may be shorter."""


class SandboxError(MesosctlError):
    """An instance's files cannot be read."""


class Agents:
    """The agents of a cluster, by id."""

    def __init__(self, connect: Connect, masters: Sequence[str], *, agent_port: int = AGENT_PORT) -> None:
        """`masters`: addresses of possible leaders. `agent_port` is used if none of them responds."""
        self._connect = connect
        self._masters = masters
        self._agent_port = agent_port
        self._urls: dict[str, str] = {}
        self._servers: dict[str, HttpServer] = {}

    def of(self, instance: Instance) -> HttpServer:
        """The agent that an instance runs on."""
        if instance.agent not in self._urls:
            self._urls |= self._known()
        url = self._urls.setdefault(instance.agent, f"http://{bracketed(instance.host)}:{self._agent_port}")
        if url not in self._servers:
            self._servers[url] = self._connect(url)
        return self._servers[url]

    def _known(self) -> dict[str, str]:
        """The agents' addresses by their ids, from the leading master. Empty if it does not respond."""
        for url in self._masters:
            try:
                server = self._connect(url)
                answer = server.get("/slaves")
                server.close()
                if answer.status == 200:
                    scheme = url.partition("://")[0]
                    return {agent["id"]: f"{scheme}://{agent['pid'].rpartition('@')[2]}" for agent in _slaves(answer)}
            except (TransportError, ValueError):
                continue
        return {}


def _slaves(answer: HttpAnswer) -> Iterator[Json]:
    document = answer.json
    for agent in document.get("slaves") or () if isinstance(document, dict) else ():
        if isinstance(agent, dict) and isinstance(agent.get("id"), str) and isinstance(agent.get("pid"), str):
            yield agent


class Tail:
    """The end of a file in an instance's sandbox, and what is appended to it."""

    def __init__(self, server: HttpServer, instance: Instance, name: str) -> None:
        """`name` is the file's path in the sandbox."""
        self.instance = instance
        self._server = server
        self._name = name
        self._path = ""
        self._offset = 0
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._rest = ""

    def last(self, lines: int) -> list[str]:
        """The last lines of the file. Raises SandboxError, TransportError."""
        self._path = f"{self._sandbox()}/{self._name}"
        size, _ = self._read(0, 0)
        data = b""
        start = size
        while start > 0 and data.count(b"\n") <= lines:
            start = max(start - CHUNK, 0)
            data = self._all(start, min(start + CHUNK, size)) + data
        self._offset = start + len(data)
        last_lines = self._lines(data)
        return last_lines[-lines:] if lines else []

    def more(self) -> list[str]:
        """Complete lines since the last call. Raises SandboxError, TransportError."""
        if not self._path:
            self._path = f"{self._sandbox()}/{self._name}"
        lines: list[str] = []
        while True:
            size, data = self._read(self._offset, CHUNK)
            if size < self._offset:  # the file was truncated or replaced
                self._offset, self._rest = 0, ""
                continue
            if not data:
                return lines
            self._offset += len(data)
            lines += self._lines(data)

    def end(self) -> list[str]:
        """The incomplete last line."""
        rest = self._rest + self._decoder.decode(b"", final=True)
        self._rest = ""
        return [rest] if rest else []

    def _lines(self, data: bytes) -> list[str]:
        *lines, self._rest = (self._rest + self._decoder.decode(data)).split("\n")
        return lines

    def _all(self, start: int, end: int) -> bytes:
        data = b""
        while start + len(data) < end:
            _, piece = self._read(start + len(data), end - start - len(data))
            if not piece:
                break
            data += piece
        return data

    def _read(self, offset: int, length: int) -> tuple[int, bytes]:
        """The file's size, and bytes from `offset`. A file that does not exist yet is empty."""
        call = {"type": "READ_FILE", "read_file": {"path": self._path, "offset": offset, "length": length}}
        answer = self._server.request("POST", "/api/v1", call)
        if answer.status == 404:
            return 0, b""
        content = self._object(answer).get("read_file") or {}
        return int(content.get("size", 0)), base64.b64decode(content.get("data") or "")

    def _sandbox(self) -> str:
        state = self._object(self._server.get("/state"))
        frameworks = [*(state.get("frameworks") or ()), *(state.get("completed_frameworks") or ())]
        for framework in frameworks:
            executors = [*(framework.get("executors") or ()), *(framework.get("completed_executors") or ())]
            for executor in executors:
                if path := _directory(executor, self.instance.task):
                    return path
        raise SandboxError(f"has no sandbox for {self.instance.task}; it may have been deleted", where=self._server.url)

    def _object(self, answer: HttpAnswer) -> Json:
        if answer.status in (401, 403):
            raise SandboxError(
                f"does not show its files (status {answer.status})",
                where=self._server.url,
                fix="use --agent-user NAME or --agent-user NAME:env:VARIABLE",
            )
        if answer.status == 400 and (reason := answer.body[:500].decode(errors="replace").strip()):
            raise SandboxError(f"refuses to read {self._name}: {printable(reason)}", where=self._server.url)
        try:
            document = answer.json if answer.status == 200 else None
        except ValueError:
            document = None
        if not isinstance(document, dict):
            raise SandboxError(f"does not answer as a Mesos agent (status {answer.status})", where=self._server.url)
        return document


def _directory(executor: Json, task: str) -> str | None:
    """The sandbox of a task if this executor runs it. An executor with several tasks has a folder for each."""
    directory = str(executor.get("directory") or "")
    if executor.get("id") == task:
        return directory
    tasks: Iterable[Json] = (
        listed for name in ("tasks", "queued_tasks", "completed_tasks") for listed in executor.get(name) or ()
    )
    return f"{directory}/tasks/{task}" if any(listed.get("id") == task for listed in tasks) else None
