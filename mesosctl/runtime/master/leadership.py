"""Takes a Mesos master from candidate to leader, and ensures that only the leader answers for the cluster.

The master waits to be elected in ZooKeeper. The elected master reads the registry, and starts to serve. A master that
is not elected redirects requests to the leader (307), or answers 503 if there is no leader.

While a new leader reads the registry, it keeps the requests of agents and schedulers waiting instead of refusing them.
A refused client would pause before its next try, which would delay the failover.

A leader exits at once if it is deposed, or can no longer be sure that it leads. The service manager, such as systemd,
then starts the master again as an ordinary candidate.
"""

from __future__ import annotations

import asyncio
import logging
import os
import time
from contextlib import suppress
from typing import NoReturn

import msgspec
from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware
from kazoo.exceptions import KazooException

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.coordination.detection import format_endpoint
from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.coordination.registry import DeposedError, Storage
from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.routing import route_path
from mesosctl.runtime.master.core import Master
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.stored_data import UNKNOWN_FORMAT_STATUS, UnknownFormatError
from mesosctl.runtime.tls_choice import choose_scheme

log = logging.getLogger(__name__)

_LOCAL_PATHS = ("/health", "/version", "/flags", "/metrics/", "/files/", "/logging/", "/system/routes")
"""The paths that every master answers itself, leader or not, with or without the prefix `/master`."""
_REDIRECT_PATHS = ("/redirect", "/master/redirect")
_PATHS_AWAITING_RECOVERY = (agent_protocol.PATH, "/api/v1/scheduler")
"""The paths that agents and schedulers request. These requests wait while a new leader reads the registry."""


def abort(reason: str, status: int = 1) -> NoReturn:
    """Log the reason and exit the process at once, without sending anything more."""
    log.critical("Stopping: %s", reason)
    logging.shutdown()
    os._exit(status)


class Leadership:
    """Follows the election for one master, and decides which HTTP requests that master may answer."""

    def __init__(self, master: Master, election: Election | None, *, is_mixed: bool = False) -> None:
        """Prepare to follow `election`, which is None if this is the only master.

        Set `is_mixed` if some masters may accept only TLS and others only plain HTTP, as while TLS is being turned on.
        Before each redirect, this master then tests whether the leader expects HTTP or HTTPS.
        """
        self._master = master
        self._election = election
        self._is_mixed = is_mixed
        self._ready = asyncio.Event()

    @property
    def is_ready(self) -> bool:
        """Whether this master leads, and answers for the cluster."""
        return self._ready.is_set()

    async def run(self, storage: Storage) -> None:
        """Wait to be elected, take over the registry, and lead.

        This never returns. The process exits if the registry cannot be read or the leadership is lost.
        """
        await self._wait_until_elected()

        try:
            async with asyncio.timeout(self._master.state.options.registry_fetch_timeout):
                began = time.monotonic()
                content = await storage.take_over()
                self._master.state.timings.fetch.add(time.monotonic() - began)
            self._master.recover(content)
        except UnknownFormatError as error:
            abort(str(error), UNKNOWN_FORMAT_STATUS)
        except TimeoutError:
            abort("Cannot recover the registry: reading it took longer than registry_fetch_timeout")
        except (DeposedError, OSError, ValueError, KazooException, msgspec.MsgspecError) as error:
            abort(f"Cannot recover the registry: {error!r}")

        self._master.start()
        self._ready.set()
        log.info("This master is now the leader")
        try:
            await self._watch_leadership()
        finally:
            self._ready.clear()

    async def _watch_leadership(self) -> None:
        """Exit the process as soon as the election shows that this master no longer leads. Never returns."""
        while self._election is not None:
            self.guard()
            await self._election.changed.wait()
            self._election.changed.clear()
        # A single master without an election cannot be deposed, so wait forever.
        await asyncio.get_running_loop().create_future()

    def guard(self) -> None:
        """Exit the process if this master has been leading but may have been deposed.

        Call this before sending anything.
        """
        if self.is_ready and self._election is not None:
            if not self._election.has_valid_lease:
                abort("Lost the session with ZooKeeper, and with it leadership")
            if not self._election.leads:
                abort("Lost leadership")

    def middleware(self) -> Middleware:
        """Return a middleware that redirects, delays or refuses requests until this master is ready to lead."""

        @web.middleware
        async def gate(request: web.Request, handler: Handler) -> web.StreamResponse:
            path = route_path(request)
            if self._leads and path.removeprefix("/master") in _PATHS_AWAITING_RECOVERY:
                # This takes at most `registry_fetch_timeout`.
                await self._ready.wait()

            self.guard()
            if self.is_ready or path.removeprefix("/master").startswith(_LOCAL_PATHS):
                return await handler(request)
            if path in _REDIRECT_PATHS:
                return await self._redirect_to_leader("", secure=request.secure)
            if self._leads:
                raise Refusal(503, "Master has not finished recovery")
            return await self._redirect_to_leader(request.path_qs, secure=request.secure)

        return gate

    @property
    def _leads(self) -> bool:
        return self._election is None or self._election.leads

    async def _redirect_to_leader(self, path: str, *, secure: bool) -> web.Response:
        """Return a redirect to `path` on the leader. Raises Refusal (503) if there is no leader.

        `secure` says whether the request arrived by HTTPS.
        """
        own_info = self._master.state.options.info
        leader = self._election.leader if self._election else own_info
        if leader is None:
            raise Refusal(503, "No leader elected")
        if not self._leads and format_endpoint(leader) == format_endpoint(own_info):
            # The supposed leader is a previous run of this master, whose ZooKeeper session has not expired yet.
            raise Refusal(503, "No leader elected")

        ip, _, port = format_endpoint(leader).rpartition(":")
        # An IPv6 address is in brackets.
        ip = ip.strip("[]")
        host = leader.hostname or ip

        # If the redirect has no scheme, the client keeps the scheme of its request.
        scheme = ""
        if self._is_mixed:
            with suppress(OSError):
                scheme = f"{await choose_scheme(ip, int(port), secure=secure)}:"
        return empty_response(307, {hdrs.LOCATION: f"{scheme}//{format_host_and_port(host, leader.port)}{path}"})

    async def _wait_until_elected(self) -> None:
        election = self._election
        while election is not None and not election.leads:
            await election.changed.wait()
            election.changed.clear()
            if election.leads:
                log.info("Elected")
            else:
                log.info("The leader is %s", format_endpoint(election.leader) if election.leader else "not known")
