"""Tells Marathon when this host has dropped a leaving task, and when the task's open requests have ended."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Collection
from typing import NamedTuple

import aiohttp
import msgspec

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.runtime.balancing.haproxy import Haproxy, HaproxyError
from mesosctl.runtime.balancing.open_requests import RequestWatch, update_watches
from mesosctl.shared.marathon_model.answers.balancers import BalancerKind, Confirmation, StopNotice

log = logging.getLogger(__name__)

_PAUSE_SECONDS = 0.2
_LONGEST_PAUSE_SECONDS = 2.0
_RETRY_SECONDS = 1.0


class BalancerIdentity(NamedTuple):
    """How Marathon knows this balancer. `Confirmation` describes the fields."""

    host: str
    address: str
    port: int
    peers: tuple[str, ...]


class Confirmer:
    """Sends a `Confirmation` whenever its content changes. It does no work while no task is leaving.

    If `identify` returns None, nothing is confirmed, and Marathon uses a fixed delay instead.
    """

    def __init__(
        self,
        kind: BalancerKind,
        follower: MarathonFollower,
        haproxy: Haproxy,
        identify: Callable[[], BalancerIdentity | None],
    ) -> None:
        self._kind = kind
        self._follower = follower
        self._haproxy = haproxy
        self._identify = identify
        follower.get_own_host = lambda: identity.host if (identity := identify()) else None

        self._notice: StopNotice | None = None
        self._backends: Collection[ProxyBackend] = ()
        self._changed = asyncio.Event()
        self._watches: dict[tuple[str, int], RequestWatch] = {}
        """The leaving tasks, by epoch and serial number."""
        self._sent: Confirmation | None = None
        self._is_failing = False

    def note_applied(self, notice: StopNotice | None, backends: Collection[ProxyBackend]) -> None:
        """Note that this host now serves the routes that came with `notice`."""
        self._notice, self._backends = notice, backends
        self._changed.set()

    async def run(self) -> None:
        """Confirm each applied notice, and keep examining HAProxy for as long as a leaving task is busy."""
        while True:
            await self._changed.wait()
            self._changed.clear()
            if not (notice := self._notice) or not (identity := self._identify()):
                continue

            began = time.monotonic()
            busy = await self._find_busy_tasks(notice)
            # Listing many thousands of sessions is slow, and must leave the CPU to HAProxy.
            pause = min(max(_PAUSE_SECONDS, 4 * (time.monotonic() - began)), _LONGEST_PAUSE_SECONDS)

            confirmation = Confirmation(**identity._asdict(), epoch=notice.epoch, serial=notice.serial, busy=busy)
            if confirmation != self._sent:
                await self._send(confirmation)
            if busy or confirmation != self._sent:
                self._changed.set()
                await asyncio.sleep(pause if confirmation == self._sent else _RETRY_SECONDS)

    async def _find_busy_tasks(self, notice: StopNotice) -> frozenset[int]:
        now = time.monotonic()
        tasks = {(notice.epoch, task.serial): task for task in notice.tasks}
        self._watches = {key: self._watches.get(key) or RequestWatch(task, now) for key, task in tasks.items()}
        watches = [watch for watch in self._watches.values() if watch.is_busy]
        if not watches:
            return frozenset()

        routed = {slot for backend in self._backends for slot in backend.slots if slot}
        try:
            await update_watches(watches, self._haproxy, routed, now)
        except (HaproxyError, OSError):
            # HAProxy need not run on a host that has nothing to serve. Otherwise it is probably reloading.
            for watch in watches:
                watch.is_busy = bool(self._backends) and now < watch.deadline
        return frozenset(watch.task.serial for watch in watches if watch.is_busy)

    async def _send(self, confirmation: Confirmation) -> None:
        """Post the confirmation, and remember it if that succeeds. Only the first of consecutive failures is logged."""
        if not (connection := self._follower.connection):
            return
        knows_peers = self._sent and (self._sent.epoch, self._sent.peers) == (confirmation.epoch, confirmation.peers)
        body = msgspec.to_builtins(msgspec.structs.replace(confirmation, peers=()) if knows_peers else confirmation)

        url = f"{connection.url}/v2/{self._kind}/confirmations"
        try:
            async with connection.session.post(url, json=body, raise_for_status=True):
                self._sent, self._is_failing = confirmation, False
        except (aiohttp.ClientError, OSError) as error:
            if not self._is_failing:
                log.warning("cannot confirm to Marathon at %s: %s", connection.url, str(error) or "no answer in time")
            self._is_failing = True
