"""Builds the rows of `mesosctl nodes` and `mesosctl tasks`: a cluster's agents and tasks, with their resources.

For each resource, a row has both the amount that Mesos has allocated and the amount that is really in use. The data
come from the Mesos master. The inventory and Marathon add details, if they are available. CPU is counted in processors,
and memory and disk in MB. None means that a value is unknown.
"""

import math
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.clients import statistics
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.master import Agent, AgentUse, ContainerUse, HostAmount, Master, MasterTask, is_agent_of_host
from mesosctl.clients.state import Instance, build_states
from mesosctl.clients.volumes import Connect
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.model import DeclaredCluster, Role
from mesosctl.support.app_ids import absolute
from mesosctl.support.text import host_list

RESOURCES = ("cpus", "mem", "disk")
_MEASURED = {"cpus": ("cpus", 1), "mem": ("mem_bytes", 2**20), "disk": ("disk_bytes", 2**20)}
"""For each resource, its field in an agent's `/monitor/usage`, and the divisor that converts it to our unit."""
_MARATHON_TASK = re.compile(r"([a-z0-9_.-]+)\.(?:instance-)?([0-9a-f]{8})-[0-9a-f-]{27}(?:\.(?:_app|([^.]+))|$)")
"""Matches the id of a Marathon task.

It has three groups: the app's id with underscores instead of slashes, the first 8 digits of the instance's UUID, and
the container's name if the task belongs to a pod.
"""


@dataclass(frozen=True)
class NodeResource:
    """The amounts of one resource, such as memory, on one agent."""

    total: float | None = None
    """What the agent offers to tasks."""
    allocated: float | None = None
    allocated_percent: float | None = None
    host_total: float | None = None
    """What the whole host has."""
    used: float | None = None
    """What all processes on the host use. Apache Mesos and its fork Clusterd only report what tasks use."""
    used_percent: float | None = None


@dataclass(frozen=True)
class AgentOverview:
    """One agent, as a row of `mesosctl nodes`."""

    host: str
    id: str | None
    """The agent's id, or None for a host of the inventory whose agent the master does not know."""
    state: str
    in_inventory: bool | None
    """Whether the inventory lists this host as an agent, or None if there is no inventory."""
    tasks: int
    cpus: NodeResource = NodeResource()
    mem: NodeResource = NodeResource()
    disk: NodeResource = NodeResource()


@dataclass(frozen=True)
class TaskResource:
    allocated: float
    used: float | None = None
    used_percent: float | None = None


@dataclass(frozen=True)
class TaskOverview:
    """One task, as a row of `mesosctl tasks`."""

    id: str
    name: str
    app: str | None
    framework: str
    host: str
    agent_id: str
    state: str
    healthy: bool | None
    started: float | None
    """In seconds since 1970."""
    cpus: TaskResource
    mem: TaskResource
    disk: TaskResource

    @property
    def short(self) -> str:
        """A short id for display.

        For a Marathon task, this is the start of the instance's UUID, which the option `--instance` accepts. For a
        pod's task, the container's name is appended. Other tasks keep their full id.
        """
        match = _MARATHON_TASK.match(self.id) if self.app else None
        if not match:
            return self.id
        _, uuid_start, container = match.groups()
        # The third group is not always a container's name. In an app's task id it can be a number, which is left out.
        return f"{uuid_start} {container}" if container and not container.isdecimal() else uuid_start


