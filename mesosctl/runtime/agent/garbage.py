"""The interface between the agent's garbage collector and the parts of the agent that keep files.

Each such part is an `Owner`. It describes what it could do without as `Garbage`, and `collector.py` decides what to
delete when a disk fills up.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from enum import IntEnum, auto
from pathlib import Path
from typing import Protocol

from mesosctl.shared.disk_space import Amount


class Kind(IntEnum):
    """The kinds of garbage, ordered from the cheapest to lose to the most valuable."""

    CACHED_FILE = auto()
    CONTAINER = auto()
    IMAGE = auto()
    OLD_SANDBOX = auto()
    RECENT_SANDBOX = auto()
    """A sandbox whose logs may explain why a task has just failed."""
    CONTAINER_WITH_DATA = auto()
    """A finished Docker container whose anonymous volumes are not empty."""
    TRASH = auto()
    """The data of a destroyed persistent volume, which is kept for a while."""
    WAITING_DATA = auto()
    """An entry of the trash that an operator is restoring. It waits until its app has a new volume to take the data."""


@dataclass(frozen=True)
class Garbage:
    """One item that the collector could delete."""

    kind: Kind
    name: str
    """Identifies the item among those of its kind."""
    places: tuple[Path, ...]
    """A directory on each file system where the item takes up space."""
    remove: Callable[[], Awaitable[None]] | None
    """Deletes the item, unless it is needed again by then. Raises OSError.

    None means that the owner cannot tell yet whether the item is needed.
    """
    measure: Callable[[], Amount] = Amount
    """Returns the item's size, and is called in a thread. Raises OSError.

    The default returns an empty `Amount`. Only `RECENT_SANDBOX` and later kinds need a real size.
    """
    needs_full_disk: bool = False
    """Delete the item only if the disk is full, not merely short of space. Ignored for kinds before `RECENT_SANDBOX`.
    """


class Owner(Protocol):
    async def list_places(self) -> Iterable[Path]:
        """Return the directories whose file systems the collector must watch. This is called often."""

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        """Return the items of one kind that could be deleted, in the order in which to delete them. Raises OSError."""
