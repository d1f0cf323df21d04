"""The agent's HTTP routes for listing persistent volumes, and for restoring or deleting the volumes in its trash.

    GET  /volumes[?measure=true]    the volumes and the entries of the trash, optionally with their sizes
    GET  /set-aside                 the volumes that cannot be used, and the resources that the agent is short of
    POST /trash/restore     {"entry": ID, "volume": PERSISTENCE_ID, "replace": false}, or {"entry": ID, "claim": PREFIX}
    POST /trash/purge       {"entry": ID}
    POST /trash/receive     {"volume": PERSISTENCE_ID}, answered with {"entry": ID, "path": DIRECTORY}

To import data into a volume, a client posts to `/trash/receive`, and writes the data to the returned directory on the
host. The client then restores the returned entry into the volume.

The routes obey Mesos' access control lists. A caller needs `view_roles` to see a volume, `destroy_volumes` to remove a
volume's data, and `create_volumes` to put data into a volume.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar

import msgspec
from aiohttp import web

from mesosctl.runtime.agent.capacity import find_shortfalls
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.evictions import Eviction
from mesosctl.runtime.agent.records import ExecutorState
from mesosctl.runtime.agent.trash import Entry, EntryState, has_data
from mesosctl.runtime.agent.volume_keeper import VolumeKeeper
from mesosctl.runtime.agent.volumes import disk_root, is_volume, is_whole_disk, persistence_id, role_of, volume_path
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.common_endpoints import view_route
from mesosctl.runtime.http.request_bodies import read_body
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.resources import Resources
from mesosctl.shared.disk_space import DiskSpace
from mesosctl.shared.marathon_model.answers.set_aside import SetAside, SetAsideItems
from mesosctl.shared.trees import list_mounts, measure_tree

Json = dict[str, Any]
T = TypeVar("T")
_DISK_WORK_TIMEOUT_SECONDS = 20.0
"""How long a request waits for measuring or deleting data. Sizes that are not known by then are left out."""
_QUICK_SECONDS = 1.0
_QUICK_FILES = 20_000
"""How many files a quick measurement looks at, in all volumes together."""


class Purge(msgspec.Struct, forbid_unknown_fields=True):
    """The body of `/trash/purge`."""

    entry: str


class Receive(msgspec.Struct, forbid_unknown_fields=True):
    """The body of `/trash/receive`."""

    volume: str


class Restore(msgspec.Struct, forbid_unknown_fields=True):
    """The body of `/trash/restore`. It needs either `volume` or `claim`."""

    entry: str
    volume: str = ""
    replace: bool = False
    """Whether the volume may have data already. That data is then moved to the trash."""
    claim: str = ""
    """The prefix of a volume id. The next volume that is created with such an id gets the entry's data."""


