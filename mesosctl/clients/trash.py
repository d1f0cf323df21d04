"""A client of the bundled agent's trash: live and destroyed volumes in detail, and the calls that restore and purge."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict, dataclass, replace

from mesosctl.clients import endpoints
from mesosctl.clients.specs import has_volumes, is_pod
from mesosctl.clients.volumes import (
    PARALLEL,
    AgentReport,
    Connect,
    Json,
    NotFoundOnAgent,
    Task,
    Volume,
    agent_json,
    app_of_volume,
    ask_agents,
)
from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.distribution import Capability


def id_prefix(app: str) -> str:
    """How the persistence ids of an app or a pod begin. Marathon's are `APP#NAME#UUID`."""
    return f"{app.strip('/').replace('/', '_')}#"


@dataclass(frozen=True, slots=True)
class StoredVolume(Volume):
    """A live volume, or a destroyed one in the trash. Times are in seconds since the epoch; None means unknown."""

    entry: str = ""
    """Its id in the trash; "" for a live volume."""
    disk: str = ""
    """The root of its disk. Data are not moved from one disk to another."""
    used_bytes: int | None = None
    since: float | None = None
    """When it was created, or for an entry when it was destroyed."""
    expires: float | None = None
    claim: str = ""
    """Of an entry: the next volume on its disk whose id begins like this starts with its data."""
    empty: bool = False
    used_by: tuple[str, ...] = ()
    """The executors that hold it."""
    trash_room: int | None = None
    """How many more bytes its disk takes before the agent may empty the trash there. None if it has no such limit."""
    room_until_filling: int | None = None
    """How many more bytes its disk takes before it comes near that point."""
    trash_limit: float | None = None
    """That point, as the part of the disk that is in use."""
    young_trash_room: int | None = None
    """Like `trash_room`, but during its first day in the trash. None after that day, and for agents up to 0.6.0."""

    @property
    def room_until_deletion(self) -> int | None:
        """How many more bytes its disk takes before the agent may delete these data from the trash today."""
        return self.trash_room if self.young_trash_room is None else self.young_trash_room

    def trash_caveat(self, incoming_bytes: int = 0) -> str:
        """What a plan adds to a promise of the trash, if the disk is filling once so many bytes are added to it."""
        if self.room_until_filling is None or incoming_bytes < self.room_until_filling:
            return ""
        if self.young_trash_room is None:
            return f", unless its disk gets {self.trash_limit:.0%} full"
        return f", but only for a day if its disk is {self.trash_limit:.0%} full, and not at all if it fills up"

    def trash_keeps(self, incoming_bytes: int | None = 0) -> bool:
        """Whether its disk has room for a trash, once so many bytes are added to it. None: an unknown number."""
        room = self.room_until_deletion
        return room is None or (incoming_bytes is not None and incoming_bytes < room)

    @property
    def is_over_size(self) -> bool:
        """Whether it is known to hold more than is reserved for it."""
        return bool(self.megabytes and self.used_bytes and self.used_bytes > self.megabytes * 2**20)


@dataclass(frozen=True, slots=True)
class DeletedEntry:
    """An entry of the trash that its agent deleted before it expired, to free a disk."""

    host: str
    app: str
    id: str
    entry: str
    deleted: float
    """When, in seconds since the epoch."""


@dataclass(frozen=True, slots=True)
class Holdings:
    """What is on one agent."""

    host: str
    tasks: tuple[Task, ...] = ()
    volumes: tuple[StoredVolume, ...] = ()
    trash: tuple[StoredVolume, ...] = ()
    retention: float = 0.0
    """How many seconds it keeps a destroyed volume."""
    error: MesosctlError | None = None
    """Why the agent gave no report. It may then hold anything."""
    work_dir: str = ""
    """Set by operations that empty it."""
    deleted_early: tuple[DeletedEntry, ...] = ()

    def of(self, is_selected: Callable[[str], bool]) -> Holdings:
        """The part that belongs to some apps and pods."""
        return replace(
            self,
            tasks=tuple(item for item in self.tasks if is_selected(item.app)),
            volumes=tuple(item for item in self.volumes if is_selected(item.app)),
            trash=tuple(item for item in self.trash if is_selected(item.app)),
            deleted_early=tuple(item for item in self.deleted_early if is_selected(item.app)),
        )


