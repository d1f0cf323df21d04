"""Defines and writes the agent's checkpoint: the files in `work_dir/meta` from which a restarted agent recovers.

The layout follows Apache Mesos (src/slave/paths.hpp), but the files are encoded as JSON. Files that are marked with *
do not exist in Mesos.

    boot_id
    starts *                                    how often the agent has started, and the version of the file format
    resources/resources.info                    dynamic reservations and persistent volumes
    reserve, reserve.inodes/ *                  space that the agent holds back for a full disk (`reserve.py`)
    volumes.created *                           see `volume_keeper.py`
    volumes.evicted *                           see `evictions.py`
    slaves/latest                               a link to the folder of the newest agent id
    slaves/AGENT/slave.info
    slaves/AGENT/journal                        see `journal.py`
    slaves/AGENT/frameworks/FRAMEWORK/framework.info
        …/executors/EXECUTOR/executor.info
            …/runs/CONTAINER/run.info, pids/forked.pid, pids/libprocess.pid, executor.sentinel
                …/tasks/TASK/task.info, task.updates

A framework, its executors and its tasks are stored only if the framework sets `FrameworkInfo.checkpoint`.
"""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Protocol, TypeVar

import msgspec
from msgspec import field

from mesosctl.runtime.agent.records import ExecutorAddress, ExecutorRecord, FrameworkRecord
from mesosctl.runtime.process.processes import start_time
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskStatus

T = TypeVar("T")

NAME_BYTES = 255
"""The maximum length of a file name."""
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
"""An empty file that marks a run as completed."""
TASK_INFO = "task.info"
TASK_UPDATES = "task.updates"


class RunInfo(msgspec.Struct, frozen=True, omit_defaults=True):
    """`run.info`: the details of an executor's run.

    A restarted agent rebuilds its `ExecutorRecord` from this file and `executor.info`.
    """

    directory: str = field(name="directory")
    user: str | None = field(name="user")
    is_command: bool = field(name="is_command")
    """Whether this is the built-in executor for a task that has only a command."""
    launched_at: float = field(name="launched_at")
    recovery_timeout: float | None = field(name="recovery_timeout", default=None)
    """How many seconds the executor waits for an absent agent before stopping its tasks.

    `mesosctl stop-cluster` uses this value to tell the operator how soon the agent must be back. The value is None if
    the file was written by mesosctl before 0.6.
    """


class Forked(msgspec.Struct, frozen=True):
    """`forked.pid`: the first process of a container.

    The start time, `started`, distinguishes the process from a later process with the same pid.
    """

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
    """Return the path of a framework's folder. This and the next two paths are relative to `agent_folder`."""
    return f"frameworks/{_escape_id(framework_id)}"


def executor_folder(framework_id: str, executor_id: str) -> str:
    return f"{framework_folder(framework_id)}/executors/{_escape_id(executor_id)}"


def run_folder(framework_id: str, executor_id: str, container_id: str) -> str:
    return f"{executor_folder(framework_id, executor_id)}/runs/{container_id}"


def _escape_id(identifier: str) -> str:
    """Turn an id into a unique file name."""
    name = identifier.replace("%", "%25").replace("/", "%2F")
    return name.replace(".", "%2E") if name in (".", "..") else to_storable_name(name)


def is_file_name(text: str) -> bool:
    """Check whether an id can be used unchanged as the name of a directory, without leading out of its parent."""
    return text not in ("", ".", "..") and "/" not in text and to_storable_name(text) == text


def to_storable_name(name: str) -> str:
    """Return the name unchanged, or its SHA-256 digest if the name is too long for a file name or contains a NUL.

    The digest never has to be turned back into the name. A restarted agent reads ids from the content of the files, not
    from their names.
    """
    encoded = name.encode()
    return name if len(encoded) <= NAME_BYTES and b"\0" not in encoded else f"%{hashlib.sha256(encoded).hexdigest()}"


