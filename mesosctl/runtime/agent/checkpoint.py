"""The checkpoint of an agent, from which the next one recovers: the files in `work_dir/meta` and their content.

The layout is Apache Mesos' (src/slave/paths.hpp), the encoding is JSON:

    boot_id
    starts                                      how many agents there were, and the format (not in Apache Mesos)
    resources/resources.info                    dynamic reservations and persistent volumes
    reserve, reserve.inodes/                    see `mesosctl.runtime.agent.reserve` (not in Apache Mesos)
    volumes.created                             see `mesosctl.runtime.agent.volume_keeper` (not in Apache Mesos)
    volumes.evicted                             see `mesosctl.runtime.agent.evictions` (not in Apache Mesos)
    slaves/latest                               a link to the newest of:
    slaves/AGENT/slave.info
    slaves/AGENT/journal                        see `mesosctl.runtime.agent.journal`
    slaves/AGENT/frameworks/FRAMEWORK/framework.info
        …/executors/EXECUTOR/executor.info
            …/runs/CONTAINER/run.info, pids/forked.pid, pids/libprocess.pid, executor.sentinel
                …/tasks/TASK/task.info, task.updates

Only frameworks that ask for it (`FrameworkInfo.checkpoint`) are written down.
"""

from __future__ import annotations

import hashlib
from typing import Protocol

import msgspec
from msgspec import field

from mesosctl.runtime.agent.records import ExecutorAddress, ExecutorRecord, FrameworkRecord
from mesosctl.runtime.process.processes import start_time
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskStatus

NAME_BYTES = 255
"""The longest name of a file."""
META = "meta"
BOOT_ID = "boot_id"
STARTS = "starts"
RESOURCES = "resources/resources.info"
LATEST = "slaves/latest"
AGENT_INFO = "slave.info"
JOURNAL = "journal"
FRAMEWORK_INFO = "framework.info"
EXECUTOR_INFO = "executor.info"
RUN_INFO = "run.info"
FORKED_PID = "pids/forked.pid"
LIBPROCESS_PID = "pids/libprocess.pid"
SENTINEL = "executor.sentinel"
"""Exists once the run is completed."""
TASK_INFO = "task.info"
TASK_UPDATES = "task.updates"


class RunInfo(msgspec.Struct, frozen=True, omit_defaults=True):
    """`run.info`: the fields of an `ExecutorRecord` besides its ExecutorInfo."""

    directory: str = field(name="directory")
    user: str | None = field(name="user")
    is_command: bool = field(name="is_command")
    launched_at: float = field(name="launched_at")
    recovery_timeout: float | None = field(name="recovery_timeout", default=None)
    """For `stop-cluster`, which names the deadline. Releases before 0.6 did not write it."""


class Forked(msgspec.Struct, frozen=True):
    """`forked.pid`: the first process of a container, and when it started (see `start_time`), as pids are reused."""

    pid: int = field(name="pid")
    started: int | None = field(name="started")


class Update(msgspec.Struct, frozen=True, tag="update"):
    """A line of `task.updates`: the task has a new status."""

    status: TaskStatus = field(name="status")


class Acknowledgement(msgspec.Struct, frozen=True, tag="acknowledgement"):
    """A line of `task.updates`: the scheduler acknowledged a status."""

    uuid: bytes = field(name="uuid")


def agent_folder(agent_id: str) -> str:
    return f"slaves/{agent_id}"


def framework_folder(framework_id: str) -> str:
    """Relative to the agent's folder, like the next two."""
    return f"frameworks/{_name(framework_id)}"


def executor_folder(framework_id: str, executor_id: str) -> str:
    return f"{framework_folder(framework_id)}/executors/{_name(executor_id)}"


def run_folder(framework_id: str, executor_id: str, container_id: str) -> str:
    return f"{executor_folder(framework_id, executor_id)}/runs/{container_id}"


def _name(identifier: str) -> str:
    """Turn an id into a unique file name."""
    name = identifier.replace("%", "%25").replace("/", "%2F")
    return name.replace(".", "%2E") if name in (".", "..") else storable(name)


def is_file_name(text: str) -> bool:
    """Check an id that names a directory, which must stay within its parent."""
    return text not in ("", ".", "..") and "/" not in text and storable(text) == text