@dataclass(frozen=True, slots=True)
class Inbox:
    """An entry of the trash that receives new data for a volume."""

    volume: Volume
    entry: str
    path: str
    """The directory on the host to write them to."""


class Trash:
    """The agents of a cluster, each asked directly."""

    def __init__(self, cluster: DeclaredCluster, connect: Connect) -> None:
        self._cluster = cluster
        self._connect = connect

    def holdings(self, hosts: Sequence[Host] | None = None, *, measure: bool = False) -> list[Holdings]:
        """Ask the agents among `hosts` (default: all). With `measure` they add up the files of each volume."""
        reports = ask_agents(self._cluster, self._connect, hosts)
        with ThreadPoolExecutor(PARALLEL) as pool:
            return list(pool.map(lambda report: self._in_detail(report, measure), reports))

    def holdings_of(self, apps: Sequence[Json]) -> list[Holdings]:
        """The tasks and live volumes of apps and pods. For apps without volumes, only their hosts are asked."""
        asks_all = any(has_volumes(app) or is_pod(app) for app in apps)
        names = {task.get("host") for app in apps for task in app.get("tasks") or ()}
        hosts = [host for host in self._cluster.hosts if asks_all or names & {*host.aliases}]
        return self._live({app["id"] for app in apps}.__contains__, hosts)

    def holdings_below(self, groups: Sequence[str]) -> list[Holdings]:
        """The tasks and live volumes of all apps and pods in these groups."""
        prefixes = tuple(group.rstrip("/") + "/" for group in groups)
        return self._live(lambda app: app.startswith(prefixes), self._cluster.hosts)

    def restore(self, entry: StoredVolume, volume: StoredVolume) -> None:
        """Put an entry's data into a volume. The agent refuses if it is in use, or no longer empty as reported."""
        call = {"entry": entry.entry, "volume": volume.id, "replace": not volume.empty}
        self._ask(entry.host, "POST", "/trash/restore", call)

    def claim(self, entry: StoredVolume, prefix: str) -> None:
        self._ask(entry.host, "POST", "/trash/restore", {"entry": entry.entry, "claim": prefix})

    def purge(self, entry: StoredVolume) -> None:
        self._ask(entry.host, "POST", "/trash/purge", {"entry": entry.entry})

    def open_inbox(self, volume: Volume) -> Inbox:
        """Raises NotFoundOnAgent if the agent lacks the volume, or is of a release that cannot receive data."""
        answer = self._ask(volume.host, "POST", "/trash/receive", {"volume": volume.id})
        return Inbox(volume, answer["entry"], answer["path"])

    def accept(self, inbox: Inbox) -> None:
        """Put the received data into their volume, and what it held into the trash. Refused if it is in use."""
        call = {"entry": inbox.entry, "volume": inbox.volume.id, "replace": True}
        self._ask(inbox.volume.host, "POST", "/trash/restore", call)

    def discard(self, inbox: Inbox) -> None:
        self._ask(inbox.volume.host, "POST", "/trash/purge", {"entry": inbox.entry})

    def _live(self, is_selected: Callable[[str], bool], hosts: Sequence[Host]) -> list[Holdings]:
        """Agents measure all their volumes, so only those with a selected one are asked for that."""
        holdings = {agent.host: agent.of(is_selected) for agent in self.holdings(hosts)}
        holders = [self._cluster.host(name) for name, agent in holdings.items() if agent.volumes]
        holdings |= {agent.host: agent.of(is_selected) for agent in self.holdings(holders, measure=True)}
        return [replace(agent, trash=()) for agent in holdings.values()]

    def _in_detail(self, report: AgentReport, measure: bool) -> Holdings:
        volumes = tuple(StoredVolume(**asdict(volume)) for volume in report.volumes)
        plain = Holdings(report.host, report.tasks, volumes, error=report.error)
        if report.error:
            return plain
        if not self._cluster.can(Capability.TRASH):
            return self._with_holders(plain) if plain.volumes and plain.tasks else plain
        try:
            listing = self._ask(report.host, "GET", "/volumes?measure=true" if measure else "/volumes")
        except NotFoundOnAgent:  # an earlier release
            return plain
        except MesosctlError as error:
            return replace(plain, error=error)
        volumes, trash = (
            tuple(_stored(report.host, volume) for volume in listing[key]) for key in ("volumes", "trash")
        )
        reserved_by = {volume.id: volume.framework_id for volume in report.volumes}
        volumes = tuple(replace(volume, framework_id=reserved_by.get(volume.id, "")) for volume in volumes)
        deleted = tuple(_deleted(report.host, view) for view in listing.get("deleted_early", ()))
        return replace(plain, volumes=volumes, trash=trash, retention=listing["retention"], deleted_early=deleted)

    def _with_holders(self, plain: Holdings) -> Holdings:
        """Apache's `/state` adds up the resources of a task. Only the operator API names its volumes."""
        try:
            state = self._ask(plain.host, "POST", "/api/v1", {"type": "GET_STATE"})["get_state"]
        except MesosctlError as error:
            return replace(plain, error=error)
        holders = volume_holders(state)
        return replace(plain, volumes=tuple(replace(item, used_by=holders.get(item.id, ())) for item in plain.volumes))

    def _ask(self, host: str, method: str, path: str, body: object = None) -> Json:
        with closing(self._connect(endpoints.url(self._cluster, self._cluster.host(host), Role.AGENT))) as server:
            return agent_json(server, host, method, path, body)


