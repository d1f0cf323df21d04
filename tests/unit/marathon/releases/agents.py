"""What really runs and listens in the simulation, whatever Marathon believes."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto

from msgspec import Struct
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
PREFIX = "/shop"
TASK_CPUS = 0.1
KILLING_REPORT_SECONDS = 10
"""How late the news that a task is being killed may reach Marathon."""


class Program(Enum):
    """How a version behaves."""

    WORKS = auto()
    SLOW = auto()
    """It needs all the time to start and to stop that its app's `Timings` declare."""
    HANGS = auto()
    CRASHES = auto()
    CRASHES_LATE = auto()
    PORTLESS = auto()
    """A worker whose definition has no port."""
    IGNORES_PORT = auto()
    """A worker whose definition has a port. Only the way in which it is deployed tells it from one that hangs."""

    def __init__(self, _: int) -> None:
        self.exits_after = {"CRASHES": 1, "CRASHES_LATE": 15}.get(self.name, math.inf)
        self.ever_listens = self.name in ("WORKS", "SLOW", "CRASHES_LATE")
        self.is_sound = self.name in ("WORKS", "SLOW", "PORTLESS")

    def __repr__(self) -> str:
        return self.name


class Timings(Struct, frozen=True, repr_omit_defaults=True):
    """The seconds that an app's slow versions need, and the settings of its health check."""

    start: int = 20
    stop: int = 6
    spare_grace: int = 10
    """By how much the grace period exceeds `start`."""
    interval: int = 3
    max_failures: int = 3


class Routes(Struct, frozen=True, repr_omit_defaults=True):
    """How a version wants to be reached. Different numbers stand for different values, and 0 for no restriction."""

    index: int = 0
    """How many idle ports come before the one on which the program listens."""
    name: int = 0
    strips_prefix: bool = False
    password: int = 0
    network: int = 0

    @property
    def auth(self) -> str | None:
        return f"shop:user{self.password}:$1$salt${'x' * 22}" if self.password else None

    @property
    def networks(self) -> tuple[str, ...]:
        return (f"10.{self.network}.0.0/16",) if self.network else ()

    def format_host(self, app: str) -> str:
        return f"{app[1:]}{self.name}.test"

    def make_fields(self, app: str) -> dict[str, object]:
        labels = {
            "VHOST": self.format_host(app),
            "PATH": PREFIX,
            "HTTP_BACKEND_PROXYPASS_PATH": self.strips_prefix and PREFIX,
            "AUTH": self.auth,
            "BACKEND_NETWORK_ALLOWED_ACL": " ".join(self.networks),
        }
        return {
            "portDefinitions": [*({"name": f"idle{number}"} for number in range(self.index)), {"name": "web"}],
            "labels": {f"HAPROXY_{self.index}_{name}": value for name, value in labels.items() if value},
        }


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
    reserved: set[tuple[str, str]]
    """The reservation and the name of each reserved resource that the task uses."""
    timings: Timings
    exits_after: float
    routes: Routes
    web_port: int
    state: TaskState = TaskState.TASK_STAGING
    age: int = 0
    is_killed: bool = False
    seconds_stopping: int = 0
    has_passed_check: bool = False
    failures_to_come: int = 0
    """How many health checks the task will fail although it serves its clients."""
    has_faltered: bool = False

    @property
    def host_name(self) -> str:
        return self.routes.format_host(self.app)

    @property
    def starts_after(self) -> int:
        return self.timings.start if self.program is Program.SLOW else 1

    @property
    def runs(self) -> bool:
        return self.state is TaskState.TASK_RUNNING and not self.is_killed

    @property
    def listens(self) -> bool:
        return self.runs and self.program.ever_listens and self.age >= self.starts_after

    def make_status(self) -> TaskStatus:
        return TaskStatus(task_id=TaskID(self.id), state=self.state, agent_id=AgentID(f"agent-{self.host}"))