def storable(name: str) -> str:
    """Return a name as it is, or its digest if no file can have it. Ids are read from files, never from names."""
    encoded = name.encode()
    return name if len(encoded) <= NAME_BYTES and b"\0" not in encoded else f"%{hashlib.sha256(encoded).hexdigest()}"


class Store(Protocol):
    """Writes files. `save` and `register` return when the file is durable; see `Journal` for the others."""

    def save(self, path: str, content: bytes) -> None:
        """Replace a file below `meta`. Raises OSError."""

    def register(self, agent_id: str, info: bytes) -> None:
        """Write `slave.info` and link `latest` to the agent, whose folder the methods below change. Raises OSError."""

    def put(self, path: str, content: bytes) -> None:
        """Replace a file in the agent's folder."""

    def add(self, path: str, line: bytes) -> None:
        """Append a line to a file in the agent's folder. Not allowed after the sentinel of its run."""

    def remove(self, folder: str) -> None:
        """Delete a folder in the agent's folder."""


class NoStore:
    """Writes nothing."""

    def save(self, path: str, content: bytes) -> None: ...

    def register(self, agent_id: str, info: bytes) -> None: ...

    def put(self, path: str, content: bytes) -> None: ...

    def add(self, path: str, line: bytes) -> None: ...

    def remove(self, folder: str) -> None: ...


class CheckpointWriter:
    """Encodes the records of an agent and writes them to a store."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._encode = msgspec.json.Encoder().encode

    def agent(self, info: AgentInfo) -> None:
        """Raises OSError."""
        assert info.id is not None
        self._store.register(info.id.value, self._encode(info))

    def resources(self, resources: tuple[Resource, ...]) -> None:
        """Raises OSError."""
        self._store.save(RESOURCES, self._encode(resources))

    def framework(self, info: FrameworkInfo) -> None:
        if info.checkpoint and info.id:
            self._store.put(f"{framework_folder(info.id.value)}/{FRAMEWORK_INFO}", self._encode(info))

    def executor(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        if framework.info.checkpoint:
            folder = executor_folder(framework.id, executor.id)
            self._store.put(f"{folder}/{EXECUTOR_INFO}", self._encode(executor.info))
            run = RunInfo(
                executor.directory, executor.user, executor.is_command, executor.launched_at, executor.recovery_timeout
            )
            self._store.put(f"{self._run(framework, executor)}/{RUN_INFO}", self._encode(run))

    def forked(self, framework: FrameworkRecord, executor: ExecutorRecord, pid: int) -> None:
        if framework.info.checkpoint:
            content = self._encode(Forked(pid, start_time(pid)))
            self._store.put(f"{self._run(framework, executor)}/{FORKED_PID}", content)

    def address(self, framework: FrameworkRecord, executor: ExecutorRecord, address: ExecutorAddress) -> None:
        if framework.info.checkpoint:
            self._store.put(f"{self._run(framework, executor)}/{LIBPROCESS_PID}", self._encode(address))

    def task(self, framework: FrameworkRecord, executor: ExecutorRecord, task: TaskInfo) -> None:
        if framework.info.checkpoint:
            path = f"{self._task(framework, executor, task.task_id.value)}/{TASK_INFO}"
            self._store.put(path, self._encode(task))

    def update(self, framework: FrameworkRecord, executor: ExecutorRecord, status: TaskStatus) -> None:
        if framework.info.checkpoint:
            path = f"{self._task(framework, executor, status.task_id.value)}/{TASK_UPDATES}"
            self._store.add(path, self._encode(Update(status)))

    def acknowledged(self, framework: FrameworkRecord, executor: ExecutorRecord, task_id: str, uuid: bytes) -> None:
        if framework.info.checkpoint:
            path = f"{self._task(framework, executor, task_id)}/{TASK_UPDATES}"
            self._store.add(path, self._encode(Acknowledgement(uuid)))

    def completed(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        if framework.info.checkpoint:
            self._store.put(f"{self._run(framework, executor)}/{SENTINEL}", b"")

    def _run(self, framework: FrameworkRecord, executor: ExecutorRecord) -> str:
        return run_folder(framework.id, executor.id, executor.container_id)

    def _task(self, framework: FrameworkRecord, executor: ExecutorRecord, task_id: str) -> str:
        return f"{self._run(framework, executor)}/tasks/{_name(task_id)}"