def volume_holders(state: Json) -> dict[str, tuple[str, ...]]:
    """The executors that hold each volume, by its id, in an agent's answer to GET_STATE."""
    tasks, executors = state.get("get_tasks", {}), state.get("get_executors", {}).get("executors", ())
    users = [
        *(task for kind in ("pending_tasks", "queued_tasks", "launched_tasks") for task in tasks.get(kind, ())),
        *(executor["executor_info"] for executor in executors),
    ]
    holders: dict[str, set[str]] = {}
    for user in users:
        executor = (user.get("executor_id") or user["task_id"])["value"]
        for resource in user.get("resources", ()):
            if persistence := resource.get("disk", {}).get("persistence"):
                holders.setdefault(persistence["id"], set()).add(executor)
    return {id: tuple(sorted(names)) for id, names in holders.items()}


def _stored(host: str, view: Json) -> StoredVolume:
    return StoredVolume(
        host=host,
        app=app_of_volume(view["id"]),
        id=view["id"],
        path=view["path"],
        container_path=view["container_path"],
        role=view["role"],
        megabytes=view["megabytes"],
        entry=view.get("entry", ""),
        disk=view["disk"],
        used_bytes=view["used_bytes"],
        since=view.get("trashed") or view.get("created"),
        expires=view.get("expires"),
        claim=view.get("claim", ""),
        empty=view.get("empty", False),
        used_by=tuple(view.get("used_by", ())),
        trash_room=view.get("trash_room"),
        room_until_filling=view.get("room_until_filling"),
        trash_limit=view.get("trash_limit"),
        young_trash_room=view.get("young_trash_room"),
    )


def _deleted(host: str, view: Json) -> DeletedEntry:
    return DeletedEntry(host, app_of_volume(view["id"]), id=view["id"], entry=view["entry"], deleted=view["deleted"])
