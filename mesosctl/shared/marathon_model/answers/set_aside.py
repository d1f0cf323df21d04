"""The response in which Marathon or an agent lists the stored items that it has "set aside".

A server sets an item aside, such as an app or a volume, if it cannot act on it. It keeps the item, carries on without
it, and lists it so that an operator can resolve the problem.
"""

from __future__ import annotations

import msgspec

RESOURCE = "resource"
"""The `kind` of an item that reports a shortage: an agent has less of a resource than is in use or reserved."""
FOLDER_MISSING = "its folder is missing"
"""The beginning of the `reason` of a volume that has lost its data."""


class SetAside(msgspec.Struct, frozen=True):
    kind: str
    """`volume`, `app`, `pod` …"""
    id: str
    reason: str


class SetAsideItems(msgspec.Struct, frozen=True):
    set_aside: tuple[SetAside, ...] = ()
