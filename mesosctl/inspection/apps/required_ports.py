"""Decides which ports of an app must accept connections before its release (deployment) counts as successful.

Three kinds of ports are required: ports that were open before the release, ports that have a virtual IP (VIP), and the
port that the user has passed to `app run --port`. A command that deploys an app keeps waiting while a required port is
closed.

Marathon tests the ports, so the machine that runs the command needs no connection to the agents. But the command itself
remembers which ports were open before the release, because Marathon would forget that if its leader changed.

Only mesosctl's own Marathon reports the state of ports, from version 0.5 on. With any other Marathon, no port is
required.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.state import AppState
from mesosctl.shared.marathon_model.answers.ports import AppPort, PortState, find_successor_port
from mesosctl.support.polling import wait_until
from mesosctl.transport import TransportError

_PROBE_SECONDS = 3.0
"""How long to wait until Marathon has tested each port once. This is longer than the timeout of one test."""
_UNKNOWN_PORT = AppPort(index=0, state=PortState.PENDING)
"""A placeholder for ports whose state Marathon has not reported yet."""


class RequiredPorts:
    """Remembers the ports of some apps before a release, and afterwards lists the required ports that are closed."""

    def __init__(self, marathon: MarathonClient) -> None:
        self._marathon = marathon
        self._before: dict[str, Sequence[AppPort]] = {}
        """The ports of each app before the release, by app id."""
        self._latest: dict[str, tuple[AppState, Sequence[AppPort]]] = {}
        """The ports that Marathon reported last, with the app's state at that time, by app id."""
        self._required_by_user: set[tuple[str, int]] = set()
        """The ports that the user has required, as pairs of app id and container port."""

    def require_port(self, id: str, container_port: int) -> None:
        """Require a port of the app `id`, because the user has said that the app's container listens on it."""
        self._required_by_user.add((id, container_port))

    def record_open_ports(self, ids: Collection[str]) -> None:
        """Record which ports of these apps and pods are open. Call this before the release is sent."""

        def poll_ports() -> bool:
            for id in ids:
                if _is_pending(self._before.get(id, [_UNKNOWN_PORT])):
                    self._before[id] = self._marathon.ports(id)
            return not any(map(_is_pending, self._before.values()))

        wait_until(poll_ports, timeout=_PROBE_SECONDS, interval=0.05)

    def list_awaited_ports(self, app: AppState) -> list[AppPort]:
        """Return the app's required ports that are closed, or that Marathon has not tested yet.

        The list is empty until all instances of the app are running and healthy, because the command has to wait for
        that anyway.
        """
        if not (app.ready and app.addresses):
            return []

        try:
            ports = self._fetch_ports(app)
        except (TransportError, Unavailable):
            return [_UNKNOWN_PORT]

        before = self._before.get(app.id, ())
        previously_open = [find_successor_port(port, before, ports) for port in before if port.state == PortState.OPEN]
        demanded = [port for port in ports if (app.id, port.container_port) in self._required_by_user]
        required = (port for port in ports if port.has_vip or port in previously_open or port in demanded)
        return [port for port in required if port.state in (PortState.CLOSED, PortState.PENDING)]

    def has_closed_port(self, id: str) -> bool:
        """Return whether any port of an app, required or not, was closed when Marathon last reported its ports."""
        _, ports = self._latest.get(id, (None, ()))
        return any(port.state == PortState.CLOSED for port in ports)

    def has_only_unused_default_port(self, id: str) -> bool:
        """Return whether an app has only the port that Marathon assigns by default, and does not listen on it."""
        _, ports = self._latest.get(id, (None, ()))
        return [(port.name, port.state) for port in ports] == [("default", PortState.CLOSED)]

    def _fetch_ports(self, app: AppState) -> Sequence[AppPort]:
        """Return the app's ports, asking Marathon at most once for each poll of the waiting command.

        Each poll creates a new `AppState`, so the identity of `app` shows whether the stored ports are from this poll.
        """
        fetched_for, ports = self._latest.get(app.id, (None, ()))
        if fetched_for is not app:
            ports = self._marathon.ports(app.id)
            self._latest[app.id] = app, ports
        return ports


def _is_pending(ports: Sequence[AppPort]) -> bool:
    return any(port.state == PortState.PENDING for port in ports)
