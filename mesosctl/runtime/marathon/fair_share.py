"""A queue and a pool that Marathon's apps and jobs share fairly.

An app or job with a lot of work, or with work that hangs, must not hold up the others. `TurnQueue` serves its owners
round-robin. `FairShare` divides a limited number of slots, such as those for concurrent health checks.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, deque
from typing import Generic, TypeVar

Work = TypeVar("Work")

_RESERVE_DIVISOR = 4
"""A quarter of the slots is kept for apps that hold none."""


class TurnQueue(Generic[Work]):
    """A queue of work items with unique keys. The items' owners take turns, and each owner's items stay in order."""

    def __init__(self) -> None:
        self._work_by_owner: OrderedDict[str, OrderedDict[str, Work]] = OrderedDict()
        """The waiting work by owner and key. The owner whose turn it is comes first."""
        self._owner_by_key: dict[str, str] = {}
        """The owner of each key."""

    def __bool__(self) -> bool:
        return bool(self._owner_by_key)

    def __contains__(self, key: str) -> bool:
        return key in self._owner_by_key

    def put(self, owner: str, key: str, work: Work) -> None:
        self._work_by_owner.setdefault(owner, OrderedDict())[key] = work
        self._owner_by_key[key] = owner

    def discard(self, key: str) -> None:
        if (owner := self._owner_by_key.pop(key, None)) is not None:
            del self._work_by_owner[owner][key]
            if not self._work_by_owner[owner]:
                del self._work_by_owner[owner]

    def owners(self) -> list[str]:
        """Return the owners that have waiting work, beginning with the one whose turn it is."""
        return list(self._work_by_owner)

    def work_of(self, owner: str) -> list[Work]:
        return list(self._work_by_owner.get(owner, {}).values())

    def end_turn(self, owner: str) -> None:
        """Move an owner to the back of the line."""
        if owner in self._work_by_owner:
            self._work_by_owner.move_to_end(owner)

    def take(self) -> tuple[str, Work]:
        """Remove the next work item, and return its key and the item. The queue must not be empty."""
        owner, waiting = next(iter(self._work_by_owner.items()))
        key, work = next(iter(waiting.items()))
        self.discard(key)
        self.end_turn(owner)
        return key, work


class FairShare(Generic[Work]):
    """A pool of slots that apps share. The app that holds the fewest slots goes next.

    Some slots are reserved for apps that hold no slot yet. An app that already has a slot gets another only if it holds
    fewer slots than there are free, unreserved slots. So an app whose work hangs takes at most half of the unreserved
    slots.
    """

    def __init__(self, slots: int) -> None:
        self._free = slots
        self._reserved = slots // _RESERVE_DIVISOR
        self._held: Counter[str] = Counter()
        self._waiting: dict[str, deque[Work]] = {}
        self._without_slot: OrderedDict[str, None] = OrderedDict()
        """The apps that have waiting work and hold no slot, beginning with the one that has waited longest."""

    def add(self, app_id: str, work: Work) -> None:
        self._waiting.setdefault(app_id, deque()).append(work)
        if app_id not in self._held:
            self._without_slot[app_id] = None

    def take(self) -> Work | None:
        """Return the next work item that may begin, or None. The item holds a slot until `release` is called."""
        app_id = self._choose_next_app()
        if app_id is None:
            return None

        self._free -= 1
        self._held[app_id] += 1
        self._without_slot.pop(app_id, None)
        work = self._waiting[app_id].popleft()
        if not self._waiting[app_id]:
            del self._waiting[app_id]
        return work

    def release(self, app_id: str) -> None:
        self._free += 1
        self._held[app_id] -= 1
        if not self._held[app_id]:
            del self._held[app_id]
            if app_id in self._waiting:
                self._without_slot[app_id] = None

    def _choose_next_app(self) -> str | None:
        """Return the app that gets the next slot, or None if no app may have one now."""
        if not self._free or not self._waiting:
            return None
        if self._without_slot:
            return next(iter(self._without_slot))
        # Every waiting app holds a slot at this point, so there are few of them to search.
        app_id = min(self._waiting, key=self._held.__getitem__)
        return app_id if self._held[app_id] < self._free - self._reserved else None
