"""The routes of Marathon's two web pages.

`/ui/` is the web UI, which gets its data from the REST API, and `/` redirects to it. `/api-console/` lists all
endpoints of the API, and `/help` redirects to it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from aiohttp import hdrs, web

from mesosctl.runtime.http.browsers import is_browser
from mesosctl.runtime.pages import page_routes

PATH = "/ui"
CONSOLE_PATH = "/api-console"


def routes() -> list[web.RouteDef]:
    return [
        *(web.get(path, _make_redirect_handler("ui/")) for path in ("/", PATH)),
        *page_routes("marathon", PATH),
        *(
            web.get(path, _make_redirect_handler("api-console/"))
            for path in ("/help", CONSOLE_PATH, f"{CONSOLE_PATH}/index.html")
        ),
        *page_routes("api", CONSOLE_PATH),
    ]


def opens_web_ui(request: web.Request) -> bool:
    """Return whether a person is opening the web UI in a browser, and would not want an error as JSON."""
    wants_html = "text/html" in request.headers.get(hdrs.ACCEPT, "")
    return request.path in ("/", PATH, f"{PATH}/") and wants_html and is_browser(request)


def _make_redirect_handler(target: str) -> Callable[[web.Request], Awaitable[web.StreamResponse]]:
    """Return a handler that redirects to the path `target` below Marathon's root.

    The redirect is relative, so it also works behind a proxy that adds a prefix to the path.
    """

    async def redirect(request: web.Request) -> web.StreamResponse:
        way_to_root = "../" * (request.path.count("/") - 1)
        raise web.HTTPFound(way_to_root + target)

    return redirect
