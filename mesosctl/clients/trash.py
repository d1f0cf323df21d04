"""A client that lists the persistent volumes on a cluster's agents, and restores or purges destroyed volumes.

The agent that comes with mesosctl does not delete a destroyed volume at once. It moves the data to a *trash* on the
same disk, and keeps them there for a while as an *entry*. If the disk fills up, the agent may delete entries early. An
entry can be restored into a *live* volume, that is, a volume that has not been destroyed.

The trash is also used to fill a volume with new data, such as a backup. The data are first written to a new entry (an
`Inbox`), and that entry is then restored into the volume.

The agent of Apache Mesos has no trash, so only its live volumes are reported.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
lazy from concurrent.futures import ThreadPoolExecutor

from mesosctl.clients.specs import has_volumes, is_pod
from mesosctl.clients.volumes import (
    PARALLEL,
    AgentReport,
    Connect,
    Json,
    NotFoundOnAgent,
    Task,
    Volume,
    app_of_volume,
    ask_agents,
    request_agent_json,
)
from mesosctl.errors import MesosctlError
from mesosctl.support.frozen import frozen
lazy from mesosctl.clients import endpoints
lazy from mesosctl.model import DeclaredCluster, Host, Role
lazy from mesosctl.model.distribution import Capability


def id_prefix(app: str) -> str:
    """Return the common beginning of the persistence ids of an app or a pod. Marathon's ids are `APP#NAME#UUID`."""
    return f"{app.strip('/').replace('/', '_')}#"


@dataclass(frozen=True, slots=True)
class StoredVolume(Volume):
    """A live volume, or a destroyed volume in the trash. Times are in seconds since the epoch, or None if unknown.

    The last four fields tell how safe the volume's data would be in the trash. They refer to three levels of disk
    usage, from lowest to highest:

    1. The warning level, a little below `trash_limit`. `room_until_filling` is the distance to this level.
    2. `trash_limit`. Above it, the agent may delete entries before they expire. `trash_room` is the distance.
    3. An almost completely full disk. Only then does the agent delete entries that are less than a day old.
       `young_trash_room` is the distance.
    """

    entry: str = ""
    """The volume's id in the trash, or "" for a live volume."""
    disk: str = ""
    """The root directory of the volume's disk. Data is never moved from one disk to another."""
    used_bytes: int | None = None
    since: float | None = None
    """For a live volume, when it was created. For an entry, when its volume was destroyed."""
    expires: float | None = None
    claim: str = ""
    """Set if the entry is to be restored into a volume that does not exist yet. Otherwise "".

    The value is a prefix of persistence ids. The next volume that is created on the entry's disk with a matching id
    starts with the entry's data.
    """
    empty: bool = False
    used_by: tuple[str, ...] = ()
    """The ids of the executors that use the volume."""
    mounts: tuple[str, ...] = ()
    """For an entry, the mount points in its data. The agent does not delete an entry that has any."""
    trash_room: int | None = None
    """How many more bytes fit on the disk before it reaches `trash_limit`, or None if there is no limit."""
    room_until_filling: int | None = None
    """How many more bytes fit on the disk before it reaches the warning level."""
    trash_limit: float | None = None
    """How full the disk must be, as a fraction, for the agent to delete entries early."""
    young_trash_room: int | None = None
    """How many more bytes fit on the disk before even an entry that is less than a day old may be deleted.

    This is None for an older entry.
    """

    @property
    def room_until_deletion(self) -> int | None:
        """How many more bytes fit on its disk today before the agent may delete this data from the trash."""
        return self.trash_room if self.young_trash_room is None else self.young_trash_room

    def trash_caveat(self, incoming_bytes: int = 0) -> str:
        """Return a warning to append to a sentence such as "it will go to the trash".

        The result is "" unless the disk will be nearly full once `incoming_bytes` have been written to it.
        """
        if self.room_until_filling is None or incoming_bytes < self.room_until_filling:
            return ""
        if self.young_trash_room is None:
            return f", unless its disk gets {self.trash_limit:.0%} full"
        return f", but only for a day if its disk is {self.trash_limit:.0%} full, and not at all if it fills up"

    def trash_keeps(self, incoming_bytes: int | None = 0) -> bool:
        """Check whether the trash can still keep this data once `incoming_bytes` have been written to the disk.

        `incoming_bytes` is None if the amount is unknown. The answer is then True only if the trash has no limit.
        """
        room = self.room_until_deletion
        return room is None or (incoming_bytes is not None and incoming_bytes < room)

    @property
    def is_over_size(self) -> bool:
        """Whether the volume is known to use more space than is reserved for it."""
        return bool(self.megabytes and self.used_bytes and self.used_bytes > self.megabytes * 2**20)


@frozen()
class DeletedEntry:
    """An entry of the trash that the agent deleted early, in order to free disk space."""

    host: str
    app: str
    id: str
    entry: str
    deleted: float
    """When it was deleted, in seconds since the epoch."""


