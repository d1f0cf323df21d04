"""The response of `/v2/overview/ports`, which reports whether the ports of an app or a pod accept connections.

Marathon finds that out by connecting to the instances. docs/reference/api.md describes the endpoint.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Symptom

PATH = "/v2/overview/ports"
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


class PortList(msgspec.Struct, frozen=True):
    ports: tuple[AppPort, ...] = ()
