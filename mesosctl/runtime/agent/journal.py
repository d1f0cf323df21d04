"""A write-ahead journal for the agent's checkpoint, the files from which a restarted agent recovers.

An "effect" is an action such as sending a message or launching a container. Before the agent carries out an effect, the
state that led to the effect must be durable, which means safely on disk. But syncing each small file would be slow.

So all changes from one iteration of the event loop are appended to the file `journal` as one line. A thread makes that
line durable with a single fdatasync. This is called a "commit". Then the effects that were waiting for those changes
are carried out.

A second thread applies the changes to the checkpoint's files a little later. The agent may be killed before that
happens, so `replay_journal` applies all changes again at the next start.

A journal that has grown long is "rotated": it is renamed to `journal.old`, and a new journal is begun. The old journal
is deleted once all its changes have reached the checkpoint's files on disk.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.checkpoint import (
    AGENT_INFO,
    JOURNAL,
    LATEST,
    META,
    SENTINEL,
    agent_folder,
    to_storable_name,
)
from mesosctl.runtime.agent.effects import AgentEffects
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, UnusableVolume
from mesosctl.runtime.agent.reserve import Reserve
from mesosctl.runtime.atomic_files import write_atomically, write_durably, write_fully
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.executor import Event
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.durable_folders import sync_folder
from mesosctl.shared.trees import delete_tree

_ROTATE_BYTES = 16 * 2**20
_WRITE_DELAY_SECONDS = 0.5
_OLD_JOURNAL = f"{JOURNAL}.old"
_REMOVE = -1


class FileChange(msgspec.Struct, frozen=True, array_like=True):
    """One change to the checkpoint. `path` is relative to the agent's folder."""

    path: str
    offset: int | None
    """Where to write `content` in the file. None replaces the whole file, and `_REMOVE` deletes the folder `path`."""
    content: str


