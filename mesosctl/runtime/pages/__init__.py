"""Serves the web UIs of the master, the agent and Marathon.

The UIs are static files in `files/`, whose scripts fetch their data from the server's HTTP endpoints. They load nothing
from other sites, and never embed the cluster's data in a script. The Content-Security-Policy below makes browsers
enforce both rules.
"""

from __future__ import annotations

import hashlib
import html
import json
from base64 import b64encode
from collections.abc import Mapping
from pathlib import Path
from string import Template

from aiohttp import hdrs, web

from mesosctl import __version__

FILES = Path(__file__).parent / "files"
_POLICY = "Content-Security-Policy"
_HEADERS = {
    _POLICY: "default-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    hdrs.CACHE_CONTROL: "no-cache",
}

_VERSION_SCRIPT = "version.js"
"""The only script that is not a file. It tells the others the version of mesosctl that this server belongs to."""
_ASSET_PATTERN = r"{name:(?:marathon/)?[a-z]+\.(?:js|css)}"


def page_routes(name: str, base: str = "") -> list[web.RouteDef]:
    """Return the routes of one web UI: its HTML page at `base`/, and its scripts and styles below `base`/page.

    `name` is "master", "agent" or "marathon".
    """

    async def serve_page(request: web.Request) -> web.StreamResponse:
        return web.FileResponse(FILES / f"{name}.html", headers=_HEADERS)

    async def serve_asset(request: web.Request) -> web.StreamResponse:
        if request.match_info["name"] == _VERSION_SCRIPT:
            script = f'export const MESOSCTL_VERSION = "{__version__}";\n'
            return web.Response(text=script, content_type="text/javascript", headers=_HEADERS)

        path = FILES / request.match_info["name"]
        if not path.is_file():
            raise web.HTTPNotFound
        return web.FileResponse(path, headers=_HEADERS)

    return [web.get(f"{base}/", serve_page), web.get(f"{base}/page/{_ASSET_PATTERN}", serve_asset)]


def make_refusal_page(status: int, login: object, headers: Mapping[str, str]) -> web.Response:
    """Return the page that tells why Marathon refuses its web UI, and offers to log in again.

    `login` describes the user's account, and is None without a valid password. This user may not fetch any file, so the
    page contains its style and its script.
    """
    style = (FILES / "style.css").read_text(encoding="utf-8")
    script = (FILES / "account.js").read_text(
        encoding="utf-8"
    ) + "showRefusal(JSON.parse(document.body.dataset.login));"
    template = Template((FILES / "refusal.html").read_text(encoding="utf-8"))
    text = template.substitute(style=style, script=script, login=html.escape(json.dumps(login)))

    policy = f"{_HEADERS[_POLICY]}; style-src {_hash_for_policy(style)}; script-src {_hash_for_policy(script)}"
    return web.Response(
        status=status, text=text, content_type="text/html", headers={**_HEADERS, _POLICY: policy, **headers}
    )


def _hash_for_policy(text: str) -> str:
    return f"'sha256-{b64encode(hashlib.sha256(text.encode()).digest()).decode()}'"
