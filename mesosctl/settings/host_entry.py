"""A host in one word, `[NAME=][USER@]ADDRESS[:PORT]`: an argument of `init`, or an entry in a list of hosts."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from mesosctl.settings import formats as form
from mesosctl.settings.kinds import ScalarKind, Text, Wrong

SYNTAX = "[NAME=][USER@]ADDRESS[:PORT]"
_ENTRY = (
    r"(?:(?P<name>[^=]*)=)?(?:(?P<user>.+)@)?"
    r"(?P<address>\[[^\]]+\]|[^:@]+|[0-9a-fA-F:]*:[0-9a-fA-F:]*:[^@]*?)(?::(?P<port>[0-9]{1,5}))?"
)


class HostEntry(NamedTuple):
    """The parts that are not given are None."""

    address: str
    name: str | None = None
    user: str | None = None
    port: int | None = None

    @property
    def has_ip_address(self) -> bool:
        return ":" in self.address or bool(re.fullmatch(r"[0-9.]+", self.address))


def parse(text: str) -> HostEntry:
    """Raises Wrong."""
    match = re.fullmatch(_ENTRY, text)
    if not match or not 1 <= int(match["port"] or 22) <= 65535:
        raise Wrong
    return HostEntry(
        address=_part(form.ADDRESS, match["address"]),
        name=_part(form.HOST_NAME, match["name"]) if match["name"] else None,
        user=_user(match["user"]) if match["user"] else None,
        port=int(match["port"]) if match["port"] else None,
    )


def text(entry: HostEntry) -> str:
    """The opposite of `parse`."""
    name = f"{entry.name}=" if entry.name else ""
    user = f"{entry.user}@" if entry.user else ""
    if not entry.port:
        return f"{name}{user}{entry.address}"
    address = f"[{entry.address}]" if ":" in entry.address else entry.address
    return f"{name}{user}{address}:{entry.port}"


def _user(text: str) -> str:
    if ":" in text:
        raise Wrong("a password does not belong in the address of a host", expected="ssh.password, or --ask-password")
    return _part(form.LOGIN, text)


def _part(kind: Text, text: str) -> str:
    try:
        value: str = kind.parse(text)
    except Wrong as wrong:
        raise Wrong(wrong.message or f"`{text}` is not {kind.expected}", wrong.suggestion) from None
    return value


class HostEntryKind(ScalarKind):
    expected = f"a host as {SYNTAX}"

    def parse(self, text: str) -> HostEntry:
        return parse(text)

    def schema(self) -> dict[str, Any]:
        return {"type": "string", "pattern": r"^\S+$"}