class Overview:
    """The agents and the active tasks that a master knows.

    The constructor fetches the agents and tasks, and may raise MesosctlError. `cluster` is the cluster that the
    inventory declares, or None without an inventory. `to_agent` is a function that connects directly to an agent. That
    function is only used to measure usage, if the master cannot collect the measurements.
    """

    def __init__(self, master: Master, cluster: DeclaredCluster | None, to_agent: Connect | None = None) -> None:
        self._connect_to_agent = to_agent
        self._master = master
        self._inventory_hosts = cluster.with_role(Role.AGENT) if cluster else None

        roster = master.roster()
        self._agents = {
            **{agent.id: (agent, "unreachable") for agent in roster.unreachable},
            **{agent.id: (agent, "recovering") for agent in roster.recovering},
            **{agent.id: (agent, _describe_agent_state(agent)) for agent in roster.registered},
        }
        """Each agent and its state, by agent id."""

        self._inventory_names = {id: self._find_inventory_name(agent) for id, (agent, _) in self._agents.items()}
        """The name that each agent's host has in the inventory, or None, by agent id."""
        self._tasks = master.tasks()

    def list_agent_rows(self) -> list[AgentOverview]:
        """Return a row for each agent that the master knows, and for each agent that only the inventory lists."""
        usage = self._measure_usage(list(self._agents), containers=False)
        task_counts = Counter(task.agent_id for task in self._tasks)
        # Only a registered agent has an `endpoint`, its address and port.
        registered_hosts = {self._get_host_name(id) for id, (agent, _) in self._agents.items() if agent.endpoint}

        nodes: list[AgentOverview] = []
        for id, (agent, state) in self._agents.items():
            # After a host has registered with a new agent id, the master still lists the earlier ids as unreachable.
            is_earlier_id = (
                state == "unreachable" and not task_counts[id] and self._get_host_name(id) in registered_hosts
            )
            if is_earlier_id:
                continue
            nodes.append(
                AgentOverview(
                    host=self._get_host_name(id),
                    id=id,
                    state=state,
                    in_inventory=None if self._inventory_hosts is None else self._inventory_names[id] is not None,
                    tasks=task_counts[id],
                    cpus=_make_node_resource(agent, "cpus", usage.get(id)),
                    mem=_make_node_resource(agent, "mem", usage.get(id)),
                    disk=_make_node_resource(agent, "disk", usage.get(id)),
                )
            )

        known_hosts = set(self._inventory_names.values())
        return nodes + [
            AgentOverview(host=host.name, id=None, state="missing", in_inventory=True, tasks=0)
            for host in self._inventory_hosts or ()
            if host.name not in known_hosts
        ]

    def list_host_names(self) -> set[str]:
        """Return the names of all agent hosts that the master or the inventory knows."""
        return {*map(self._get_host_name, self._agents), *(host.name for host in self._inventory_hosts or ())}

    def list_task_rows(self, instances: Mapping[str, tuple[str, Instance]] | None) -> list[TaskOverview]:
        """Return a row for each active task, without its measured usage.

        `instances` has the app id and the Marathon instance of each task, by task id. It is None if Marathon could not
        be asked.
        """
        return [self._make_task_row(task, instances) for task in self._tasks]

    def add_usage(self, tasks: Sequence[TaskOverview]) -> list[TaskOverview]:
        """Return these rows with the measured usage filled in. Only the agents of these tasks are asked.

        If several tasks share one container, their usage cannot be told apart, and stays unknown.
        """
        usage = self._measure_usage(list({task.agent_id for task in tasks}), containers=True)
        containers = {
            (agent_id, container.framework_id, container.executor_id, container.container_id): container
            for agent_id, use in usage.items()
            for container in use.containers
        }

        container_keys = {
            (task.agent_id, task.id): (task.agent_id, task.framework_id, task.executor_id, task.nested_container)
            for task in self._tasks
        }
        tasks_per_container = Counter(container_keys.values())

        def add_task_usage(task: TaskOverview) -> TaskOverview:
            key = container_keys[task.agent_id, task.id]
            container = containers.get(key) if tasks_per_container[key] == 1 else None
            cpus, mem, disk = (
                _make_task_resource(getattr(task, name).allocated, name, container) for name in RESOURCES
            )
            return replace(task, cpus=cpus, mem=mem, disk=disk)

        return list(map(add_task_usage, tasks))

    def _measure_usage(self, ids: Sequence[str], *, containers: bool) -> Mapping[str, AgentUse]:
        """Return the measured usage of these agents by id. With `containers`, the usage of each container is included.

        A master that can forward requests to agents collects the measurements. With any other master, the agents are
        asked directly.
        """
        usage = self._master.fetch_usage(ids, containers=containers)
        if usage or not self._connect_to_agent or self._master.forwards_to_agents():
            return usage

        urls: dict[str, str] = {}
        for id in ids:
            if id not in self._agents:
                continue
            agent, _ = self._agents[id]
            if agent.endpoint:
                urls[agent.id] = self._master.url_of(agent)
        return statistics.measure_usage(self._connect_to_agent, urls)

    def _find_inventory_name(self, agent: Agent) -> str | None:
        return next((host.name for host in self._inventory_hosts or () if is_agent_of_host(agent, host)), None)

    def _get_host_name(self, id: str) -> str:
        """Return the host name to show for an agent id. The inventory's name is preferred to the agent's own."""
        if id not in self._agents:
            return id
        agent, _ = self._agents[id]
        return self._inventory_names[id] or agent.hostname

    def _make_task_row(self, task: MasterTask, instances: Mapping[str, tuple[str, Instance]] | None) -> TaskOverview:
        """Return a task's row, without measured usage. `instances` has Marathon's view of the task's app and health."""
        app, instance = (instances or {}).get(task.id, (None, None))
        # If Marathon has not listed the task, derive the app from the task's id.
        if not app and "marathon" in task.framework and (match := _MARATHON_TASK.match(task.id)):
            app = "/" + match[1].replace("_", "/")

        return TaskOverview(
            id=task.id,
            name=task.name,
            app=app,
            framework=task.framework,
            host=self._get_host_name(task.agent_id),
            agent_id=task.agent_id,
            state=task.state.removeprefix("TASK_").lower(),
            # The master does not know the results of the health checks that Marathon runs itself.
            healthy=instance.healthy if instance and task.healthy is None else task.healthy,
            started=task.started,
            cpus=TaskResource(task.resources["cpus"]),
            mem=TaskResource(task.resources["mem"]),
            disk=TaskResource(task.resources["disk"]),
        )


