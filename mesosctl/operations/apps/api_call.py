"""A request to the master or Marathon as a user gives it: who gets it, its headers, and whether it changes anything."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from urllib.parse import quote, unquote

from mesosctl.errors import RefusedError, UsageError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.support.frozen import frozen
from mesosctl.transport.http import HttpServer

_MARATHON_PATH = re.compile(r"/v[012](/|$)|/(ping|metrics|logging)/?$")
_HTTP_TOKEN = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_READ_ONLY_CALL = re.compile(r"GET_\w+|SUBSCRIBE|LIST_FILES|READ_FILE")
_JSON = "application/json"


@frozen()
class ApiCall:
    method: str
    target: str
    """The path with its query."""
    body: bytes | None
    headers: Mapping[str, str]

    @property
    def path(self) -> str:
        return unquote(self.target.partition("?")[0])

    @property
    def server(self) -> str:
        """`marathon` or `master`."""
        return "marathon" if _MARATHON_PATH.match(self.path) else "master"

    @property
    def reaches_agent(self) -> bool:
        """Whether a master would pass it on to an agent."""
        return bool(re.search(r"/page/agents/[^/]+/", self.path))

    @property
    def changes(self) -> bool:
        """Whether it may change the cluster. A call to `/api/v1` whose type cannot be read counts as a change."""
        if self.method in ("GET", "HEAD", "OPTIONS"):
            return self.path.endswith("/logging/toggle")
        with suppress(ValueError, LookupError, TypeError):
            if self.path.endswith("/api/v1"):
                return not _READ_ONLY_CALL.fullmatch(json.loads(self.body or b"")["type"])
        return True


def api_call(path: str, method: str | None, body: bytes | None, headers: Sequence[str]) -> ApiCall:
    """Build the request from what the user gave. `headers` are `NAME: VALUE`. Raises UsageError."""
    if re.match(r"(\w+:)?//", path):
        raise UsageError(
            "PATH must not name a server", fix="give a path such as /v2/apps; --marathon selects a cluster"
        )
    method = (method or ("GET" if body is None else "POST")).upper()
    if not _HTTP_TOKEN.fullmatch(method):
        raise UsageError(f"{method} is not an HTTP method", fix="give one such as GET, POST, PUT or DELETE")
    target = quote("/" + path.removeprefix("/"), safe="/?&=%:@!$'()*+,;[]", errors="surrogateescape")
    is_event_stream = target.partition("?")[0].rstrip("/") == "/v2/events"
    fields = {"Accept": "text/event-stream" if is_event_stream else f"{_JSON}, */*;q=0.5"}
    if body is not None:
        is_form = re.match(rb"[\w.-]+=", body)
        fields["Content-Type"] = "application/x-www-form-urlencoded" if is_form else _JSON
    for header in headers:
        name, colon, value = header.partition(":")
        if not colon or not _HTTP_TOKEN.fullmatch(name) or not (value.isascii() and value.isprintable()):
            raise UsageError(f"the header {name} is not valid", fix="give -H 'NAME: VALUE', in ASCII")
        fields[name.title()] = value.strip()
    return ApiCall(method, target, body, fields)


def server_for(connection: ClusterConnection, call: ApiCall, to: str | None) -> HttpServer:
    """The leading master or a Marathon. `to` chooses; without it, the call's path does. Raises MesosctlError."""
    if (to or call.server) == "marathon":
        return connection.marathon.responding()
    if call.reaches_agent and connection.master_forwards_password():
        raise RefusedError(
            "this master has no --logins, so it would pass your password on to the agent",
            fix="`mesosctl bootstrap` gives the masters of a secured cluster their logins",
        )
    return connection.mesos.leader()