class VolumeApi:
    """The handlers of the routes.

    `keeper` manages the directories of the volumes, and the trash. `headroom` is the fraction of each disk that the
    agent's garbage collector keeps free, if necessary by deleting trash before it expires.
    """

    def __init__(self, agent: Agent, keeper: VolumeKeeper, headroom: float) -> None:
        self._agent = agent
        self._keeper = keeper
        self._headroom = headroom

    def routes(self) -> list[web.RouteDef]:
        return [
            view_route("/volumes", self._handle_list),
            view_route("/set-aside", self._handle_set_aside),
            web.post("/trash/restore", self._handle_restore),
            web.post("/trash/purge", self._handle_purge),
            web.post("/trash/receive", self._handle_receive),
        ]

    async def _handle_list(self, request: web.Request) -> Json:
        """Return the volumes, the entries of the trash, and the entries that were deleted early to free disk space.

        The lists contain only items whose role the caller may view. With `measure=true`, the size of each volume and
        entry is measured too. `measure=quick` skips the trash, and gives too low a size for a volume with many files.
        """
        permit = permit_of(request)
        volumes = [volume for volume in self._list_volumes() if permit.allows("view_roles", role_of(volume))]
        entries = [
            trash_entry
            for trash_entry in self._list_kept_entries()
            if permit.allows("view_roles", role_of(trash_entry.record.volume))
        ]
        live = [self._existing_volume_view(volume) for volume in volumes]
        trashed = [self._entry_view(trash_entry) for trash_entry in entries]
        sizes: dict[str, int] = {}
        if request.query.get("measure") == "true":
            sizes = await _measure_sizes(live, entries, _DISK_WORK_TIMEOUT_SECONDS)
        elif request.query.get("measure") == "quick" and live:
            sizes = await _measure_sizes(live, [], _QUICK_SECONDS, max_files=_QUICK_FILES // len(live))
        for view in (*live, *trashed):
            view["used_bytes"] = sizes.get(view["path"])

        evictions = self._keeper.evictions.list_current()
        evicted = [
            _eviction_view(eviction) for eviction in evictions if permit.allows("view_roles", role_of(eviction.volume))
        ]
        return {"retention": self._keeper.retention, "volumes": live, "trash": trashed, "deleted_early": evicted}

    def _handle_set_aside(self, request: web.Request) -> SetAsideItems:
        """Return the volumes that cannot be used, and the resources that the agent is short of.

        For example, the agent is short of memory if its tasks and reservations hold 8 GB but the machine has only 6 GB.
        """
        permit = permit_of(request)
        volumes = (
            SetAside("volume", persistence_id(unusable.volume), unusable.reason)
            for unusable in self._agent.set_aside
            if permit.allows("view_roles", role_of(unusable.volume))
        )
        shortfalls = find_shortfalls(self._agent.real_resources, Resources.from_messages(self._agent.info.resources))
        return SetAsideItems((*volumes, *shortfalls))

    async def _handle_restore(self, request: web.Request) -> web.Response:
        """Put an entry's data into an existing volume, or reserve ("claim") the data for a future volume.

        The handler does not await anything between its checks and the change, so no task can start to use the volume in
        between.
        """
        permit = permit_of(request)
        call = await _read_call(request, Restore)
        amend_audit_entry(request, target=f"{request.path} {call.entry} {call.volume or call.claim}")
        has_both_or_neither = bool(call.volume) == bool(call.claim)
        if has_both_or_neither:
            raise Refusal(400, "Expecting either 'volume' or 'claim'")

        entry = self._get_entry(call.entry, permit)
        if call.claim and entry.state is EntryState.RECEIVING:
            raise Refusal(409, f"The entry '{entry.id}' is still being received")

        if call.claim:
            # The volume does not exist yet, so its role is unknown and cannot be checked.
            permit.require("create_volumes")
            with _reporting_failure():
                self._keeper.trash.claim(entry, call.claim)
            return web.json_response({})

        volume = self._check_restore_target(call, entry, permit)
        with _reporting_failure():
            if entry.state is EntryState.RECEIVING:
                self._keeper.trash.complete_import(entry)
            self._keeper.restore(entry, volume)
        return web.json_response({})

    async def _handle_receive(self, request: web.Request) -> web.Response:
        """Begin an import into a volume, and respond with the new entry and the directory to write the data to."""
        call = await _read_call(request, Receive)
        amend_audit_entry(request, target=f"{request.path} {call.volume}")
        volume = self._get_writable_volume(call.volume, permit_of(request))
        with _reporting_failure():
            entry = self._keeper.trash.begin_import(volume)
        return web.json_response({"entry": entry.id, "path": str(entry.inbox)})

    async def _handle_purge(self, request: web.Request) -> web.Response:
        """Delete an entry of the trash for good."""
        permit = permit_of(request)
        call = await _read_call(request, Purge)
        amend_audit_entry(request, target=f"{request.path} {call.entry}")
        entry = self._get_entry(call.entry, permit)
        with _reporting_failure():
            self._keeper.trash.mark_for_deletion(entry)
            # After a timeout the thread goes on deleting. The request still succeeds, because the entry is already
            # marked for deletion and is no longer listed.
            with suppress(TimeoutError):
                await asyncio.wait_for(asyncio.to_thread(self._keeper.trash.erase, entry), _DISK_WORK_TIMEOUT_SECONDS)
        return web.json_response({})

    def _list_kept_entries(self) -> list[Entry]:
        return [entry for entry in self._keeper.trash.list_entries(EntryState.KEPT) if entry.path.exists()]

    def _get_entry(self, id: str, permit: Permit) -> Entry:
        """Return the entry with this id.

        Raises Refusal if there is no such entry, or if the caller may not destroy the volume that the entry came from.
        """
        entries = self._list_kept_entries() + self._keeper.trash.list_entries(EntryState.RECEIVING)
        entry = next((entry for entry in entries if entry.id == id), None)
        if entry is None:
            raise Refusal(404, f"The trash has no entry '{id}'")
        permit.require("destroy_volumes", [_get_creator(entry.record.volume)])
        return entry

    def _check_restore_target(self, call: Restore, entry: Entry, permit: Permit) -> Resource:
        """Return the volume into which the request wants to restore an entry. Raises Refusal if that is not safe.

        The volume must be on the same disk as the entry, and must not be in use. It must also be empty, unless the
        request sets `replace`.
        """
        volume = self._get_writable_volume(call.volume, permit)
        path = self._path(volume)
        # If the old volume was a whole file system, its data is still inside the old volume's
        # directory (`origin`), so the new volume must have the same directory.
        if entry.record.is_inside_volume:
            is_on_same_disk = entry.origin == path
        else:
            is_on_same_disk = disk_root(self._keeper.work_dir, volume) == entry.disk and not path.is_mount()
        if not is_on_same_disk:
            raise Refusal(409, f"Volume '{call.volume}' is not on the disk {entry.disk}")

        if executor_ids := self._find_executors_using(volume):
            raise Refusal(409, f"Volume '{call.volume}' is used by {', '.join(executor_ids)}")
        if has_data(path) and not call.replace:
            raise Refusal(409, f"Volume '{call.volume}' is not empty")
        return volume

    def _get_writable_volume(self, id: str, permit: Permit) -> Resource:
        """Return the volume with this persistence id. Raises Refusal unless the caller may replace its data."""
        volumes = [volume for volume in self._list_volumes() if persistence_id(volume) == id]
        if len(volumes) != 1:
            raise Refusal(404, f"This agent has {len(volumes)} volumes with the id '{id}'")
        (volume,) = volumes
        permit.require("create_volumes", [role_of(volume)])
        permit.require("destroy_volumes", [_get_creator(volume)])
        return volume

    def _list_volumes(self) -> list[Resource]:
        """Return the agent's persistent volumes, without those that cannot be used."""
        unusable = [item.volume for item in self._agent.set_aside]
        return [resource for resource in self._agent.checkpointed if is_volume(resource) and resource not in unusable]

    def _path(self, volume: Resource) -> Path:
        return volume_path(self._keeper.work_dir, volume)

    def _find_executors_using(self, volume: Resource) -> list[str]:
        """Return the ids of the executors that use a volume.

        A command executor runs a single task, and that task's volumes are mounted in the executor's container. So the
        executor still counts as using the volumes after the task has ended, until all processes of the container have
        exited.
        """
        executor_ids = []
        for _, executor in self._agent.registry.executors():
            resources = list(executor.resources())
            if executor.is_command:
                for task in (*executor.terminated.values(), *executor.completed):
                    resources += task.info.resources
            volume_ids = {persistence_id(resource) for resource in resources if is_volume(resource)}
            if executor.state is not ExecutorState.TERMINATED and persistence_id(volume) in volume_ids:
                executor_ids.append(executor.id)
        return executor_ids

    def _existing_volume_view(self, volume: Resource) -> Json:
        path = self._path(volume)
        return {
            **_volume_view(volume, path, disk_root(self._keeper.work_dir, volume)),
            "created": self._keeper.created.get(str(path)),
            "empty": not has_data(path),
            "used_by": self._find_executors_using(volume),
            **self._room_view(path, has_own_disk=is_whole_disk(volume), is_young=True),
        }

    def _entry_view(self, entry: Entry) -> Json:
        record = entry.record
        return {
            **_volume_view(record.volume, entry.path, entry.disk),
            "entry": entry.id,
            "trashed": record.trashed,
            "expires": record.expires,
            "claim": record.claim,
            "mounts": list_mounts(entry.path),
            **self._room_view(
                entry.path, has_own_disk=record.is_inside_volume, is_young=self._keeper.trash.is_young(entry)
            ),
        }

    def _room_view(self, path: Path, *, has_own_disk: bool, is_young: bool) -> Json:
        """Return JSON fields that tell how soon trash on the disk of `path` would be deleted for lack of space.

        The garbage collector deletes trash if less than the headroom is free. But trash is "young" during its first
        day, and young trash is deleted only from a full disk. For an existing volume, `is_young` is True, because its
        data would be young trash if the volume were destroyed now.

            trash_room            the bytes that can be written before less than the headroom is free
            young_trash_room      the bytes that can be written before the disk is full; None unless `is_young`
            room_until_filling    the bytes that can be written before the free space comes close to the headroom
            trash_limit           the fraction of the disk that may be in use before trash is deleted

        All values are None if the collector never deletes trash from the disk, or if the disk cannot be measured.
        """
        with suppress(OSError):
            if self._headroom and not has_own_disk and not path.is_mount():
                space = DiskSpace.measure(path)
                return {
                    "trash_room": space.room_until_short(self._headroom),
                    "young_trash_room": space.room_until_full() if is_young else None,
                    "room_until_filling": space.room_until_filling(self._headroom),
                    "trash_limit": 1 - self._headroom,
                }
        return {"trash_room": None, "young_trash_room": None, "room_until_filling": None, "trash_limit": None}


def _eviction_view(eviction: Eviction) -> Json:
    return {"entry": eviction.entry, "id": persistence_id(eviction.volume), "deleted": eviction.deleted}


def _volume_view(volume: Resource, path: Path, disk: Path) -> Json:
    assert volume.disk is not None
    return {
        "id": persistence_id(volume),
        "role": role_of(volume),
        "container_path": volume.disk.volume.container_path if volume.disk.volume else "",
        "megabytes": volume.scalar.value if volume.scalar else 0.0,
        "path": str(path),
        "disk": str(disk),
    }


def _get_creator(volume: Resource) -> str | None:
    """Return the principal (the framework's login name) that created a volume, if that is known."""
    return volume.disk.persistence.principal if volume.disk and volume.disk.persistence else None


async def _read_call(request: web.Request, body_type: type[T]) -> T:
    try:
        return await read_body(request, lambda body: msgspec.json.decode(body, type=body_type))
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise Refusal(400, f"Failed to parse the request: {error}") from None


@contextmanager
def _reporting_failure() -> Iterator[None]:
    """Turn an OSError in the block into a response with status 500."""
    try:
        yield
    except OSError as error:
        raise Refusal(500, str(error)) from None


async def _measure_sizes(
    live: list[Json], trash: list[Entry], seconds: float, max_files: int | None = None
) -> dict[str, int]:
    """Return the used bytes of volumes and trash entries by path, as far as they are known after `seconds`."""
    sizes = {}

    def measure() -> None:
        for entry in trash:
            sizes[str(entry.path)] = entry.measure_size().bytes
        for view in live:
            with suppress(OSError):
                sizes[view["path"]] = measure_tree(Path(view["path"]).resolve(), max_files).bytes

    with suppress(TimeoutError):
        await asyncio.wait_for(asyncio.to_thread(measure), seconds)
    return sizes
