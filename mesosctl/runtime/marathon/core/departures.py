"""Delays the kill of a task until the balancers confirm that nobody uses it any more.

Each leaving task gets a serial number, which goes to the balancers with their routes. A balancer answers with the
highest number that it has applied, and with the tasks that still have open requests.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.balancers import Balancers
from mesosctl.runtime.marathon.core.effects import MarathonEffects
from mesosctl.runtime.marathon.core.grace_periods import has_own_grace_period
from mesosctl.runtime.marathon.core.routes import is_known_to_listen
from mesosctl.runtime.marathon.core.structs import Condition, Instance, Snapshot
from mesosctl.shared.marathon_model import App, RunSpec, parse_version
from mesosctl.shared.marathon_model.answers.balancers import (
    CONFIRM_SECONDS,
    BalancerKind,
    Confirmation,
    LeavingTask,
    StopNotice,
)
from mesosctl.shared.marathon_model.ingress import IngressFacts, IngressRoute, has_labels
from mesosctl.shared.marathon_model.names import list_valid_vips, ports_of
from mesosctl.shared.marathon_model.succession import list_routes

NOTICE_SECONDS = 2.0
"""The fixed delay that takes the place of a confirmation."""
DNS_CACHE_SECONDS = 1.25
"""How long clients may use an address after it has left DNS: the records' TTL, and a moment for a last request."""
TAKEOVER_SECONDS = 7.0
"""How long the balancers may need to find a new leader."""
_CHECK_SECONDS = 0.125
_PROBE_INTERVAL_SECONDS = 2.0


@dataclass(slots=True, kw_only=True)
class _Departure:
    """A leaving task, and what its kill waits for. The times are on the monotonic clock."""

    task: LeavingTask
    kinds: list[BalancerKind]
    earliest: float
    deadline: float
    awaits_requests: bool
    kill: Callable[[], None]


class _Progress(NamedTuple):
    """The confirmations of all awaited balancers of one kind."""

    serial: float
    busy: set[int]


class ServingTask(NamedTuple):
    """The times of day at which a current task began to run, and passed its health checks."""

    running_since: float
    ready_since: float


