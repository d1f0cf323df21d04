"""Tracks which hosts run a balancer, and what each of them has confirmed.

Nothing is stored. Every balancer lists its peers, so a new leader also learns of the hosts that cannot reach it.
"""

from __future__ import annotations

import logging
import math
from dataclasses import dataclass

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.effects import MarathonEffects, Probe, Purpose
from mesosctl.runtime.marathon.core.host_sight import CONNECT_SECONDS
from mesosctl.shared.marathon_model.answers.balancers import MAX_BALANCERS, BalancerKind, Confirmation

log = logging.getLogger(__name__)

SILENT_SECONDS = 10.0
"""A balancer is silent after this time without a request. It normally polls every five seconds."""
_ASSUME_PRESENT_SECONDS = 300.0
"""The cluster counts as having a kind of balancer for this long after the last request from one."""


@dataclass(slots=True, kw_only=True)
class Balancer:
    """The ingress, or the service for DNS names and VIPs, on one host."""

    host: str
    address: str
    port: int | None = None
    seen_at: float
    """When it last sent a request or was first listed by a peer, on the monotonic clock."""
    current_at: float | None = None
    """The time of day at which its routes were last known to be up to date."""
    serial: int = -1
    """It has dropped the leaving tasks up to this number."""
    busy: frozenset[int] = frozenset()
    is_late: bool = False
    """Whether it has missed a deadline. No task waits for it again until it confirms something new."""
    is_live: bool | None = None
    """Whether the host accepted Marathon's last connection. It is tested only while a confirmation is due."""
    is_being_probed: bool = False


class Balancers:
    """All balancers of one kind."""

    def __init__(self, kind: BalancerKind, clock: Clock, effects: MarathonEffects) -> None:
        self._kind = kind
        self._clock = clock
        self._effects = effects
        self._by_host: dict[str, Balancer] = {}
        self._listed_hosts: frozenset[str] = frozenset()
        self._polled_at = self._polled_anonymously_at = -math.inf

    @property
    def are_present(self) -> bool:
        return self._clock.monotonic() - self._polled_at < _ASSUME_PRESENT_SECONDS

    @property
    def can_all_confirm(self) -> bool:
        return self._clock.monotonic() - self._polled_anonymously_at >= _ASSUME_PRESENT_SECONDS

    def note_poll(self, host: str | None, latest_serial: int) -> None:
        """Note a request for the routes. A balancer that cannot confirm does not say which host it is on."""
        self._polled_at = self._clock.monotonic()
        if host is None or (balancer := self._find_or_add(host)) is None:
            self._polled_anonymously_at = self._polled_at
            return
        balancer.seen_at = self._polled_at
        if balancer.serial == latest_serial:
            balancer.current_at = self._clock.now()

    def receive(self, confirmation: Confirmation) -> None:
        if confirmation.peers:
            self._listed_hosts = frozenset(confirmation.peers)
        for host in confirmation.peers:
            if peer := self._find_or_add(host):
                peer.port = peer.port or confirmation.port

        balancer = self._find_or_add(confirmation.host)
        if balancer is None or confirmation.serial < balancer.serial:
            return
        if confirmation.serial > balancer.serial:
            balancer.is_late, balancer.current_at = False, self._clock.now()
        balancer.address, balancer.port = confirmation.address, confirmation.port
        balancer.serial, balancer.busy = confirmation.serial, confirmation.busy
        balancer.seen_at, balancer.is_live = self._clock.monotonic(), None

    def list_awaited(self) -> list[Balancer]:
        """Return the balancers whose confirmation a leaving task must wait for."""
        return [balancer for balancer in self._list_members() if not balancer.is_late and not self._is_lost(balancer)]

    def list_stuck(self, serial: int) -> list[Balancer]:
        """Return the balancers on live hosts that have failed to drop the task with this number."""
        stuck = []
        for balancer in self._list_members():
            has_failed = balancer.is_live if self._is_silent(balancer) else balancer.is_late
            if has_failed and balancer.serial < serial:
                stuck.append(balancer)
        return stuck

    def is_late(self, host: str) -> bool:
        return host in self._by_host and self._by_host[host].is_late

    def give_up_on(self, serial: int) -> None:
        """Stop waiting for the balancers that have not dropped the task with this number by its deadline."""
        for balancer in self.list_awaited():
            if balancer.serial < serial or self._is_silent(balancer):
                log.warning("mesos-%s on %s has not confirmed in time that a task may stop", self._kind, balancer.host)
                balancer.is_late = True

    def probe_lagging_hosts(self, serial: int) -> bool:
        """Test whether the hosts that owe a confirmation are live. Return whether there are any."""
        lagging = [balancer for balancer in self._list_members() if balancer.serial < serial or balancer.busy]
        for balancer in lagging:
            if balancer.port and self._is_silent(balancer) and not balancer.is_being_probed:
                balancer.is_being_probed = True
                probe = Probe(
                    purpose=Purpose.BALANCER,
                    app_id=self._kind,
                    task_id=balancer.host,
                    number=0,
                    protocol="TCP",
                    host=balancer.address,
                    port=balancer.port,
                    timeout=CONNECT_SECONDS,
                )
                self._effects.probe(probe)
        return bool(lagging)

    def record_probe_result(self, host: str, *, is_live: bool) -> None:
        if balancer := self._by_host.get(host):
            balancer.is_live, balancer.is_being_probed = is_live, False

    def _list_members(self) -> list[Balancer]:
        """Return the balancers that are expected to confirm, and forget those that have left the cluster."""
        if not self.are_present:
            return []

        # During an upgrade or a rollback, a host that seems silent may be the one that polls anonymously.
        has_anonymous = self._clock.monotonic() - self._polled_anonymously_at < SILENT_SECONDS
        members = []
        for host, balancer in list(self._by_host.items()):
            if not self._is_silent(balancer):
                members.append(balancer)
            elif self._listed_hosts and host not in self._listed_hosts:
                del self._by_host[host]
            elif not has_anonymous:
                members.append(balancer)
        return members

    def _find_or_add(self, host: str) -> Balancer | None:
        if host not in self._by_host and len(self._by_host) < MAX_BALANCERS:
            self._by_host[host] = Balancer(host=host, address=host, seen_at=self._clock.monotonic())
        return self._by_host.get(host)

    def _is_silent(self, balancer: Balancer) -> bool:
        return self._clock.monotonic() - balancer.seen_at >= SILENT_SECONDS

    def _is_lost(self, balancer: Balancer) -> bool:
        return balancer.is_live is False and self._is_silent(balancer)
