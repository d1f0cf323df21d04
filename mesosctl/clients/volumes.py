"""Asks a cluster's Mesos agents directly for their persistent volumes and running tasks.

The masters and Marathon know only what is stored in ZooKeeper. That information may be lost, or older than the data on
the hosts. So this module asks every agent in the inventory, even an agent that is not registered with the master. The
requests use only the route `/state`, which is the same in every release of mesosctl and in Apache Mesos.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Any
lazy from concurrent.futures import ThreadPoolExecutor

from mesosctl.errors import MesosctlError
from mesosctl.support.frozen import frozen
from mesosctl.transport.http.client import HttpClient
lazy from mesosctl.clients import endpoints
lazy from mesosctl.facts.mesos import MesosFacts
lazy from mesosctl.model import DeclaredCluster, Host, Role

Json = dict[str, Any]
Connect = Callable[[str], HttpClient]
"""A function that connects to the agent at a URL with the operator's credentials. Several threads may call it."""

PARALLEL = 32
"""How many agents are asked at the same time."""
_UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_MARATHON_TASK = re.compile(rf"(.+?)\.(?:instance-|marathon-)?{_UUID}(?:\..+)?")
"""Matches a task id of Marathon. The first group is the app's id, with `_` for each `/`."""
_MARATHON_VOLUME = re.compile(rf"([^#]+)#.+#{_UUID}", re.DOTALL)
"""Matches a persistence id of Marathon, `APP#NAME#UUID`. The first group is the app's id, with `_` for each `/`."""


class NotFoundOnAgent(MesosctlError):
    """The agent has answered a request with status 404.

    Other modules, such as `trash.py`, also send their requests with `request_agent_json`. So the missing thing may be a
    route, a volume, or an entry in the trash where the agent keeps destroyed volumes.
    """


@dataclass(frozen=True, slots=True)
class Volume:
    """A persistent volume."""

    host: str
    app: str
    """The id of its app or pod, such as `/shop/db`, or "" if it belongs to a framework other than Marathon."""
    id: str
    """The persistence id."""
    path: str
    """Its directory on the host."""
    container_path: str
    role: str
    megabytes: float
    """The space that is reserved for it."""
    framework_id: str = ""
    """The framework id of the Marathon that reserved it, or "" if that is unknown."""


@frozen()
class Task:
    """A running or starting task."""

    host: str
    app: str
    """The id of its app or pod, or "" if it belongs to a framework other than Marathon."""
    id: str
    framework: str
    """The framework's name."""
    framework_id: str


@frozen()
class AgentReport:
    """The volumes and tasks of one agent."""

    host: str
    volumes: tuple[Volume, ...] = ()
    tasks: tuple[Task, ...] = ()
    error: MesosctlError | None = None
    """Why the agent gave no report. If this is set, the agent's volumes and tasks are unknown."""


def ask_agents(cluster: DeclaredCluster, connect: Connect, hosts: Sequence[Host] | None = None) -> list[AgentReport]:
    """Return a report for each agent among `hosts` (default: all), in their order.

    The agents are asked in parallel. A failure is not raised, but returned in that agent's report.
    """

    def ask(host: Host) -> AgentReport:
        try:
            with closing(connect(endpoints.build_service_url(cluster, host, Role.AGENT))) as server:
                state = request_agent_json(server, host.name, "GET", "/state")
        except MesosctlError as error:
            return AgentReport(host.name, error=error)
        return parse_agent_state(host.name, state, cluster.agent(host).work_dir)

    agents = [host for host in (cluster.hosts if hosts is None else hosts) if host.has(Role.AGENT)]
    with ThreadPoolExecutor(PARALLEL) as pool:
        return list(pool.map(ask, agents))


def request_agent_json(server: HttpClient, host: str, method: str, path: str, body: object = None) -> Json:
    """Send a request to an agent, and return the JSON object in its response.

    Raises NotFoundOnAgent for status 404, and MesosctlError for any other failure.
    """
    answer = server.request(method, path, body)
    if answer.status != 200:
        reason = answer.body[:500].decode(errors="replace").strip() or f"status {answer.status}"
        fix = "does this machine have the cluster's passwords? mesosctl state import or recover secrets brings them"
        error_class = NotFoundOnAgent if answer.status == 404 else MesosctlError
        raise error_class(f"the agent refuses {path}: {reason}", where=host, fix=fix if answer.status == 401 else None)

    try:
        document = answer.json
    except ValueError:
        document = None
    if not isinstance(document, dict):
        raise MesosctlError(f"{server.name} does not answer as a Mesos agent", where=host)
    return document


