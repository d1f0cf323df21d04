"""The trash of persistent volumes: on each kind of disk, with crashes at every step, and through the agent's routes."""

from __future__ import annotations

import asyncio
import errno
import itertools
import json
import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.collector import Collector
from mesosctl.runtime.agent.garbage import Kind
from mesosctl.runtime.agent.trash import Entry, EntryState
from mesosctl.runtime.agent.volume_keeper import VolumeKeeper
from mesosctl.runtime.agent.volumes import volume_path
from mesosctl.runtime.protocol.resources import Resource, Value, Volume
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.acls import Acls, parse_acls
from mesosctl.shared.disk_space import DiskSpace
from tests.helpers.runtime.agent_bench import task
from tests.unit.agent.deep_trees import DEPTH, nest
from tests.unit.agent.logins import GUEST, OPS, TOKENS, asked
from tests.unit.agent.web import Web, running

WEEK = 7 * 86400.0
DATA = {"a": "1", "b": "2", "sub/c": "3"}
Source = Resource.DiskInfo.Source
every_disk = pytest.mark.parametrize("kind", ["root", "path", "mount"])


class Crash(BaseException):
    """The agent's process ends here."""


class Host:
    """An agent's volumes on one disk, changed in the order of `Agent.handle_master_message`."""

    def __init__(self, folder: Path, kind: str = "root", retention: float = WEEK) -> None:
        self.folder, self.work_dir = folder, str(folder / "work")
        self.retention = retention
        self.source = {
            "root": None,
            "path": Source(Source.Type.PATH, path=Source.Path(str(folder / "disk"))),
            "mount": Source(Source.Type.MOUNT, mount=Source.Mount(str(folder / "disk"))),
        }[kind]
        for name in ("work", "disk"):
            folder.joinpath(name).mkdir(parents=True)
        self.now = 1000.0
        self.checkpointed: tuple[Resource, ...] = ()
        self.restart()

    def restart(self) -> None:
        self.keeper = VolumeKeeper(self.work_dir, self.retention, lambda: self.now)
        self.keeper.recover(self.checkpointed)

    def disk(self, megabytes: float) -> Resource:
        info = Resource.DiskInfo(source=self.source) if self.source else None
        return Resource(name="disk", type=Value.Type.SCALAR, scalar=Value.Scalar(megabytes), disk=info)

    def volume(self, id: str, megabytes: float = 64) -> Resource:
        reservation = Resource.ReservationInfo(type=Resource.ReservationInfo.Type.DYNAMIC, role="db")
        info = Resource.DiskInfo(
            persistence=Resource.DiskInfo.Persistence(id, "marathon"),
            volume=Volume(mode=Volume.Mode.RW, container_path="data"),
            source=self.source,
        )
        return msgspec.structs.replace(self.disk(megabytes), reservations=(reservation,), disk=info)

    def checkpoint(self, *ids: str) -> None:
        self.now += 1
        before, now = self.checkpointed, tuple(map(self.volume, ids))
        self.keeper.record_destroyed(before, now)
        self.unusable = self.keeper.prepare(before, now)
        now = tuple(volume for volume in now if volume not in [item.volume for item in self.unusable])
        self.checkpointed = now
        self.keeper.finish_changes(before, now)

    def path(self, id: str) -> Path:
        return volume_path(self.work_dir, self.volume(id))

    def write(self, id: str, files: dict[str, str] = DATA) -> None:
        for name, content in files.items():
            (self.path(id) / name).parent.mkdir(exist_ok=True)
            (self.path(id) / name).write_text(content)

    def destroyed(self, id: str = "db#data#1", files: dict[str, str] = DATA) -> Entry:
        self.checkpoint(id)
        self.write(id, files)
        self.checkpoint()
        return self.keeper.trash.list_entries(EntryState.KEPT)[-1]

    def trash(self) -> list[dict[str, str]]:
        return [files_in(entry.path) for entry in self.keeper.trash.list_entries(EntryState.KEPT)]

    def sweep(self) -> None:
        asyncio.run(self.keeper.sweep())

    def leftovers(self) -> set[str]:
        return {Path(name).name for name in files_in(self.folder)} - {"volumes.created", ".volumes.created.new"}


