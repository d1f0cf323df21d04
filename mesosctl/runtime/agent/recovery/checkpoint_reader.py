"""Reads the checkpoints that the agent wrote before it restarted, and rebuilds its task registry from them.

The checkpoints are files in `work_dir/meta`; `agent/checkpoint.py` describes their layout. "The previous agent" is the
process that wrote the files. It may have been killed at any moment, so the files may be out of date. But the agent
always appends a change to a journal file before it acts on the change. The checkpoints are therefore brought up to date
from that journal before they are read.

Each run is found in one of three states:

    without a pid    the agent had decided to launch the run; its process may or may not exist
    with a pid       the run was started, and may have exited since
    completed        an empty file (`SENTINEL`) marks the run as over; the run is read only to list its completed tasks

A task's state is derived from its status updates. Updates that were never acknowledged are sent again, so a framework
may get an update twice, but never misses an update.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

import msgspec

from mesosctl.runtime.agent.checkpoint import (
    AGENT_INFO,
    BOOT_ID,
    EXECUTOR_INFO,
    FORKED_PID,
    FRAMEWORK_INFO,
    LATEST,
    LIBPROCESS_PID,
    META,
    RESOURCES,
    RUN_INFO,
    SENTINEL,
    STARTS,
    TASK_INFO,
    TASK_UPDATES,
    Acknowledgement,
    Forked,
    RunInfo,
    Update,
)
from mesosctl.runtime.agent.journal import JournalError, replay_journal
from mesosctl.runtime.agent.records import ExecutorAddress, ExecutorRecord, ExecutorState, FrameworkRecord, TaskRecord
from mesosctl.runtime.agent.task_registry import TaskRegistry
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskStatus
from mesosctl.runtime.stored_data import read_counter

log = logging.getLogger(__name__)

T = TypeVar("T")
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class RecoveryError(Exception):
    """The agent cannot take over the state of its previous process. The message says why, and what to do."""


@dataclass
class RecoveredTask:
    """A checkpointed task. `acknowledged` has the uuids of the status updates that the framework has acknowledged."""

    info: TaskInfo
    statuses: list[TaskStatus] = field(default_factory=list)
    acknowledged: set[bytes] = field(default_factory=set)


@dataclass
class RecoveredRun:
    """One container of an executor."""

    executor: ExecutorInfo
    container_id: str
    run: RunInfo
    """The container's sandbox directory, user and launch time."""
    forked: Forked | None
    """The pid and start time of the executor's process. None if no pid was checkpointed."""
    completed: bool
    tasks: list[RecoveredTask]
    changed: float
    """When the run's checkpoint last changed, in seconds since the epoch.

    For a completed run, this is the time when the run ended.
    """
    address: ExecutorAddress | None = None
    """The address of an executor that uses the libmesos driver. None if the executor uses the HTTP API."""


@dataclass
class RecoveredFramework:
    info: FrameworkInfo
    runs: list[RecoveredRun]


@dataclass
class RecoveredState:
    """Everything that was read from the previous agent's checkpoints."""

    info: AgentInfo | None
    """The id and description with which the previous agent registered at the master.

    None if no agent has registered yet, or if this agent must register with a new id.
    """
    frameworks: list[RecoveredFramework]
    resources: tuple[Resource, ...]
    """The checkpointed reservations and persistent volumes."""
    rebooted: bool
    """Whether the host has been rebooted since the previous agent started. If so, no executor is running any more."""
    start_count: int = 0
    """How many times an agent has started on this work directory before."""
    errors: int = 0
    """How many checkpoints could not be read."""


