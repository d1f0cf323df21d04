"""Whether the ports of an app or a pod accept connections, as in `/v2/overview/ports` (docs/reference/api.md)."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Symptom

PATH = "/v2/overview/ports"
PORT_CLOSED = "port-closed"
"""The cause of the status `unserved` if nothing listens behind a VIP."""


class PortState(StrEnum):
    OPEN = "open"
    """An instance of the present configuration has accepted a connection. One is enough: the others may be standbys."""
    CLOSED = "closed"
    """All of them refuse connections."""
    PENDING = "pending"
    """Marathon is trying it; ask again."""
    UNKNOWN = "unknown"
    """Nothing runs, the port is not for TCP, or Marathon cannot reach it."""


class AppPort(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    index: int
    name: str = ""
    container_port: int = 0
    has_vip: bool = False
    state: str
    """A `PortState`."""
    symptom: Symptom | None = None
    """Describes a closed port, for a release that needs it."""


class PortList(msgspec.Struct, frozen=True):
    ports: tuple[AppPort, ...] = ()