@frozen()
class Holdings:
    """The tasks, live volumes and trash entries on one agent."""

    host: str
    tasks: tuple[Task, ...] = ()
    volumes: tuple[StoredVolume, ...] = ()
    trash: tuple[StoredVolume, ...] = ()
    retention: float = 0.0
    """For how many seconds the agent keeps a destroyed volume."""
    error: MesosctlError | None = None
    """Why the agent gave no report, or an incomplete report. If this is set, the lists above may be incomplete."""
    work_dir: str = ""
    """The agent's work directory. Only operations that empty that directory set this."""
    deleted_early: tuple[DeletedEntry, ...] = ()

    def select_apps(self, is_selected: Callable[[str], bool]) -> Holdings:
        """Return a copy with only the tasks and volumes of the apps and pods whose ids pass `is_selected`."""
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
    """The directory on the host to which the new data is written."""


class Trash:
    """Sends requests about volumes and the trash directly to a cluster's agents, without the master."""

    def __init__(self, cluster: DeclaredCluster, connect: Connect) -> None:
        self._cluster = cluster
        self._connect = connect

    def holdings(
        self, hosts: Sequence[Host] | None = None, *, measure: bool = False, quick: bool = False
    ) -> list[Holdings]:
        """Return what is on each agent among `hosts`, by default on all agents.

        With `measure`, the agents also report how much of each volume is used. With `quick` as well, they look only at
        a limited number of files, so a size may be too low or missing.
        """
        query = f"?measure={'quick' if quick else 'true'}" if measure else ""
        reports = ask_agents(self._cluster, self._connect, hosts)
        with ThreadPoolExecutor(PARALLEL) as pool:
            return list(pool.map(lambda report: self._fetch_details(report, query), reports))

    def holdings_of(self, apps: Sequence[Json]) -> list[Holdings]:
        """Return the tasks and live volumes of these apps and pods, for each agent.

        `apps` has the JSON that Marathon reports for each app or pod. A volume can be on any agent, so normally all
        agents are asked. But if `apps` has only apps without volumes, it is enough to ask the hosts on which their
        tasks run.
        """
        needs_all_agents = any(has_volumes(app) or is_pod(app) for app in apps)
        task_hosts = {task.get("host") for app in apps for task in app.get("tasks") or ()}
        hosts = [host for host in self._cluster.hosts if needs_all_agents or not task_hosts.isdisjoint(host.aliases)]
        ids = {app["id"] for app in apps}
        return self._fetch_live_holdings(lambda app: app in ids, hosts)

    def holdings_below(self, groups: Sequence[str]) -> list[Holdings]:
        """Return the tasks and live volumes of all apps and pods in these groups, for each agent."""
        prefixes = tuple(group.rstrip("/") + "/" for group in groups)
        return self._fetch_live_holdings(lambda app: app.startswith(prefixes), self._cluster.hosts)

    def restore(self, entry: StoredVolume, volume: StoredVolume) -> None:
        """Put an entry's data into a volume.

        The agent refuses if the volume is in use. The agent also refuses if the volume was listed as `empty`, but has
        received data since.
        """
        call = {"entry": entry.entry, "volume": volume.id, "replace": not volume.empty}
        self._request(entry.host, "POST", "/trash/restore", call)

    def claim(self, entry: StoredVolume, prefix: str) -> None:
        """Keep an entry's data for a future volume.

        The next volume on the entry's disk whose persistence id begins with `prefix` will start with that data.
        """
        self._request(entry.host, "POST", "/trash/restore", {"entry": entry.entry, "claim": prefix})

    def purge(self, entry: StoredVolume) -> None:
        self._request(entry.host, "POST", "/trash/purge", {"entry": entry.entry})

    def open_inbox(self, volume: Volume) -> Inbox:
        """Create an entry into which new data for a volume can be written.

        Raises NotFoundOnAgent if the agent does not have the volume.
        """
        answer = self._request(volume.host, "POST", "/trash/receive", {"volume": volume.id})
        return Inbox(volume, answer["entry"], answer["path"])

    def accept(self, inbox: Inbox) -> None:
        """Move an inbox's data into its volume, and the volume's old data into the trash.

        The agent refuses if the volume is in use.
        """
        call = {"entry": inbox.entry, "volume": inbox.volume.id, "replace": True}
        self._request(inbox.volume.host, "POST", "/trash/restore", call)

    def discard(self, inbox: Inbox) -> None:
        self._request(inbox.volume.host, "POST", "/trash/purge", {"entry": inbox.entry})

    def _fetch_live_holdings(self, is_selected: Callable[[str], bool], hosts: Sequence[Host]) -> list[Holdings]:
        """Return the tasks and live volumes of the selected apps and pods on these hosts, with each volume's used size.

        An agent can only measure all its volumes at once. So a first pass finds the agents that have a selected volume,
        and only those agents are asked to measure.
        """
        holdings = {agent.host: agent.select_apps(is_selected) for agent in self.holdings(hosts)}
        hosts_with_volumes = [self._cluster.host(name) for name, agent in holdings.items() if agent.volumes]
        holdings |= {
            agent.host: agent.select_apps(is_selected) for agent in self.holdings(hosts_with_volumes, measure=True)
        }
        return [replace(agent, trash=()) for agent in holdings.values()]

    def _fetch_details(self, report: AgentReport, query: str) -> Holdings:
        """Extend the basic `report` from an agent's `/state` with the details of the volumes, and with the trash.

        An agent without a trash cannot report these details. A failure is not raised, but returned in the field
        `error`.
        """
        volumes = tuple(StoredVolume(**asdict(volume)) for volume in report.volumes)
        basic = Holdings(report.host, report.tasks, volumes, error=report.error)

        if report.error:
            return basic
        # Apache Mesos, for example, has no trash.
        if not self._cluster.can(Capability.TRASH):
            return self._fill_in_used_by(basic) if basic.volumes and basic.tasks else basic

        try:
            listing = self._request(report.host, "GET", f"/volumes{query}")
        except NotFoundOnAgent:  # The inventory asks for the bundled runtime, but the host still runs Apache Mesos.
            return basic
        except MesosctlError as error:
            return replace(basic, error=error)

        volumes = tuple(_parse_stored_volume(report.host, volume) for volume in listing["volumes"])
        trash = tuple(_parse_stored_volume(report.host, volume) for volume in listing["trash"])
        # Only the basic report says which framework has reserved each volume.
        reserved_by = {volume.id: volume.framework_id for volume in report.volumes}
        volumes = tuple(replace(volume, framework_id=reserved_by.get(volume.id, "")) for volume in volumes)
        deleted = tuple(_parse_deleted_entry(report.host, entry) for entry in listing.get("deleted_early", ()))
        return replace(basic, volumes=volumes, trash=trash, retention=listing["retention"], deleted_early=deleted)

    def _fill_in_used_by(self, basic: Holdings) -> Holdings:
        """Fill in `used_by` for the volumes of an agent that has no trash.

        This needs the operator API. Apache's `/state` has only the total resources of each task, and does not say which
        volumes the task uses.
        """
        try:
            state = self._request(basic.host, "POST", "/api/v1", {"type": "GET_STATE"})["get_state"]
        except MesosctlError as error:
            return replace(basic, error=error)
        holders = find_executors_by_volume(state)
        return replace(basic, volumes=tuple(replace(item, used_by=holders.get(item.id, ())) for item in basic.volumes))

    def _request(self, host: str, method: str, path: str, body: object = None) -> Json:
        url = endpoints.build_service_url(self._cluster, self._cluster.host(host), Role.AGENT)
        with closing(self._connect(url)) as server:
            return request_agent_json(server, host, method, path, body)