def files_in(folder: Path) -> dict[str, str]:
    return {str(each.relative_to(folder)): each.read_text() for each in folder.rglob("*") if each.is_file()}


@every_disk
def test_a_destroyed_volume_stays_on_its_disk_until_it_expires(tmp_path: Path, kind: str) -> None:
    host = Host(tmp_path, kind)
    entry = host.destroyed()
    assert entry.path.is_relative_to(tmp_path / ("work" if kind == "root" else "disk"))
    assert 0o700 in {each.stat().st_mode & 0o777 for each in (entry.path, entry.path.parent)}
    host.retention = 0  # applies to volumes that are destroyed from now on
    host.restart()
    host.now += WEEK - 1
    host.sweep()
    assert host.trash() == [DATA]
    host.now += 1
    host.sweep()
    assert not host.leftovers()


@every_disk
@pytest.mark.parametrize(("retention", "files"), [(0, DATA), (WEEK, {})])
def test_nothing_is_kept_without_retention_or_data(tmp_path: Path, kind: str, retention: float, files: Any) -> None:
    host = Host(tmp_path, kind, retention)
    host.checkpoint("one")
    host.write("one", files)
    host.checkpoint()
    assert not host.leftovers()


@pytest.mark.parametrize("kind", ["root", "path"])
@pytest.mark.parametrize("successor", ["db#data#1", "other"])
def test_the_next_volume_starts_empty(tmp_path: Path, kind: str, successor: str) -> None:
    host = Host(tmp_path, kind)
    host.destroyed()
    host.checkpoint(successor)
    assert not list(host.path(successor).iterdir())
    assert host.trash() == [DATA]


@pytest.mark.parametrize("in_one_message", [True, False])
def test_a_mount_disk_gets_no_volume_while_it_holds_trash(tmp_path: Path, in_one_message: bool) -> None:
    host = Host(tmp_path, "mount")
    host.checkpoint("one")
    host.write("one")
    if not in_one_message:
        host.checkpoint()
    host.checkpoint("two")
    assert "restore or purge it" in host.unusable[0].reason
    assert host.trash() == [DATA]
    assert host.keeper.trash.list_occupied_disks() == {tmp_path / "disk"}
    host.now += WEEK
    host.checkpoint("two")
    assert not host.unusable
    assert not list(host.path("two").iterdir())
    assert not host.keeper.trash.list_occupied_disks()


def test_a_mount_disk_without_a_trash_changes_hands_empty(tmp_path: Path) -> None:
    host = Host(tmp_path, "mount", retention=0)
    host.checkpoint("one")
    host.write("one")
    host.checkpoint("two")
    assert not host.unusable
    assert not list(host.path("two").iterdir())


def crashing(monkeypatch: pytest.MonkeyPatch, step: int, work: Callable[[], object]) -> bool:
    """Run `work`, and end it before its change of the file system with this number. Returns whether that happened."""
    counter = itertools.count()

    def failing(function: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            if next(counter) >= step:
                raise Crash
            return function(*arguments, **options)

        return call

    with monkeypatch.context() as patch:
        for name in ("rename", "replace", "mkdir", "rmdir", "unlink"):
            patch.setattr(os, name, failing(getattr(os, name)))
        try:
            work()
        except Crash:
            return True
    return False


def at_every_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, prepare: Any, work: Any) -> list[Host]:
    """Return hosts whose agent crashed at each step of `work`, and was started again."""
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)
    hosts = []
    for step in itertools.count():
        host = Host(tmp_path / str(step), kind)
        prepared = prepare(host)
        crashed = crashing(monkeypatch, step, lambda host=host, prepared=prepared: work(host, prepared))
        host.restart()
        host.sweep()
        hosts.append(host)
        if not crashed:
            break
    assert len(hosts) > 3
    return hosts