class Journal:
    """Writes the checkpoint through the journal. It implements the protocol `Store` of `checkpoint.py`.

    `put` replaces a file, `add` appends a line to a file, and `remove` deletes a folder. Their paths are relative to
    the agent's folder, `WORK_DIR/meta/slaves/AGENT_ID`. `save` bypasses the journal, and its path is relative to
    `WORK_DIR/meta`.
    """

    def __init__(self, work_dir: str, on_failure: Callable[[Exception], None]) -> None:
        """Prepare the folder `meta` in `work_dir`. Raises OSError.

        `on_failure` is called if a change cannot be written to disk, in which case the agent must stop.
        """
        self._meta = Path(work_dir, META)
        self._meta.mkdir(parents=True, exist_ok=True)
        self._reserve = Reserve(work_dir)
        self._on_failure = on_failure

        self._folder: Path | None = None
        """The agent's folder, which holds the journal. It is known once `register` has been called."""
        self._journal_descriptor = -1
        self._journal_bytes = 0

        self._changes: list[FileChange] = []
        """Changes that wait for the next commit."""
        self._waiting_effects: list[Callable[[], None]] = []
        """Effects that wait until the changes so far are durable."""
        self._busy = False
        """Whether a commit is scheduled or in progress, or the effects that waited for a commit are being carried
        out.
        """

        self._offsets: dict[str, int] = {}
        """The offset of the next line for each file that is being appended to. Changes that are still queued are
        counted.
        """
        self._committed: list[FileChange] = []
        """Changes that are durable, but not yet in their files."""
        self._write_timer: asyncio.TimerHandle | None = None
        self._is_rotating = False
        self._is_closed = False

        self._commit_thread = ThreadPoolExecutor(1, "journal")
        self._writer_thread = ThreadPoolExecutor(1, "checkpoints")
        self._encode = msgspec.json.Encoder().encode

    def save(self, path: str, content: bytes) -> None:
        write_durably(self._meta / path, content)

    def register(self, agent_id: str, info: bytes) -> None:
        """Write the agent's `slave.info`, point the link `latest` at the agent's folder, and open the journal there."""
        folder = self._meta / agent_folder(agent_id)
        folder.mkdir(parents=True, exist_ok=True)
        if not folder.joinpath(AGENT_INFO).exists() or folder.joinpath(AGENT_INFO).read_bytes() != info:
            write_durably(folder / AGENT_INFO, info)

        latest = self._meta / LATEST
        # The link `latest` tells the next agent process which id to use. To give the agent a new id at its next start,
        # `mesosctl bootstrap` removes the link while the agent is running. Registering again must not bring the link
        # back. So the link is set only at this process's first registration, when `_folder` is not set yet.
        if self._folder != folder and not (latest.is_symlink() and os.readlink(latest) == agent_id):
            new = latest.with_name(".latest")
            new.unlink(missing_ok=True)
            new.symlink_to(agent_id)
            os.replace(new, latest)
            sync_folder(latest.parent)

        if self._folder != folder:
            self._folder = folder
            self._open()

    def put(self, path: str, content: bytes) -> None:
        folder, _, name = path.rpartition("/")
        # The sentinel file marks a container as completed, so nothing more will be appended to the container's files.
        if name == SENTINEL:
            self._forget_offsets(folder)
        self._queue_change(FileChange(path, offset=None, content=content.decode()))

    def add(self, path: str, line: bytes) -> None:
        assert self._folder is not None
        offset = self._offsets.get(path)
        if offset is None:
            file = self._folder / path
            offset = file.stat().st_size if file.exists() else 0
        self._offsets[path] = offset + len(line) + 1
        self._queue_change(FileChange(path, offset, f"{line.decode()}\n"))

    def remove(self, folder: str) -> None:
        self._forget_offsets(folder)
        self._queue_change(FileChange(folder, offset=_REMOVE, content=""))

    def _forget_offsets(self, folder: str) -> None:
        for path in [path for path in self._offsets if path.startswith(f"{folder}/")]:
            del self._offsets[path]

    def run_when_durable(self, effect: Callable[[], None]) -> None:
        """Call `effect` once all changes so far are durable, which may be at once."""
        if self._busy or self._is_closed:
            self._waiting_effects.append(effect)
        else:
            effect()

    def close(self) -> None:
        """Commit the remaining changes, and stop the threads. Effects that are still waiting are never carried out.

        Containers may exit between this call and the end of the process. The resulting changes are dropped, and the
        next agent process notices those exits by itself.
        """
        self._is_closed = True
        changes, self._changes = self._changes, []
        self._commit_thread.submit(self._commit, changes)
        self._commit_thread.shutdown()
        if self._write_timer:
            self._write_timer.cancel()
        self._writer_thread.shutdown()

    def _queue_change(self, change: FileChange) -> None:
        self._changes.append(change)
        if not self._busy:
            self._busy = True
            asyncio.get_running_loop().call_soon(self._start_commit)

    def _start_commit(self) -> None:
        """Hand the queued changes to the commit thread. The effects that are waiting now will run after that commit."""
        if self._is_closed:
            return
        changes, self._changes = self._changes, []
        effects, self._waiting_effects = self._waiting_effects, []
        self._run_in_thread(self._commit_thread, self._commit, changes).add_done_callback(
            partial(self._on_committed, changes, effects)
        )

    def _on_committed(
        self, changes: list[FileChange], effects: list[Callable[[], None]], future: asyncio.Future[None]
    ) -> None:
        """After a successful commit, schedule the writing of the files, and carry out the effects that waited."""
        if future.cancelled() or future.exception() or self._is_closed:
            return
        self._committed += changes
        if self._write_timer is None:
            self._write_timer = asyncio.get_running_loop().call_later(_WRITE_DELAY_SECONDS, self._write_files)
        self._run_effects(effects)

    def _run_effects(self, effects: list[Callable[[], None]]) -> None:
        """Carry out effects in order. An effect may cause further effects, and further changes to the checkpoint.

        If there are further changes, start the next commit, and let the further effects wait for that commit. Otherwise
        carry out the further effects at once.
        """
        while True:
            for effect in effects:
                effect()
            if self._changes:
                self._start_commit()
                return
            effects, self._waiting_effects = self._waiting_effects, []
            if not effects:
                self._busy = False
                return

    def _write_files(self) -> None:
        """Let the writer thread apply the committed changes to their files. Then rotate the journal if it is too
        long.
        """
        assert self._folder is not None
        self._write_timer = None
        changes, self._committed = self._committed, []
        self._run_in_thread(self._writer_thread, self._apply, self._folder, changes)
        if (
            self._journal_bytes > _ROTATE_BYTES
            and not self._is_rotating
            and not self._folder.joinpath(_OLD_JOURNAL).exists()
        ):
            self._is_rotating = True
            self._run_in_thread(self._commit_thread, self._rotate).add_done_callback(self._on_rotated)

    def _on_rotated(self, future: asyncio.Future[None]) -> None:
        """Apply the last changes of the old journal to their files, and then delete that journal."""
        assert self._folder is not None
        self._is_rotating = False
        if not future.cancelled() and future.exception() is None and not self._is_closed:
            changes, self._committed = self._committed, []
            self._run_in_thread(self._writer_thread, self._apply, self._folder, changes)
            self._run_in_thread(self._writer_thread, _delete_old_journal, self._folder)

    def _run_in_thread(
        self, thread: ThreadPoolExecutor, work: Callable[..., None], *arguments: object
    ) -> asyncio.Future[None]:
        future = asyncio.get_running_loop().run_in_executor(thread, work, *arguments)
        future.add_done_callback(self._report_failure)
        return future

    def _report_failure(self, future: asyncio.Future[None]) -> None:
        if not future.cancelled() and isinstance(error := future.exception(), Exception):
            self._on_failure(error)

    # These run in threads.

    def _commit(self, changes: list[FileChange]) -> None:
        """Append the changes to the journal as one durable line, using the reserved disk space if the disk is full."""
        if changes:
            line = self._encode(changes) + b"\n"
            self._reserve.spend(partial(self._append, line))
            self._journal_bytes += len(line)

    def _append(self, line: bytes) -> None:
        """Append the whole line or nothing. Raises OSError."""
        before = os.fstat(self._journal_descriptor).st_size
        try:
            write_fully(self._journal_descriptor, line)
            os.fdatasync(self._journal_descriptor)
        except OSError:
            os.ftruncate(self._journal_descriptor, before)
            raise

    def _apply(self, folder: Path, changes: list[FileChange]) -> None:
        self._reserve.spend(partial(apply_changes, folder, changes))

    def _rotate(self) -> None:
        assert self._folder is not None
        os.replace(self._folder / JOURNAL, self._folder / _OLD_JOURNAL)
        os.close(self._journal_descriptor)
        self._open()

    def _open(self) -> None:
        assert self._folder is not None
        self._journal_descriptor = os.open(
            self._folder / JOURNAL, os.O_CREAT | os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC, 0o600
        )
        self._journal_bytes = 0
        sync_folder(self._folder)


