"""The health URL, which tells an outer load balancer whether to send requests to this ingress host.

HAProxy answers it from a map with one entry, so the answer outlasts reloads and restarts of the controller. The URL
needs no port of its own, and hides nothing, because it only gets requests that no app has claimed.
"""

from __future__ import annotations

import asyncio
import logging
import math
import random
import time
from collections.abc import Callable, Collection, Sequence
from enum import StrEnum
from pathlib import Path

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.runtime.balancing.haproxy import Haproxy
from mesosctl.runtime.ingress.plan import ProxyPlan
from mesosctl.runtime.ingress.reachability import TaskAddress, TaskContact, find_contact_error

log = logging.getLogger(__name__)

HEALTH_PATH = "/_mesosctl/health"
NOTICE_SECONDS = 15.0
"""How long the URL fails before the ports close."""
_IN_USE_SECONDS = 60
"""If nobody has requested the URL for this long, a stop needs no notice."""
_POLL_SECONDS = 1.0
_FAILURES_IN_A_ROW = 3
_SAMPLE_SIZE = 16
"""How many tasks are tried at once while Marathon does not answer."""
_MAP_FILE = "health.map"


class Health(StrEnum):
    OK = "ok"
    STOPPING = "stopping"
    CUT_OFF = "cut-off"


def render_health_backend(run_dir: str) -> str:
    """Return the backend `_health`. Its stick table records whether the URL has been requested lately."""
    state = f"str(state),map({run_dir}/{_MAP_FILE})"
    answer = f'content-type text/plain lf-string "%[{state}]\\n" hdr cache-control no-store'
    return f"""\
backend _health
  stick-table type integer size 1 expire {_IN_USE_SECONDS}s store http_req_cnt
  http-request track-sc0 int(1)
  http-request set-log-level silent
  http-request return status 200 {answer} if {{ {state} -m str {Health.OK} }}
  http-request return status 503 {answer}"""


async def has_lost_tasks(backends: Sequence[ProxyBackend], own_address: str) -> bool:
    """Connect to some tasks, and return whether this host is cut off from them.

    A host that reaches only its own tasks is cut off, unless they serve every app. It may then be the last host left.
    """
    # Some servers, such as MySQL, block a client that keeps connecting without saying anything.
    testable = (backend for backend in backends if backend.route.checked or backend.route.mode == "http")
    tasks_by_route = [tasks for backend in testable if (tasks := set(filter(None, backend.slots)))]
    all_tasks = set().union(*tasks_by_route)
    remote = {(host, port) for host, port in all_tasks if host != own_address and not host.startswith("127.")}

    if await _reaches_any(remote or all_tasks):
        return False
    return not all(await asyncio.gather(*(_reaches_any(tasks - remote) for tasks in tasks_by_route)))


async def _reaches_any(tasks: Collection[TaskAddress]) -> bool:
    sample = random.sample(list(tasks), min(len(tasks), _SAMPLE_SIZE))
    return None in await asyncio.gather(*(find_contact_error(TaskContact(address)) for address in sample))


class HealthUrl:
    """Decides what the health URL answers. Create it before HAProxy reads a configuration."""

    def __init__(
        self, run_dir: str, haproxy: Haproxy, feed: MarathonFollower, get_plan: Callable[[], ProxyPlan | None]
    ) -> None:
        self._file = Path(run_dir, _MAP_FILE)
        self._name_in_haproxy = f"{run_dir}/{_MAP_FILE}"
        self._haproxy = haproxy
        self._feed = feed
        self._get_plan = get_plan
        self._requested_at = -math.inf

        was_cut_off = self._file.exists() and Health.CUT_OFF in self._file.read_text()
        self._failures = _FAILURES_IN_A_ROW if was_cut_off else 0
        self._set_health(Health.CUT_OFF if was_cut_off else Health.OK)

    async def watch(self) -> None:
        while True:
            await self.update()
            await asyncio.sleep(_POLL_SECONDS)

    async def update(self) -> None:
        """Find out whether this host is cut off, and pass the result on to HAProxy."""
        if not (plan := self._get_plan()):
            return

        is_cut_off = not self._feed.has_contact and await has_lost_tasks(plan.backends, plan.settings.own_address)
        self._failures = self._failures + 1 if is_cut_off else 0
        observed = Health.CUT_OFF if self._failures >= _FAILURES_IN_A_ROW else Health.OK
        if self._health not in (observed, Health.STOPPING):
            log.warning("the health URL now answers: %s", observed)
            self._set_health(observed)
        await self._synchronize()

    async def announce_stop(self) -> float:
        """Make the URL fail, and return how many seconds a load balancer gets to notice that."""
        self._set_health(Health.STOPPING)
        await self._synchronize()
        if time.monotonic() - self._requested_at > _IN_USE_SECONDS:
            return 0
        log.info("the health URL fails now, and the ports will close in %g seconds", NOTICE_SECONDS)
        return NOTICE_SECONDS

    def _set_health(self, health: Health) -> None:
        self._health = health
        try:
            write_atomically(self._file, f"state {health}\n".encode())
        except OSError as error:
            log.error("cannot store the answer of the health URL for HAProxy's next reload: %s", error)

    async def _synchronize(self) -> None:
        """Send HAProxy the answer, and note whether it was requested, because a reload empties the stick table."""
        commands = f"set map {self._name_in_haproxy} state {self._health}; show table _health; clear table _health"
        if "key=" in await self._haproxy.ask(commands):
            self._requested_at = time.monotonic()