def read_checkpoints(
    work_dir: str, *, strict: bool, boot_id: str | None = None, completed: int | None = None
) -> RecoveredState:
    """Read the checkpoints in a work directory. Also record this start of the agent, and the host's boot id.

    With `strict`, an unreadable checkpoint raises RecoveryError. Otherwise the checkpoint is skipped with a warning.

    A framework may have thousands of completed runs. So only the newest are read, and `completed` is their maximum
    number for each framework. None means no limit.

    Raises UnknownFormatError, before anything is changed, if the checkpoints have an unknown format. Also raises
    OSError.
    """
    meta = Path(work_dir, META)
    reader = _CheckpointReader(meta, strict, completed)

    # The file that counts starts also holds the version of the format. Read that file first, so that checkpoints from a
    # newer release of the agent are refused before anything has modified them.
    start_count = reader.read_start_count()

    boot_id = boot_id or _BOOT_ID.read_text().strip()
    boot_id_file = meta / BOOT_ID
    previous_boot_id = boot_id_file.read_text().strip() if boot_id_file.exists() else boot_id
    rebooted = previous_boot_id != boot_id
    write_durably(meta / STARTS, b"%d" % (start_count + 1))

    # `LATEST` is a symbolic link to the folder that is named after the previous agent's id.
    agent_folder = meta / LATEST
    # The checkpoint files lag behind the journal, so apply the journal to them. Otherwise the newest tasks would be
    # unknown, and would be killed.
    if agent_folder.exists():
        try:
            replay_journal(agent_folder.resolve())
        except JournalError as error:
            reader.report_unreadable(str(error))

    # The boot id is written only now. If this start fails earlier, the old boot id remains, and the next start still
    # detects the reboot.
    if rebooted or not boot_id_file.exists():
        if rebooted:
            log.info("This host was rebooted: its previous tasks are gone")
        write_durably(boot_id_file, boot_id.encode())

    resources = reader.read_optional(meta / RESOURCES, tuple[Resource, ...]) or ()
    agent_folder = agent_folder.resolve()
    info = reader.read_optional(agent_folder / AGENT_INFO, AgentInfo) if agent_folder.exists() else None
    frameworks = [] if info is None else list(reader.read_frameworks(agent_folder))
    return RecoveredState(
        info=info,
        frameworks=frameworks,
        resources=resources,
        rebooted=rebooted,
        start_count=start_count,
        errors=reader.errors,
    )


def forget_agent_id(work_dir: str) -> None:
    """Make the next agent on this work directory register with a new id."""
    Path(work_dir, META, LATEST).unlink(missing_ok=True)


def restore_registry(registry: TaskRegistry, recovered: RecoveredState) -> list[tuple[FrameworkRecord, ExecutorRecord]]:
    """Put the recovered frameworks, executors, tasks and unacknowledged updates into the task registry.

    Returns each executor that had not completed, together with its framework. This function does not check whether the
    executors' containers are still running.
    """
    executors = []
    for framework in recovered.frameworks:
        framework_record = registry.add_or_update_framework(framework.info)
        for run in sorted(framework.runs, key=lambda run: run.changed):
            executor = _make_executor_record(run)
            for task in run.tasks:
                _add_task(executor, task)
                if not run.completed:
                    registry.updates.recover(framework_record.info_id, task.statuses, task.acknowledged)

            if run.completed:
                framework_record.completed.append(executor)
            else:
                registry.restore_executor(framework_record, executor)
                executors.append((framework_record, executor))

        registry.retire_framework_if_idle(framework_record)
    return executors


def _make_executor_record(recovered: RecoveredRun) -> ExecutorRecord:
    return ExecutorRecord(
        info=recovered.executor,
        container_id=recovered.container_id,
        directory=recovered.run.directory,
        user=recovered.run.user,
        is_command=recovered.run.is_command,
        launched_at=recovered.run.launched_at,
        state=ExecutorState.TERMINATED if recovered.completed else ExecutorState.REGISTERING,
        pid=recovered.forked.pid if recovered.forked else None,
        started=recovered.forked.started if recovered.forked else None,
        address=recovered.address,
    )


def _add_task(executor: ExecutorRecord, recovered: RecoveredTask) -> None:
    """Add a recovered task to its executor's launched, terminated or completed tasks, depending on its last status."""
    task = TaskRecord(recovered.info)
    for status in recovered.statuses:
        task.add(status)

    last = task.status()
    if last.state not in TERMINAL:
        executor.launched[task.id] = task
    elif last.uuid in recovered.acknowledged or executor.state is ExecutorState.TERMINATED:
        executor.completed.append(task)
    else:
        # The framework may not know yet that the task has ended. So the task stays in `terminated` until the framework
        # has acknowledged the terminal update.
        executor.terminated[task.id] = task


class _UnreadableError(Exception):
    """A checkpoint file cannot be read or decoded."""