def find_executors_by_volume(state: Json) -> dict[str, tuple[str, ...]]:
    """Return the ids of the executors that use each volume, by persistence id, from an agent's GET_STATE response."""
    tasks = state.get("get_tasks", {})
    executors = state.get("get_executors", {}).get("executors", ())
    # Both tasks and executors can have volumes among their resources.
    tasks_and_executors = [
        *(task for kind in ("pending_tasks", "queued_tasks", "launched_tasks") for task in tasks.get(kind, ())),
        *(executor["executor_info"] for executor in executors),
    ]

    executors_by_volume: dict[str, set[str]] = {}
    for item in tasks_and_executors:
        # If a task does not name an executor, Mesos runs it in an executor that has the task's id.
        executor = (item.get("executor_id") or item["task_id"])["value"]
        for resource in item.get("resources", ()):
            if persistence := resource.get("disk", {}).get("persistence"):
                executors_by_volume.setdefault(persistence["id"], set()).add(executor)
    return {id: tuple(sorted(names)) for id, names in executors_by_volume.items()}


def _parse_stored_volume(host: str, document: Json) -> StoredVolume:
    return StoredVolume(
        host=host,
        app=app_of_volume(document["id"]),
        id=document["id"],
        path=document["path"],
        container_path=document["container_path"],
        role=document["role"],
        megabytes=document["megabytes"],
        entry=document.get("entry", ""),
        disk=document["disk"],
        used_bytes=document["used_bytes"],
        since=document.get("trashed") or document.get("created"),
        expires=document.get("expires"),
        claim=document.get("claim", ""),
        mounts=tuple(document.get("mounts", ())),
        empty=document.get("empty", False),
        used_by=tuple(document.get("used_by", ())),
        trash_room=document.get("trash_room"),
        room_until_filling=document.get("room_until_filling"),
        trash_limit=document.get("trash_limit"),
        young_trash_room=document.get("young_trash_room"),
    )


def _parse_deleted_entry(host: str, document: Json) -> DeletedEntry:
    id = document["id"]
    return DeletedEntry(host, app_of_volume(id), id=id, entry=document["entry"], deleted=document["deleted"])
