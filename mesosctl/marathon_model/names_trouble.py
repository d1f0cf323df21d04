"""What can be wrong with the names service of a host: the codes in its `status.json`, which the toolkit reads."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum


class NamesTrouble(StrEnum):
    RESOLVER = "resolver"
    FIREWALL = "firewall"
    RESOLV_CONF = "resolv-conf"
    UPDATE = "update"
    FILES = "files"
    DISK = "disk"
    MARATHON = "marathon"
    """It gets no current names from Marathon, and serves the last ones."""
    UNRESOLVED_HOST = "unresolved-host"
    UNSPECIFIED = "unspecified"
    """Releases before 0.4 have no codes."""


def trouble_code(status: Mapping[str, object]) -> str:
    """A `NamesTrouble`, or "" if all is well."""
    if not status["trouble"]:
        return ""
    return str(status.get("trouble_code") or NamesTrouble.UNSPECIFIED)


def may_lack_marathon(code: str) -> bool:
    """Whether a trouble may end by itself once Marathon answers."""
    return code in (NamesTrouble.MARATHON, NamesTrouble.UNSPECIFIED)
