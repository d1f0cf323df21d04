"""Reads log files from the sandboxes of tasks, directly from the Mesos agents.

The master knows the agent's address, and the agent's `/state` has the path of the sandbox.

Files are read with the operator API's READ_FILE call, which returns the exact bytes. The older `/files/read` returns
text instead. If a file is not valid UTF-8, the length of that text does not tell how far the file was read.
"""

import base64
import posixpath
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from typing import Any
from urllib.parse import urlencode
lazy import difflib

from mesosctl.clients.answers import LogPart, decode_answer
from mesosctl.clients.log_files import FilePiece
from mesosctl.clients.state import Instance
from mesosctl.errors import MesosctlError
from mesosctl.shared.log_pages import STREAMS, LogPage, Period
from mesosctl.support.text import bracket_ipv6, list_some, printable, printable_line
from mesosctl.transport import TransportError
from mesosctl.transport.http.client import HttpAnswer, HttpClient

Json = dict[str, Any]
Connect = Callable[[str], HttpClient]
"""Connects to the server with this URL."""

AGENT_PORT = 5051


class SandboxError(MesosctlError):
    """An instance's files cannot be read."""


class Agents:
    """Finds the agents on which instances run, and keeps one connection to each agent."""

    def __init__(self, connect: Connect, masters: Sequence[str], *, agent_port: int = AGENT_PORT) -> None:
        """`masters` are the URLs of all masters.

        If no master reports an agent's address, the agent is assumed to listen on `agent_port` of the instance's host.
        """
        self._connect = connect
        self._masters = masters
        self._agent_port = agent_port
        self._urls: dict[str, str] = {}
        self._servers: dict[str, HttpClient] = {}

    def connect_to_agent(self, instance: Instance) -> HttpClient:
        """Return the connection to the agent on which an instance runs."""
        if instance.agent not in self._urls:
            self._urls |= self._fetch_agent_urls()
        url = self._urls.setdefault(instance.agent, f"http://{bracket_ipv6(instance.host)}:{self._agent_port}")
        if url not in self._servers:
            self._servers[url] = self._connect(url)
        return self._servers[url]

    def _fetch_agent_urls(self) -> dict[str, str]:
        """Return the agents' URLs by agent id, from the leading master. The result is empty if no master answers."""
        for url in self._masters:
            try:
                server = self._connect(url)
                answer = server.get("/slaves")
                server.close()
                if answer.status == 200:
                    # An agent's `pid` is its libprocess address, such as `slave(1)@10.0.0.4:5051`.
                    scheme = url.partition("://")[0]
                    return {
                        agent["id"]: f"{scheme}://{agent['pid'].rpartition('@')[2]}"
                        for agent in _parse_agent_entries(answer)
                    }
            except TransportError, ValueError:
                continue
        return {}


def _parse_agent_entries(answer: HttpAnswer) -> Iterator[Json]:
    """Yield the well-formed entries of a response from the master's `/slaves`."""
    document = answer.json
    if not isinstance(document, dict):
        return
    for agent in document.get("slaves") or ():
        if isinstance(agent, dict) and isinstance(agent.get("id"), str) and isinstance(agent.get("pid"), str):
            yield agent


