"""Keeps existing Marathon clients working when they and this server do not know the same JSON fields.

Unknown fields in a request are ignored with a warning, instead of being refused. In the other direction, the field
`resourceLimits` is removed from responses to marathon-python, a client library that fails on it.
"""

from __future__ import annotations

import logging
import re
from urllib.parse import quote

from aiohttp import hdrs, web

log = logging.getLogger(__name__)

UNKNOWN_FIELDS_KEY = web.RequestKey("unknown_fields", list)
"""The key under which a request stores the paths of the unknown fields in its body."""
_RESOURCE_LIMITS = re.compile(rb',"resourceLimits":\{"(?:cpus|mem)":[^{}]*\}')
"""Matches the field `resourceLimits` in encoded JSON. It cannot match inside a string, where quotes are escaped."""


async def warn_of_unknown_fields(request: web.Request, response: web.StreamResponse) -> None:
    """Add a `Warning` header and a log line for each unknown field in the request's body.

    aiohttp calls this just before it sends a response (`on_response_prepare`).
    """
    for path in request.get(UNKNOWN_FIELDS_KEY, ()):
        text = f"unknown field {quote(path[:200], safe='[]')} is ignored"
        log.warning("%s %s: %s", request.method, request.rel_url.raw_path, text)
        response.headers.add(hdrs.WARNING, f'299 - "{text}"')


def adapt_json_for_client(request: web.Request, json: bytes) -> bytes:
    """Return encoded JSON, without the `resourceLimits` of apps if the client is marathon-python.

    marathon-python cannot read a list of apps if any app has this field. The library is recognized by the headers that
    it sends. The field is kept in responses about pods. It is also kept if the query asks for it, as in
    `?embed=resourceLimits`.
    """
    headers = request.headers
    is_marathon_python = headers.get(hdrs.USER_AGENT, "").startswith("python-requests/") and (
        headers.get(hdrs.ACCEPT) == "text/event-stream"
        or headers.get(hdrs.ACCEPT) == headers.get(hdrs.CONTENT_TYPE) == "application/json"
    )
    if not is_marathon_python or request.path.startswith("/v2/pods") or "resourceLimits" in request.query_string:
        return json
    return _RESOURCE_LIMITS.sub(b"", json)
