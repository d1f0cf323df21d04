"""What really runs and listens in the simulation, whatever Marathon believes."""

from __future__ import annotations

import math
from dataclasses import dataclass
from enum import Enum

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.effects import Probe, ProbeResult, Purpose
from mesosctl.runtime.marathon.core.structs import derive_app_and_instance_id
from mesosctl.runtime.protocol.basics import AgentID, TaskID
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from tests.helpers.runtime.marathon_core import START, offer
from tests.unit.marathon.residents import label

HOSTS = ("a1", "a2", "a3")
SLOW_STOP_SECONDS = 6
"""How long a slow program takes to exit after a kill has closed its port."""


class Program(Enum):
    """How a version behaves: after how many seconds it listens, and after how many it exits."""

    WORKS = (1, math.inf)
    SLOW = (20, math.inf)
    HANGS = (math.inf, math.inf)
    CRASHES = (math.inf, 1)
    CRASHES_LATE = (1, 15)

    def __init__(self, listens_after: float, exits_after: float) -> None:
        self.listens_after = listens_after
        self.exits_after = exits_after
        self.ever_listens = listens_after < exits_after
        self.is_sound = self.ever_listens and exits_after == math.inf

    def __repr__(self) -> str:
        return self.name


def get_program(version: str) -> Program:
    """Return the program of a version. In the simulation, a version is an app's command, such as `v3 SLOW`."""
    return Program[version.split()[1]]


@dataclass
class Task:
    id: str
    app: str
    version: str
    program: Program
    host: str
    reservation: str | None
    state: TaskState = TaskState.TASK_STAGING
    age: int = 0
    is_killed: bool = False
    seconds_stopping: int = 0

    @property
    def runs(self) -> bool:
        return self.state is TaskState.TASK_RUNNING and not self.is_killed

    @property
    def listens(self) -> bool:
        return self.runs and self.age >= self.program.listens_after

    def make_status(self) -> TaskStatus:
        return TaskStatus(task_id=TaskID(self.id), state=self.state, agent_id=AgentID(f"agent-{self.host}"))


class Agents:
    """The master and its agents, which have room for everything and keep their reservations."""

    def __init__(self) -> None:
        self.now = START
        self.tasks: dict[str, Task] = {}
        self.deactivated: str | None = None
        self._ended: dict[str, Task] = {}
        self._reserved: dict[str, dict[str, tuple[Resource, ...]]] = {host: {} for host in HOSTS}

    def list_tasks(self, app: str) -> list[Task]:
        return [task for task in self.tasks.values() if task.app == app]

    def has_volumes(self, host: str) -> bool:
        return bool(self._reserved[host])

    def advance(self) -> list[TaskStatus]:
        """Let one second pass, and return the status updates that result."""
        self.now += 1
        statuses = []
        for task in list(self.tasks.values()):
            before = task.state
            task.age += task.runs
            task.seconds_stopping += task.is_killed
            has_stopped = task.seconds_stopping >= (SLOW_STOP_SECONDS if task.program is Program.SLOW else 1)
            if has_stopped or task.age >= task.program.exits_after:
                task.state = TaskState.TASK_KILLED if task.is_killed else TaskState.TASK_FAILED
                self._ended[task.id] = self.tasks.pop(task.id)
            else:
                task.state = TaskState.TASK_RUNNING
            if task.state is not before:
                statuses.append(task.make_status())
        return statuses

    def report(self, task_id: str) -> TaskStatus:
        task = self.tasks.get(task_id) or self._ended.get(task_id)
        return task.make_status() if task else TaskStatus(task_id=TaskID(task_id), state=TaskState.TASK_GONE)

    def answer(self, probe: Probe) -> ProbeResult:
        task = self.tasks.get(probe.task_id)
        if probe.purpose is Purpose.HOST or (task and task.listens):
            return ProbeResult(connected=True, status=200)
        return ProbeResult(connected=False, refused=True, cause="connection refused")

    def make_offers(self) -> list[Offer]:
        in_use = {task.reservation for task in self.tasks.values()}
        offers = []
        for host, reservations in self._reserved.items():
            if host != self.deactivated:
                plain = offer(host, f"{host}-{self.now}")
                free = (resource for name in reservations if name not in in_use for resource in reservations[name])
                offers.append(replace(plain, resources=(*plain.resources, *free)))
        return offers

    def perform(self, host: str, operation: Offer.Operation) -> None:
        reservations = self._reserved[host]
        if operation.reserve:
            reservations[label(operation.reserve.resources[0])] = operation.reserve.resources
        elif operation.create:
            name = label(operation.create.volumes[0])
            others = (resource for resource in reservations[name] if resource.name != "disk")
            reservations[name] = (*others, *operation.create.volumes)
        elif operation.unreserve:
            reservations.pop(label(operation.unreserve.resources[0]), None)
        elif operation.launch:
            for task in operation.launch.task_infos:
                self._launch(host, task)

    def _launch(self, host: str, info: TaskInfo) -> None:
        id, version = info.task_id.value, info.command.value
        app, _ = derive_app_and_instance_id(id)
        reservation = next((label(resource) for resource in info.resources if resource.reservation), None)
        self.tasks.setdefault(id, Task(id, app, version, get_program(version), host, reservation))
