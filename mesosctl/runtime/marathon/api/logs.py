"""The handlers of `/v2/logs` in Marathon's REST API, which read the stdout and stderr of tasks.

`?id=` selects an app, a pod or a job. Each of its running or recently ended tasks is a "source" of logs.

`/v2/logs/sources` lists the sources, and `/v2/logs` reads a part of the output of one source. The files are in the
task's sandbox directory on its agent, and `sandboxes.py` fetches them.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from functools import cache
from typing import Any, NamedTuple

import msgspec
from aiohttp import hdrs, web

from mesosctl.runtime.marathon.api.context import (
    Context,
    Endpoint,
    make_json_response,
    read_query_flag,
    read_query_id,
    read_query_number,
)
from mesosctl.runtime.marathon.api.errors import ApiError, make_unknown_app_error
from mesosctl.runtime.marathon.api.job_views import list_log_sources
from mesosctl.runtime.marathon.api.jobs import require_job
from mesosctl.runtime.marathon.api.sandboxes import SandboxFile, open_connection_pool, open_file
from mesosctl.runtime.marathon.core.history import list_task_places
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import TaskPlace
from mesosctl.shared.log_pages import STREAMS, LogPage, Period
from mesosctl.shared.marathon_model import ValidationError, Violation
from mesosctl.shared.marathon_model.answers.task_output import SEARCHED_LINES, strip_executor_lines

_FILE_NAME = re.compile(r"std(out|err)(\.[0-9]{1,4})?")
MAX_BYTES = 2**20
"""The most bytes of a file that one response contains."""
_DEFAULT_BYTES = 2**16
_JOB_PREFIX = "/job:"
"""The prefix that marks `?id=` as the id of a job. No app's id can begin like this."""
_ESTIMATED_LINE_BYTES = 512
"""The estimated length of a line, which determines the size of the first read for a tail."""


class Logs(Endpoint):
    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._get_connection_pool = cache(open_connection_pool)

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/logs", self.read), web.get("/v2/logs/sources", self.sources)]

    async def sources(self, request: web.Request) -> web.Response:
        marathon, app_id = self._context.marathon, read_query_id(request)
        sources = [_render_source(source, ended) for source, ended in _list_sources(marathon, app_id).items()]
        complete_since = marathon.history.find_last_forgotten_end(app_id)
        return make_json_response(request, {"sources": sources, "completeSince": complete_since})

    async def read(self, request: web.Request) -> web.Response:
        """Respond with a part of one task's stdout or stderr, as `?file=` chooses.

        The part starts at `?offset=`, or consists of the last `?tail=` lines. It has at most `?length=` bytes. A client
        follows the log by asking again from the response's `nextOffset`.

        The Mesos executor writes its own messages into the same files. Together with `?tail=`, `?executor=false` leaves
        those lines out.

        With `?position=`, the response has a `LogPage` instead, unless the agent has no pages.
        """
        context, query = self._context, _parse_query(request)
        source, ended = _select_source(context.marathon, request)
        # The path of a sandbox contains the framework id.
        framework_id = context.archive.framework_id
        if context.master is None or framework_id is None:
            raise ApiError(503, "Marathon is not connected to a master, through which it reads logs")
        authorization = request.headers.get(hdrs.AUTHORIZATION)

        # The master of mesosctl's own Mesos runtime forwards a request for a file to the agent. Apache Mesos' master
        # does not, so Marathon must then ask the agent itself.
        async with open_file(
            self._get_connection_pool(),
            context.master,
            authorization,
            framework_id,
            source,
            query.file_name,
            asks_agent=context.flags.apache_mesos,
            page_query=query.page,
        ) as file:
            if file is None and ended and query.file_name in STREAMS:
                raise ApiError(404, f"The sandbox of {source.task_id} is no longer available on {source.host}")
            page = file.page if file else LogPage()
            part = {"page": page} if query.page and page else await _read_excerpt(file, query, ended=ended)
        return make_json_response(request, _render_source(source, ended) | {"file": query.file_name} | part)


class _Query(NamedTuple):
    """The part of a log that a request asks for."""

    file_name: str
    page: dict[str, str]
    offset: int
    tail_lines: int
    """Negative if no tail is wanted."""
    length: int
    with_executor: bool


def _parse_query(request: web.Request) -> _Query:
    file_name = request.query.get("file", STREAMS[0])
    if not _FILE_NAME.fullmatch(file_name):
        raise ValidationError(Violation("/file", "must be one of stdout, stderr, or a rotated file like stdout.1"))
    page = _read_page_query(request)

    offset = read_query_number(request, "offset", default=0)
    tail_lines = read_query_number(request, "tail", default=-1)
    wants_tail = tail_lines >= 0
    default_length = MAX_BYTES if wants_tail else _DEFAULT_BYTES
    length = min(read_query_number(request, "length", default_length), MAX_BYTES)
    if wants_tail and "offset" in request.query:
        raise ValidationError(Violation("/tail", "cannot be combined with offset"))
    with_executor = read_query_flag(request, "executor", default=True)
    if not wants_tail and not with_executor:
        raise ValidationError(Violation("/executor", "can be false only with tail"))
    return _Query(file_name, page, offset, tail_lines, length, with_executor)


