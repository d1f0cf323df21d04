"""Makes this master the leader: it is elected, takes over the registry, and only then answers for the cluster.

Until then requests go to the leader (307), or get 503 while there is none. Agents and schedulers that come while it
reads the registry wait for that, because they would back off after a refusal. A master that led and is deposed, or
cannot know any more that it leads, stops at once: its service starts it again as a candidate like any other.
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
from mesosctl.runtime.addresses import address_text
from mesosctl.runtime.coordination.detection import endpoint
from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.coordination.registry import DeposedError, Storage
from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.routing import route_path
from mesosctl.runtime.master.core import Master
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.stored_data import UNKNOWN_FORMAT_STATUS, UnknownFormatError
from mesosctl.runtime.tls_choice import scheme_of

log = logging.getLogger(__name__)

_LOCAL = ("/health", "/version", "/flags", "/metrics/", "/files/", "/logging/", "/system/routes")
"""The paths that every master answers itself, with or without the prefix."""
_REDIRECT = ("/redirect", "/master/redirect")
_AWAIT_RECOVERY = (agent_protocol.PATH, "/api/v1/scheduler")


def abort(reason: str, status: int = 1) -> NoReturn:
    """Stop at once, without sending anything more."""
    log.critical("Stopping: %s", reason)
    logging.shutdown()
    os._exit(status)


class Leadership:
    def __init__(self, master: Master, election: Election | None, *, is_mixed: bool = False) -> None:
        """`election`: None if this is the only master. `is_mixed`: only some masters may have TLS, or plain HTTP."""
        self._master = master
        self._election = election
        self._is_mixed = is_mixed
        self._ready = asyncio.Event()

    @property
    def is_ready(self) -> bool:
        """Whether this master leads, and answers for the cluster."""
        return self._ready.is_set()

    async def run(self, storage: Storage) -> None:
        """Wait to be elected, take over the registry, and lead. Never returns."""
        await self._elected()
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
            await self._hold()
        finally:
            self._ready.clear()

    async def _hold(self) -> None:
        while self._election is not None:
            self.guard()
            await self._election.changed.wait()
            self._election.changed.clear()
        await asyncio.get_running_loop().create_future()

    def guard(self) -> None:
        """Stop this master if it may not be the leader any more. Called before any message is sent."""
        if self.is_ready and self._election is not None:
            if not self._election.valid:
                abort("Lost the session with ZooKeeper, and with it leadership")
            if not self._election.leads:
                abort("Lost leadership")

    def middleware(self) -> Middleware:
        """Return a middleware that redirects requests to the leader while this master does not lead."""

        @web.middleware
        async def gate(request: web.Request, handler: Handler) -> web.StreamResponse:
            path = route_path(request)
            if self._leads and path.removeprefix("/master") in _AWAIT_RECOVERY:
                await self._ready.wait()  # at most registry_fetch_timeout
            self.guard()
            if self.is_ready or path.removeprefix("/master").startswith(_LOCAL):
                return await handler(request)
            if path in _REDIRECT:
                return await self._redirect("", secure=request.secure)
            if self._leads:
                raise Refusal(503, "Master has not finished recovery")
            return await self._redirect(request.path_qs, secure=request.secure)

        return gate

    @property
    def _leads(self) -> bool:
        return self._election is None or self._election.leads

    async def _redirect(self, path: str, *, secure: bool) -> web.Response:
        own = self._master.state.options.info
        leader = self._election.leader if self._election else own
        if leader is None:
            raise Refusal(503, "No leader elected")
        if not self._leads and endpoint(leader) == endpoint(own):
            raise Refusal(503, "No leader elected")  # a previous run of this master, whose session has not expired yet
        host = leader.hostname or endpoint(leader).rpartition(":")[0].strip("[]")
        scheme = ""
        if self._is_mixed:
            ip, _, port = endpoint(leader).rpartition(":")
            with suppress(OSError):
                scheme = f"{await scheme_of(ip.strip('[]'), int(port), secure=secure)}:"
        return empty_response(307, {hdrs.LOCATION: f"{scheme}//{address_text(host, leader.port)}{path}"})

    async def _elected(self) -> None:
        election = self._election
        while election is not None and not election.leads:
            await election.changed.wait()
            election.changed.clear()
            if election.leads:
                log.info("Elected")
            else:
                log.info("The leader is %s", endpoint(election.leader) if election.leader else "not known")
