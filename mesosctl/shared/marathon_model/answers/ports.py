"""The responses of `/v2/overview/ports` and `/v2/overview/listeners`. docs/reference/api.md describes both endpoints.

The first reports whether the ports of an app or a pod accept connections. Marathon finds that out by connecting to the
instances. The second reports all the ports on which one instance listens, as the instance's agent sees them.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Symptom

PATH = "/v2/overview/ports"
LISTENERS_PATH = "/v2/overview/listeners"
PORT_CLOSED = "port-closed"
"""The `cause` that an app's `Diagnosis` gives if nothing listens behind one of the app's virtual IPs (VIPs)."""


class PortState(StrEnum):
    OPEN = "open"
    """At least one instance of the app's latest definition has accepted a connection.

    The other instances may be standbys, which do not listen.
    """
    CLOSED = "closed"
    """All instances of the latest definition refuse connections."""
    PENDING = "pending"
    """Marathon is still trying to connect. The client should ask again."""
    UNKNOWN = "unknown"
    """No instance runs, the port is not a TCP port, or Marathon cannot reach it."""


class AppPort(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    index: int
    name: str = ""
    container_port: int = 0
    has_vip: bool = False
    state: str
    """A `PortState`."""
    symptom: Symptom | None = None
    """The details if the port is closed. A deployment that needs this port uses them to report why it failed."""


class Availability(StrEnum):
    """Whether an instance works. Surplus instances are stopped in this order."""

    DOWN = "down"
    """It does not run, or is unhealthy."""
    STARTING = "starting"
    """It has yet to pass a check or to open a required port."""
    UNKNOWN = "unknown"
    """Marathon waits for the first probe, as after an election."""
    READY = "ready"
    """It works, but its version has not proven stable."""
    AVAILABLE = "available"

    @property
    def is_working(self) -> bool:
        return self in (Availability.READY, Availability.AVAILABLE)


class InstanceAvailability(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    id: str
    """The id of the task, or of a pod's instance."""
    host: str = ""
    state: str
    """An `Availability`."""
    waits_for: str = ""
    """A `WaitsFor`."""
    symptom: Symptom | None = None
    """The details if a required port is closed."""
    may_be_standby: bool = False
    """Whether another instance of the same version listens on that port, and no drain has added this one."""


class PortList(msgspec.Struct, frozen=True):
    ports: tuple[AppPort, ...] = ()
    instances: tuple[InstanceAvailability, ...] | None = None
    """The launched instances, for `?instances=true`."""


class TaskListener(msgspec.Struct, frozen=True):
    """A TCP socket on which a task listens. In a container with its own network, this is the container's port."""

    address: str
    """The IP address to which the socket is bound, such as `0.0.0.0` or `127.0.0.1`."""
    port: int


class ListenerList(msgspec.Struct, frozen=True):
    listeners: tuple[TaskListener, ...] | None = None
    """None if the listeners are unknown, as with Apache Mesos."""


def find_successor_port(old: AppPort, before: Sequence[AppPort], after: Sequence[AppPort]) -> AppPort | None:
    """Return the port in `after` that corresponds to the port `old`, or None if the release has removed it.

    Ports are matched by name, then by container port, and then by position.
    """
    same_name = [port for port in after if old.name and port.name == old.name]
    same_number = [port for port in after if old.container_port and port.container_port == old.container_port]
    # Do not match by position if a port has been removed, because the other ports' positions may have shifted.
    same_position = [after[old.index]] if len(after) >= len(before) else []
    matches = same_name or same_number or same_position
    return matches[0] if matches else None
