"""Follows Marathon's `/v2/ingress` on any of its hosts, and keeps the last routes on disk."""

from __future__ import annotations

import asyncio
import functools
import ipaddress
import logging
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import aiohttp
import msgspec

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.balancing.backends import usable
from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.runtime.balancing.state_files import read_stored
from mesosctl.runtime.ingress.settings import IngressSettings
from mesosctl.shared.marathon_model.answers.serving import RouteRevision, route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

log = logging.getLogger(__name__)

_RETRY_SECONDS = 0.3
_LOOKUP_SECONDS = 2
_PARALLEL_LOOKUPS = 4
"""Fewer than asyncio has threads, so that no lookup spends its time in a queue."""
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
        self._lookups = asyncio.Semaphore(_PARALLEL_LOOKUPS)
        self.latest = FedRoutes(read_stored(self._file, list[IngressRoute], "routes") or [], {}, {})

    @property
    def routes(self) -> list[IngressRoute]:
        return self.latest.routes

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        answer = await self._next_answer(session, url, "/v2/ingress", digest, _RoutesAnswer)
        if answer.routes is None:
            return answer.digest
        if answer.blank and self.routes:
            self.trouble = _BLANK
            return answer.digest
        routes = list(_decoded(answer.routes))
        self.latest, self.trouble = await self._with_addresses(routes, answer), ""
        self._changed.set()
        await self._store()
        if not self.latest.unresolved:
            return answer.digest
        await asyncio.sleep(1)
        return "unresolved"  # differs from every digest, so the names are looked up again

    async def _with_addresses(self, routes: list[IngressRoute], answer: _RoutesAnswer) -> FedRoutes:
        """The routes with the tasks to use, and with IP addresses for the names of their agents."""
        in_use = {upstream.task for route in self.routes for upstream in route.upstreams}
        agents = {upstream.host for route in routes for upstream in route.upstreams}
        names = [agent for agent in agents if not _is_plain_address(agent)]
        addresses = dict(zip(names, await asyncio.gather(*map(self._resolve, names)), strict=True))
        fed = FedRoutes([], answer.problems, {}, answer.revisions)
        for route in routes:
            upstreams = []
            for upstream in usable(route.upstreams, in_use):
                if address := addresses.get(upstream.host, upstream.host):
                    upstreams.append(msgspec.structs.replace(upstream, host=address))
                else:
                    fed.problems.setdefault(route.app, []).append(f"cannot resolve the agent {upstream.host}")
                    fed.unresolved.setdefault(route_key(route.app, route.index), []).append(upstream)
            fed.routes.append(msgspec.structs.replace(route, upstreams=tuple(upstreams)))
        return fed

    async def _store(self) -> None:
        self._file = Path(self._settings().work_dir) / self._file.name
        try:
            await asyncio.to_thread(write_atomically, self._file, msgspec.json.encode(self.routes))
        except OSError as error:
            self.trouble = f"cannot write {self._file}: {error.strerror}"

    async def _resolve(self, host: str) -> str:
        """The IP address of an agent, or its last one while the resolver fails; "" if there is none."""
        try:
            async with self._lookups, asyncio.timeout(_LOOKUP_SECONDS):
                answers = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
            _, address = min((family, str(destination[0])) for family, *_, destination in answers)
            self._addresses[host] = str(ipaddress.ip_address(address.partition("%")[0]))
        except (OSError, ValueError) as error:
            log.warning("cannot resolve %r: %s", host, error)
        return self._addresses.get(host, "")


def _decoded(raw_routes: list[msgspec.Raw]) -> Iterator[IngressRoute]:
    for raw in raw_routes:
        try:
            yield msgspec.json.decode(raw, type=IngressRoute)
        except msgspec.ValidationError as error:
            log.warning("ignoring a route: %s", error)


@functools.lru_cache(maxsize=2**15)
def _is_plain_address(host: str) -> bool:
    """Whether it can go into HAProxy's configuration as it is. The zone of an IPv6 address could be any text."""
    try:
        return "%" not in host and str(ipaddress.ip_address(host)) == host
    except ValueError:
        return False
