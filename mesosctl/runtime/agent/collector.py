"""Frees space on the disks that fill up. Nothing else in the agent removes anything for lack of space.

Owners list what they could do without (`garbage.py`), and let it expire by age themselves. The collector goes through
the kinds, the cheapest to lose first, and removes a thing only while its own file system is under pressure:

    cached files, finished containers, unused images        from `Pressure.FILLING`
    old sandboxes                                           from `Pressure.SHORT`
    recent sandboxes, anonymous volumes, the trash          likewise, but only if that relieves the disk
    trash that is less than a day old                       likewise, but only at `Pressure.FULL`

The last two rows are what users would miss. If others have filled a disk, all of it together may change nothing, and
then it stays. It also waits while the engine or a framework has not said whether something cheaper can go.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl.runtime.agent.garbage import Garbage, Kind, Owner
from mesosctl.runtime.agent.reserve import Reserve
from mesosctl.runtime.background import skip_on_failure
from mesosctl.shared.disk_space import Amount, DiskSpace, Pressure

log = logging.getLogger(__name__)

_CHEAP = (Kind.CACHED_FILE, Kind.CONTAINER, Kind.IMAGE)
_VALUABLE = (Kind.RECENT_SANDBOX, Kind.CONTAINER_WITH_DATA, Kind.TRASH, Kind.WAITING_DATA)

_LOOK_SECONDS = 1.0
_FULL_SECONDS = 5.0
"""The interval of the rounds while a disk is full."""
_GROWTH = 0.01
"""A disk under pressure that has lost this part of its size since the last round does not wait for the interval."""
_PATIENCE_SECONDS = 60.0
"""How long a full disk waits for an answer about cheaper things. An agent that has just started is not registered."""
_NEGLIGIBLE = 0.005
"""Recent sandboxes that together take less than this part of a disk are worth more than their space."""
_ROOM_FOR_A_RETRY = 0.1
"""The part of a disk that is freed after a write has failed."""


@dataclass
class _Round:
    headroom: float
    last_kind: Kind
    device: int | None = None
    """The only file system to free, if not all."""
    removed: int = 0
    undecided: set[int] = field(default_factory=set)
    """The file systems with things that may or may not be needed."""

    def pressed(self, places: Iterable[Path], least: Pressure) -> dict[int, DiskSpace]:
        """Return the file systems of these places that are under at least this pressure, by their device."""
        return {
            device: space
            for device, space in _file_systems(places).items()
            if self.device in (None, device) and space.pressure(self.headroom) >= least
        }


class Collector:
    """Its methods raise nothing: what cannot be listed or removed is logged, and skipped."""

    def __init__(self, headroom: float, monotonic: Callable[[], float]) -> None:
        """`headroom` is the part of each disk to keep free. Without one, the trash is kept even on a full disk."""
        self._owners: list[Owner] = []
        self._headroom = headroom
        self._monotonic = monotonic
        self._collecting = asyncio.Lock()
        self._sizes: dict[tuple[Kind, str], Amount] = {}
        """Of valuable things. They no longer change, and a disk may stay short for months."""
        self._undecided_since: dict[int, float] = {}

    def watch(self, *owners: Owner) -> None:
        self._owners += owners

    async def run(self, interval: float, reserve: Reserve) -> None:
        """Collect when a disk comes under pressure, and then every `interval` seconds. Never returns."""
        last_round, left = -math.inf, dict[int, DiskSpace]()
        while True:
            await asyncio.to_thread(reserve.fill)
            await asyncio.sleep(min(interval, _LOOK_SECONDS))

            waited = self._monotonic() - last_round
            disks = await self._disks()
            if any(self._is_due(space, left.get(device), waited, interval) for device, space in disks.items()):
                with skip_on_failure(log, "collect garbage"):
                    await self.collect()
                last_round, left = self._monotonic(), await self._disks()
            elif all(space.pressure(self._headroom) < Pressure.SHORT for space in disks.values()):
                self._undecided_since.clear()

    async def collect(self) -> None:
        """Relieve all disks, as far as that is possible."""
        await self._go_through(_Round(self._headroom, Kind.WAITING_DATA if self._headroom else Kind.RECENT_SANDBOX))

    async def make_room(self, place: Path) -> bool:
        """Free more of a disk, for something that did not fit. Spares the trash. Returns whether anything went."""
        for device, space in _file_systems([place]).items():
            headroom = space.free_part + _ROOM_FOR_A_RETRY
            return await self._go_through(_Round(headroom, Kind.CONTAINER_WITH_DATA, device))
        return False

    async def relieve_full_disk(self, place: Path) -> None:
        """Make room for a starting agent. Spares all data, because nobody can be asked about images yet."""
        for device in _file_systems([place]):
            await self._go_through(_Round(0.0, Kind.RECENT_SANDBOX, device))

    async def give_up_one(self, place: Path) -> bool:
        """Remove the cheapest data on a disk, for an agent that cannot start otherwise. Returns whether it had any."""
        for device in _file_systems([place]):
            round = _Round(0.0, Kind.WAITING_DATA, device)
            for garbage in await self._list(round, _VALUABLE, Pressure.FULL):
                await self._remove(round, garbage)
                if round.removed:
                    return True
        return False

    # When to collect

    async def _disks(self) -> dict[int, DiskSpace]:
        places: list[Path] = []
        for owner in self._owners:
            with skip_on_failure(log, "find the disks to watch"):
                places += await owner.places()
        return _file_systems(places)

    def _is_due(self, space: DiskSpace, left: DiskSpace | None, waited: float, interval: float) -> bool:
        """A round lists all sandboxes and asks the frameworks, so it is not repeated every second without a reason."""
        pressure = space.pressure(self._headroom)
        if pressure is Pressure.NONE:
            return False
        if left is None or pressure > left.pressure(self._headroom) or space.free_part < left.free_part - _GROWTH:
            return True
        return waited >= (min(interval, _FULL_SECONDS) if pressure is Pressure.FULL else interval)

    # A round

    async def _go_through(self, round: _Round) -> bool:
        async with self._collecting:
            await self._free(round, _CHEAP, Pressure.FILLING)
            await self._free(round, (Kind.OLD_SANDBOX,), Pressure.SHORT)
            await self._free_valuable(round)
        return round.removed > 0

    async def _free(self, round: _Round, kinds: Iterable[Kind], least: Pressure) -> None:
        for kind in kinds:  # listed one at a time: a removed container may leave its image unused
            for garbage in await self._list(round, (kind,), least):
                if round.pressed(garbage.places, least):
                    await self._remove(round, garbage)

    async def _free_valuable(self, round: _Round) -> None:
        kinds = [kind for kind in _VALUABLE if kind <= round.last_kind]
        candidates = await self._list(round, kinds, Pressure.SHORT)
        self._sizes = await asyncio.to_thread(self._measure, candidates)
        candidates = self._without_negligible_sandboxes(round, candidates)

        # The space that could still be freed on each disk. Young trash counts only if the disk is full.
        on_full_disk: dict[int, Amount] = {}
        on_short_disk: dict[int, Amount] = {}

        def count(garbage: Garbage, sign: int) -> None:
            self._count(garbage, on_full_disk, sign)
            if not garbage.needs_full_disk:
                self._count(garbage, on_short_disk, sign)

        def is_worth_freeing(device: int, space: DiskSpace) -> bool:
            available = (on_full_disk if space.is_full else on_short_disk).get(device, Amount())
            return _relieves(available, space, round.headroom) and not self._awaits_answer(round, device, space)

        for garbage in candidates:
            count(garbage, 1)

        for garbage in candidates:
            disks = round.pressed(garbage.places, Pressure.FULL if garbage.needs_full_disk else Pressure.SHORT)
            if any(is_worth_freeing(device, space) for device, space in disks.items()):
                count(garbage, -1)
                await self._remove(round, garbage)
                if garbage.kind is Kind.CONTAINER_WITH_DATA:
                    await self._free(round, (Kind.IMAGE,), Pressure.FILLING)

    def _without_negligible_sandboxes(self, round: _Round, candidates: list[Garbage]) -> list[Garbage]:
        """Otherwise a disk that is short after every release would never keep the logs of a failed one."""
        sandboxes = [garbage for garbage in candidates if garbage.kind is Kind.RECENT_SANDBOX]
        totals: dict[int, Amount] = {}
        for garbage in sandboxes:
            self._count(garbage, totals, 1)

        disks = round.pressed({place for garbage in sandboxes for place in garbage.places}, Pressure.SHORT)
        gains = (
            space.after_freeing(totals.get(device, Amount())).free_part - space.free_part
            for device, space in disks.items()
        )
        if any(space.is_full for space in disks.values()) or any(gain >= _NEGLIGIBLE for gain in gains):
            return candidates
        return [garbage for garbage in candidates if garbage.kind is not Kind.RECENT_SANDBOX]

    def _awaits_answer(self, round: _Round, device: int, space: DiskSpace) -> bool:
        if device not in round.undecided:
            self._undecided_since.pop(device, None)
            return False
        waited = self._monotonic() - self._undecided_since.setdefault(device, self._monotonic())
        return not space.is_full or waited < _PATIENCE_SECONDS

    async def _list(self, round: _Round, kinds: Iterable[Kind], least: Pressure) -> list[Garbage]:
        """Return what can be removed from the disks under pressure. Owners that have nothing there are not asked."""
        listed: list[Garbage] = []
        for kind in kinds:
            for owner in self._owners:
                with skip_on_failure(log, "look for garbage"):
                    if round.pressed(await owner.places(), least):
                        listed += await owner.garbage(kind)

        disks = {places: round.pressed(places, least) for places in {garbage.places for garbage in listed}}
        round.undecided.update(*(disks[garbage.places] for garbage in listed if garbage.remove is None))
        return [garbage for garbage in listed if garbage.remove and disks[garbage.places]]

    async def _remove(self, round: _Round, garbage: Garbage) -> None:
        assert garbage.remove is not None
        what = f"the {garbage.kind.name.lower().replace('_', ' ')} {garbage.name}"
        level = logging.WARNING if garbage.kind in _VALUABLE else logging.INFO
        spaces = "; ".join(map(str, _file_systems(garbage.places).values()))
        log.log(level, "Freeing space (%s): %s", spaces, what)
        with skip_on_failure(log, f"remove {what}"):
            await garbage.remove()
            round.removed += 1

    def _measure(self, candidates: Iterable[Garbage]) -> dict[tuple[Kind, str], Amount]:
        sizes = {}
        for garbage in candidates:
            key = garbage.kind, garbage.name
            with skip_on_failure(log, f"measure {garbage.name}"), suppress(OSError):
                sizes[key] = self._sizes[key] if key in self._sizes else garbage.measure()
        return sizes

    def _count(self, garbage: Garbage, totals: dict[int, Amount], sign: int) -> None:
        """Add a thing's size to the totals of its file systems, or subtract it."""
        size = self._sizes.get((garbage.kind, garbage.name), Amount())
        for device in _file_systems(garbage.places):
            total = totals.get(device, Amount())
            totals[device] = Amount(total.bytes + sign * size.bytes, total.inodes + sign * size.inodes)


def _relieves(amount: Amount, space: DiskSpace, headroom: float) -> bool:
    return space.after_freeing(amount).pressure(headroom) < space.pressure(headroom)


def _file_systems(places: Iterable[Path]) -> dict[int, DiskSpace]:
    """Measure the file systems of the places that exist, by their device."""
    spaces = {}
    for place in places:
        with suppress(OSError):
            spaces[os.stat(place).st_dev] = DiskSpace.of(place)
    return spaces
