"""A cluster in memory whose apps write to their volumes. Marathon's core, its routes and their client are real.

It can fail at any step, and checks all along that an instance never runs twice, or on an outdated copy.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from enum import StrEnum
from types import SimpleNamespace
from unittest.mock import Mock

import msgspec

from mesosctl.apps.operations.drain import Drain
from mesosctl.clients import residents as client
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.errors import Exists, NotFound, Unavailable
from mesosctl.clients.master import Agent
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.clients.volumes import app_of_volume
from mesosctl.errors import MesosctlError
from mesosctl.operations.storage import volume_moves
from mesosctl.operations.storage.volume_target import UnfitTarget
from mesosctl.runtime.marathon.api import residents as routes
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.core.residents import ResidentConflict
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.shared.marathon_model import parse_pod, put
from mesosctl.shared.marathon_model.volume_changes import persistent_volumes
from mesosctl.support import polling
from tests.unit.marathon.residents import FRAMEWORK, Site, next_leader
from tests.unit.operations.agents import app as app_state

WORK_DIR = "/var/lib/mesos/agent"
ROOM = {"cpus": 8, "mem": 8192, "disk": 10000}


class Fault(StrEnum):
    CTRL_C = "ctrl-c"
    KILL = "kill"
    """Nothing that the command tries afterwards arrives."""
    ELECTION = "election"
    ERROR = "error"


class Killed(BaseException):
    pass


@dataclass
class RunningTask:
    instance: str
    volumes: list[str]


async def _flush():
    """The fake store is written at once."""


class MovingCluster:
    def __init__(self, monkeypatch, hosts=("a1", "a2", "a3")):
        self.site = Site()
        self.offering = list(hosts)
        self.agents = {host: Agent(f"agent-{host}", host, "", False, "", total=ROOM, free=ROOM) for host in hosts}
        self.rows: dict[str, list[int]] = {}
        """The data of each volume."""
        self.written: Counter[str] = Counter()
        """How many rows each instance has written to each of its volumes."""
        self.tasks: dict[str, RunningTask] = {}
        self.wiped: list[str] = []
        self.is_healthy = True
        self.unlaunchable: set[str] = set()
        """The agents on which no container starts."""
        self.crashing: set[str] = set()
        """The agents on which a task exits as soon as it has started."""
        self.full: set[str] = set()
        self.down: set[str] = set()
        self.steps = 0
        self.fault: tuple[int, Fault] | None = None
        self.is_killed = False
        self._replace_outside(monkeypatch)

    def deploy(self, *definitions, on="a1"):
        offering, self.offering = self.offering, [on]
        for definition in definitions:
            if "containers" in definition:
                self.site.marathon.update_root(lambda root, pod=definition: put(root, parse_pod(pod)))
            else:
                self.site.put(definition)
        self.sleep(3)
        self.offering = offering

    def volumes(self, host):
        reserved = (resource for parts in self.site.reserved.get(host, {}).values() for resource in parts)
        return [resource.disk.persistence.id for resource in reserved if resource.disk and resource.disk.persistence]

    def power_off(self, host, *, is_noticed=True):
        """Its disk stays. Until the master has noticed, it lists the agent."""
        self.down.add(host)
        self.offering = [name for name in self.offering if name != host]
        if is_noticed:
            self.agents.pop(host, None)

    def elect(self):
        self.site = next_leader(self.site)

    # Time.

    def sleep(self, seconds):
        for _ in range(max(1, round(seconds))):
            self.site.clock.advance(1)
            self._end_tasks()
            self._start_tasks()
            self._write()

    def _end_tasks(self):
        kills, self.site.effects.kills = self.site.effects.kills, []
        self._write()  # a database writes while it shuts down
        for task_id, _, _ in kills:
            self.tasks.pop(task_id, None)
            self.site.status(task_id, TaskState.TASK_KILLED)

    def _start_tasks(self):
        for host in self.offering:
            self.site.offer(host)
        operations, self.site.effects.accepted = self.site.effects.accepted, []
        for operation in operations:
            if operation.create:
                self.rows |= {volume.disk.persistence.id: [] for volume in operation.create.volumes}
            if operation.destroy:
                for volume in operation.destroy.volumes:
                    del self.rows[volume.disk.persistence.id]
            if operation.launch:
                (task,) = operation.launch.task_infos
                self._start(task.task_id.value, task.resources)
            if group := operation.launch_group:
                (task,) = group.task_group.tasks
                self._start(task.task_id.value, (*group.executor.resources, *task.resources))
        for task_id in self.tasks:
            self.site.status(task_id, healthy=self.is_task_healthy(task_id))

    def is_task_healthy(self, task_id):
        return self.is_healthy

    def _start(self, task_id, resources):
        if self.site.marathon.find_instance(task_id).agent.host in self.unlaunchable:
            reason = TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED
            self.site.status(task_id, TaskState.TASK_FAILED, reason=reason, message="Failed to pull image")
            return
        instance = self.site.marathon.find_instance(task_id).id
        assert all(task.instance != instance for task in self.tasks.values()), "two copies run together"
        volumes = [part.disk.persistence.id for part in resources if part.disk and part.disk.persistence]
        assert volumes
        for volume in volumes:
            assert self.rows[volume] == list(range(self.written[instance])), "a task has started on outdated data"
        if self.site.marathon.find_instance(task_id).agent.host in self.crashing:
            self.site.status(task_id)
            self.site.status(task_id, TaskState.TASK_FAILED, message="Command exited with status 127")
            return
        self.tasks[task_id] = RunningTask(instance, volumes)

    def _write(self):
        for task in self.tasks.values():
            for volume in task.volumes:
                self.rows[volume].append(self.written[task.instance])
            self.written[task.instance] += 1

    # What mesosctl sees.

    def _step(self):
        if self.is_killed:
            raise Killed
        self.steps += 1
        if self.fault and self.fault[0] == self.steps:
            (_, fault), self.fault = self.fault, None
            if fault is Fault.ELECTION:
                self.elect()
                return Unavailable("no leader")
            if fault is Fault.ERROR:
                raise MesosctlError("injected error")
            self.is_killed = fault is Fault.KILL
            raise Killed if self.is_killed else KeyboardInterrupt
        return None

    def request(self, method, path, body=None):
        """Both the request and its answer can get lost."""
        if method == "GET":
            self._step()
            return self._serve("list_lost" if path.endswith("/lost") else "list", "", None)
        if error := self._step():
            raise error
        instance, step = path.split("/")[-2:]
        handler = "mark_filled" if step == "filled" else step.replace("-", "_")
        answer = self._serve(handler, instance, body)
        if error := self._step():
            raise error
        return answer

    def _serve(self, name, instance, body):
        context = SimpleNamespace(marathon=self.site.marathon, writer=SimpleNamespace(flush=_flush))
        request = SimpleNamespace(match_info={"instance": instance}, json=body, query={})
        try:
            getattr(routes.ResidentRoutes(context), name)(request).send(None)
        except StopIteration as answered:
            return answered.value
        except ResidentConflict as conflict:
            raise Exists(conflict.text) from None
        except ApiError as error:
            raise NotFound(str(error)) from None
        raise AssertionError("the route waits for something")

    def _holdings(self, hosts, measure=False):
        return [
            Holdings(host.name, error=MesosctlError("no route to host"))
            if host.name in self.down
            else Holdings(host.name, volumes=tuple(self._stored(host.name)))
            for host in hosts
        ]

    def _require_space(self, context, copies):
        for _, target in copies:
            if target.host in self.full:
                raise UnfitTarget(f"{target.host} is full", fix="free some space")

    def _stored(self, host):
        for id in self.volumes(host):
            used_by = tuple(task_id for task_id, task in self.tasks.items() if id in task.volumes)
            path = f"{WORK_DIR}/volumes/roles/store/{id}"
            yield StoredVolume(host, app_of_volume(id), id, path, id.split("#")[1], "store", 64, used_by=used_by)

    def _await_volume(self, context, id, host):
        self._step()
        if host in self.down:
            raise MesosctlError("no route to host")
        (volume,) = [volume for volume in self._stored(host) if volume.id == id]
        assert not volume.used_by
        return volume

    def copy(self, context, source, target, on_progress):
        """It takes time, and is all or nothing."""
        rows = list(self.rows[source.id])
        self.sleep(1)
        self._step()
        self.rows[target.id] = rows
        self._step()

    def _workloads(self):
        return {
            spec.id: app_state(
                id=spec.id,
                instances=spec.instances,
                places=(),
                constraints=tuple(spec.constraints),
                mem=128,
                requirePorts=True,
                portDefinitions=[{"port": port} for port in getattr(spec, "host_ports", ()) if port],
                volume_sizes=tuple(volume.size for _, volume in persistent_volumes(spec)),
            )
            for spec in self.site.marathon.specs.values()
        }

    def _replace_outside(self, monkeypatch):
        async def body(request):
            return request.json

        self.marathon = SimpleNamespace(request=self.request, url="http://marathon", close=lambda: None)
        self.marathon.duplicate = lambda: self.marathon
        self.marathon.framework_id = lambda: FRAMEWORK
        self.marathon.wipe = self.wiped.extend
        self.master = Mock(agents=lambda: list(self.agents.values()))
        self.master.agent = self.master.find = lambda host: Agent("S1", host.name, "", True, "DRAINED")
        clock = SimpleNamespace(monotonic=lambda: self.site.clock.now(), sleep=self.sleep)
        monkeypatch.setattr("mesosctl.runtime.marathon.api.context.read_json_body", body)
        monkeypatch.setattr(
            routes, "make_json_response", lambda request, value: msgspec.json.decode(msgspec.json.encode(value))
        )
        monkeypatch.setattr(client, "time", clock)
        monkeypatch.setattr(polling, "time", clock)
        monkeypatch.setattr(volume_moves, "await_volume", self._await_volume)
        monkeypatch.setattr(volume_moves, "require_space", self._require_space)
        monkeypatch.setattr(volume_moves, "copy_volume", lambda *arguments: self.copy(*arguments))
        monkeypatch.setattr(ClusterApis, "marathon", self.marathon)
        monkeypatch.setattr(ClusterApis, "master", lambda apis: self.master)
        monkeypatch.setattr(ClusterApis, "trash", lambda apis: SimpleNamespace(holdings=self._holdings))
        monkeypatch.setattr(Drain, "_fetch_workloads", lambda drain: self._workloads())
