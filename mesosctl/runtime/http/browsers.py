"""Protects the master, the agent and Marathon against cross-site request forgery and DNS rebinding.

A browser sends requests on behalf of every page that its user opens. These requests come from inside the user's
network, and carry the passwords that the browser remembers. A page of any site could therefore launch tasks, unless the
servers check where a request comes from. Only requests from browsers are checked. Other programs are never refused.
"""

from __future__ import annotations

import asyncio
import ipaddress
import logging
import socket
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime.addresses import format_url_host
from mesosctl.runtime.http.routing import normalize_path
from mesosctl.runtime.protocol.errors import Refusal

log = logging.getLogger(__name__)

SEC_FETCH_SITE = "Sec-Fetch-Site"
SEC_FETCH_MODE = "Sec-Fetch-Mode"
FORWARDED_HOST = "X-Forwarded-Host"
"""The header in which a proxy passes on the original `Host`.

The header can be trusted here, because a page of another site cannot send it without permission through CORS.
"""
ANY_ORIGIN = "*"
_READ_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})
_HEALTH_CHECK_PATHS = frozenset({"/ping", "/health", "/master/health", "/slave(1)/health"})
"""These paths are answered under any host name.

Their responses reveal nothing, and some monitoring tools send `Accept-Language` and so look like browsers.
"""
_DEFAULT_PORTS = frozenset({"80", "443"})
_REREAD_SECONDS = 5.0
_LOOKUP_TIMEOUT_SECONDS = 2.0
_LOOKUP_CACHE_SECONDS = 60.0
_NULL_ORIGIN = "null"
"""The `Origin` that a sandboxed page sends. Such a page may belong to any site."""


class WebOrigin(NamedTuple):
    """The host and port at which a browser reaches a server or a page. The scheme is ignored."""

    host: str
    port: str
    """Empty for the ports that browsers leave out, 80 and 443."""

    def __str__(self) -> str:
        host = format_url_host(self.host)
        return f"{host}:{self.port}" if self.port else host


def parse_web_origin(text: str) -> WebOrigin:
    """Parse a `Host` header, an `Origin` header or the URL of a page into its host and port."""
    before, separator, after = text.partition("://")
    authority = (after if separator else before).partition("/")[0].strip().lower()
    host, colon, port = authority.rpartition(":")
    # There is no port if there is no colon, or if the last colon is inside an IPv6 address such as [::1].
    if not colon or authority.endswith("]"):
        host, port = authority, ""
    return WebOrigin(host.strip("[]").rstrip("."), "" if port in _DEFAULT_PORTS else port)


def is_browser(request: web.Request) -> bool:
    """Return whether a request comes from a browser.

    Browsers add `Origin`, `Sec-Fetch-Site` and `Accept-Language` by themselves. A page cannot remove these headers, and
    cannot forge the first two. Either of the first two therefore marks a browser.

    `Accept-Language` alone also marks a browser, unless the request has `Sec-Fetch-Mode`. That combination comes from
    Node.js, since a browser never sends `Sec-Fetch-Mode` without `Sec-Fetch-Site`.

    `User-Agent` is no help, because Firefox lets pages set that header, and PowerShell calls itself Mozilla.
    """
    headers = request.headers
    if hdrs.ORIGIN in headers or SEC_FETCH_SITE in headers:
        return True
    return hdrs.ACCEPT_LANGUAGE in headers and SEC_FETCH_MODE not in headers


def _is_unsafe_read(request: web.Request) -> bool:
    """Check whether a request is dangerous even as a GET.

    There are two such cases. `/logging/toggle` changes the log level. And the response to a `jsonp` request is a
    script, so a page of any site can load it and read the data.
    """
    return bool(request.query) and ("jsonp" in request.query or "/logging/toggle" in normalize_path(request.path))


def _make_refusal(problem: str, host: str) -> Refusal:
    """Return a 403 error that states `problem`, and tells the user how to allow `host`."""
    remedy = f"If that is yours, add '{host}' to browser_hosts in the inventory and run `mesosctl bootstrap`"
    return Refusal(403, f"{problem} {remedy} (without mesosctl: to the file that --browser_hosts names).")


class BrowserHosts:
    """The host names that browsers may use for the cluster, read from the file given by `--browser_hosts`.

    Each line of the file is `host` or `host:port`. The ports 80 and 443 are left out. The file is read again when it
    changes, so that no server needs a restart when a host is added to the cluster.
    """

    def __init__(self, path: str | None) -> None:
        self._path = path
        self._checked_at = -_REREAD_SECONDS
        self._file_version: tuple[int, ...] | str | None = None
        """The inode, time and size of the file when it was last read, or the error message if reading failed."""
        self._origins: frozenset[WebOrigin] = frozenset()

    def get_origins(self) -> frozenset[WebOrigin]:
        """Return the hosts in the file. The file is checked for changes at most every few seconds."""
        now = time.monotonic()
        if self._path and now - self._checked_at >= _REREAD_SECONDS:
            self._checked_at = now
            self._reload_if_changed(Path(self._path))
        return self._origins

    def _reload_if_changed(self, path: Path) -> None:
        """Read the file again if it has changed. If that fails, keep the previous hosts and log the error once."""
        try:
            status = path.stat()
            version: tuple[int, ...] | str = (status.st_ino, status.st_mtime_ns, status.st_size)
            if version != self._file_version:
                lines = (line.partition("#")[0].strip() for line in path.read_text(encoding="utf-8").splitlines())
                self._origins = frozenset(parse_web_origin(line) for line in lines if line)
        except (OSError, UnicodeDecodeError) as error:
            version = str(error)
            if version != self._file_version:
                log.warning("The hosts known to browsers stay as they were: %s", error)
        self._file_version = version


