"""Deletes the sandboxes (working directories) of containers that ended long ago, together with their checkpoints.

When a container ends, the agent sets the modification time of its sandbox. The sandbox expires when that time is longer
ago than the flag `gc_delay`. The garbage collector (`collector.py`) deletes a sandbox sooner if the disk needs the
space.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from mesosctl.runtime import probe_names
from mesosctl.runtime.agent.checkpoint import LATEST, META, Store, executor_folder, framework_folder, run_folder
from mesosctl.runtime.agent.garbage import Garbage, Kind
from mesosctl.runtime.agent.recovery.processes import iter_sandboxed_processes
from mesosctl.runtime.agent.sandbox import LATEST as LATEST_RUN
from mesosctl.runtime.agent.task_registry import TaskRegistry
from mesosctl.runtime.background import skip_on_failure
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.log_index import get_index_folder
from mesosctl.shared.trees import delete_tree, empty_tree, measure_tree

log = logging.getLogger(__name__)

_RECENT_SECONDS = 600.0
"""A sandbox counts as recent for this long after its task has ended, because somebody may want to read its logs."""


@dataclass(frozen=True)
class Sandbox:
    """A sandbox, with the ids that can be read from its path.

    The path is `work_dir/slaves/AGENT/frameworks/FRAMEWORK/executors/EXECUTOR/runs/CONTAINER`.
    """

    path: Path

    @property
    def container_id(self) -> str:
        return self.path.name

    @property
    def executor_id(self) -> str:
        return self.path.parts[-3]

    @property
    def framework_id(self) -> str:
        return self.path.parts[-5]

    @property
    def agent_id(self) -> str:
        return self.path.parts[-7]

    @property
    def is_of_probe(self) -> bool:
        """Whether this is the sandbox of a "probe", a test task of `mesosctl doctor` or `verify`.

        Such sandboxes are deleted without delay.
        """
        return self.executor_id.startswith(probe_names.EXECUTOR_PREFIX)


def mark_ended(directory: str) -> None:
    """Record that a sandbox's container has ended now, by setting the modification time of the sandbox."""
    with suppress(FileNotFoundError):
        os.utime(directory)


