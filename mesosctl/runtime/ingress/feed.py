"""Follows Marathon's `/v2/ingress` on any of its hosts, and keeps the last routes on disk."""

from __future__ import annotations

import asyncio
import ipaddress
import logging
import socket
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import aiohttp
import msgspec

from mesosctl.marathon_model.answers.serving import RouteRevision, route_key
from mesosctl.marathon_model.ingress import IngressRoute, Upstream
from mesosctl.runtime.balancing.backends import usable as usable
from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.runtime.balancing.haproxy import write_atomically
from mesosctl.runtime.ingress.settings import IngressSettings

log = logging.getLogger(__name__)

_RETRY_SECONDS = 0.3
_BLANK = "Marathon has no state at all, so the last routes are kept; deploying any app replaces them"


class _RoutesAnswer(msgspec.Struct):
    digest: str
    routes: list[msgspec.Raw] | None = None
    """None if nothing has changed."""
    revisions: dict[str, RouteRevision] | None = None
    """None from releases before 0.4."""
    problems: dict[str, list[str]] = {}
    blank: bool = False


class FedRoutes(NamedTuple):
    """One answer of Marathon."""

    routes: list[IngressRoute]
    """Their upstreams are those to use, with IP addresses."""
    problems: dict[str, list[str]]
    """By app."""
    unresolved: dict[str, list[Upstream]]
    """The upstreams whose agent has no address, by `route_key`."""
    revisions: dict[str, RouteRevision] | None = None
    """None unless they come from a Marathon that takes reports."""


class RouteFeed(MarathonFollower):
    def __init__(self, settings: Callable[[], IngressSettings], changed: asyncio.Event) -> None:
        super().__init__(settings, "routes", _RETRY_SECONDS)
        self._settings = settings
        self._changed = changed
        self._file = Path(settings().work_dir) / "routes.json"
        self._addresses: dict[str, str] = {}
        self.latest = FedRoutes(self._stored(), {}, {})

    @property
    def routes(self) -> list[IngressRoute]:
        return self.latest.routes

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        async with session.get(f"{url}/v2/ingress", params={"after": digest}, raise_for_status=True) as response:
            answer = msgspec.json.decode(await response.read(), type=_RoutesAnswer)
        if not digest:
            log.info("following Marathon at %s", url)
        if answer.routes is None:
            return answer.digest
        if answer.blank and self.routes:
            self.trouble = _BLANK
            return answer.digest
        in_use = {upstream.task for route in self.routes for upstream in route.upstreams}
        routes, resolved, unresolved = [], dict[str, str](), dict[str, list[Upstream]]()
        for raw in answer.routes:
            try:
                route = msgspec.json.decode(raw, type=IngressRoute)
            except msgspec.ValidationError as error:
                log.warning("ignoring a route: %s", error)
                continue
            upstreams = []
            for upstream in usable(route.upstreams, in_use):
                if upstream.host not in resolved:
                    resolved[upstream.host] = await self._resolve(upstream.host)
                if address := resolved[upstream.host]:
                    upstreams.append(msgspec.structs.replace(upstream, host=address))
                else:
                    answer.problems.setdefault(route.app, []).append(f"cannot resolve the agent {upstream.host}")
                    unresolved.setdefault(route_key(route.app, route.index), []).append(upstream)
            routes.append(msgspec.structs.replace(route, upstreams=tuple(upstreams)))
        self.latest, self.trouble = FedRoutes(routes, answer.problems, unresolved, answer.revisions), ""
        self._changed.set()
        try:
            self._file = Path(self._settings().work_dir) / self._file.name
            await asyncio.to_thread(write_atomically, self._file, msgspec.json.encode(routes))
        except OSError as error:
            self.trouble = f"cannot write {self._file}: {error.strerror}"
        if all(resolved.values()):
            return answer.digest
        await asyncio.sleep(1)
        return "unresolved"  # differs from every digest, so the names are looked up again

    async def _resolve(self, host: str) -> str:
        """The IP address of an agent, or its last one while the resolver fails; "" if there is none."""
        try:
            lookup = asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
            _, address = min((family, str(to[0])) for family, *_, to in await asyncio.wait_for(lookup, 2))
            self._addresses[host] = str(ipaddress.ip_address(address.partition("%")[0]))
        except (OSError, ValueError) as error:
            log.warning("cannot resolve %r: %s", host, error)
        return self._addresses.get(host, "")

    def _stored(self) -> list[IngressRoute]:
        try:
            return msgspec.json.decode(self._file.read_bytes(), type=list[IngressRoute])
        except FileNotFoundError:
            return []
        except (OSError, msgspec.MsgspecError) as error:
            log.warning("starting without routes, because %s cannot be read: %s", self._file, error)
            return []
