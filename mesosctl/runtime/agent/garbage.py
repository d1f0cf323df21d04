"""The interface between the agent's garbage collector and the parts of the agent that keep files.

Each such part, for example the download cache, is an `Owner`. An owner lists its items that could be deleted, as
`Garbage`. `collector.py` decides which of them to delete when a disk fills up.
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

    PARTIAL_PULL = auto()
    CACHED_FILE = auto()
    CONTAINER = auto()
    IMAGE = auto()
    OLD_SANDBOX = auto()
    RECENT_SANDBOX = auto()
    """A sandbox whose logs may explain why a task has just failed."""
    CONTAINER_WITH_DATA = auto()
    """A finished Docker container whose anonymous volumes are not empty."""
    TRASH = auto()
    """The data of a destroyed persistent volume. The agent keeps the data for a while, so that it can be restored."""
    WAITING_DATA = auto()
    """Trash that an operator has asked to restore. The data stays in the trash until its app gets a new volume."""


@dataclass(frozen=True)
class Garbage:
    """One item that the collector could delete."""

    kind: Kind
    name: str
    """Identifies the item among the items of the same kind."""
    directories: tuple[Path, ...]
    """A directory on each file system where the item takes up space."""
    remove: Callable[[], Awaitable[None]] | None
    """A function that deletes the item, unless the item is needed again by then. It raises OSError.

    None means that the owner cannot tell yet whether the item is needed.
    """
    measure: Callable[[], Amount] = Amount
    """Returns the item's size, and is called in a thread. Raises OSError.

    The default returns a size of zero. The collector uses the size only for `RECENT_SANDBOX` and more valuable kinds.
    """
    needs_full_disk: bool = False
    """Whether the item may be deleted only from a full disk, and not from a disk that is merely short of space.

    This is ignored for kinds that are cheaper than `RECENT_SANDBOX`.
    """


class Owner(Protocol):
    """A part of the agent that keeps files, and can tell the collector which of them could be deleted."""

    async def list_places(self) -> Iterable[Path]:
        """Return the directories whose file systems the collector must watch. This is called often."""

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        """Return the items of one kind that could be deleted, in the order in which to delete them. Raises OSError."""
