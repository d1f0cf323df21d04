"""Deletes the sandboxes and checkpoints of containers that ended long ago.

The modification time of a sandbox says when its container ended. It is kept for `gc_delay`, or less if the disk fills
up: `gc_delay * (1 - gc_disk_headroom - used)`, as in Apache Mesos (src/slave/slave.cpp).
"""

from __future__ import annotations

import asyncio
import logging
import os
import shutil
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from mesosctl.runtime import probe_names
from mesosctl.runtime.agent.checkpoint import LATEST, META, Store, executor_folder, framework_folder, run_folder
from mesosctl.runtime.agent.recovery import sandboxed
from mesosctl.runtime.agent.reserve import ENOUGH, Reserve
from mesosctl.runtime.agent.sandbox import LATEST as LATEST_RUN
from mesosctl.runtime.agent.task_registry import TaskRegistry
from mesosctl.runtime.clock import Clock

log = logging.getLogger(__name__)

_FULL_SECONDS = 5.0
"""The interval while the disk is full."""


@dataclass(frozen=True)
class Sandbox:
    """`work_dir/slaves/AGENT/frameworks/FRAMEWORK/executors/EXECUTOR/runs/CONTAINER`."""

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
        return self.executor_id.startswith(probe_names.EXECUTOR_PREFIX)


def mark_ended(directory: str) -> None:
    """Note that the container of a sandbox has ended now."""
    with suppress(FileNotFoundError):
        os.utime(directory)


def empty_abandoned(work_dir: str) -> None:
    """Empty sandboxes in which no process runs, oldest first, until the disk has room again. Raises OSError.

    For an agent that cannot even start because the disk is full. `SandboxGc` deletes the empty folders later.
    """
    live = {os.path.realpath(directory) for _, directory in sandboxed()}
    sandboxes = _sandboxes(Path(work_dir).resolve())
    ended = [path for path in sandboxes if str(path) not in live and not _holds_mount(path)]
    for path in sorted(ended, key=lambda path: path.stat().st_mtime):
        if shutil.disk_usage(work_dir).free >= ENOUGH:
            return
        log.warning("The disk is full: emptying the sandbox %s", path)
        for entry in path.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry, ignore_errors=True)
            else:
                entry.unlink()


def allowed_age(delay: float, headroom: float, used: float) -> float:
    """Return how many seconds sandboxes are kept, on a disk of which the part `used` (0 to 1) is in use."""
    return delay * max(0.0, 1.0 - headroom - used)


class SandboxGc:
    def __init__(
        self,
        work_dir: str,
        delay: float,
        headroom: float,
        clock: Clock,
        registry: TaskRegistry,
        store: Store,
    ) -> None:
        """Containers in the registry are kept. `delay` is in seconds."""
        self._work_dir = Path(work_dir)
        self._delay = delay
        self._headroom = headroom
        self._clock = clock
        self._registry = registry
        self._store = store
        self._removed = self._failed = self._pending = 0
        self._allowed_age = 0.0

    def metrics(self) -> dict[str, float]:
        """Return the metrics, by the names that Mesos uses."""
        return {
            "gc/path_removals_succeeded": float(self._removed),
            "gc/path_removals_failed": float(self._failed),
            "gc/path_removals_pending": float(self._pending),
            "slave/executor_directory_max_allowed_age_secs": self._allowed_age,
        }

    async def run(self, interval: float, reserve: Reserve) -> None:
        """Collect every `interval` seconds, and more often while the disk has no room for `reserve`. Never returns."""
        while True:
            held = await asyncio.to_thread(reserve.fill)
            await asyncio.sleep(interval if held else min(interval, _FULL_SECONDS))
            try:
                await self.collect()
            except OSError as error:
                log.warning("Cannot collect garbage: %s", error)

    async def collect(self) -> None:
        """Delete sandboxes that are older than the disk allows. Raises OSError."""
        usage = shutil.disk_usage(self._work_dir)
        self._allowed_age = allowed_age(self._delay, self._headroom, usage.used / usage.total)
        sandboxes = await asyncio.to_thread(self._changed)
        ended = {
            sandbox: at for sandbox, at in sandboxes.items() if not self._registry.find_container(sandbox.container_id)
        }
        self._pending = len(ended)
        oldest_kept = self._clock.now() - self._allowed_age
        for sandbox in (candidate for candidate, at in ended.items() if at <= oldest_kept or candidate.is_of_probe):
            if _holds_mount(sandbox.path):
                log.warning("Keeping %s: something is mounted in it", sandbox.path)
                self._failed += 1
                continue
            log.info("Removing the sandbox %s", sandbox.path)
            await asyncio.to_thread(shutil.rmtree, sandbox.path, ignore_errors=True)
            self._removed += 1
            self._pending -= 1
            self._clear(sandbox)

    def _changed(self) -> dict[Sandbox, float]:
        """Return all sandboxes with their modification times."""
        return {Sandbox(path): path.stat().st_mtime for path in _sandboxes(self._work_dir)}

    def _clear(self, sandbox: Sandbox) -> None:
        """Delete the folders that are empty now, and the checkpoints that belong to them."""
        latest = sandbox.path.parent / LATEST_RUN
        if latest.is_symlink() and not latest.exists():
            latest.unlink()
        gone = {sandbox.path}
        for folder in list(sandbox.path.parents)[:6]:
            try:
                folder.rmdir()
            except OSError:
                break
            gone.add(folder)
        meta = self._work_dir / META
        if sandbox.agent_id != os.path.basename(os.path.realpath(meta / LATEST)):
            if sandbox.path.parents[5] in gone:
                shutil.rmtree(meta / "slaves" / sandbox.agent_id, ignore_errors=True)
            return
        framework = self._registry.frameworks.get(sandbox.framework_id)
        checkpoints = run_folder(sandbox.framework_id, sandbox.executor_id, sandbox.container_id)
        if framework is None and sandbox.path.parents[3] in gone:
            checkpoints = framework_folder(sandbox.framework_id)
        elif sandbox.path.parents[1] in gone and (framework is None or sandbox.executor_id not in framework.executors):
            checkpoints = executor_folder(sandbox.framework_id, sandbox.executor_id)
        self._store.remove(checkpoints)


def _sandboxes(work_dir: Path) -> Iterator[Path]:
    for path in work_dir.glob("slaves/*/frameworks/*/executors/*/runs/*"):
        if path.is_dir() and not path.is_symlink():
            yield path


def _holds_mount(path: Path) -> bool:
    """Check whether a file system is mounted below a path (see proc(5), mountinfo)."""
    prefix = f"{path.resolve()}/".encode().replace(b" ", b"\\040")  # the table writes a space in octal
    with open("/proc/self/mountinfo", "rb") as file:
        return any(line.split(b" ")[4].startswith(prefix) for line in file)
