"""The isolator disk/du, which regularly measures the sandbox of each container and enforces its disk limit."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import dataclass

from mesosctl.runtime.agent.containerizer.base import MB, AllocatedResources, Isolator, Json, make_used_resource
from mesosctl.runtime.agent.records import Ending, ExecutorRecord
from mesosctl.runtime.background import keep_running, skip_on_failure
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.trees import measure_tree

log = logging.getLogger(__name__)


@dataclass
class _Sandbox:
    """The state of one sandbox. `limit` and `used` are in bytes, and a `limit` of 0 means that there is none."""

    directory: str
    limit: int
    used: int = 0


class DiskIsolator(Isolator):
    """Measures the sandboxes in a background task.

    With `enforce`, `find_exceeded_limit` reports a container whose sandbox is larger than its `disk` resource. The
    agent then destroys that container.
    """

    def __init__(self, interval: float, *, enforce: bool) -> None:
        """`interval` is the number of seconds between two measurements."""
        self._interval = interval
        self._enforce = enforce
        self._sandboxes: dict[str, _Sandbox] = {}
        self._measuring_task: asyncio.Task[None] | None = None

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        self.adopt(executor, held)
        return {}

    def adopt(self, executor: ExecutorRecord, held: AllocatedResources) -> None:
        self._sandboxes[executor.container_id] = _Sandbox(executor.directory, held.disk)
        if self._measuring_task is None:
            self._measuring_task = keep_running(self._keep_measuring)

    def update(self, container_id: str, held: AllocatedResources) -> None:
        if sandbox := self._sandboxes.get(container_id):
            sandbox.limit = held.disk

    def clean_up(self, container_id: str) -> bool:
        self._sandboxes.pop(container_id, None)
        return True

    def find_exceeded_limit(self, container_id: str) -> Ending | None:
        sandbox = self._sandboxes.get(container_id)
        if sandbox is None or not self._enforce:
            return None
        if not sandbox.limit or sandbox.used <= sandbox.limit:
            return None

        text = f"Disk usage ({sandbox.used // MB}MB) exceeds quota ({sandbox.limit // MB}MB)"
        return Ending(
            TaskStatus.Reason.REASON_CONTAINER_LIMITATION_DISK, text, make_used_resource("disk", sandbox.used)
        )

    def read_usage(self, container_id: str) -> Json:
        sandbox = self._sandboxes.get(container_id)
        return {"disk_used_bytes": sandbox.used, "disk_limit_bytes": sandbox.limit} if sandbox else {}

    async def _keep_measuring(self) -> None:
        """Measure all sandboxes at each interval, until there are no containers left."""
        while self._sandboxes:
            await asyncio.sleep(self._interval)
            for sandbox in list(self._sandboxes.values()):
                with skip_on_failure(log, f"measure {sandbox.directory}"), suppress(FileNotFoundError):
                    sandbox.used = (await asyncio.to_thread(measure_tree, sandbox.directory)).bytes
        self._measuring_task = None
