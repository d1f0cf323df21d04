"""Lets the web UIs show who is logged in, and log out.

Browsers log in with HTTP basic authentication like any other client, so the servers keep no sessions. A browser
remembers the password until it exits, and a page cannot delete it. But a page can replace it: if a server challenges a
request for which the page has supplied a name and a password, and then accepts them, the browser remembers those
instead. To log out, a page thus supplies a placeholder, which grants no access.

The pages mark these requests with a header, which a page of another site cannot send without permission through CORS.
`pages/files/account.js` is the other side.
"""

from __future__ import annotations

from base64 import b64encode

from aiohttp import hdrs, web

from mesosctl.runtime.http.audit import skip_audit
from mesosctl.shared.logins import LoginEntry

_HEADER = "X-Mesosctl-Login"
_PLACEHOLDER = "Basic " + b64encode(b"logged-out:logged-out").decode()
_NO_STORE = {hdrs.CACHE_CONTROL: "no-store"}


def is_logout(request: web.Request) -> bool:
    return request.method == hdrs.METH_GET and request.headers.get(_HEADER) == "forget"


def answer_logout(request: web.Request, challenge: str) -> web.Response:
    """Accept the placeholder, and answer anything else with `challenge`, even a valid password."""
    # No password is checked and nothing is revealed, so the 401 is not a refusal.
    skip_audit(request)
    if request.headers.get(hdrs.AUTHORIZATION) == _PLACEHOLDER:
        return web.Response(status=204, headers=_NO_STORE)
    return web.Response(status=401, headers={hdrs.WWW_AUTHENTICATE: challenge, **_NO_STORE})


def asks_for_login(request: web.Request) -> bool:
    return request.method == hdrs.METH_GET and request.headers.get(_HEADER) == "show"


def describe_login(login: LoginEntry | None) -> dict[str, object] | None:
    """Return what a page may know about the caller's own login."""
    return {"name": login.name, "kind": login.kind, "groups": login.groups} if login else None


def answer_with_login(login: LoginEntry | None) -> web.Response:
    return web.json_response({"login": describe_login(login)}, headers=_NO_STORE)