class SandboxGc:
    """Deletes expired sandboxes, and offers the sandboxes that have not expired yet to the garbage collector.

    The collector calls `list_places` and `list_garbage`.
    """

    def __init__(self, work_dir: str, delay: float, clock: Clock, registry: TaskRegistry, store: Store) -> None:
        """`delay` is the flag `gc_delay`, in seconds. `store` holds the checkpoint.

        `registry` lists the agent's current containers, whose sandboxes are never deleted.
        """
        self._work_dir = Path(work_dir)
        self._delay = delay
        self._clock = clock
        self._registry = registry
        self._store = store
        self._removing = asyncio.Lock()
        self._removed = self._failed = self._pending = 0  # counts for the metrics
        self.has_recovered = False
        """Whether the agent has read its checkpoint since it started. Until then, `registry` is incomplete."""

    def metrics(self) -> dict[str, float]:
        """Return the metrics, by the names that Mesos uses."""
        return {
            "gc/path_removals_succeeded": float(self._removed),
            "gc/path_removals_failed": float(self._failed),
            "gc/path_removals_pending": float(self._pending),
            "slave/executor_directory_max_allowed_age_secs": self._delay,
        }

    # Expiry

    async def run(self, interval: float) -> None:
        """Delete the expired sandboxes every `interval` seconds. Never returns."""
        while True:
            await asyncio.sleep(interval)
            with skip_on_failure(log, "delete old sandboxes"):
                await self.expire()

    async def expire(self) -> None:
        """Delete the expired sandboxes, and the sandboxes of probes.

        Raises OSError if the sandboxes cannot be listed.
        """
        ended = await self._find_ended_sandboxes()
        oldest_kept = self._clock.now() - self._delay
        for sandbox, ended_at in ended.items():
            if ended_at <= oldest_kept or sandbox.is_of_probe:
                with skip_on_failure(log, f"delete {sandbox.path}"):
                    await self._remove(sandbox)

    # For the collector

    async def list_places(self) -> tuple[Path, ...]:
        """Return the folder that holds all sandboxes. It may be on another file system than the work directory."""
        sandboxes = self._work_dir / "slaves"
        return (sandboxes if os.path.isdir(sandboxes) else self._work_dir,)

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        """Return the old or the recent sandboxes of ended containers, depending on `kind`, oldest first.

        Until the agent has read its checkpoint, the registry cannot tell which containers have ended. During that time,
        this method returns the sandboxes in which no process runs. The collector then only empties such a sandbox; see
        `_empty_sandbox`.
        """
        if kind not in (Kind.OLD_SANDBOX, Kind.RECENT_SANDBOX):
            return []
        if self.has_recovered:
            ended, remove = await self._find_ended_sandboxes(), self._remove
        else:
            ended, remove = await asyncio.to_thread(self._find_abandoned_sandboxes), _empty_sandbox

        recent_since = self._clock.now() - _RECENT_SECONDS
        places = await self.list_places()
        garbage: list[Garbage] = []
        for sandbox in sorted(ended, key=lambda sandbox: ended[sandbox]):
            sandbox_kind = Kind.RECENT_SANDBOX if ended[sandbox] > recent_since else Kind.OLD_SANDBOX
            if sandbox_kind is kind:
                measure = partial(measure_tree, sandbox.path)
                garbage.append(Garbage(kind, str(sandbox.path), places, partial(remove, sandbox), measure))
        return garbage

    async def _find_ended_sandboxes(self) -> dict[Sandbox, float]:
        """Return the sandboxes whose containers are no longer in the registry, with the times when they ended."""
        sandboxes = await asyncio.to_thread(self._read_modification_times)
        ended = {
            sandbox: ended_at
            for sandbox, ended_at in sandboxes.items()
            if not self._registry.find_container(sandbox.container_id)
        }
        self._pending = len(ended)
        return ended

    def _find_abandoned_sandboxes(self) -> dict[Sandbox, float]:
        """Return the sandboxes that hold files and in which no process runs, with their modification times."""
        live = {os.path.realpath(directory) for _, directory in iter_sandboxed_processes()}
        return {
            sandbox: modified_at
            for sandbox, modified_at in self._read_modification_times().items()
            if os.path.realpath(sandbox.path) not in live and any(sandbox.path.iterdir())
        }

    def _read_modification_times(self) -> dict[Sandbox, float]:
        """Return all sandboxes with their modification times."""
        times = {}
        for path in _list_sandboxes(self._work_dir):
            with suppress(FileNotFoundError):
                times[Sandbox(path)] = path.stat().st_mtime
        return times

    async def _remove(self, sandbox: Sandbox) -> None:
        """Delete a sandbox, and then its empty parent folders and its checkpoint. Raises OSError."""
        async with self._removing:
            # Both `expire` and the collector call this method, so the sandbox may have been deleted already.
            if not sandbox.path.exists():
                return
            try:
                log.info("Removing the sandbox %s", sandbox.path)
                await asyncio.to_thread(delete_tree, sandbox.path)
                await asyncio.to_thread(delete_tree, get_index_folder(sandbox.path))
            except OSError:
                self._failed += 1
                raise

            self._removed += 1
            self._pending = max(self._pending - 1, 0)
            self._remove_parents_and_checkpoint(sandbox)

    def _remove_parents_and_checkpoint(self, sandbox: Sandbox) -> None:
        """After a sandbox was deleted, delete its empty parent folders, and the matching part of the checkpoint.

        Normally only the checkpoint of the sandbox's container is deleted (`run_folder`). If the sandbox was the last
        sandbox of an executor or a framework, the executor's or framework's whole checkpoint is deleted.
        """
        latest = sandbox.path.parent / LATEST_RUN
        if latest.is_symlink() and not latest.exists():
            latest.unlink()

        # From the inside out, the parents are `runs`, EXECUTOR, `executors`, FRAMEWORK, `frameworks` and AGENT.
        parents = list(sandbox.path.parents)[:6]
        _, executor_directory, _, framework_directory, _, agent_directory = parents
        removed = {sandbox.path}
        for folder in parents:
            try:
                folder.rmdir()
            except OSError:
                break
            removed.add(folder)

        # The sandbox may date from a time when this agent had another id. `_store` handles only the checkpoint of the
        # current id. So the checkpoint of a former id is deleted directly, once the last sandbox of that id is gone.
        meta = self._work_dir / META
        current_agent_id = os.path.basename(os.path.realpath(meta / LATEST))
        if sandbox.agent_id != current_agent_id:
            if agent_directory in removed:
                delete_tree(meta / "slaves" / sandbox.agent_id)
            return

        # A framework or an executor that is active again keeps its checkpoint.
        framework = self._registry.frameworks.get(sandbox.framework_id)
        is_executor_active = framework is not None and sandbox.executor_id in framework.executors
        if framework is None and framework_directory in removed:
            checkpoints = framework_folder(sandbox.framework_id)
        elif not is_executor_active and executor_directory in removed:
            checkpoints = executor_folder(sandbox.framework_id, sandbox.executor_id)
        else:
            checkpoints = run_folder(sandbox.framework_id, sandbox.executor_id, sandbox.container_id)
        self._store.remove(checkpoints)


def _list_sandboxes(work_dir: Path) -> Iterator[Path]:
    """Yield all sandboxes. An index of logs that has outlived its sandbox counts as one, so that it expires too."""
    paths = list(work_dir.glob("slaves/*/frameworks/*/executors/*/runs/*"))
    indexes = set(map(get_index_folder, paths))
    for path in paths:
        if path not in indexes and path.is_dir() and not path.is_symlink():
            yield path


async def _empty_sandbox(sandbox: Sandbox) -> None:
    """Delete the content of a sandbox, but not the folder. Raises OSError.

    An agent that has not read its checkpoint yet cannot delete a container's checkpoint. So it leaves the empty folder
    behind. When that folder expires later, the container's checkpoint is deleted too.
    """
    await asyncio.to_thread(empty_tree, sandbox.path)