class SandboxFiles:
    """Reads the files in an instance's sandbox. It implements `LogFiles`, and raises SandboxError or TransportError.

    `framework_id` is needed if another framework may have a task with the same id.
    """

    def __init__(self, server: HttpClient, instance: Instance, framework_id: str | None = None) -> None:
        self.instance = instance
        self._framework_id = framework_id
        self._server = server

    def read_page(self, name: str, position: int, length: int, period: Period | None) -> LogPage | None:
        if name not in STREAMS:
            # A task's logs count as empty until they exist, but any other name may be misspelt.
            if self._request_piece(name, 0, 0).status == 404:
                raise self._make_missing_file_error(name)
            return None
        # An agent without pages ignores `position`, and only reports the file's size.
        query = {"path": f"{self._sandbox}/{name}", "offset": -1, "position": position, "length": length}
        answer = self._server.get(f"/files/read?{urlencode(query | (period._asdict() if period else {}))}")
        if answer.status == 404:
            return LogPage()
        return decode_answer(self._parse_response(answer, name), LogPart, self._server.url).page

    def read_file(self, name: str, offset: int, length: int) -> FilePiece:
        answer = self._request_piece(name, offset, length)
        content = {} if answer.status == 404 else self._parse_response(answer, name).get("read_file") or {}
        data = base64.b64decode(content.get("data") or "")
        return FilePiece(data, offset + len(data), int(content.get("size", 0)))

    def _request_piece(self, name: str, offset: int, length: int) -> HttpAnswer:
        piece = {"path": f"{self._sandbox}/{name}", "offset": offset, "length": length}
        return self._server.request("POST", "/api/v1", {"type": "READ_FILE", "read_file": piece}, is_repeatable=True)

    def _make_missing_file_error(self, name: str) -> SandboxError:
        """Return the error for a file that does not exist, with the names of the files next to it."""
        folder = posixpath.dirname(name)
        answer = self._server.get("/files/browse", {"path": f"{self._sandbox}/{folder}"})
        try:
            names = [posixpath.join(folder, posixpath.basename(entry["path"])) for entry in answer.json]
        except ValueError, TypeError, KeyError:
            names = []

        if similar := difflib.get_close_matches(name, names, n=1):
            fix = f"did you mean {similar[0]}?"
        else:
            fix = f"it has {list_some(names, 'files')}" if names else "give a path below the task's working directory"
        what = f"the sandbox of {self.instance.task} has no file {name}"
        return SandboxError(printable_line(what), fix=printable_line(fix))

    @cached_property
    def _sandbox(self) -> str:
        """The path of the instance's sandbox, from the agent's `/state`. Raises SandboxError if there is none."""
        state = self._parse_response(self._server.get("/state"), "its state")
        frameworks = [*(state.get("frameworks") or ()), *(state.get("completed_frameworks") or ())]
        for framework in frameworks:
            if self._framework_id not in (None, framework.get("id")):
                continue
            # A framework may use an id again, so begin with the newest executors.
            executors = [*(framework.get("executors") or ()), *reversed(framework.get("completed_executors") or ())]
            for executor in executors:
                if path := _find_task_directory(executor, self.instance.task):
                    return path
        raise SandboxError(f"has no sandbox for {self.instance.task}; it may have been deleted", where=self._server.url)

    def _parse_response(self, answer: HttpAnswer, name: str) -> Json:
        """Return the JSON object in an agent's response to a request for `name`.

        Raises SandboxError if the response has an error status, or is not a JSON object.
        """
        if answer.status in (401, 403):
            raise SandboxError(
                f"does not show its files (status {answer.status})",
                where=self._server.url,
                fix="use --agent-user NAME or --agent-user NAME:env:VARIABLE",
            )
        if answer.status == 400 and (reason := answer.body[:500].decode(errors="replace").strip()):
            raise SandboxError(f"refuses to read {name}: {printable(reason)}", where=self._server.url)

        try:
            document = answer.json if answer.status == 200 else None
        except ValueError:
            document = None
        if not isinstance(document, dict):
            raise SandboxError(f"does not answer as a Mesos agent (status {answer.status})", where=self._server.url)
        return document


def _find_task_directory(executor: Json, task: str) -> str | None:
    """Return a task's sandbox if this executor runs the task, or else None.

    Mesos' executor for task groups has a subdirectory for each task. With any other executor, the tasks share the
    executor's directory.
    """
    directory = str(executor.get("directory") or "")
    if executor.get("id") == task:
        return directory
    tasks: Iterable[Json] = (
        listed for name in ("tasks", "queued_tasks", "completed_tasks") for listed in executor.get(name) or ()
    )
    if not any(listed.get("id") == task for listed in tasks):
        return None
    return f"{directory}/tasks/{task}" if executor.get("type") == "DEFAULT" else directory