@dataclass(frozen=True)
class TaskListing:
    """The result of `mesosctl tasks`."""

    tasks: Sequence[TaskOverview]
    is_filtered: bool
    marathon_error: MesosctlError | None
    """Why Marathon could not be asked, or None. The results of Marathon's own health checks are then missing."""


def list_nodes(connection: ClusterConnection, sort: str) -> list[AgentOverview]:
    overview = Overview(connection.mesos, connection.cluster, connection.make_agent_connector())
    return sort_rows(overview.list_agent_rows(), sort)


def list_tasks(
    connection: ClusterConnection, *, apps: Sequence[str], hosts: Sequence[str], framework: str | None, sort: str
) -> TaskListing:
    """Return the active tasks with their usage, sorted by the column `sort`.

    `apps`, `hosts` and `framework` restrict the list if they are given. Raises UsageError for a host without an agent.
    """
    overview = Overview(connection.mesos, connection.cluster, connection.make_agent_connector())
    if unknown := [name for name in hosts if name not in overview.list_host_names()]:
        choices = host_list(sorted(overview.list_host_names()), 200)
        raise UsageError(f"there is no agent on {unknown[0]}", fix=f"choose one of: {choices}" if choices else None)

    instances, marathon_error = None, None
    try:
        instances = fetch_marathon_instances(connection.marathon) if connection.has_marathon else None
    except MesosctlError as error:
        marathon_error = error

    app_ids = list(map(absolute, apps))
    chosen = list(filter_tasks(overview.list_task_rows(instances), app_ids, hosts, framework))
    return TaskListing(
        tasks=sort_rows(overview.add_usage(chosen), sort),
        is_filtered=bool(apps or hosts or framework),
        marathon_error=marathon_error,
    )


