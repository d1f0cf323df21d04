"""The agent's garbage collector, which frees space on disks that fill up.

Each `Owner` (see `garbage.py`) deletes its expired items itself, but only this collector deletes anything for lack of
space.

The "headroom" is the fraction of each disk that should stay free. A disk's `Pressure` rises as the disk fills:

    FILLING    the free space is close to the headroom
    SHORT      less than the headroom is free
    FULL       writes fail, or are about to

In one "round", the collector goes through the kinds of garbage. It begins with the "cheap" kinds, which users would
miss least. It deletes an item only while the item's disk is under enough pressure:

    garbage                                                         is deleted at this pressure or higher
    partial pulls, cached files, finished containers, unused images FILLING
    old sandboxes                                                   SHORT
    recent sandboxes, Docker's anonymous volumes, the trash         SHORT
    trash that is less than a day old                               FULL

The items in the last two rows are "valuable". Even under enough pressure, they are kept in two cases. The first case is
that deleting all of them would not lower the pressure, because other programs have filled the disk. The second case is
that Docker or a framework has yet to say whether something cheaper can be deleted.

In the code, a disk is given either by a "place", which is any directory on the disk, or by its "device" number
(`st_dev`).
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

_CHEAP_KINDS = (Kind.PARTIAL_PULL, Kind.CACHED_FILE, Kind.CONTAINER, Kind.IMAGE)
_VALUABLE_KINDS = (Kind.RECENT_SANDBOX, Kind.CONTAINER_WITH_DATA, Kind.TRASH, Kind.WAITING_DATA)
"""The valuable kinds, cheapest first. `Kind` is an ordered enum, so a more valuable kind compares as greater.

`CONTAINER_WITH_DATA` is a finished Docker container with data in anonymous volumes. `WAITING_DATA` is data in the trash
that an operator has asked to restore. That data stays in the trash until its app gets a new volume.
"""

_POLL_SECONDS = 1.0
_FULL_DISK_INTERVAL_SECONDS = 5.0
"""The interval between rounds while a disk is full."""
_GROWTH_FOR_EARLY_ROUND = 0.01
"""A round begins early if a disk under pressure has filled by this fraction of its size since the last round."""
_ANSWER_TIMEOUT_SECONDS = 60.0
"""How long a full disk keeps its valuable data while the collector waits to learn if something cheaper can be deleted.

