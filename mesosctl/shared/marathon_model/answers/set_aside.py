"""Stored items that a server cannot act on. It keeps them, works on without them, and lists them for operators."""

from __future__ import annotations

import msgspec

RESOURCE = "resource"
"""The kind of an item that says of which resource an agent has less than is in use or reserved."""


class SetAside(msgspec.Struct, frozen=True):
    kind: str
    """`volume`, `app`, `pod` …"""
    id: str
    reason: str


class SetAsideItems(msgspec.Struct, frozen=True):
    set_aside: tuple[SetAside, ...] = ()
