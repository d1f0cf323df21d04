"""What the parts of an agent tell its collector about the things that they can do without."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from enum import IntEnum, auto
from pathlib import Path
from typing import Protocol

from mesosctl.shared.disk_space import Amount


class Kind(IntEnum):
    """The cheapest to lose comes first."""

    CACHED_FILE = auto()
    CONTAINER = auto()
    IMAGE = auto()
    OLD_SANDBOX = auto()
    RECENT_SANDBOX = auto()
    """Its logs say why a task has just failed."""
    CONTAINER_WITH_DATA = auto()
    """Its anonymous volumes are not empty."""
    TRASH = auto()
    WAITING_DATA = auto()
    """An entry of the trash that is being restored, and waits for its app."""


@dataclass(frozen=True)
class Garbage:
    kind: Kind
    name: str
    """Identifies it among those of its kind."""
    places: tuple[Path, ...]
    """A directory on each file system where it takes up space."""
    remove: Callable[[], Awaitable[None]] | None
    """Does nothing if it is needed again by then. Raises OSError. None: nobody can say now whether it is needed."""
    measure: Callable[[], Amount] = Amount
    """Needed from `RECENT_SANDBOX` on. It is called in a thread. Raises OSError."""
    needs_full_disk: bool = False
    """It stays on a disk that is merely short. Only heeded from `RECENT_SANDBOX` on."""


class Owner(Protocol):
    async def places(self) -> Iterable[Path]:
        """Return the directories whose file systems the collector must watch. It asks often."""

    async def garbage(self, kind: Kind) -> list[Garbage]:
        """Return what could be removed of a kind, in the order in which it should go. Raises OSError."""