For example, only the frameworks know which images they need. An agent that has just started cannot ask the frameworks
until it has registered with the master.
"""
_NEGLIGIBLE_FRACTION = 0.005
"""Recent sandboxes are kept if together they take up less than this fraction of a disk."""
_ROOM_FOR_A_RETRY = 0.1
"""The fraction of a disk that `make_room` tries to free after a write has failed."""


@dataclass
class _Round:
    """The goal and the progress of one round of collection."""

    headroom: float
    """The fraction of each disk that should be free."""
    most_valuable_kind: Kind
    """The most valuable kind of garbage that may be deleted."""
    device: int | None = None
    """If set, the round frees only this disk."""
    removed: int = 0
    """The number of items deleted so far."""
    undecided_devices: set[int] = field(default_factory=set)
    """The disks with an item that may or may not be garbage, because its owner is still waiting for an answer."""

    def find_disks_under_pressure(self, directories: Iterable[Path], min_pressure: Pressure) -> dict[int, DiskSpace]:
        """Return the disks of these places that are under at least `min_pressure`, by device.

        If this round is limited to one disk, the other disks are left out.
        """
        return {
            device: space
            for device, space in _measure_file_systems(directories).items()
            if self.device in (None, device) and space.pressure(self.headroom) >= min_pressure
        }


class Collector:
    """Watches the disks on which the `Owner`s keep files, and deletes garbage when space runs short.

    The methods do not raise exceptions. Whatever cannot be listed or deleted is logged and skipped.
    """

    def __init__(self, headroom: float, monotonic: Callable[[], float]) -> None:
        """`headroom` is the fraction of each disk to keep free.

        If `headroom` is 0, `collect` never deletes anonymous volumes or the trash, even on a full disk.
        """
        self._owners: list[Owner] = []
        self._headroom = headroom
        self._monotonic = monotonic
        self._collecting = asyncio.Lock()
        self._sizes: dict[tuple[Kind, str], Amount] = {}
        """The sizes of the valuable items, by kind and name.

        The sizes are cached, because the items no longer change, and the same item may be considered in every round for
        months.
        """
        self._undecided_since: dict[int, float] = {}
        """For each device, when the collector began to wait for an answer about cheaper garbage."""

    def watch(self, *owners: Owner) -> None:
        self._owners += owners

    async def run(self, interval: float, reserve: Reserve) -> None:
        """Poll the disks forever, and run a round when a disk comes under pressure.

        While the pressure lasts, the round is repeated every `interval` seconds. Before each poll, this method also
        refills `reserve`, the disk space that the agent holds back for its own files.
        """
        last_round_at = -math.inf
        disks_after_last_round: dict[int, DiskSpace] = {}
        while True:
            await asyncio.to_thread(reserve.fill)
            await asyncio.sleep(min(interval, _POLL_SECONDS))

            waited = self._monotonic() - last_round_at
            disks = await self._measure_watched_disks()
            if any(
                self._is_due(space, disks_after_last_round.get(device), waited, interval)
                for device, space in disks.items()
            ):
                with skip_on_failure(log, "collect garbage"):
                    await self.collect()
                last_round_at, disks_after_last_round = self._monotonic(), await self._measure_watched_disks()
            elif all(space.pressure(self._headroom) < Pressure.SHORT for space in disks.values()):
                # No disk is short of space. Reset the timers of `_awaits_answer`, so that the next shortage gets the
                # full time to wait for answers.
                self._undecided_since.clear()

    async def collect(self) -> None:
        """Run one regular round on all disks."""
        # With a headroom, every kind may be deleted. With a headroom of 0, anonymous volumes and the trash are spared.
        most_valuable_kind = Kind.WAITING_DATA if self._headroom else Kind.RECENT_SANDBOX
        await self._run_round(_Round(self._headroom, most_valuable_kind))

    async def make_room(self, directory: Path) -> bool:
        """Free a further tenth of the disk that holds `directory`, after a write has failed for lack of space.

        The trash is not deleted. Returns whether anything was deleted.
        """
        # The loop runs once, or not at all if `directory` does not exist.
        for device, space in _measure_file_systems([directory]).items():
            headroom = space.free_fraction + _ROOM_FOR_A_RETRY
            return await self._run_round(_Round(headroom, most_valuable_kind=Kind.CONTAINER_WITH_DATA, device=device))
        return False

    async def relieve_full_disk(self, directory: Path) -> None:
        """Make room for a starting agent if the disk that holds `directory` is full.

        Anonymous volumes and the trash are not deleted. They may be deleted only after the unused images, and an agent
        that is still starting cannot ask the frameworks which images are unused.
        """
        for device in _measure_file_systems([directory]):
            await self._run_round(_Round(headroom=0.0, most_valuable_kind=Kind.RECENT_SANDBOX, device=device))

    async def delete_cheapest_valuable(self, directory: Path) -> bool:
        """Delete the cheapest valuable item from the full disk that holds `directory`. Return whether there was one.

        This is the last resort of an agent that cannot start otherwise.
        """
        for device in _measure_file_systems([directory]):
            round = _Round(headroom=0.0, most_valuable_kind=Kind.WAITING_DATA, device=device)
            for garbage in await self._list_garbage(round, _VALUABLE_KINDS, Pressure.FULL):
                await self._remove(round, garbage)
                if round.removed:
                    return True
        return False

    # When to collect

    async def _measure_watched_disks(self) -> dict[int, DiskSpace]:
        """Return the space on every file system that an owner uses, by device."""
        directories: list[Path] = []
        for owner in self._owners:
            with skip_on_failure(log, "find the disks to watch"):
                directories += await owner.list_places()
        return _measure_file_systems(directories)

    def _is_due(self, space: DiskSpace, after_last_round: DiskSpace | None, waited: float, interval: float) -> bool:
        """Check whether a disk needs a new round, `waited` seconds after the last round.

        A round is expensive, because it lists all sandboxes and asks the frameworks about images. So a round is
        repeated before `interval` has passed only if the disk is full, or has become fuller than it was
        `after_last_round`.
        """
        pressure = space.pressure(self._headroom)
        if pressure is Pressure.NONE:
            return False

        if (
            after_last_round is None
            or pressure > after_last_round.pressure(self._headroom)
            or space.free_fraction < after_last_round.free_fraction - _GROWTH_FOR_EARLY_ROUND
        ):
            return True
        return waited >= (min(interval, _FULL_DISK_INTERVAL_SECONDS) if pressure is Pressure.FULL else interval)

    # A round

    async def _run_round(self, round: _Round) -> bool:
        """Delete cheap garbage, then old sandboxes, and then valuable data. Returns whether anything was deleted."""
        async with self._collecting:
            await self._free(round, _CHEAP_KINDS, Pressure.FILLING)
            await self._free(round, (Kind.OLD_SANDBOX,), Pressure.SHORT)
            await self._free_valuable(round)
        return round.removed > 0

    async def _free(self, round: _Round, kinds: Iterable[Kind], min_pressure: Pressure) -> None:
        """Delete each item of these kinds if its disk is still under at least `min_pressure`."""
        # The kinds are listed one at a time, because deleting a container may leave its image unused.
        for kind in kinds:
            for garbage in await self._list_garbage(round, (kind,), min_pressure):
                if round.find_disks_under_pressure(garbage.directories, min_pressure):
                    await self._remove(round, garbage)

    async def _free_valuable(self, round: _Round) -> None:
        """Delete valuable data, the cheapest first, but only from disks where deleting helps.

        An item is deleted only if two conditions hold. First, deleting all remaining candidates must be enough to lower
        the pressure on the item's disk. Second, the collector must not be waiting to learn whether something cheaper on
        that disk can be deleted.
        """
        kinds = [kind for kind in _VALUABLE_KINDS if kind <= round.most_valuable_kind]
        candidates = await self._list_garbage(round, kinds, Pressure.SHORT)
        self._sizes = await asyncio.to_thread(self._measure_sizes, candidates)
        candidates = self._spare_negligible_sandboxes(round, candidates)

        # How much space deleting the remaining candidates would free, by device. On a full disk, every candidate may be
        # deleted. On a disk that is only short of space, trash that is less than a day old (`needs_full_disk`) does not
        # count.
        freeable_if_full: dict[int, Amount] = {}
        freeable_if_short: dict[int, Amount] = {}

        def update_totals(garbage: Garbage, sign: int) -> None:
            self._add_to_totals(garbage, freeable_if_full, sign)
            if not garbage.needs_full_disk:
                self._add_to_totals(garbage, freeable_if_short, sign)

        def is_worth_freeing(device: int, space: DiskSpace) -> bool:
            totals = freeable_if_full if space.is_full else freeable_if_short
            if not _would_lower_pressure(totals.get(device, Amount()), space, round.headroom):
                return False
            return not self._awaits_answer(round, device, space)

        for garbage in candidates:
            update_totals(garbage, sign=1)

        for garbage in candidates:
            min_pressure = Pressure.FULL if garbage.needs_full_disk else Pressure.SHORT
            disks = round.find_disks_under_pressure(garbage.directories, min_pressure)
            if any(is_worth_freeing(device, space) for device, space in disks.items()):
                update_totals(garbage, sign=-1)
                await self._remove(round, garbage)
                if garbage.kind is Kind.CONTAINER_WITH_DATA:
                    # The image of the deleted container may be unused now, and is cheaper than the next item.
                    await self._free(round, (Kind.IMAGE,), Pressure.FILLING)

    def _spare_negligible_sandboxes(self, round: _Round, candidates: list[Garbage]) -> list[Garbage]:
        """Return the candidates, but without the recent sandboxes if deleting all of them would free next to nothing.

        Recent sandboxes hold the logs that explain a failed deployment. If a disk runs short after every deployment,
        those logs would otherwise always be deleted. On a full disk, the sandboxes always remain candidates.
        """
        sandboxes = [garbage for garbage in candidates if garbage.kind is Kind.RECENT_SANDBOX]
        totals: dict[int, Amount] = {}
        for garbage in sandboxes:
            self._add_to_totals(garbage, totals, sign=1)

        disks = round.find_disks_under_pressure(
            {directory for garbage in sandboxes for directory in garbage.directories}, Pressure.SHORT
        )
        gains = (
            space.after_freeing(totals.get(device, Amount())).free_fraction - space.free_fraction
            for device, space in disks.items()
        )
        if any(space.is_full for space in disks.values()) or any(gain >= _NEGLIGIBLE_FRACTION for gain in gains):
            return candidates
        return [garbage for garbage in candidates if garbage.kind is not Kind.RECENT_SANDBOX]

    def _awaits_answer(self, round: _Round, device: int, space: DiskSpace) -> bool:
        """Check whether valuable data on a disk must be kept, because something cheaper may yet prove to be unneeded.

        A full disk waits only for `_ANSWER_TIMEOUT_SECONDS`. This method starts and resets that timer.
        """
        if device not in round.undecided_devices:
            self._undecided_since.pop(device, None)
            return False
        waited = self._monotonic() - self._undecided_since.setdefault(device, self._monotonic())
        return not space.is_full or waited < _ANSWER_TIMEOUT_SECONDS

    async def _list_garbage(self, round: _Round, kinds: Iterable[Kind], min_pressure: Pressure) -> list[Garbage]:
        """Return the garbage of these kinds that can be deleted from disks under at least `min_pressure`.

        An owner is asked only if it keeps files on such a disk. If an owner cannot say yet whether an item is needed,
        the item is left out, and the item's disks are added to `round.undecided_devices`.
        """
        listed: list[Garbage] = []
        for kind in kinds:
            for owner in self._owners:
                with skip_on_failure(log, "look for garbage"):
                    if round.find_disks_under_pressure(await owner.list_places(), min_pressure):
                        listed += await owner.list_garbage(kind)

        # Many items have the same places. Measure each combination of places only once.
        distinct_directories = {garbage.directories for garbage in listed}
        disks_by_directories = {
            directories: round.find_disks_under_pressure(directories, min_pressure)
            for directories in distinct_directories
        }

        deletable: list[Garbage] = []
        for garbage in listed:
            disks = disks_by_directories[garbage.directories]
            if garbage.remove is None:  # the owner cannot say yet whether it is needed
                round.undecided_devices.update(disks)
            elif disks:
                deletable.append(garbage)
        return deletable

    async def _remove(self, round: _Round, garbage: Garbage) -> None:
        """Delete one item and log it. A failure is only logged."""
        assert garbage.remove is not None
        what = f"the {garbage.kind.name.lower().replace('_', ' ')} {garbage.name}"
        level = logging.WARNING if garbage.kind in _VALUABLE_KINDS else logging.INFO
        spaces = "; ".join(map(str, _measure_file_systems(garbage.directories).values()))
        log.log(level, "Freeing space (%s): %s", spaces, what)
        with skip_on_failure(log, f"remove {what}"):
            await garbage.remove()
            round.removed += 1

    def _measure_sizes(self, candidates: Iterable[Garbage]) -> dict[tuple[Kind, str], Amount]:
        """Return the size of each candidate, from the cache if possible.

        A candidate that cannot be measured is left out.
        """
        sizes = {}
        for garbage in candidates:
            key = garbage.kind, garbage.name
            with skip_on_failure(log, f"measure {garbage.name}"), suppress(OSError):
                sizes[key] = self._sizes[key] if key in self._sizes else garbage.measure()
        return sizes

    def _add_to_totals(self, garbage: Garbage, totals: dict[int, Amount], sign: int) -> None:
        """Add an item's size to the totals of its file systems, or subtract it if `sign` is -1."""
        size = self._sizes.get((garbage.kind, garbage.name), Amount())
        for device in _measure_file_systems(garbage.directories):
            total = totals.get(device, Amount())
            totals[device] = Amount(total.bytes + sign * size.bytes, total.inodes + sign * size.inodes)


def _would_lower_pressure(amount: Amount, space: DiskSpace, headroom: float) -> bool:
    return space.after_freeing(amount).pressure(headroom) < space.pressure(headroom)


def _measure_file_systems(directories: Iterable[Path]) -> dict[int, DiskSpace]:
    """Return the space on the file systems of these paths, by device. Paths that do not exist are skipped."""
    spaces = {}
    for directory in directories:
        with suppress(OSError):
            spaces[os.stat(directory).st_dev] = DiskSpace.measure(directory)
    return spaces
