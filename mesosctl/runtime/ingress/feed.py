"""Gets the routes that the ingress must serve, by long-polling `/v2/ingress` on any of Marathon's hosts.

Each response has a digest of the routes. The next request sends the digest back, and Marathon delays its response until
the routes have changed.

`RouteFeed` selects the tasks that should get traffic, and resolves their agents' names to IP addresses. A task that
runs on the ingress host itself may listen only at a loopback address. The route then uses that loopback address for the
task. The latest routes are also stored on disk, so that the ingress can start while Marathon is down.
"""

from __future__ import annotations

import asyncio
import functools
import ipaddress
import itertools
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple

import aiohttp
import msgspec

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.background import run_until_one_ends
from mesosctl.runtime.balancing.backends import select_upstreams
from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.runtime.balancing.host_addresses import HostAddresses, look_up_host
from mesosctl.runtime.balancing.state_files import read_stored
from mesosctl.runtime.ingress import listeners
from mesosctl.runtime.ingress.loopback_tasks import LocalTasks, find_loopback_only, redirect_upstreams
from mesosctl.runtime.ingress.settings import IngressSettings
from mesosctl.shared.marathon_model.answers.balancers import StopNotice
from mesosctl.shared.marathon_model.answers.serving import RouteRevision, route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

log = logging.getLogger(__name__)

_RETRY_SECONDS = 0.3
_LOOKUP_TIMEOUT_SECONDS = 2
_LOOPBACK_CHECK_SECONDS = 0.5
"""How often to check whether a task on this host has opened its port at a loopback address."""
_ROUNDS_PER_SETTLED_CHECK = 20
"""Once all those tasks listen, only one of this many checks is made. A task seldom moves to another address."""
_PARALLEL_LOOKUPS = 4
"""How many DNS lookups run at once.

The number is below the size of asyncio's thread pool, so that no lookup spends its timeout waiting for a thread.
"""
_NO_STATE_MESSAGE = "Marathon has no state at all, so the last routes are kept; deploying any app replaces them"


class _RoutesAnswer(msgspec.Struct):
    """The body of Marathon's response to `GET /v2/ingress`."""

    digest: str
    routes: list[msgspec.Raw] | None = None
    """None if nothing has changed since the digest in the request."""
    revisions: dict[str, RouteRevision] | None = None
    """The version of each route, by `route_key`."""
    problems: dict[str, list[str]] = {}
    blank: bool = False
    """Whether Marathon has no state at all, as when its data in ZooKeeper have been lost."""
    notice: StopNotice | None = None


class MarathonRoutes(NamedTuple):
    """The routes of one response from Marathon, prepared for use in HAProxy's configuration."""

    routes: list[IngressRoute]
    """The routes, with only the upstreams that should get traffic, and with IP addresses instead of names."""
    problems: dict[str, list[str]]
    """Messages about problems, by app id."""
    unresolved: dict[str, list[Upstream]]
    """The upstreams whose agent's name could not be resolved, by `route_key`."""
    revisions: dict[str, RouteRevision] | None = None
    """The version of each route, which the ingress reports back to Marathon once it has applied the route.

    None if the routes come from disk.
    """
    local_tasks: LocalTasks = MappingProxyType({})
    """The loopback addresses at which each task on this host might listen, by task id.

    A host's own name often resolves to a loopback address such as 127.0.1.1. A task that binds to its agent's name then
    listens only there.
    """
    loopback_only: Mapping[str, Sequence[Upstream]] = MappingProxyType({})
    """The upstreams that were given a loopback address because they listen nowhere else, by `route_key`."""
    awaits_listener: bool = False
    """Whether a task on this host has yet to open its port."""
    notice: StopNotice | None = None
    """The tasks that wait to be stopped. None if the routes come from disk."""


