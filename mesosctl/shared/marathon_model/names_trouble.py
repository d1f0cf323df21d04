"""What can be wrong with the names service of a host: the codes in its `status.json`, which the toolkit reads."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Any, NamedTuple

PROBE_NAME = "probe.l4lb.thisdcos.directory"
"""A VIP that HAProxy answers itself, so that VIPs can be tried without an app. It exists if any other does."""


class NamesTrouble(StrEnum):
    ROUTE = "route"
    RESOLVER = "resolver"
    VIPS = "vips"
    BRIDGE = "bridge"
    """Docker's default bridge has containers, but the host has no route to them."""
    FIREWALL = "firewall"
    CONTAINER_VIPS = "container-vips"
    RESOLV_CONF = "resolv-conf"
    SYSTEMD_RESOLVED = "systemd-resolved"
    """systemd-resolved is running, but our domains cannot be registered with it."""
    UPDATE = "update"
    FILES = "files"
    DISK = "disk"
    MARATHON = "marathon"
    """It gets no current names from Marathon, and serves the last ones."""
    UNRESOLVED_HOST = "unresolved-host"
    TASKS = "tasks"
    """HAProxy cannot connect to healthy tasks of a VIP."""
    UNSPECIFIED = "unspecified"
    """Releases before 0.4 have no codes."""


class NamesFinding(NamedTuple):
    code: str
    """A `NamesTrouble`, perhaps of a later release."""
    message: str


def findings_of(status: Mapping[str, Any]) -> tuple[NamesFinding, ...]:
    """The gravest first. Releases before 0.4 report only that one."""
    if "findings" in status:
        return tuple(NamesFinding(finding["code"], finding["message"]) for finding in status["findings"])
    code = status.get("trouble_code") or NamesTrouble.UNSPECIFIED
    return (NamesFinding(str(code), status["trouble"]),) if status["trouble"] else ()


def may_lack_marathon(code: str) -> bool:
    """Whether a trouble may end by itself once Marathon answers."""
    return code in (NamesTrouble.MARATHON, NamesTrouble.UNSPECIFIED)