async def _read_excerpt(file: SandboxFile | None, query: _Query, *, ended: bool) -> dict[str, Any]:
    """Return the wanted text of a file and its offsets, as fields of the response."""
    size = file.size if file else 0
    if file is None:  # the task is still staging, or has no such rotated file
        offset, data = 0, b""
    elif query.tail_lines >= 0:
        # If the executor's lines will be removed, read further back, so that enough lines of the task remain.
        lines_to_read = query.tail_lines if query.with_executor else max(query.tail_lines, SEARCHED_LINES)
        data = await _read_tail(file, lines_to_read, query.length)
        offset = size - len(data)
    else:
        offset = min(query.offset, size)
        data = await file.read(offset, min(offset + query.length, size))

    # The data may end in the middle of a UTF-8 character. Leave that character for the next request, unless this is
    # the end of a file that no longer grows.
    is_final = (ended or query.file_name not in STREAMS) and offset + len(data) == size
    text, decoded_bytes = codecs.utf_8_decode(data, "replace", is_final)
    if not query.with_executor:
        text = _keep_last_task_lines(text, query.tail_lines)
    return {"offset": offset, "nextOffset": offset + decoded_bytes, "size": size, "data": text}


def _read_page_query(request: web.Request) -> dict[str, str]:
    """Return the parameters with which the agent is asked for a page, or none if the client wants no page."""
    if "position" not in request.query:
        return {}
    if "tail" in request.query or "offset" in request.query:
        raise ValidationError(Violation("/position", "cannot be combined with tail or offset"))
    names = request.query.keys() & {"position", "length", *Period._fields}
    return {name: str(read_query_number(request, name, default=0)) for name in names}


def _list_sources(marathon: Marathon, app_id: str) -> dict[TaskPlace, bool]:
    """Return the tasks of an app, pod or job whose logs can be read, each mapped to whether it has ended.

    The current tasks come first. The ended tasks follow, newest first.
    """
    if app_id.startswith(_JOB_PREFIX):
        job = require_job(marathon.jobs, app_id.removeprefix(_JOB_PREFIX))
        return list_log_sources(marathon.jobs.state(job.id))
    if app_id not in marathon.specs and app_id not in marathon.history.ids():
        raise make_unknown_app_error(app_id)

    instances, history = marathon.instances(app_id), marathon.history.get_history(app_id)
    sources = {
        source: task.condition.terminal
        for instance in instances
        for source, task in zip(list_task_places(instance), instance.tasks, strict=False)
    }

    def iter_ended_tasks() -> Iterator[TaskPlace]:
        """Yield the most recently ended tasks, the tasks of recorded failures, and each crash loop's last task."""
        yield from history.ended
        yield from (event.task for event in history.incidents if event.task)
        yield from (series.task for series in map(marathon.crashes.get_series, instances) if series)

    for source in sorted(iter_ended_tasks(), key=lambda source: source.staged_at, reverse=True):
        sources.setdefault(source, True)
    return sources


def _select_source(marathon: Marathon, request: web.Request) -> tuple[TaskPlace, bool]:
    """Return the first source that matches `?instance=` and `?container=`, and whether its task has ended.

    `?instance=` may also be the id of a task. Raise a 404 error if nothing matches.
    """
    app_id = read_query_id(request)
    instance = request.query.get("instance")
    container = request.query.get("container")
    for source, ended in _list_sources(marathon, app_id).items():
        if instance in (None, source.instance, source.task_id) and container in (None, source.container):
            return source, ended

    selection = f" '{instance}'" if instance else ""
    if container:
        selection += f" with a container '{container}'"
    raise ApiError(404, f"'{app_id}' has no running or recently ended instance{selection}")


def _render_source(source: TaskPlace, ended: bool) -> dict[str, Any]:
    return {**msgspec.to_builtins(source), "ended": ended}


def _keep_last_task_lines(text: str, count: int) -> str:
    """Return the last `count` lines of the text, leaving out those that the executor wrote."""
    lines = strip_executor_lines(text.removesuffix("\n").split("\n")) if text and count else []
    return "".join(f"{line}\n" for line in lines[-count:])


async def _read_tail(file: SandboxFile, lines: int, max_bytes: int) -> bytes:
    """Return the last lines of a file, but no more than `max_bytes`."""
    earliest = max(0, file.size - max_bytes)
    start = file.size
    step = _ESTIMATED_LINE_BYTES * lines
    data = b""

    # Read backwards from the end, in growing steps, until there are enough lines. A newline at the very end of the file
    # is not counted, because no line follows it.
    while lines and start > earliest and data.count(b"\n", 0, -1) < lines:
        end = start
        start = max(earliest, end - step)
        step *= 4
        data = await file.read(start, end) + data

    # The last read may have gone further back than needed, so cut off what comes before the wanted lines.
    surplus, *wanted_lines = data[:-1].rsplit(b"\n", lines)
    if len(wanted_lines) < lines:
        return data
    return data[len(surplus) + 1 :]