def read_or_empty(path: Path, kind: type[T]) -> T:
    """Decode a JSON file. If it is missing or damaged, return an empty `kind`."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=kind)
    except (OSError, msgspec.MsgspecError):
        return kind()


class Store(Protocol):
    """The storage for the checkpoint.

    `save` and `register` return once the file is safely on disk. `put`, `add` and `remove` only queue their change. The
    implementation, `Journal`, holds back the agent's messages and launches until the queued changes are on disk.
    """

    def save(self, path: str, content: bytes) -> None:
        """Replace a file below `meta`. Raises OSError."""

    def register(self, agent_id: str, info: bytes) -> None:
        """Write the agent's `slave.info`, and point the link `latest` at its folder. Raises OSError.

        From then on, `put`, `add` and `remove` work in that folder.
        """

    def put(self, path: str, content: bytes) -> None:
        """Replace a file in the agent's folder."""

    def add(self, path: str, line: bytes) -> None:
        """Append a line to a file in the agent's folder. This is not allowed for the files of a completed run."""

    def remove(self, folder: str) -> None:
        """Delete a folder in the agent's folder."""


class CheckpointWriter:
    """Encodes the records of an agent and writes them to a store."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._encode = msgspec.json.Encoder().encode

    def write_agent(self, info: AgentInfo) -> None:
        """Store the AgentInfo, and make this agent id the latest. Raises OSError."""
        assert info.id is not None
        self._store.register(info.id.value, self._encode(info))

    def write_resources(self, resources: tuple[Resource, ...]) -> None:
        """Store the dynamic reservations and persistent volumes. Raises OSError."""
        self._store.save(RESOURCES, self._encode(resources))

    def write_framework(self, info: FrameworkInfo) -> None:
        if info.checkpoint and info.id:
            self._store.put(f"{framework_folder(info.id.value)}/{FRAMEWORK_INFO}", self._encode(info))

    def write_executor(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        """Store an executor's ExecutorInfo, and the details of its current run."""
        if framework.info.checkpoint:
            folder = executor_folder(framework.id, executor.id)
            self._store.put(f"{folder}/{EXECUTOR_INFO}", self._encode(executor.info))
            run = RunInfo(
                executor.directory, executor.user, executor.is_command, executor.launched_at, executor.recovery_timeout
            )
            self._store.put(f"{self._run_folder(framework, executor)}/{RUN_INFO}", self._encode(run))

    def write_forked_pid(self, framework: FrameworkRecord, executor: ExecutorRecord, pid: int) -> None:
        if framework.info.checkpoint:
            content = self._encode(Forked(pid, start_time(pid)))
            self._store.put(f"{self._run_folder(framework, executor)}/{FORKED_PID}", content)

    def write_executor_address(
        self, framework: FrameworkRecord, executor: ExecutorRecord, address: ExecutorAddress
    ) -> None:
        """Store the address of an executor that uses libmesos' driver, so that a restarted agent can contact it."""
        if framework.info.checkpoint:
            self._store.put(f"{self._run_folder(framework, executor)}/{LIBPROCESS_PID}", self._encode(address))

    def write_task(self, framework: FrameworkRecord, executor: ExecutorRecord, task: TaskInfo) -> None:
        if framework.info.checkpoint:
            path = f"{self._task_folder(framework, executor, task.task_id.value)}/{TASK_INFO}"
            self._store.put(path, self._encode(task))

    def append_update(self, framework: FrameworkRecord, executor: ExecutorRecord, status: TaskStatus) -> None:
        if framework.info.checkpoint:
            path = f"{self._task_folder(framework, executor, status.task_id.value)}/{TASK_UPDATES}"
            self._store.add(path, self._encode(Update(status)))

    def append_acknowledgement(
        self, framework: FrameworkRecord, executor: ExecutorRecord, task_id: str, uuid: bytes
    ) -> None:
        if framework.info.checkpoint:
            path = f"{self._task_folder(framework, executor, task_id)}/{TASK_UPDATES}"
            self._store.add(path, self._encode(Acknowledgement(uuid)))

    def mark_run_completed(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        if framework.info.checkpoint:
            self._store.put(f"{self._run_folder(framework, executor)}/{SENTINEL}", b"")

    def _run_folder(self, framework: FrameworkRecord, executor: ExecutorRecord) -> str:
        return run_folder(framework.id, executor.id, executor.container_id)

    def _task_folder(self, framework: FrameworkRecord, executor: ExecutorRecord, task_id: str) -> str:
        return f"{self._run_folder(framework, executor)}/tasks/{_escape_id(task_id)}"
