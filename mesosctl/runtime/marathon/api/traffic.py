"""Counts the requests to Marathon's API and their bytes since the process started, for `/metrics`."""

from __future__ import annotations

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware


class Traffic:
    """Counts `requests`, the bytes of their bodies (`read`), and the bytes of the responses' bodies (`written`)."""

    def __init__(self) -> None:
        self.requests = 0
        self.read = 0
        self.written = 0

    def middleware(self) -> Middleware:
        """Return the middleware that does the counting. The bytes of streamed responses are not counted."""

        @web.middleware
        async def count(request: web.Request, handler: Handler) -> web.StreamResponse:
            self.requests += 1
            response = await handler(request)
            self.read += request.content.total_bytes
            if isinstance(response, web.Response):
                self.written += response.content_length or 0
            return response

        return count
