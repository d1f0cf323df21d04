"""What the collector removes from disks that fill up, and what it leaves."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.runtime.agent import collector
from mesosctl.runtime.agent.collector import Collector
from mesosctl.runtime.agent.docker_garbage import _find_engine_directories
from mesosctl.runtime.agent.garbage import Garbage, Kind
from mesosctl.runtime.docker.answers import EngineInfo
from mesosctl.shared.disk_space import Amount, DiskSpace, Pressure

WORK, DOCKER = Path("/work"), Path("/docker")
GB = 2**30
INODES = 10_000


@dataclass(eq=False)
class Thing:
    kind: Kind
    percent: float
    place: Path = WORK
    held_by: Thing | None = None
    is_undecided: bool = False
    error: Exception | None = None
    is_young: bool = False


class Host:
    """Two disks of 100 GB. Things fill either their blocks or their inodes, and so does what `others` have."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, in_inodes: bool) -> None:
        self._in_inodes = in_inodes
        self.things: list[Thing] = []
        self.others = {WORK: 0.0, DOCKER: 0.0}
        self.removed: list[Kind] = []
        self.now = 0.0
        self.set_headroom(0.1)
        monkeypatch.setattr(
            collector, "_measure_file_systems", lambda places: {hash(at): self.space(at) for at in places}
        )

    def set_headroom(self, headroom: float) -> None:
        self.collector = Collector(headroom, lambda: self.now)
        self.collector.watch(self)

    def fill(self, percent: float, *things: Thing, place: Path = WORK) -> None:
        """Add things, and let others take so much that a disk is this full."""
        self.things += things
        self.others[place] = percent - sum(thing.percent for thing in self.things if thing.place == place)

    def space(self, place: Path) -> DiskSpace:
        free = self._amount(100 - self.others[place] - sum(each.percent for each in self.things if each.place == place))
        if self._in_inodes:
            return DiskSpace(100 * GB, 100 * GB, free.inodes, 100 * INODES // 2)
        return DiskSpace(free.bytes, 100 * GB)

    def _amount(self, percent: float) -> Amount:
        return Amount(inodes=round(percent * INODES / 2)) if self._in_inodes else Amount(round(percent * GB))

    def collect(self) -> list[Kind]:
        asyncio.run(self.collector.collect())
        return self.removed

    async def list_places(self) -> tuple[Path, ...]:
        return WORK, DOCKER

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        return [
            Garbage(
                kind,
                str(id(thing)),
                (thing.place,),
                None if thing.is_undecided else partial(self._remove, thing),
                partial(self._amount, sum(each.percent for each in self.things if thing in (each, each.held_by))),
                needs_full_disk=thing.is_young,
            )
            for thing in self.things
            if thing.kind is kind and thing.held_by not in self.things
        ]

    async def _remove(self, thing: Thing) -> None:
        if thing.error:
            raise thing.error
        self.things.remove(thing)
        self.removed.append(thing.kind)


@pytest.fixture(params=["blocks", "inodes"])
def host(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Host:
    return Host(monkeypatch, in_inodes=request.param == "inodes")


def one_of_each(percent: float) -> list[Thing]:
    return [Thing(kind, percent) for kind in reversed(Kind)]


@pytest.mark.parametrize(
    ("percent", "kinds"), [(79, 0), (80.5, 1), (89, 4), (93.5, 4), (95.5, 6), (96.5, 7), (97.5, 8), (98.5, 9)]
)
def test_the_cheapest_things_go_first_and_only_as_many_as_needed(host: Host, percent: float, kinds: int) -> None:
    host.fill(percent, *one_of_each(1))
    assert host.collect() == list(Kind)[:kinds]


def test_only_the_disk_under_pressure_is_freed(host: Host) -> None:
    host.fill(50, Thing(Kind.IMAGE, 30, DOCKER), place=DOCKER)
    host.fill(95, Thing(Kind.TRASH, 10))
    assert host.collect() == [Kind.TRASH]

    host.fill(50, Thing(Kind.OLD_SANDBOX, 10), Thing(Kind.TRASH, 10))
    host.fill(99.9, place=DOCKER)
    assert host.collect() == [Kind.TRASH, Kind.IMAGE]


@pytest.mark.parametrize("percent", [96, 100])
def test_data_stay_on_a_disk_that_they_cannot_relieve(host: Host, percent: float) -> None:
    host.fill(percent, *one_of_each(0.1))
    assert host.collect() == [Kind.PARTIAL_PULL, Kind.CACHED_FILE, Kind.CONTAINER, Kind.IMAGE, Kind.OLD_SANDBOX]


def test_a_full_disk_gets_as_much_of_the_trash_as_lets_tasks_write_again(host: Host) -> None:
    host.fill(100, Thing(Kind.TRASH, 2), Thing(Kind.TRASH, 2), Thing(Kind.WAITING_DATA, 2))
    assert host.collect() == [Kind.TRASH]


def test_young_trash_goes_only_from_a_full_disk_and_only_until_it_is_no_longer_full(host: Host) -> None:
    host.fill(98, *(Thing(Kind.TRASH, 5, is_young=True) for _ in range(4)))
    assert host.collect() == []

    host.fill(100)
    assert host.collect() == [Kind.TRASH]


def test_older_data_stay_if_only_young_trash_could_relieve_the_disk(host: Host) -> None:
    host.fill(95, Thing(Kind.TRASH, 1), Thing(Kind.TRASH, 20, is_young=True))
    assert host.collect() == []


@pytest.mark.parametrize(("percent", "deleted"), [(0.4, []), (0.6, [Kind.RECENT_SANDBOX])])
def test_recent_logs_stay_if_they_take_hardly_any_space(host: Host, percent: float, deleted: list[Kind]) -> None:
    host.fill(93, Thing(Kind.RECENT_SANDBOX, percent), Thing(Kind.CONTAINER_WITH_DATA, 5))
    assert host.collect() == [*deleted, Kind.CONTAINER_WITH_DATA]


def test_the_image_of_a_removed_container_goes_before_the_trash(host: Host) -> None:
    first, second = Thing(Kind.CONTAINER_WITH_DATA, 0.1), Thing(Kind.CONTAINER_WITH_DATA, 0.1)
    host.fill(93, first, second, Thing(Kind.IMAGE, 5, held_by=first), Thing(Kind.TRASH, 10))
    assert host.collect() == [Kind.CONTAINER_WITH_DATA, Kind.IMAGE]


def test_the_trash_waits_for_an_answer_about_images_until_the_disk_has_been_full_for_a_while(host: Host) -> None:
    host.fill(50, Thing(Kind.IMAGE, 20, is_undecided=True), Thing(Kind.TRASH, 20))
    host.fill(100)
    assert host.collect() == []

    host.now += 3600
    host.fill(95)
    assert host.collect() == []
    host.fill(100)
    assert host.collect() == [Kind.TRASH]


def test_the_trash_does_not_wait_for_images_on_another_disk(host: Host) -> None:
    host.fill(95, Thing(Kind.IMAGE, 20, DOCKER, is_undecided=True), place=DOCKER)
    host.fill(95, Thing(Kind.TRASH, 20))
    assert host.collect() == [Kind.TRASH]


@pytest.mark.parametrize("error", [OSError("busy"), RecursionError()])
def test_what_cannot_be_removed_is_skipped(host: Host, error: Exception) -> None:
    host.fill(95, Thing(Kind.OLD_SANDBOX, 10, error=error), Thing(Kind.OLD_SANDBOX, 10))
    assert host.collect() == [Kind.OLD_SANDBOX]


def test_an_owner_that_cannot_list_one_kind_keeps_no_other(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    listing = host.list_garbage

    async def fail_for_containers(kind: Kind) -> list[Garbage]:
        if kind is Kind.CONTAINER:
            raise IndexError
        return await listing(kind)

    monkeypatch.setattr(host, "list_garbage", fail_for_containers)
    host.fill(95, Thing(Kind.IMAGE, 10))
    assert host.collect() == [Kind.IMAGE]


def test_without_a_headroom_only_a_full_disk_is_freed_and_never_of_data(host: Host) -> None:
    host.set_headroom(0)
    host.fill(98, *one_of_each(0.1), Thing(Kind.TRASH, 20))
    assert host.collect() == []
    host.fill(100)
    assert max(host.collect()) < Kind.CONTAINER_WITH_DATA


def test_an_image_that_did_not_fit_gets_room_but_not_that_of_the_trash(host: Host) -> None:
    host.fill(70, Thing(Kind.IMAGE, 2), Thing(Kind.OLD_SANDBOX, 2), Thing(Kind.TRASH, 30))
    host.fill(70, Thing(Kind.CACHED_FILE, 2, DOCKER), place=DOCKER)
    assert asyncio.run(host.collector.make_room(WORK))
    assert host.removed == [Kind.IMAGE, Kind.OLD_SANDBOX]
    assert not asyncio.run(host.collector.make_room(WORK))


def test_a_starting_agent_gives_up_data_only_on_demand(host: Host) -> None:
    host.fill(100, Thing(Kind.WAITING_DATA, 5), Thing(Kind.TRASH, 5, is_young=True), Thing(Kind.OLD_SANDBOX, 0.1))
    asyncio.run(host.collector.relieve_full_disk(WORK))
    assert host.removed == [Kind.OLD_SANDBOX]
    assert asyncio.run(host.collector.delete_cheapest_valuable(WORK))
    assert host.removed == [Kind.OLD_SANDBOX, Kind.TRASH]
    assert not asyncio.run(host.collector.delete_cheapest_valuable(WORK)), "the disk is no longer full"


def watch(host: Host, monkeypatch: pytest.MonkeyPatch, percents: dict[int, float], seconds: int) -> list[float]:
    """Let the collector poll a disk that gets this full in these seconds. Return when its rounds began."""
    rounds: list[float] = []
    collect = host.collector.collect

    async def note_round() -> None:
        rounds.append(host.now)
        await collect()

    async def sleep(pause: float) -> None:
        host.now += pause
        if host.now > seconds:
            raise TimeoutError
        if host.now in percents:
            host.fill(percents[int(host.now)])

    async def call(function, *arguments):
        return function(*arguments)

    monkeypatch.setattr(host.collector, "collect", note_round)
    monkeypatch.setattr(collector, "asyncio", Mock(sleep=sleep, to_thread=call))
    with pytest.raises(TimeoutError):
        asyncio.run(host.collector.run(interval=20, reserve=Mock()))
    return rounds


@pytest.mark.parametrize(
    ("percents", "rounds"),
    [
        pytest.param({1: 79}, [], id="enough room"),
        pytest.param({3: 85}, [3, 23], id="steady pressure"),
        pytest.param({3: 85, 6: 85.5, 9: 87}, [3, 9], id="it keeps filling"),
        pytest.param({3: 89.8, 6: 90.2}, [3, 6], id="the pressure rises"),
        pytest.param({3: 95, 6: 85, 9: 70}, [3], id="the pressure falls"),
        pytest.param({12: 100}, [12, 17, 22], id="full"),
    ],
)
def test_rounds_are_repeated_early_only_on_a_disk_that_gets_worse_or_is_full(host, monkeypatch, percents, rounds):
    assert watch(host, monkeypatch, percents, seconds=24) == rounds


@pytest.mark.parametrize(("percent", "removed"), [(50, []), (95, [Kind.TRASH])])
def test_the_wait_for_an_answer_begins_again_with_each_shortage(host, monkeypatch, percent, removed):
    host.fill(100, Thing(Kind.IMAGE, 20, is_undecided=True), Thing(Kind.TRASH, 20))
    watch(host, monkeypatch, {40: percent, 45: 100}, seconds=75)
    assert host.removed == removed


def test_a_missing_directory_gets_no_room() -> None:
    assert not asyncio.run(Collector(0.1, lambda: 0.0).make_room(Path("/nonexistent/sandbox")))


@pytest.mark.parametrize(
    ("space", "pressure"),
    [
        (DiskSpace(21 * GB, 100 * GB), Pressure.NONE),
        (DiskSpace(19 * GB, 100 * GB), Pressure.FILLING),
        (DiskSpace(8 * GB, 8 * GB, 1500, 20_000), Pressure.SHORT),
        (DiskSpace(8 * GB, 8 * GB, 200, 20_000), Pressure.FULL),
        (DiskSpace(15 * 2**20, 400 * 2**20), Pressure.FULL),
        (DiskSpace(50 * GB, 10_000 * GB), Pressure.SHORT),
        (DiskSpace(8 * 2**20, 8 * 2**20, 100, 100), Pressure.NONE),
    ],
)
def test_the_pressure_of_small_and_large_disks(space: DiskSpace, pressure: Pressure) -> None:
    assert space.pressure(0.1) is pressure


def test_images_that_containerd_keeps_are_on_its_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    configuration, root = tmp_path / "config.toml", tmp_path / "docker"
    monkeypatch.setattr("mesosctl.runtime.agent.docker_garbage._CONTAINERD_CONFIGURATION", configuration)
    info = EngineInfo(str(root), (("driver-type", "io.containerd.snapshotter.v1"),))

    assert _find_engine_directories(EngineInfo(str(root), (("Backing Filesystem", "extfs"),))) == (root, root)
    assert _find_engine_directories(info) == (root, Path("/var/lib/containerd"))
    configuration.write_text('root = "/srv/containerd"\n')
    assert _find_engine_directories(info) == (root, Path("/srv/containerd"))