class Agents:
    """The master and its agents, which keep their reservations."""

    def __init__(self, timings: Mapping[str, Timings]) -> None:
        self.timings = timings
        self.routes: dict[tuple[str, str], Routes] = {}
        """By app and version. It is empty without an ingress."""
        self.slots: dict[str, int] | None = None
        """For how many tasks each host has room, or None if there is room for everything."""
        self.starts_fail_until = 0.0
        self.now = START
        self.tasks: dict[str, Task] = {}
        self.deactivated: str | None = None
        self._ended: dict[str, Task] = {}
        self._rejections: list[TaskStatus] = []
        self._reserved: dict[str, dict[str, tuple[Resource, ...]]] = {host: {} for host in HOSTS}

    def list_tasks(self, app: str) -> list[Task]:
        return [task for task in self.tasks.values() if task.app == app]

    def count_tasks(self, host: str) -> int:
        return sum(task.host == host for task in self.tasks.values())

    def has_volumes(self, host: str) -> bool:
        return bool(self._reserved[host])

    def advance(self) -> list[TaskStatus]:
        """Let one second pass, and return the status updates that result."""
        self.now += 1
        statuses, self._rejections = self._rejections, []
        for task in list(self.tasks.values()):
            before = task.state
            task.age += task.runs
            task.seconds_stopping += task.is_killed
            has_stopped = task.seconds_stopping >= (task.timings.stop if task.program is Program.SLOW else 1)
            if has_stopped or task.age >= task.exits_after:
                task.state = TaskState.TASK_KILLED if task.is_killed else TaskState.TASK_FAILED
                self._ended[task.id] = self.tasks.pop(task.id)
            elif task.seconds_stopping >= KILLING_REPORT_SECONDS:
                task.state = TaskState.TASK_KILLING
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
        if task and probe.port != task.web_port:
            task = None
        if task and task.listens and probe.purpose is Purpose.HEALTH:
            task.has_passed_check = not task.failures_to_come
            if task.failures_to_come:
                task.failures_to_come -= 1
                task.has_faltered = True
                return ProbeResult(connected=True, status=503)
        if probe.purpose is Purpose.HOST or (task and task.listens):
            return ProbeResult(connected=True, status=200)
        return ProbeResult(connected=False, refused=True, cause="connection refused")

    def make_offers(self) -> list[Offer]:
        in_use = {part for task in self.tasks.values() for part in task.reserved}
        offers = []
        for host, reservations in self._reserved.items():
            if host != self.deactivated:
                cpus = TASK_CPUS * (self.slots[host] - self.count_tasks(host)) if self.slots else 8
                plain = offer(host, f"{host}-{self.now}", f"cpus:{cpus:.1f};mem:8192;disk:10000;ports:[31000-31099]")
                free = (one for name in reservations for one in reservations[name] if (name, one.name) not in in_use)
                offers.append(replace(plain, resources=(*plain.resources, *free)))
        return offers

    def perform(self, host: str, operation: Offer.Operation) -> None:
        reservations = self._reserved[host]
        if operation.reserve:
            name = label(operation.reserve.resources[0])
            reservations[name] = (*reservations.get(name, ()), *operation.reserve.resources)
        elif operation.create:
            name = label(operation.create.volumes[0])
            others = (resource for resource in reservations[name] if resource.name != "disk")
            reservations[name] = (*others, *operation.create.volumes)
        elif operation.unreserve:
            name, kinds = label(operation.unreserve.resources[0]), {one.name for one in operation.unreserve.resources}
            if rest := tuple(resource for resource in reservations.pop(name, ()) if resource.name not in kinds):
                reservations[name] = rest
        elif operation.launch:
            for task in operation.launch.task_infos:
                self._launch(host, task)

    def _launch(self, host: str, info: TaskInfo) -> None:
        id, version = info.task_id.value, info.command.value
        app, _ = derive_app_and_instance_id(id)
        reserved = {(label(resource), resource.name) for resource in info.resources if resource.reservation}
        program = Program.CRASHES if self.now < self.starts_fail_until else get_program(version)
        timings = self.timings.get(app, Timings())
        routes = self.routes.get((app, version), Routes())
        environment = {variable.name: variable.value for variable in info.command.environment.variables}
        port = int(environment.get(f"PORT{routes.index}", 0))
        if id in self.tasks:  # after a restore, Marathon may choose the id of a task that the backup lacks
            self._rejections.append(TaskStatus(task_id=TaskID(id), state=TaskState.TASK_ERROR))
        else:
            self.tasks[id] = Task(id, app, version, program, host, reserved, timings, program.exits_after, routes, port)