class _CheckpointReader:
    """Reads the checkpoint files below the folder `meta`.

    With `strict`, an unreadable file raises RecoveryError. Otherwise it is skipped, and counted in `errors`.
    `completed` is the maximum number of completed runs to read for each framework, or None for all.
    """

    def __init__(self, meta: Path, strict: bool, completed: int | None) -> None:
        self._meta = meta
        self._strict = strict
        self._max_completed_runs = completed
        self.errors = 0

    def report_unreadable(self, problem: str) -> None:
        """Handle an unreadable checkpoint: raise RecoveryError with `strict`, and otherwise log and count the problem.

        Skipping a checkpoint can lose running tasks, so the operator must explicitly allow skipping.
        """
        if self._strict:
            raise RecoveryError(
                f"Cannot read a checkpoint: {problem}\nStart with --no-strict to skip unreadable checkpoints; "
                "with mesosctl, set `strict: false` in mesos.agent.flags and run `mesosctl bootstrap`."
            )
        self.errors += 1
        log.warning("Skipping an unreadable checkpoint: %s", problem)

    def read_start_count(self) -> int:
        """Return how many times an agent has started in this work directory. Raises UnknownFormatError."""
        path = self._meta / STARTS
        try:
            return read_counter(path.read_bytes(), str(path)) if path.exists() else 0
        except ValueError as error:
            self.report_unreadable(f"{path}: {error}")
            return 0

    def read_optional(self, path: Path, type_: type[T]) -> T | None:
        """Decode a file. Return None if it is missing, or if it is unreadable and may be skipped."""
        try:
            return _decode(path, type_) if path.exists() else None
        except _UnreadableError as error:
            self.report_unreadable(str(error))
            return None

    def read_frameworks(self, folder: Path) -> Iterator[RecoveredFramework]:
        for framework_folder in _list_subfolders(folder / "frameworks"):
            try:
                info = _decode(framework_folder / FRAMEWORK_INFO, FrameworkInfo)
            except _UnreadableError as error:
                self.report_unreadable(str(error))
                continue
            yield RecoveredFramework(info, list(self._read_runs(framework_folder)))

    def _read_runs(self, framework_folder: Path) -> Iterator[RecoveredRun]:
        """Yield all of a framework's unfinished runs, and then its newest completed runs, up to the limit."""
        live: list[Path] = []
        ended: list[tuple[float, Path]] = []
        for executor_folder in _list_subfolders(framework_folder / "executors"):
            for run in _list_subfolders(executor_folder / "runs"):
                if os.path.exists(run / SENTINEL):
                    ended.append((os.stat(run).st_mtime, run))
                else:
                    live.append(run)

        ended.sort(reverse=True)
        for run_folder in live:
            yield from self._read_run(run_folder, completed=False)
        for _, run_folder in ended[: self._max_completed_runs]:
            yield from self._read_run(run_folder, completed=True)

    def _read_run(self, folder: Path, *, completed: bool) -> Iterator[RecoveredRun]:
        """Yield the run in `folder`, or nothing if the run cannot be read."""
        try:
            # The folder is executors/EXECUTOR_ID/runs/CONTAINER_ID.
            executor_folder = folder.parents[1]
            address_file = folder / LIBPROCESS_PID
            yield RecoveredRun(
                executor=_decode(executor_folder / EXECUTOR_INFO, ExecutorInfo),
                container_id=folder.name,
                run=_decode(folder / RUN_INFO, RunInfo),
                forked=_decode(folder / FORKED_PID, Forked) if folder.joinpath(FORKED_PID).exists() else None,
                completed=completed,
                tasks=list(self._read_tasks(folder)),
                changed=folder.stat().st_mtime,
                address=_decode(address_file, ExecutorAddress) if address_file.exists() else None,
            )
        except _UnreadableError as error:
            self.report_unreadable(str(error))

    def _read_tasks(self, folder: Path) -> Iterator[RecoveredTask]:
        """Yield the tasks of the run in `folder`, each with its status updates and acknowledgements."""
        for task_folder in _list_subfolders(folder / "tasks"):
            try:
                task = RecoveredTask(_decode(task_folder / TASK_INFO, TaskInfo))
                for line in _read_updates(task_folder / TASK_UPDATES):
                    match line:
                        case Update():
                            task.statuses.append(line.status)
                        case Acknowledgement():
                            task.acknowledged.add(line.uuid)
                yield task
            except _UnreadableError as error:
                self.report_unreadable(str(error))


def _list_subfolders(path: Path) -> list[Path]:
    try:
        with os.scandir(path) as entries:
            return [
                path / name for name in sorted(entry.name for entry in entries if entry.is_dir(follow_symlinks=False))
            ]
    except (FileNotFoundError, NotADirectoryError):
        return []


def _decode(path: Path, type_: type[T]) -> T:
    try:
        return msgspec.json.decode(path.read_bytes(), type=type_)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise _UnreadableError(f"{path}: {error}") from None


def _read_updates(path: Path) -> list[Update | Acknowledgement]:
    """Return the records in a `task.updates` file.

    If the last line is incomplete, it is removed from the file. Nothing is lost, because the agent acts on a record
    only after writing it completely.
    """
    decoder = msgspec.json.Decoder(Update | Acknowledgement)
    if not path.exists():
        return []

    content = path.read_bytes()
    complete_length = content.rfind(b"\n") + 1
    # If an incomplete line stayed, the next record would be appended to it, and would make the file unreadable.
    if complete_length < len(content):
        log.warning("%s: the last record is truncated", path)
        with path.open("r+b") as file:
            file.truncate(complete_length)

    # The piece after the last newline is empty.
    lines = content[:complete_length].split(b"\n")[:-1]
    try:
        return [decoder.decode(line) for line in lines]
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise _UnreadableError(f"{path}: {error}") from None
