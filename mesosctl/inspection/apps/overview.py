"""The agents and tasks of a cluster, each with what is allocated and what is really used.

CPU is counted in processors, memory and disk in MB. None stands for unknown.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, TypeVar
from urllib.parse import urlencode

from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.master import Agent, Master, agent_from, is_of
from mesosctl.clients.state import Instance, states
from mesosctl.model import Cluster, Role

Json = dict[str, Any]
Row = TypeVar("Row", "AgentOverview", "TaskOverview")
RESOURCES = ("cpus", "mem", "disk")
_MEASURED = {"cpus": ("cpus", 1), "mem": ("mem_bytes", 2**20), "disk": ("disk_bytes", 2**20)}
"""The field of an agent's `/monitor/usage` for each resource, and its unit."""
_MARATHON_TASK = re.compile(r"([a-z0-9_.-]+)\.(?:instance-)?([0-9a-f]{8})-[0-9a-f-]{27}(?:\.(?:_app|([^.]+))|$)")
"""The app's id with underscores, the beginning of the instance's UUID, and the container of a pod."""
_LISTED_AGENTS = 50
"""More ids would make a URL too long, so then all agents are asked."""
_ENDED = {f"TASK_{name}" for name in ("FINISHED", "FAILED", "KILLED", "ERROR", "LOST", "DROPPED", "GONE")}


@dataclass(frozen=True)
class NodeResource:
    total: float | None = None
    """What the agent offers to tasks."""
    allocated: float | None = None
    allocated_percent: float | None = None
    host_total: float | None = None
    used: float | None = None
    """By everything on the host."""
    used_percent: float | None = None


@dataclass(frozen=True)
class AgentOverview:
    host: str
    id: str | None
    state: str
    in_inventory: bool | None
    """None without an inventory."""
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
        """For Marathon's tasks what `--instance` takes, and in a pod the container's name."""
        match = _MARATHON_TASK.match(self.id) if self.app else None
        if not match:
            return self.id
        return f"{match[2]} {match[3]}" if match[3] and not match[3].isdecimal() else match[2]


class Overview:
    """Asks the master when it is created. Raises MesosctlError."""

    def __init__(self, master: Master, cluster: Cluster | None) -> None:
        self._master = master
        self._hosts = cluster.with_role(Role.AGENT) if cluster else None
        agents = master.get("/slaves")
        self._agents = {
            **{each["id"]: (agent_from(each), "unreachable") for each in master.optional("/page/agents/unreachable")},
            **{each["id"]: (agent_from(each), "recovering") for each in agents.get("recovered_slaves") or ()},
            **{each["id"]: (agent := agent_from(each), _state(agent)) for each in agents.get("slaves") or ()},
        }
        self._names = {id: self._name(agent) for id, (agent, _) in self._agents.items()}
        self._tasks = [
            (framework, task)
            for framework in master.get("/frameworks").get("frameworks") or ()
            for task in (*(framework.get("tasks") or ()), *(framework.get("unreachable_tasks") or ()))
            if task["state"] not in _ENDED
        ]

    def nodes(self) -> list[AgentOverview]:
        usage = self._usage(self._agents, containers=False)
        counts = Counter(task["slave_id"] for _, task in self._tasks)
        registered = {self._host(id) for id, (agent, _) in self._agents.items() if agent.endpoint}
        nodes = [
            AgentOverview(
                self._host(id),
                id,
                state,
                None if self._hosts is None else self._names[id] is not None,
                counts[id],
                *(_node_resource(agent, name, usage.get(id)) for name in RESOURCES),
            )
            for id, (agent, state) in self._agents.items()
            # The master remembers the earlier ids of a host for weeks.
            if state != "unreachable" or counts[id] or self._host(id) not in registered
        ]
        known = set(self._names.values())
        return nodes + [
            AgentOverview(each.name, None, "missing", True, 0) for each in self._hosts or () if each.name not in known
        ]

    def hosts(self) -> set[str]:
        return {*map(self._host, self._agents), *(each.name for each in self._hosts or ())}

    def tasks(self, instances: Mapping[str, tuple[str, Instance]] | None) -> list[TaskOverview]:
        """All tasks that have not ended, without their use. `instances`: see `marathon_instances`, None if unknown."""
        return [self._task(framework, task, instances) for framework, task in self._tasks]

    def measured(self, tasks: Sequence[TaskOverview]) -> list[TaskOverview]:
        """These tasks with their use. Only their agents are asked."""
        containers = {
            (agent, each["framework_id"], each["executor_id"], each["container_id"]): each
            for agent, usage in self._usage({task.agent_id for task in tasks}, containers=True).items()
            for each in (usage or {}).get("containers", ())
        }
        keys = {(task["slave_id"], task["id"]): _container_key(task) for _, task in self._tasks}
        sharing = Counter(keys.values())

        def with_use(task: TaskOverview) -> TaskOverview:
            key = keys[task.agent_id, task.id]
            container = containers.get(key, {}) if sharing[key] == 1 else {}
            cpus, mem, disk = (_task_resource(getattr(task, name).allocated, name, container) for name in RESOURCES)
            return replace(task, cpus=cpus, mem=mem, disk=disk)

        return list(map(with_use, tasks))

    def _usage(self, agents: Iterable[str], *, containers: bool) -> Json:
        ids = list(agents)
        query = {"containers": str(containers).lower(), "agent_id": ids if len(ids) <= _LISTED_AGENTS else []}
        return dict(self._master.optional(f"/page/agents/usage?{urlencode(query, doseq=True)}")) if ids else {}

    def _name(self, agent: Agent) -> str | None:
        return next((host.name for host in self._hosts or () if is_of(agent, host)), None)

    def _host(self, id: str) -> str:
        return self._names.get(id) or (self._agents[id][0].hostname if id in self._agents else id)

    def _task(self, framework: Json, task: Json, instances: Mapping[str, tuple[str, Instance]] | None) -> TaskOverview:
        statuses = task.get("statuses") or [{}]
        app, instance = (instances or {}).get(task["id"], (None, None))
        if not app and "marathon" in framework.get("name", "") and (match := _MARATHON_TASK.match(task["id"])):
            app = "/" + match[1].replace("_", "/")
        healthy = statuses[-1].get("healthy")
        return TaskOverview(
            task["id"],
            task.get("name", ""),
            app,
            framework.get("name") or framework["id"],
            self._host(task["slave_id"]),
            task["slave_id"],
            task["state"].removeprefix("TASK_").lower(),
            instance.healthy if instance and healthy is None else healthy,  # Marathon runs some checks itself
            statuses[0].get("timestamp"),
            *(TaskResource((task.get("resources") or {}).get(name, 0)) for name in RESOURCES),
        )