class WriteAheadEffects:
    """Wraps `AgentEffects`, and delays messages and changes to containers until the checkpoint is durable.

    The delayed effects keep their order. Three kinds of calls are not delayed: queries, `adopt` (which only watches a
    running container), and the creation and destruction of volumes.
    """

    def __init__(self, effects: AgentEffects, journal: Journal) -> None:
        self._effects = effects
        self._journal = journal

    def send_to_master(self, message: agent_protocol.FromAgent) -> None:
        self._journal.run_when_durable(lambda: self._effects.send_to_master(message))

    def send_to_executor(self, container_id: str, event: Event) -> None:
        self._journal.run_when_durable(lambda: self._effects.send_to_executor(container_id, event))

    def launch(self, framework: FrameworkInfo, executor: ExecutorRecord) -> None:
        self._journal.run_when_durable(lambda: self._effects.launch(framework, executor))

    def update_limits(self, executor: ExecutorRecord) -> None:
        self._journal.run_when_durable(lambda: self._effects.update_limits(executor))

    def find_exceeded_limit(self, executor: ExecutorRecord) -> Ending | None:
        return self._effects.find_exceeded_limit(executor)

    def destroy(self, executor: ExecutorRecord) -> None:
        self._journal.run_when_durable(lambda: self._effects.destroy(executor))

    def adopt(self, executor: ExecutorRecord) -> None:
        self._effects.adopt(executor)

    def record_destroyed_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        self._effects.record_destroyed_volumes(before, now)

    def prepare_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> list[UnusableVolume]:
        return self._effects.prepare_volumes(before, now)

    def finish_volume_changes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        self._effects.finish_volume_changes(before, now)

    def link_task_volumes(self, executor: ExecutorRecord) -> None:
        self._journal.run_when_durable(lambda: self._effects.link_task_volumes(executor))

    def get_sandbox_path(self, agent_id: AgentID, framework_id: str, executor_id: str, container_id: str) -> str:
        return self._effects.get_sandbox_path(agent_id, framework_id, executor_id, container_id)


class JournalError(Exception):
    """A complete line of the journal cannot be read, so the journal is damaged."""


def replay_journal(folder: Path) -> None:
    """Apply the journals in an agent's folder to the checkpoint files, and then delete the journals.

    An incomplete last line is ignored. That line was never committed, so no effect that depended on it has happened.
    Raises OSError, and JournalError if any other line is damaged.
    """
    decoder = msgspec.json.Decoder(list[FileChange])
    names = [name for name in (_OLD_JOURNAL, JOURNAL) if folder.joinpath(name).exists()]
    for name in names:
        # What follows the last newline is either empty or an incomplete line.
        lines = folder.joinpath(name).read_bytes().split(b"\n")[:-1]
        for number, line in enumerate(lines, 1):
            try:
                changes = decoder.decode(line)
            except (msgspec.MsgspecError, UnicodeDecodeError) as error:
                raise JournalError(f"{folder / name}, line {number}: {error}") from None
            apply_changes(folder, changes)

    if names:
        os.sync()
    for name in names:
        folder.joinpath(name).unlink()


def apply_changes(folder: Path, changes: list[FileChange]) -> None:
    """Apply changes to the files below `folder`. Repeating them is harmless. Raises OSError."""
    for change in changes:
        # A journal from an older mesosctl may contain a name that is too long for a file, or that contains a NUL.
        # `to_storable_name` replaces such a name by its hash.
        path = folder.joinpath(*map(to_storable_name, change.path.split("/")))
        if change.offset == _REMOVE:
            with suppress(OSError):
                delete_tree(path)
            continue

        content = change.content.encode()
        try:
            _write_file(path, change.offset, content)
        except FileNotFoundError:
            path.parent.mkdir(parents=True, exist_ok=True)
            _write_file(path, change.offset, content)


def _write_file(path: Path, offset: int | None, content: bytes) -> None:
    """Replace a file, or write to it at `offset`. No fsync is needed, because the journal still has the change."""
    if offset is None:
        write_atomically(path, content, mode=0o600, sync=False)
        return
    file = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o600)
    try:
        os.lseek(file, offset, os.SEEK_SET)
        write_fully(file, content)
    finally:
        os.close(file)


def _delete_old_journal(folder: Path) -> None:
    """Delete the old journal, after making sure that all its changes have reached the disk."""
    os.sync()
    with suppress(FileNotFoundError):
        folder.joinpath(_OLD_JOURNAL).unlink()
