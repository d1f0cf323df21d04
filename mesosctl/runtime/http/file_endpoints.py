"""The HTTP endpoints `/files/browse`, `/files/read`, `/files/download` and `/files/debug` of masters and agents.

Operators and the web UI use these endpoints to read logs and the files in sandboxes. This module only parses the
queries and formats the responses. A `Files` object translates the path in a query (a "virtual" path) into a path on the
host, and checks the caller's permissions. `permit_of` returns those permissions. A `Refusal` becomes an HTTP error
response.
"""

from __future__ import annotations

import mimetypes
import re
import stat
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from urllib.parse import quote

from aiohttp import hdrs, web
from aiohttp.abc import AbstractStreamWriter

from mesosctl.runtime.http.answers import json_response
from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.files import Files
from mesosctl.runtime.http.numbers import parse_whole_number
from mesosctl.runtime.protocol.basics import FileInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.shared.log_pages import END_OF_TIME, MAX_PAGE_BYTES, Period

_MIME_TYPES = mimetypes.MimeTypes()
"""Python's built-in MIME types, without any that the host has configured."""
_PLAIN_FILENAME = re.compile(r"[A-Za-z0-9._-]+")


def file_routes(files: Files) -> list[web.RouteDef]:
    handlers = {"browse": _browse, "read": _read, "download": _download, "debug": _debug}
    return [web.route(hdrs.METH_ANY, f"/files/{name}", partial(handler, files)) for name, handler in handlers.items()]


async def _browse(files: Files, request: web.Request) -> web.StreamResponse:
    """Respond with the entries of the directory at `?path=`.

    The body is a plain list, as in Apache Mesos. So a header says if it is cut: `Content-Range: entries 0-9999/25000`.
    """
    entries, omitted = await files.browse_beginning(_read_path_parameter(request), permit_of(request))
    response = json_response(request, [_format_file_info(file_info) for file_info in entries])
    if omitted:
        response.headers[hdrs.CONTENT_RANGE] = f"entries 0-{len(entries) - 1}/{len(entries) + omitted}"
    return response


async def _read(files: Files, request: web.Request) -> web.StreamResponse:
    """Respond with a part of a file, as JSON.

    An `offset` of -1 asks only for the file's size, which is returned as `offset`. A `length` of -1 asks for as much as
    possible. With `position` instead of `offset`, the response for a task's stdout or stderr is a `LogPage`.
    """
    path = _read_path_parameter(request)
    offset = _read_number_parameter(request, "offset")
    length = _read_number_parameter(request, "length")
    if (position := _read_number_parameter(request, "position")) >= 0:
        length = MAX_PAGE_BYTES if length == -1 else length
        if page := await files.read_page(path, position, length, _read_period(request), permit_of(request)):
            return json_response(request, {"page": page})
    if offset == -1:
        size, _ = files.read(path, offset=0, length=0, permit=permit_of(request))
        return json_response(request, {"data": "", "offset": size})

    size, data = files.read(path, offset, None if length == -1 else length, permit_of(request))
    return json_response(request, {"data": data.decode(errors="replace"), "offset": min(offset, size)})


async def _download(files: Files, request: web.Request) -> web.StreamResponse:
    """Respond with a whole file, as an attachment."""
    path = _read_path_parameter(request)
    name = Path(path).name
    headers: dict[str, str] = {
        hdrs.CONTENT_TYPE: _MIME_TYPES.guess_type(name)[0] or "application/octet-stream",
        hdrs.CONTENT_DISPOSITION: f"attachment; {_format_filename_parameter(name)}",
    }
    with ExitStack() as stack:
        file = stack.enter_context(files.open(path, "download", permit_of(request)))
        # The response takes over the open file, and closes it after sending.
        return _Download(file, stack.pop_all(), headers)


class _Download(web.FileResponse):
    """A response that sends a file which is already open, and then closes it."""

    def __init__(self, file: int, opened: ExitStack, headers: dict[str, str]) -> None:
        """Prepare to send the file with the descriptor `file`. `opened` is an exit stack that closes the descriptor."""
        # FileResponse needs a path. This path refers to the file that was already checked and opened, even if the
        # file's original path has been replaced since.
        super().__init__(Path(f"/proc/self/fd/{file}"), headers=headers)
        self._opened = opened

    async def prepare(self, request: web.BaseRequest) -> AbstractStreamWriter | None:
        with self._opened:
            return await super().prepare(request)


async def _debug(files: Files, request: web.Request) -> web.StreamResponse:
    """Respond with the mapping from the virtual paths that are served to the paths on the host."""
    amend_audit_entry(request, is_change=False)
    return json_response(request, files.list_attached())


def _format_file_info(info: FileInfo) -> dict[str, object]:
    assert info.mtime
    assert info.mode is not None
    return {
        "gid": info.gid,
        "mode": stat.filemode(info.mode),
        "mtime": info.mtime.nanoseconds / 1e9,
        "nlink": info.nlink,
        "path": info.path,
        "size": info.size,
        "uid": info.uid,
    }


def _format_filename_parameter(name: str) -> str:
    """Return the `filename` parameter of a Content-Disposition header (RFC 6266)."""
    return f"filename={name}" if _PLAIN_FILENAME.fullmatch(name) else f"filename*=UTF-8''{quote(name, safe='')}"


def _read_path_parameter(request: web.Request) -> str:
    """Return the `path` in the query, and add it to the audit entry. Raises Refusal (400) if it is missing."""
    path = request.query.get("path")
    if not path:
        raise Refusal(400, "Expecting 'path=value' in query.\n")
    amend_audit_entry(request, target=f"{request.path} {path}")
    return path


def _read_period(request: web.Request) -> Period | None:
    since, until = (_read_number_parameter(request, name) for name in Period._fields)
    return None if since == until == -1 else Period(since, END_OF_TIME if until == -1 else until)


def _read_number_parameter(request: web.Request, name: str) -> int:
    """Return an integer from the query, or -1 if it is missing. Raises Refusal (400) if it is not valid."""
    text = request.query.get(name, "-1")
    try:
        number = parse_whole_number(text)
    except ValueError:
        raise Refusal(400, f"Failed to parse {name}: Failed to convert '{text}' to number.\n") from None
    if number < -1:
        raise Refusal(400, f"Negative {name} provided: {number}.\n")
    return number