def marathon_instances(marathon: MarathonClient) -> dict[str, tuple[str, Instance]]:
    """The app or pod, and the instance, of each of Marathon's tasks. Raises MesosctlError."""
    apps = states((*marathon.apps(embed=("tasks",)), *marathon.pods())).values()
    return {task: (app.id, instance) for app in apps for instance in app.instances for task in instance.tasks}


def selected(
    tasks: Iterable[TaskOverview], apps: Sequence[str], hosts: Sequence[str], framework: str | None
) -> Iterator[TaskOverview]:
    """`apps`: absolute ids of apps, pods or groups."""
    below = tuple(f"{id.rstrip('/')}/" for id in apps)
    for task in tasks:
        is_of_app = not apps or (task.app and f"{task.app}/".startswith(below))
        if is_of_app and (not hosts or task.host in hosts) and framework in (None, task.framework):
            yield task


def ordered(rows: Iterable[Row], key: str) -> list[Row]:
    """By a field. Amounts come largest first, by real use and then by allocation; `age` puts the youngest first."""

    def natural(text: str | None) -> list[str]:
        return [part.zfill(20) if part.isdecimal() else part for part in re.split(r"(\d+)", text or "~")]

    def rank(row: Row) -> Any:
        if key in RESOURCES:
            amount = getattr(row, key)
            used = amount.used_percent if isinstance(row, AgentOverview) else amount.used
            return used is None, -(used or 0), -(amount.allocated or 0)
        value = getattr(row, "started" if key == "age" else key)
        return -(value or 0) if key == "tasks" else -(value or math.inf) if key == "age" else natural(value)

    return sorted(rows, key=lambda row: (rank(row), natural(row.host), row.id or ""))


def _state(agent: Agent) -> str:
    if agent.deactivated or agent.state:  # then the master does not tell whether it is connected
        return agent.state.lower() or "deactivated"
    return "ready" if agent.connected else "disconnected"


def _container_key(task: Json) -> tuple[str, str, str, str | None]:
    ids = ((each.get("container_status") or {}).get("container_id") or {} for each in task.get("statuses") or ())
    nested = next((each["value"] for each in ids if each.get("parent")), None)
    return task["slave_id"], task["framework_id"], task.get("executor_id") or task["id"], nested


def _node_resource(agent: Agent, name: str, usage: Json | None) -> NodeResource:
    if not agent.endpoint:
        return NodeResource()
    total, allocated = agent.total[name], round(agent.total[name] - agent.free[name], 3)
    field, unit = _MEASURED[name]
    host_total, used = (_amount((usage or {}).get(field, {}).get(part), unit) for part in ("total", "used"))
    return NodeResource(total, allocated, _percent(allocated, total), host_total, used, _percent(used, host_total))


def _task_resource(allocated: float, name: str, container: Json) -> TaskResource:
    field, unit = _MEASURED[name]
    used = _amount(container.get(field), unit)
    return TaskResource(allocated, used, _percent(used, allocated))


def _amount(value: object, unit: int) -> float | None:
    return round(value / unit, 3) if isinstance(value, int | float) else None


def _percent(part: float | None, whole: float | None) -> float | None:
    return round(100 * part / whole, 1) if part is not None and whole else None