def fetch_marathon_instances(marathon: MarathonClient) -> dict[str, tuple[str, Instance]]:
    """Return a pair (app or pod id, instance) for each of Marathon's tasks, by task id. Raises MesosctlError."""
    apps = build_states((*marathon.apps(embed=("tasks",)), *marathon.pods())).values()
    return {task: (app.id, instance) for app in apps for instance in app.instances for task in instance.tasks}


def filter_tasks(
    tasks: Iterable[TaskOverview], apps: Sequence[str], hosts: Sequence[str], framework: str | None
) -> Iterator[TaskOverview]:
    """Yield the tasks that match all the filters that are given. `apps` has absolute ids of apps, pods or groups."""
    id_prefixes = tuple(f"{id.rstrip('/')}/" for id in apps)
    for task in tasks:
        is_of_app = not apps or (task.app and f"{task.app}/".startswith(id_prefixes))
        is_on_host = not hosts or task.host in hosts
        is_of_framework = framework in (None, task.framework)
        if is_of_app and is_on_host and is_of_framework:
            yield task


def sort_rows[Row: (AgentOverview, TaskOverview)](rows: Iterable[Row], key: str) -> list[Row]:
    """Return the rows sorted by the column `key`, and then by host.

    A resource column is sorted by usage and then by allocation, the largest first. The column `tasks` puts the agent
    with the most tasks first. The column `age` puts the youngest task first. Text is sorted naturally, so that `h2`
    comes before `h10`.
    """

    def make_natural_key(text: str | None) -> list[str]:
        # Numbers are padded to the same width, and a missing text becomes "~" so that it sorts last.
        return [part.zfill(20) if part.isdecimal() else part for part in re.split(r"(\d+)", text or "~")]

    def rank(row: Row) -> Any:
        if key in RESOURCES:
            amount = getattr(row, key)
            used = amount.used_percent if isinstance(row, AgentOverview) else amount.used
            return used is None, -(used or 0), -(amount.allocated or 0)
        value = getattr(row, "started" if key == "age" else key)
        if key == "tasks":
            return -(value or 0)
        if key == "age":
            return -(value or math.inf)
        return make_natural_key(value)

    return sorted(rows, key=lambda row: (rank(row), make_natural_key(row.host), row.id or ""))


def _describe_agent_state(agent: Agent) -> str:
    if agent.deactivated or agent.state:
        return agent.state.lower() or "deactivated"
    return "ready" if agent.connected else "disconnected"


def _make_node_resource(agent: Agent, name: str, usage: AgentUse | None) -> NodeResource:
    """Return the offered, allocated and used amounts of the resource `name`.

    All amounts are unknown if the agent is not registered, in which case it has no `endpoint`.
    """
    if not agent.endpoint:
        return NodeResource()

    total, allocated = agent.total[name], round(agent.total[name] - agent.free[name], 3)
    field, unit = _MEASURED[name]
    amount: HostAmount = getattr(usage or AgentUse(), field)
    host_total, used = _convert_unit(amount.total, unit), _convert_unit(amount.used, unit)
    return NodeResource(
        total=total,
        allocated=allocated,
        allocated_percent=_compute_percent(allocated, total),
        host_total=host_total,
        used=used,
        used_percent=_compute_percent(used, host_total),
    )


def _make_task_resource(allocated: float, name: str, container: ContainerUse | None) -> TaskResource:
    field, unit = _MEASURED[name]
    used = _convert_unit(getattr(container, field, None), unit)
    return TaskResource(allocated, used, _compute_percent(used, allocated))


def _convert_unit(value: object, unit: int) -> float | None:
    return round(value / unit, 3) if isinstance(value, int | float) else None


def _compute_percent(part: float | None, whole: float | None) -> float | None:
    return round(100 * part / whole, 1) if part is not None and whole else None
