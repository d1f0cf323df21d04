"""The ports that must accept connections after a release.

They are those that did before it, those with a VIP, and the one that `app run --port` names.

Marathon tries them, so a CI job needs no connection to the agents. The earlier state is kept here, where a change of
Marathon's leader cannot lose it. Apache's Marathon and our releases before 0.5 report no ports, and require none.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.state import AppState
from mesosctl.shared.marathon_model.answers.ports import AppPort, PortState
from mesosctl.support.polling import wait_until
from mesosctl.transport import TransportError

_PROBE_SECONDS = 3.0
"""Longer than Marathon waits for a connection."""
_UNHEARD = AppPort(index=0, state=PortState.PENDING)


class RequiredPorts:
    def __init__(self, marathon: MarathonClient) -> None:
        self._marathon = marathon
        self._before: dict[str, Sequence[AppPort]] = {}
        self._latest: dict[str, tuple[AppState, Sequence[AppPort]]] = {}
        self._demanded: set[tuple[str, int]] = set()

    def demand(self, id: str, container_port: int) -> None:
        """Require a port at which the user says that an app's container listens."""
        self._demanded.add((id, container_port))

    def note_open(self, ids: Collection[str]) -> None:
        """Remember which ports of these apps and pods are open. Call it before the release is sent."""

        def are_known() -> bool:
            for id in ids:
                if _is_pending(self._before.get(id, [_UNHEARD])):
                    self._before[id] = self._marathon.ports(id)
            return not any(map(_is_pending, self._before.values()))

        wait_until(are_known, timeout=_PROBE_SECONDS, interval=0.05)

    def awaited(self, app: AppState) -> list[AppPort]:
        """The required ports that are closed, or not yet tried. Until an app is ready, its health checks judge it."""
        if not (app.ready and app.addresses):
            return []
        try:
            ports = self._ports(app)
        except (TransportError, Unavailable):
            return [_UNHEARD]
        before = self._before.get(app.id, ())
        kept = [_successor(port, before, ports) for port in before if port.state == PortState.OPEN]
        demanded = [port for port in ports if (app.id, port.container_port) in self._demanded]
        required = (port for port in ports if port.has_vip or port in kept or port in demanded)
        return [port for port in required if port.state in (PortState.CLOSED, PortState.PENDING)]

    def has_only_unused(self, id: str) -> bool:
        """Whether an app has just the port that Marathon gives to every app, and does not listen there."""
        _, ports = self._latest.get(id, (None, ()))
        return [(port.name, port.state) for port in ports] == [("default", PortState.CLOSED)]

    def _ports(self, app: AppState) -> Sequence[AppPort]:
        """Marathon is asked once for each snapshot."""
        if app.id not in self._latest or self._latest[app.id][0] is not app:
            self._latest[app.id] = app, self._marathon.ports(app.id)
        return self._latest[app.id][1]


def _is_pending(ports: Sequence[AppPort]) -> bool:
    return any(port.state == PortState.PENDING for port in ports)


def _successor(old: AppPort, before: Sequence[AppPort], after: Sequence[AppPort]) -> AppPort | None:
    """The port that takes the place of an old one, or None if the release has removed it."""
    same_name = [port for port in after if old.name and port.name == old.name]
    same_number = [port for port in after if old.container_port and port.container_port == old.container_port]
    # Once a port is gone, the indexes of the others may have shifted.
    same_place = [after[old.index]] if len(after) >= len(before) else []
    return next(iter(same_name or same_number or same_place), None)
