"""Builds a raw HTTP request to the Mesos master or Marathon from the path, method and headers that a user gives.

This module also decides which of the two servers gets the request, and whether the request may change the cluster.
"""

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from urllib.parse import quote, unquote

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.errors import RefusedError, UsageError
from mesosctl.support.frozen import frozen
from mesosctl.transport.http.client import HttpClient

_MARATHON_PATH = re.compile(r"/v[012](/|$)|/(ping|metrics|logging)/?$")
_HTTP_TOKEN = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_READ_ONLY_CALL = re.compile(r"GET_\w+|SUBSCRIBE|LIST_FILES|READ_FILE")
_JSON = "application/json"


@frozen()
class ApiCall:
    """An HTTP request to the master or to Marathon."""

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
        """The server that the path belongs to: `marathon` or `master`."""
        return "marathon" if _MARATHON_PATH.match(self.path) else "master"

    @property
    def reaches_agent(self) -> bool:
        """Whether a master would forward the request to an agent."""
        return bool(re.search(r"/page/agents/[^/]+/", self.path))

    @property
    def may_change_cluster(self) -> bool:
        """Whether the request may change the cluster.

        Every call to Mesos' `/api/v1` is a POST, so the `type` in its JSON body decides. If the type cannot be read,
        the call counts as a change.
        """
        if self.method in ("GET", "HEAD", "OPTIONS"):
            # Despite its method, a GET of this path changes the server's log level.
            return self.path.endswith("/logging/toggle")
        with suppress(ValueError, LookupError, TypeError):
            if self.path.endswith("/api/v1"):
                return not _READ_ONLY_CALL.fullmatch(json.loads(self.body or b"")["type"])
        return True


def build_api_call(path: str, method: str | None, body: bytes | None, headers: Sequence[str]) -> ApiCall:
    """Build a request from the user's arguments, or raise UsageError.

    Each of `headers` has the form `NAME: VALUE`. These headers override the defaults for Accept and Content-Type.
    """
    if re.match(r"(\w+:)?//", path):
        raise UsageError(
            "PATH must not name a server", fix="give a path such as /v2/apps; --marathon selects a cluster"
        )
    method = (method or ("GET" if body is None else "POST")).upper()
    if not _HTTP_TOKEN.fullmatch(method):
        raise UsageError(f"{method} is not an HTTP method", fix="give one such as GET, POST, PUT or DELETE")
    target = quote("/" + path.removeprefix("/"), safe="/?&=%:@!$'()*+,;[]", errors="surrogateescape")

    is_event_stream = target.partition("?")[0].rstrip("/") == "/v2/events"
    all_headers = {"Accept": "text/event-stream" if is_event_stream else f"{_JSON}, */*;q=0.5"}
    if body is not None:
        # A body that begins with `name=` is taken for a form. Any other body is taken for JSON.
        is_form = re.match(rb"[\w.-]+=", body)
        all_headers["Content-Type"] = "application/x-www-form-urlencoded" if is_form else _JSON

    for header in headers:
        name, colon, value = header.partition(":")
        is_valid = colon and _HTTP_TOKEN.fullmatch(name) and value.isascii() and value.isprintable()
        if not is_valid:
            raise UsageError(f"the header {name} is not valid", fix="give -H 'NAME: VALUE', in ASCII")
        all_headers[name.title()] = value.strip()
    return ApiCall(method, target, body, all_headers)


def choose_server(connection: ClusterConnection, call: ApiCall, to: str | None) -> HttpClient:
    """Return the server for a request: a responding Marathon, or the leading master.

    `to` is "marathon" or "master". If `to` is None, the request's path decides. Raises MesosctlError if the server
    cannot be reached. Also raises if the master would forward the request to an agent together with the user's
    password, because agents must not learn that password.
    """
    if (to or call.server) == "marathon":
        return connection.marathon.find_responding_server()
    if call.reaches_agent and connection.master_forwards_password():
        raise RefusedError(
            "this master has no --logins, so it would pass your password on to the agent",
            fix="`mesosctl bootstrap` gives the masters of a secured cluster their logins",
        )
    return connection.mesos.leader()