class RouteFeed(MarathonFollower):
    """Keeps the current routes in `latest`, and sets the event `changed` whenever they change.

    The base class finds a Marathon that answers, and calls `_poll` in a loop. The attribute `trouble` holds an error
    message for `mesosctl status`, or "".
    """

    def __init__(self, settings: Callable[[], IngressSettings], changed: asyncio.Event) -> None:
        super().__init__(settings, "routes", _RETRY_SECONDS)
        self._settings = settings
        self._changed = changed
        self._file = Path(settings().work_dir) / "routes.json"
        self._addresses: dict[str, HostAddresses] = {}
        self._lookups = asyncio.Semaphore(_PARALLEL_LOOKUPS)
        stored_routes = read_stored(self._file, list[IngressRoute], "routes") or []
        self.latest = MarathonRoutes(stored_routes, problems={}, unresolved={})
        self._before_loopback = self.latest
        """The latest routes before any task was moved to a loopback address."""
        self._stored = self.routes
        """The routes that were last written to disk."""

    @property
    def routes(self) -> list[IngressRoute]:
        return self.latest.routes

    async def follow(self) -> None:
        await run_until_one_ends([super().follow(), self._watch_loopback_tasks()])

    async def _watch_loopback_tasks(self) -> None:
        """Keep checking which tasks on this host listen only at a loopback address, and update `latest`.

        Polling is necessary. Marathon publishes a task without a health check before the task has opened its port, and
        no event reports the opening.
        """
        for round_number in itertools.count(1):
            await asyncio.sleep(_LOOPBACK_CHECK_SECONDS)
            if not self.latest.awaits_listener and round_number % _ROUNDS_PER_SETTLED_CHECK:
                continue

            resolved = self._before_loopback
            redirected = await _redirect_loopback_tasks(resolved)
            is_still_current = resolved is self._before_loopback
            if is_still_current and redirected != self.latest:
                self.latest = redirected
                self._changed.set()

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        """Wait for Marathon's next response, adopt and store its routes, and return the digest for the next request.

        If Marathon has no state at all, the previous routes are kept.
        """
        answer = await self._fetch_next_answer(session, url, "/v2/ingress", digest, _RoutesAnswer)
        if answer.routes is None:
            # Nothing has changed in Marathon. But `_watch_loopback_tasks` may have changed a task's address, so the
            # file on disk may be outdated.
            if self.routes is not self._stored:
                await self._store_routes()
            return answer.digest
        # A Marathon that has lost its state must not take down the apps that are still running.
        if answer.blank and self.routes:
            self.trouble = _NO_STATE_MESSAGE
            return answer.digest

        resolved = await self._resolve_routes(list(_decode_routes(answer.routes)), answer)
        self.latest = await _redirect_loopback_tasks(resolved)
        self._before_loopback, self.trouble = resolved, ""
        self._changed.set()
        await self._store_routes()

        if not self.latest.unresolved:
            return answer.digest
        await asyncio.sleep(1)
        # Return a made-up digest, so that Marathon answers at once and the agents' names are looked up again.
        return "unresolved"

    async def _resolve_routes(self, routes: list[IngressRoute], answer: _RoutesAnswer) -> MarathonRoutes:
        """Return the routes with only the tasks that should get traffic, and with IP addresses for their agents.

        A task whose agent's name cannot be resolved is left out, and reported as a problem of its app.
        """
        # Which tasks should get traffic also depends on which tasks get it now, so `select_upstreams` needs `in_use`.
        in_use = {upstream.task for route in self.routes for upstream in route.upstreams}
        agents = {upstream.host for route in routes for upstream in route.upstreams}
        names = [agent for agent in agents if not _is_plain_address(agent)]
        addresses = dict(zip(names, await asyncio.gather(*map(self._resolve_agent, names)), strict=True))

        local_tasks: dict[str, frozenset[str]] = {}
        from_marathon = MarathonRoutes(
            routes=[],
            problems=answer.problems,
            unresolved={},
            revisions=answer.revisions,
            local_tasks=local_tasks,
            notice=answer.notice,
        )
        for route in routes:
            upstreams = []
            for upstream in select_upstreams(route.upstreams, in_use):
                # A host that was not looked up is an IP address already.
                if upstream.host not in addresses:
                    upstreams.append(upstream)
                elif agent_addresses := addresses[upstream.host]:
                    upstreams.append(msgspec.structs.replace(upstream, host=agent_addresses.preferred))
                    if agent_addresses.loopback:
                        local_tasks[upstream.task] = agent_addresses.loopback
                else:
                    from_marathon.problems.setdefault(route.app, []).append(f"cannot resolve the agent {upstream.host}")
                    from_marathon.unresolved.setdefault(route_key(route.app, route.index), []).append(upstream)
            from_marathon.routes.append(msgspec.structs.replace(route, upstreams=tuple(upstreams)))
        return from_marathon

    async def _store_routes(self) -> None:
        # `work_dir` may have changed in the settings.
        self._file = Path(self._settings().work_dir) / self._file.name
        self._stored = self.routes
        try:
            await asyncio.to_thread(write_atomically, self._file, msgspec.json.encode(self.routes))
        except OSError as error:
            self.trouble = f"cannot write {self._file}: {error.strerror}"

    async def _resolve_agent(self, host: str) -> HostAddresses | None:
        """Return the IP addresses of an agent. If the lookup fails, return the last known addresses, or None."""
        own_address = self._settings().own_address
        try:
            async with self._lookups, asyncio.timeout(_LOOKUP_TIMEOUT_SECONDS):
                self._addresses[host] = await look_up_host(host, own_address if _is_plain_address(own_address) else "")
        except (OSError, ValueError) as error:
            log.warning("cannot resolve %r: %s", host, error)
        return self._addresses.get(host)


async def _redirect_loopback_tasks(resolved: MarathonRoutes) -> MarathonRoutes:
    """Return the routes with the loopback address filled in for each local task that listens at no other address."""
    if not resolved.local_tasks:
        return resolved

    listening = await asyncio.to_thread(listeners.listening_addresses)
    loopback_only = find_loopback_only(resolved.routes, resolved.local_tasks, listening)
    routes = [redirect_upstreams(route, loopback_only) for route in resolved.routes]
    ports = {upstream.port for route in routes for upstream in route.upstreams if upstream.task in resolved.local_tasks}
    closed_ports = ports - {port for _, port in listening}
    return resolved._replace(routes=routes, loopback_only=loopback_only, awaits_listener=bool(closed_ports))


def _decode_routes(raw_routes: list[msgspec.Raw]) -> Iterator[IngressRoute]:
    """Decode each route separately, and skip invalid ones, so that one bad route does not hide the others."""
    for raw in raw_routes:
        try:
            yield msgspec.json.decode(raw, type=IngressRoute)
        except msgspec.ValidationError as error:
            log.warning("ignoring a route: %s", error)


@functools.lru_cache(maxsize=2**15)
def _is_plain_address(host: str) -> bool:
    """Check whether `host` is an IP address that can go into HAProxy's configuration unchanged.

    An IPv6 address with a zone, such as `fe80::1%eth0`, is rejected, because the zone may be any text.
    """
    try:
        return "%" not in host and str(ipaddress.ip_address(host)) == host
    except ValueError:
        return False