class Departures:
    """The tasks that have left the routes and wait for their kill."""

    def __init__(
        self, clock: Clock, effects: MarathonEffects, get_ingress_settings: Callable[[], IngressFacts | None]
    ) -> None:
        self._clock = clock
        self._get_ingress_settings = get_ingress_settings
        self.balancers = {kind: Balancers(kind, clock, effects) for kind in BalancerKind}
        self._by_task: dict[str, _Departure] = {}
        self._serial = 0
        self._last_serial_by_app: dict[str, int] = {}
        self._notice = StopNotice(epoch=repr(clock.now()), serial=0)
        self._takeover_ends = -math.inf
        self._assumed_current_at = clock.now()
        """A balancer that this leader has never heard from is assumed to know the tasks from before this time."""
        self._check_timer: Timer | None = None
        self._probe_timer: Timer | None = None

    def __contains__(self, task_id: str) -> bool:
        return task_id in self._by_task

    @property
    def notice(self) -> StopNotice:
        """The notice for the balancers. It changes only when a task is added, so that a kill wakes no balancer."""
        if self._notice.serial != self._serial:
            tasks = tuple(departure.task for departure in self._by_task.values())
            self._notice = StopNotice(self._notice.epoch, self._serial, tasks)
        return self._notice

    def take_over(self, snapshot: Snapshot) -> None:
        """Allow for balancers that followed the previous leader, and have not found this one yet."""
        if snapshot.instances:
            self._takeover_ends = self._clock.monotonic() + TAKEOVER_SECONDS
        for deployment in snapshot.deployments:
            self._assumed_current_at = min(self._assumed_current_at, parse_version(deployment.version))

    def note_poll(self, kind: BalancerKind, host: str | None) -> None:
        self.balancers[kind].note_poll(host, self._serial)

    def receive(self, kind: BalancerKind, confirmation: Confirmation) -> None:
        """Record a confirmation, unless it answers another leader's notice."""
        if confirmation.epoch == self._notice.epoch and confirmation.serial <= self._serial:
            self.balancers[kind].receive(confirmation)

    def begin(self, instance: Instance, kill: Callable[[], None], *, is_unhealthy: bool) -> bool:
        """Call `kill` once nobody uses the instance. Return False, and do nothing, if no balancer can be using it."""
        app, now = instance.app, self._clock.monotonic()
        kinds = self._list_kinds_in_use(app) if instance.condition is Condition.RUNNING else []
        if not kinds:
            return False

        # An app with its own grace period finishes its requests after SIGTERM, in the time that its author has chosen.
        # The requests of an unhealthy task may never end.
        awaits_requests = not is_unhealthy and not has_own_grace_period(app)
        earliest = now if awaits_requests and self._can_all_confirm(app, kinds) else now + NOTICE_SECONDS
        if BalancerKind.NAMES in kinds:
            earliest = max(earliest, now + DNS_CACHE_SECONDS)
        if not all(self.balancers[kind].are_present for kind in kinds):
            earliest = max(now + NOTICE_SECONDS, self._takeover_ends)

        self._serial += 1
        self._last_serial_by_app[app.id] = self._serial
        self._by_task[instance.task_id] = _Departure(
            task=LeavingTask(self._serial, _list_ports(instance), _speaks_http(app)),
            kinds=kinds,
            earliest=earliest,
            deadline=now + CONFIRM_SECONDS,
            awaits_requests=awaits_requests,
            kill=kill,
        )
        self._check_timer = self._check_timer or self._clock.after(_CHECK_SECONDS, self._kill_unused_tasks)
        if self._probe_timer is None:
            self._probe_lagging_hosts()
        return True

    def cancel(self, task_id: str) -> None:
        self._by_task.pop(task_id, None)

    def forget_app(self, app_id: str) -> None:
        self._last_serial_by_app.pop(app_id, None)

    def find_stale_hosts(self, app: RunSpec, serving: Sequence[ServingTask]) -> Iterator[tuple[BalancerKind, str]]:
        """Yield the live hosts whose balancer routes to old tasks of the app, and to none of those in `serving`."""
        serial = self._last_serial_by_app.get(app.id)
        if serial is None or not serving:
            return
        running_since = min(task.running_since for task in serving)
        ready_since = min(task.ready_since for task in serving)

        for kind in self._list_kinds_with_clients(app):
            for balancer in self.balancers[kind].list_stuck(serial):
                # This leader does not know when a task became ready under its predecessor.
                if balancer.current_at is None:
                    knows_a_task = running_since < self._assumed_current_at
                else:
                    knows_a_task = ready_since < balancer.current_at
                if not knows_a_task:
                    yield kind, balancer.host

    def _kill_unused_tasks(self) -> None:
        """Kill the tasks that are confirmed or overdue.

        This runs on a timer, and not for each confirmation, because hundreds of hosts confirm at the same moment.
        """
        now = self._clock.monotonic()
        progress = {kind: _summarize(balancers) for kind, balancers in self.balancers.items()}
        overdue_serials: dict[BalancerKind, int] = {}

        for task_id, departure in list(self._by_task.items()):
            serial = departure.task.serial
            routing = [kind for kind in departure.kinds if progress[kind].serial < serial]
            is_busy = departure.awaits_requests and any(serial in progress[kind].busy for kind in departure.kinds)
            if BalancerKind.NAMES in routing:
                departure.earliest = max(departure.earliest, now + DNS_CACHE_SECONDS)

            if now >= departure.deadline:
                overdue_serials |= dict.fromkeys(departure.kinds, serial)
            elif routing or is_busy or now < departure.earliest:
                continue
            del self._by_task[task_id]
            departure.kill()

        for kind, serial in overdue_serials.items():
            self.balancers[kind].give_up_on(serial)
        self._check_timer = self._clock.after(_CHECK_SECONDS, self._kill_unused_tasks) if self._by_task else None

    def _probe_lagging_hosts(self) -> None:
        lagging = [balancers.probe_lagging_hosts(self._serial) for balancers in self.balancers.values()]
        self._probe_timer = None
        if self._by_task or any(lagging):
            self._probe_timer = self._clock.after(_PROBE_INTERVAL_SECONDS, self._probe_lagging_hosts)

    def _list_kinds_in_use(self, app: RunSpec) -> list[BalancerKind]:
        """Return the kinds of balancer that may lead clients to the app's tasks."""
        # A new leader does not know yet which balancers exist, so it believes the app's labels.
        is_taking_over = self._clock.monotonic() < self._takeover_ends
        expects_ingress = is_taking_over and isinstance(app, App) and has_labels(app)
        expects_names = is_taking_over and list_valid_vips(app)

        kinds = []
        if (expects_ingress or self.balancers[BalancerKind.INGRESS].are_present) and list_routes(app):
            kinds.append(BalancerKind.INGRESS)
        if (expects_names or self.balancers[BalancerKind.NAMES].are_present) and ports_of(app):
            kinds.append(BalancerKind.NAMES)
        return kinds

    def _list_kinds_with_clients(self, app: RunSpec) -> Iterator[BalancerKind]:
        """Yield the kinds of balancer that the app depends on. The port that every app gets by default is no reason."""
        own_routes = filter(self._is_own_route, list_routes(app))
        if isinstance(app, App) and any(is_known_to_listen(app, route) for route in own_routes):
            yield BalancerKind.INGRESS
        if list_valid_vips(app):
            yield BalancerKind.NAMES

    def _can_all_confirm(self, app: RunSpec, kinds: list[BalancerKind]) -> bool:
        has_foreign_balancer = not all(map(self._is_own_route, list_routes(app)))
        return not has_foreign_balancer and all(self.balancers[kind].can_all_confirm for kind in kinds)

    def _is_own_route(self, route: IngressRoute) -> bool:
        """Return False if the route's `HAPROXY_GROUP` selects another load balancer, such as marathon-lb."""
        if settings := self._get_ingress_settings():
            return settings.serves(route)
        return not route.groups or self.balancers[BalancerKind.INGRESS].are_present


def _summarize(balancers: Balancers) -> _Progress:
    awaited = balancers.list_awaited()
    return _Progress(
        serial=min((balancer.serial for balancer in awaited), default=math.inf),
        busy={serial for balancer in awaited for serial in balancer.busy},
    )


def _list_ports(instance: Instance) -> tuple[int, ...]:
    """Return the ports that balancers connect to: the host ports, or the container's where there is no host port."""
    host_ports = dict(enumerate(port for task in instance.tasks for port in task.ports))
    ports = (
        host_ports.get(index) or getattr(port, "containerPort", None)
        for index, port in enumerate(ports_of(instance.app))
    )
    return tuple(port for port in ports if port)


def _speaks_http(app: RunSpec) -> bool:
    if isinstance(app, App):
        return any("HTTP" in check.protocol for check in app.healthChecks)
    return any(container.healthCheck and container.healthCheck.http for container in app.containers)