@every_disk
def test_a_crash_while_destroying_loses_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    def prepare(host: Host) -> None:
        host.checkpoint("one")
        host.write("one")

    for host in at_every_step(tmp_path, monkeypatch, kind, prepare, lambda host, _: host.checkpoint()):
        assert [files_in(host.path("one")) for _ in host.checkpointed] + host.trash() == [DATA]


@every_disk
def test_a_crash_while_purging_leaves_no_partial_entry(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    for host in at_every_step(
        tmp_path, monkeypatch, kind, Host.destroyed, lambda h, entry: h.keeper.trash.purge(entry)
    ):
        assert host.trash() == [DATA] or not host.leftovers()


@every_disk
def test_a_claimed_entry_becomes_the_next_volume_of_its_app_despite_a_crash(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    def prepare(host: Host) -> None:
        host.keeper.trash.claim(host.destroyed(), "db#data#")

    for host in at_every_step(tmp_path, monkeypatch, kind, prepare, lambda host, _: host.checkpoint("db#data#2")):
        host.checkpoint("db#data#2")  # the master repeats what the agent has not stored
        assert files_in(host.path("db#data#2")) == DATA
        assert host.leftovers() == {"a", "b", "c"}


@pytest.mark.parametrize("kind", ["root", "path"])
def test_a_crash_while_restoring_loses_neither_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    newer = {"a": "newer"}

    def prepare(host: Host) -> Entry:
        entry = host.destroyed()
        host.checkpoint("two")
        host.write("two", newer)
        return entry

    def restore(host: Host, entry: Entry) -> None:
        host.keeper.restore(entry, host.volume("two"))

    outcomes = [
        (files_in(h.path("two")), h.trash()) for h in at_every_step(tmp_path, monkeypatch, kind, prepare, restore)
    ]
    assert all(each in [(newer, [DATA]), (DATA, [newer])] for each in outcomes)
    assert outcomes[-1] == (DATA, [newer])


def test_a_volume_survives_a_checkpoint_that_failed(tmp_path: Path) -> None:
    host = Host(tmp_path, retention=0)
    host.checkpoint("one")
    host.write("one")
    host.keeper.record_destroyed(host.checkpointed, ())
    host.sweep()
    host.checkpoint("one", "two")
    assert files_in(host.path("one")) == DATA


def test_data_that_cannot_be_moved_stay_until_they_expire(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EXDEV, "Invalid cross-device link")

    host = Host(tmp_path)
    host.checkpoint("one")
    host.write("one")
    with monkeypatch.context() as patch:
        patch.setattr(os, "rename", refuse)
        host.checkpoint()
    host.sweep()
    assert files_in(host.path("one")) == DATA
    host.now += WEEK
    host.sweep()
    assert not host.leftovers()


def test_a_mount_disk_that_an_earlier_release_has_granted_keeps_its_new_data(tmp_path: Path) -> None:
    host = Host(tmp_path, "mount")
    host.keeper.trash.claim(host.destroyed(), "db#data#")
    host.checkpointed = (host.volume("db#data#2"),)
    host.write("db#data#2", {"a": "newer"})
    host.restart()
    assert host.trash() == [DATA]
    host.now += WEEK
    host.sweep()
    assert files_in(host.path("db#data#2"))["a"] == "newer"
    assert host.trash() == [DATA]  # claimed data do not expire


def test_a_lost_checkpoint_or_an_unreadable_record_deletes_nothing(tmp_path: Path) -> None:
    host = Host(tmp_path)
    entry = host.destroyed()
    host.checkpoint("two")
    host.write("two")
    entry.path.with_suffix(".kept").write_text("{")
    host.checkpointed = ()
    host.restart()
    host.now += 2 * WEEK
    host.sweep()
    assert files_in(host.path("two")) == files_in(entry.path) == DATA


def test_the_oldest_entries_go_until_the_disk_has_room(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    host = Host(tmp_path)
    claimed = host.destroyed("a", {"a": ""})
    for name in "bcd":
        host.destroyed(name, {name: ""})
    host.keeper.trash.claim(claimed, "a")

    # Each entry takes one inode.
    monkeypatch.setattr(DiskSpace, "measure", lambda _: DiskSpace(2**40, 2**40, 1002 - len(host.trash()), 10000))
    collector = Collector(0.1, lambda: 0.0)
    collector.watch(host.keeper)
    asyncio.run(collector.collect())
    assert len(host.trash()) == 4, "the disk is not full, and all entries are less than a day old"

    host.now += WEEK / 7
    asyncio.run(collector.collect())
    assert host.trash() == [{"d": ""}, {"a": ""}]


def test_an_entry_that_was_deleted_early_is_remembered_until_it_would_have_expired(tmp_path: Path) -> None:
    host = Host(tmp_path)
    evicted, purged = host.destroyed("a"), host.destroyed("b")
    host.keeper.trash.mark_for_deletion(purged)
    for kind in (Kind.CACHED_FILE, Kind.TRASH):
        (garbage,) = asyncio.run(host.keeper.list_garbage(kind))
        asyncio.run(garbage.remove())

    host.restart()
    assert [(gone.entry, gone.deleted) for gone in host.keeper.evictions.list_current()] == [(evicted.id, host.now)]
    host.now += WEEK
    assert not host.keeper.evictions.list_current()


def test_an_entry_that_is_claimed_or_restored_meanwhile_is_not_collected(tmp_path: Path) -> None:
    host = Host(tmp_path)
    waiting, restored = host.destroyed("a"), host.destroyed("b")
    listed = asyncio.run(host.keeper.list_garbage(Kind.TRASH))
    assert len(listed) == 2

    host.keeper.trash.claim(waiting, "a")
    host.keeper.trash.claim(restored, "b")
    host.checkpoint("b")
    for garbage in listed:
        asyncio.run(garbage.remove())

    assert host.trash() == [DATA]
    assert files_in(host.path("b")) == DATA


def test_a_deep_entry_of_the_trash_expires_although_an_older_one_cannot_be_deleted(tmp_path, monkeypatch):
    host = Host(tmp_path)
    stuck, deep = host.destroyed("a"), host.destroyed("b")
    nest(deep.path)
    assert deep.measure_size().inodes > DEPTH
    condemn = host.keeper.trash.mark_for_deletion

    def fail_for_one(entry):
        if entry is stuck:
            raise ValueError("unforeseen")
        condemn(entry)

    monkeypatch.setattr(host.keeper.trash, "mark_for_deletion", fail_for_one)
    host.now += WEEK
    asyncio.run(host.keeper.sweep())
    assert (stuck.path.exists(), deep.path.exists()) == (True, False)


def test_the_trash_of_a_mount_disk_is_not_collected(tmp_path: Path) -> None:
    host = Host(tmp_path, "mount")
    host.destroyed()
    assert asyncio.run(host.keeper.list_garbage(Kind.TRASH)) == []


class Routes:
    """An agent on loopback with one entry in its trash, and a live volume `two` with newer data."""

    def __init__(self, host: Host, web: Web, session: aiohttp.ClientSession) -> None:
        self.host, self.web, self._session = host, web, session
        self.entry = host.destroyed().id
        host.checkpoint("two")
        host.write("two", {"a": "newer"})
        web.agent.handle_master_message(agent_protocol.Checkpoint(host.checkpointed))

    async def ask(self, path: str, body: object = None, login: str | None = OPS) -> tuple[int, Any]:
        method, headers = "GET" if body is None else "POST", {"Authorization": login} if login else {}
        async with self._session.request(method, self.web.url + path, json=body, headers=headers) as answer:
            return answer.status, await (answer.json() if answer.status == 200 else answer.text())

    async def restore(self, login: str | None = OPS, **fields: object) -> int:
        return (await self.ask("/trash/restore", {"entry": self.entry, "volume": "two", **fields}, login))[0]


def with_routes(tmp_path: Path, check: Callable[[Routes], Awaitable[None]], lists: Acls | None = None) -> None:
    async def scenario() -> None:
        host, web = Host(tmp_path), Web()
        web.volumes, web.asked = host.keeper, asked(lists)
        async with running(web) as session:
            await check(Routes(host, web, session))

    asyncio.run(scenario())


def test_a_restore_needs_consent_and_a_volume_that_no_task_uses(tmp_path: Path) -> None:
    async def check(routes: Routes) -> None:
        host, web = routes.host, routes.web
        assert await routes.restore() == 409
        web.run(msgspec.structs.replace(task("t"), resources=host.checkpointed))
        web.subscribe()
        assert await routes.restore(replace=True) == 409
        web.update("t", TaskState.TASK_KILLED)
        assert await routes.restore(replace=True) == 409, "its container is still there"
        assert (files_in(host.path("two")), host.trash()) == ({"a": "newer"}, [DATA])
        web.exit()
        assert await routes.restore(replace=True) == 200
        assert (files_in(host.path("two")), host.trash()) == (DATA, [{"a": "newer"}])

    with_routes(tmp_path, check)


@every_disk
def test_received_data_replace_those_of_a_volume_with_its_owner_and_mode(tmp_path: Path, kind: str) -> None:
    host = Host(tmp_path, kind, retention=0.0)
    host.checkpoint("db")
    host.write("db")
    entry = host.keeper.trash.begin_import(host.volume("db"))
    entry.inbox.joinpath("new").write_text("4")
    entry.inbox.chmod(0o710)
    assert entry.inbox.parent.stat().st_mode & 0o077 == 0
    host.restart()
    host.sweep()
    (entry,) = host.keeper.trash.list_entries(EntryState.RECEIVING)

    host.keeper.trash.complete_import(entry)
    host.keeper.restore(entry, host.volume("db"))
    assert {path.name for path in host.path("db").glob("[!.]*")} == {"new"}
    assert host.path("db").stat().st_mode & 0o777 == 0o710
    assert host.trash() == [DATA], "even an agent without a trash keeps what was replaced"


@every_disk
@pytest.mark.parametrize("end", ["another attempt", "expiry", "destruction"])
def test_data_that_never_arrive_in_full_are_deleted(tmp_path: Path, kind: str, end: str) -> None:
    host = Host(tmp_path, kind)
    host.checkpoint("db")
    host.keeper.trash.begin_import(host.volume("db")).inbox.joinpath("half").write_text("4")
    if end == "another attempt":
        host.keeper.trash.begin_import(host.volume("db"))
    elif end == "expiry":
        host.now += WEEK
    else:
        host.checkpoint()
    host.sweep()
    assert "half" not in host.leftovers()


def test_wrong_requests_change_nothing(tmp_path: Path) -> None:
    async def check(routes: Routes) -> None:
        for fields, status in (
            ({"entry": "nothing"}, 404),
            ({"volume": "nothing"}, 404),
            ({"volume": ""}, 400),
            ({"claim": "db#"}, 400),
            ({"replace": "yes"}, 400),
            ({"force": True}, 400),
        ):
            assert await routes.restore(**fields) == status
        assert (await routes.ask("/trash/purge", []))[0] == 400
        assert routes.host.trash() == [DATA]

    with_routes(tmp_path, check)


def test_a_quick_measurement_skips_the_trash_and_stops_early(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("mesosctl.runtime.agent.volume_api._QUICK_FILES", 5)
    monkeypatch.setattr("mesosctl.runtime.agent.volume_api._QUICK_SECONDS", 60)

    async def check(routes: Routes) -> None:
        _, listing = await routes.ask("/volumes")
        for number in range(20):
            Path(listing["volumes"][0]["path"], f"part{number}").write_bytes(b"x" * 8192)
        _, quick = await routes.ask("/volumes?measure=quick")
        _, whole = await routes.ask("/volumes?measure=true")
        assert 0 < quick["volumes"][0]["used_bytes"] < whole["volumes"][0]["used_bytes"] / 2
        assert quick["trash"][0]["used_bytes"] is None

    with_routes(tmp_path, check)


def test_only_permitted_operators_see_and_change_the_trash(tmp_path: Path) -> None:
    async def check(routes: Routes) -> None:
        executor = f"Bearer {TOKENS.issue_token('framework', 'executor', 'container')}"
        for login, status in ((None, 401), (executor, 401), (GUEST, 403)):
            assert await routes.restore(login, replace=True) == status
            assert (await routes.ask("/trash/purge", {"entry": routes.entry}, login))[0] == status
            assert (await routes.ask("/trash/receive", {"volume": "two"}, login))[0] == status
        assert [(await routes.ask("/volumes", login=login))[0] for login in (None, executor)] == [401, 401]
        routes.host.keeper.evictions.record_eviction(routes.host.keeper.trash.list_entries(EntryState.KEPT)[0])
        nothing = {"retention": WEEK, "volumes": [], "trash": [], "deleted_early": []}
        assert await routes.ask("/volumes", login=GUEST) == (200, nothing)
        _, listing = await routes.ask("/volumes?measure=true")
        assert [each["id"] for each in (*listing["volumes"], *listing["trash"]) if each["used_bytes"]] == [
            "two",
            "db#data#1",
        ]
        assert (await routes.ask("/trash/purge", {"entry": routes.entry}))[0] == 200
        assert routes.host.leftovers() == {"a", "volumes.evicted"}

    guest = {"values": ["guest"]}
    lists = {
        "view_roles": [{"principals": guest, "roles": {"type": "NONE"}}],
        "destroy_volumes": [{"principals": guest, "creator_principals": {"type": "NONE"}}],
    }
    with_routes(tmp_path, check, parse_acls(json.dumps(lists)))


def test_a_new_import_leaves_that_of_another_volume_alone(tmp_path: Path) -> None:
    host = Host(tmp_path)
    host.checkpoint("one", "two")
    host.keeper.trash.begin_import(host.volume("one")).inbox.joinpath("half").write_text("4")
    host.keeper.trash.begin_import(host.volume("two"))
    host.sweep()
    assert "half" in host.leftovers()


@every_disk
def test_a_claimed_entry_does_not_expire(tmp_path: Path, kind: str) -> None:
    host = Host(tmp_path, kind)
    host.keeper.trash.claim(host.destroyed(), "db#data#")
    host.now += 2 * WEEK
    host.restart()
    host.sweep()
    host.checkpoint("db#data#2")
    assert files_in(host.path("db#data#2")) == DATA


def test_an_overdue_entry_that_loses_its_claim_stays_for_a_day(tmp_path: Path) -> None:
    host = Host(tmp_path)
    older, newer = host.destroyed(), host.destroyed("other", {"a": "newer"})
    host.keeper.trash.claim(older, "db#data#")
    host.now += 2 * WEEK
    host.keeper.trash.claim(newer, "db#data#")
    host.sweep()
    assert DATA in host.trash()
    host.now += WEEK / 7
    host.sweep()
    assert host.trash() == [{"a": "newer"}]


def test_the_latest_claim_wins_and_the_other_entry_stays_in_the_trash(tmp_path: Path) -> None:
    host = Host(tmp_path)
    for entry in (host.destroyed("db#data#1"), host.destroyed("db#data#2", {"a": "newer"})):
        host.keeper.trash.claim(entry, "db#data#")

    host.restart()
    host.checkpoint("db#data#3")
    assert (files_in(host.path("db#data#3")), host.trash()) == ({"a": "newer"}, [DATA])


@pytest.mark.parametrize("kind", ["path", "mount"])
def test_a_claimed_entry_waits_for_a_volume_on_its_own_disk(tmp_path: Path, kind: str) -> None:
    host = Host(tmp_path, kind)
    host.keeper.trash.claim(host.destroyed(), "db#data#")
    host.source = None
    host.checkpoint("db#data#2")
    assert (list(host.path("db#data#2").iterdir()), host.trash()) == ([], [DATA])


def test_a_link_in_place_of_a_trash_folder_is_not_followed(tmp_path: Path) -> None:
    host = Host(tmp_path, "mount")
    host.checkpoint("db")
    host.write("db")
    entry = host.keeper.trash.record_destruction(host.volume("db"), WEEK)
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    entry.path.symlink_to(elsewhere)

    with pytest.raises(NotADirectoryError, match="that this agent created"):
        host.keeper.trash.move_to_trash(entry)
    assert (files_in(host.path("db")), files_in(elsewhere)) == (DATA, {})


@pytest.mark.parametrize("id", [".", "..", "../db"])
def test_an_id_that_leads_to_other_volumes_is_set_aside_and_deletes_nothing(tmp_path: Path, id: str) -> None:
    host = Host(tmp_path, retention=0)
    host.checkpoint("db")
    host.write("db")
    host.checkpoint("db", id)
    assert "valid name" in host.unusable[0].reason

    host.checkpoint("db")
    assert files_in(host.path("db")) == DATA


def test_an_unfinished_import_cannot_be_claimed(tmp_path: Path) -> None:
    async def check(routes: Routes) -> None:
        _, received = await routes.ask("/trash/receive", {"volume": "two"})
        assert await routes.restore(entry=received["entry"], volume="", claim="db#") == 409

    with_routes(tmp_path, check)


@pytest.mark.parametrize("kind", ["path", "mount"])
def test_an_entry_of_another_disk_does_not_replace_a_volume(tmp_path: Path, kind: str) -> None:
    async def check(routes: Routes) -> None:
        host, other = routes.host, Host(tmp_path / "other", kind)
        other.checkpoint("far")
        other.write("far")
        entry = host.keeper.trash.record_destruction(other.volume("far"), WEEK)
        host.keeper.trash.move_to_trash(entry)

        assert await routes.restore(entry=entry.id, replace=True) == 409
        assert (files_in(host.path("two")), files_in(entry.path)) == ({"a": "newer"}, DATA)

    with_routes(tmp_path, check)


def test_a_resumed_move_to_the_trash_overwrites_nothing_of_the_same_name(tmp_path: Path) -> None:
    host = Host(tmp_path, "mount")
    host.checkpoint("db")
    host.write("db")
    entry = host.keeper.trash.record_destruction(host.volume("db"), WEEK)
    entry.path.mkdir(mode=0o700)
    (entry.origin / "a").rename(entry.path / "a")
    host.write("db", {"a": "newer"})

    host.keeper.trash.move_to_trash(entry)

    assert (host.trash(), (entry.origin / "a").read_text()) == ([DATA], "newer")


@pytest.mark.parametrize("kind", ["root", "path"])
def test_a_lost_folder_is_not_created_again_and_may_come_back(tmp_path: Path, kind: str) -> None:
    host = Host(tmp_path, kind)
    host.checkpoint("db#data#1")
    host.write("db#data#1")
    host.path("db#data#1").rename(tmp_path / "away")

    host.restart()
    (lost,) = host.keeper.prepare(host.checkpointed, (*host.checkpointed, host.volume("new")))
    assert lost.reason.startswith("its folder is missing")
    assert (host.path("db#data#1").exists(), host.path("new").is_dir()) == (False, True)

    (tmp_path / "away").rename(host.path("db#data#1"))
    assert host.keeper.prepare(host.checkpointed, host.checkpointed) == []
    assert files_in(host.path("db#data#1")) == DATA