class BrowserCheck:
    """Decides which requests of browsers a server accepts."""

    def __init__(self, names: Iterable[str | None], hosts_file: str | None, origins: Collection[str] = ()) -> None:
        """Create the check for one server.

        `names` are the server's own host names, and `hosts_file` is the value of `--browser_hosts`. Pages from
        `origins` may make any request, and `*` in `origins` stands for all pages.
        """
        self._own_names = {parse_web_origin(name).host for name in (socket.gethostname(), *names) if name}
        self._hosts = BrowserHosts(hosts_file)
        self._allowed_origins = origins
        self._lookups: dict[str, asyncio.Task[str]] = {}
        """The recent reverse DNS lookups of this server's own addresses, by address."""

    def middleware(self) -> Middleware:
        @web.middleware
        async def check(request: web.Request, handler: Handler) -> web.StreamResponse:
            await self.check(request)
            return await handler(request)

        return check

    async def check(self, request: web.Request) -> None:
        """Raise Refusal (403) for a request that a page of another site may have sent.

        A request passes if its `Origin` is one of the allowed origins or is listed in `--browser_hosts`. Any other
        request must meet two conditions. First, its `Host` header must be a known name or an address of this server.
        Second, the request must either only read, or come from one of the server's own pages.
        """
        if normalize_path(request.path) in _HEALTH_CHECK_PATHS or not is_browser(request):
            return

        known_hosts = self._hosts.get_origins()
        origin = request.headers.get(hdrs.ORIGIN)
        is_trusted_origin = origin is not None and (
            origin in self._allowed_origins or (origin != _NULL_ORIGIN and parse_web_origin(origin) in known_hosts)
        )
        if is_trusted_origin:
            return

        host = parse_web_origin(request.headers.get(hdrs.HOST, "")).host
        if not (self._is_server_name(host, known_hosts) or host == await self._look_up_own_name(request)):
            raise _make_refusal(f"Browsers may not use this server under the name '{host}'.", host)

        if ANY_ORIGIN in self._allowed_origins or self._is_safe_read_or_from_own_page(request, known_hosts):
            return
        source = parse_web_origin(origin or request.headers.get(hdrs.REFERER) or _NULL_ORIGIN)
        if source.host == _NULL_ORIGIN:
            raise Refusal(403, "A web page of unknown origin may not do this.")
        raise _make_refusal(f"Web pages of '{source}' may not do this.", str(source))

    def _is_server_name(self, host: str, known_hosts: frozenset[WebOrigin]) -> bool:
        """Check whether `host` is a name under which browsers may use this server.

        Any other name may be an attack by DNS rebinding. The attacker first serves a page under their own name, and
        then points that name at this server. IP addresses and names without a dot are safe, because nobody on the
        Internet owns them.
        """
        if "." not in host or host.endswith(".localhost") or host in self._own_names:
            return True
        try:
            ipaddress.ip_address(host)
        except ValueError:
            return any(origin.host == host for origin in known_hosts)
        return True

    def _is_safe_read_or_from_own_page(self, request: web.Request, known_hosts: frozenset[WebOrigin]) -> bool:
        """Check whether a request changes nothing, or comes from a page of this server."""
        headers = request.headers
        unsafe_read = _is_unsafe_read(request)
        if request.method in _READ_METHODS and not unsafe_read:
            return True

        # Browsers send no Origin with a GET, and old browsers send none with a form, so fall back to the Referer.
        source = headers.get(hdrs.ORIGIN, headers.get(hdrs.REFERER))
        site = headers.get(SEC_FETCH_SITE)
        if source == _NULL_ORIGIN:
            return False
        if source is None:
            # "none" means that the user, not a page, started the request, for example by typing its URL.
            if site in ("same-origin", "none"):
                return True
            # If Sec-Fetch-Site is missing too, nothing suggests another site, and the request is accepted. An unsafe
            # GET is still refused, because any page can send a GET without these headers.
            return site is None and not unsafe_read
        if site == "same-origin":
            # The browser vouches for the origin, even if a proxy has changed the Host header.
            return True

        # The page's host must be listed in `--browser_hosts`, or be the host in the request's Host header. If a proxy
        # has changed that header, the original value is in X-Forwarded-Host.
        forwarded = ",".join(headers.getall(FORWARDED_HOST, [])).split(",")
        return parse_web_origin(source) in {
            *known_hosts,
            *(parse_web_origin(host) for host in (headers.get(hdrs.HOST, ""), *forwarded) if host),
        }

    async def _look_up_own_name(self, request: web.Request) -> str:
        """Look up the DNS name of the local address that the browser has connected to. Returns "" if there is no name.

        The result is cached for a minute.
        """
        address = request.transport.get_extra_info("sockname")[0] if request.transport else ""
        if address not in self._lookups:
            self._lookups[address] = asyncio.create_task(_reverse_lookup(address))
            asyncio.get_running_loop().call_later(_LOOKUP_CACHE_SECONDS, self._lookups.pop, address, None)
        return await asyncio.shield(self._lookups[address])


async def _reverse_lookup(address: str) -> str:
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(_LOOKUP_TIMEOUT_SECONDS):
            name, _ = await asyncio.get_running_loop().getnameinfo((address, 0), socket.NI_NAMEREQD)
            return parse_web_origin(name).host
    return ""
