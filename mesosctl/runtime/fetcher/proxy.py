"""Sends the fetcher's requests through the proxy that the environment sets.

urllib's own handler supports no networks in `no_proxy`, and no proxy that speaks TLS.
"""

from __future__ import annotations

import base64
import urllib.request
from functools import partial
from typing import Any
from urllib.parse import unquote_to_bytes, urlsplit

from mesosctl.runtime.fetcher.tls_tunnel import TunnelConnection
from mesosctl.shared.no_proxy import is_exempt


class ProxyRouter(urllib.request.ProxyHandler):
    """A urllib handler that chooses the route for each request, also after a redirect."""

    proxy = ""
    """The host and port of the latest request's proxy, or "" for a direct connection. It is for error messages."""

    def __init__(self) -> None:
        super().__init__({})
        self._variables = urllib.request.getproxies()

    def default_open(self, request: urllib.request.Request) -> Any:
        """Return the response that the proxy delivers, or None to let urllib's next handler send the request."""
        if request.has_proxy():
            return None

        address = self._variables.get(request.type, "")
        if not address or is_exempt(request.full_url, self._variables.get("no", "")):
            self.proxy = ""
            return None

        scheme, _, rest = address.rpartition("://")
        credentials, _, server = rest.rpartition("@")
        scheme, self.proxy = scheme.lower() or "http", urlsplit(f"//{server}").netloc
        if scheme not in ("http", "https"):
            raise ValueError(f"a proxy of the scheme {scheme} is not supported")

        headers = {}
        if credentials:
            user, _, password = map(unquote_to_bytes, credentials.partition(":"))
            headers["Proxy-Authorization"] = f"Basic {base64.b64encode(user + b':' + password).decode()}"

        if request.type == scheme == "https":
            connect = partial(TunnelConnection, proxy=self.proxy, proxy_headers=headers)
            return urllib.request.AbstractHTTPHandler().do_open(connect, request)

        for name, value in headers.items():
            request.add_unredirected_header(name, value)
        is_ftp = request.type == "ftp"
        request.set_proxy(self.proxy, scheme)
        # A request for ftp has become one for http. It starts again, so that urllib handles its status and redirects.
        return self.parent.open(request, timeout=request.timeout) if is_ftp else None