def parse_agent_state(host: str, state: Json, work_dir: str) -> AgentReport:
    """Convert an agent's `/state` to a report.

    The volumes' paths depend on the agent's work directory. `work_dir` is assumed if the state does not include the
    agent's flags.
    """
    work_dir = (state.get("flags") or {}).get("work_dir") or work_dir
    volumes = (
        _parse_volume(host, role, resource, work_dir)
        for role, resources in (state.get("reserved_resources_full") or {}).items()
        for resource in resources
        if (resource.get("disk") or {}).get("persistence")
    )
    return AgentReport(host, tuple(sorted(volumes, key=lambda volume: volume.id)), tuple(_parse_tasks(host, state)))


def report_from_disk(host: str, facts: MesosFacts) -> AgentReport:
    """Return the report for a stopped agent, which cannot be asked.

    The report is built from `facts`, which describes the files that were found over SSH in the agent's work directory.
    Those files do not reveal volumes on other disks, nor any volume's size or container path.
    """
    paths = sorted(map(PurePosixPath, facts.volume_paths), key=lambda path: path.name)
    volumes = (
        Volume(
            host=host,
            app=app_of_volume(path.name),
            id=path.name,
            path=str(path),
            container_path="",
            role=path.parent.name.replace(" ", "/"),  # a role's directory has a space for each slash
            megabytes=0.0,
        )
        for path in paths
    )

    tasks = (
        Task(
            host=host,
            app=app_of_task(task_id),
            id=task_id,
            framework=facts.framework_names.get(framework_id, framework_id),
            framework_id=framework_id,
        )
        for task_id, framework_id in facts.framework_id_by_task.items()
    )

    return AgentReport(host, tuple(volumes), tuple(tasks))


def app_of_volume(persistence_id: str) -> str:
    """Return the id of the app or pod that owns a volume: `shop_db#data#UUID` gives `/shop/db`.

    Return "" if the persistence id was not made by Marathon.
    """
    return _decode_app_id(_MARATHON_VOLUME.fullmatch(persistence_id))


def app_of_task(task_id: str) -> str:
    """Return the id of the app or pod that owns a task, or "" if the task id was not made by Marathon."""
    return _decode_app_id(_MARATHON_TASK.fullmatch(task_id))


def _decode_app_id(match: re.Match[str] | None) -> str:
    """Turn the first group of a match, such as `shop_db`, into an app id such as `/shop/db`. No match gives ""."""
    return "/" + match[1].replace("_", "/") if match else ""


def _parse_volume(host: str, role: str, resource: Json, work_dir: str) -> Volume:
    """Convert the JSON of a disk resource with a persistent volume, and work out the volume's directory on the host."""
    disk = resource["disk"]
    persistence_id = disk["persistence"]["id"]
    source = disk.get("source") or {}

    # A volume on a MOUNT disk takes up the whole disk, so its directory is the disk's root. Other volumes are in a
    # subdirectory. A disk's root may be relative to `work_dir`. If the root is absolute, PurePosixPath ignores
    # `work_dir`.
    if mount := (source.get("mount") or {}).get("root"):
        path = PurePosixPath(work_dir, mount)
    else:
        root = (source.get("path") or {}).get("root") or ""
        path = PurePosixPath(work_dir, root, "volumes", "roles", role.replace("/", " "), persistence_id)

    return Volume(
        host=host,
        app=app_of_volume(persistence_id),
        id=persistence_id,
        path=str(path),
        container_path=(disk.get("volume") or {}).get("container_path", ""),
        role=role,
        megabytes=(resource.get("scalar") or {}).get("value", 0.0),
        framework_id=_read_framework_label(resource),
    )


def _read_framework_label(resource: Json) -> str:
    """Return the framework id that Marathon has put in a label of the resource's reservation, or ""."""
    # Mesos' newer format has a list `reservations`, in which the last item applies. The older format has a single
    # `reservation`.
    reservations = resource.get("reservations") or [resource.get("reservation") or {}]
    reservation = reservations[-1]
    labels = (reservation.get("labels") or {}).get("labels") or ()
    return next((label.get("value", "") for label in labels if label.get("key") == "marathon_framework_id"), "")


def _parse_tasks(host: str, state: Json) -> Iterator[Task]:
    for framework in state.get("frameworks") or ():
        for executor in framework.get("executors") or ():
            for task in (*(executor.get("tasks") or ()), *(executor.get("queued_tasks") or ())):
                yield Task(
                    host=host,
                    app=app_of_task(task["id"]),
                    id=task["id"],
                    framework=framework.get("name") or framework["id"],
                    framework_id=framework["id"],
                )
