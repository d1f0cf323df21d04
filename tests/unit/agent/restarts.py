"""An agent that is killed, its disk, and its successor."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import LATEST, META
from mesosctl.runtime.agent.journal import FileChange, Journal, apply_changes
from mesosctl.runtime.agent.recovery.checkpoint_reader import read_checkpoints
from mesosctl.runtime.protocol.resources import Resource, Volume
from mesosctl.runtime.resources import Resources
from tests.helpers.runtime.agent_bench import AGENT_ID, Bench


class Disk:
    """A store that writes immediately and can be cut off, to leave what a killed agent would have written."""

    def __init__(self, folder: Path, limit: float = float("inf")) -> None:
        self.work_dir = folder
        self.count = 0
        self._limit = limit

    @property
    def agent(self) -> Path:
        return self.work_dir / META / "slaves" / AGENT_ID.value

    def save(self, path: str, content: bytes) -> None:
        apply_changes(self.work_dir / META, [FileChange(path, None, content.decode())])

    def register(self, agent_id: str, info: bytes) -> None:
        self.save(f"slaves/{agent_id}/slave.info", info)
        latest = self.work_dir / META / LATEST
        latest.unlink(missing_ok=True)
        latest.symlink_to(agent_id)

    def put(self, path: str, content: bytes) -> None:
        self._apply(FileChange(path, None, content.decode()))

    def add(self, path: str, line: bytes) -> None:
        file = self.agent / path
        self._apply(FileChange(path, file.stat().st_size if file.exists() else 0, f"{line.decode()}\n"))

    def remove(self, folder: str) -> None:
        self._apply(FileChange(folder, -1, ""))

    def _apply(self, change: FileChange) -> None:
        self.count += 1
        if self.count > self._limit:
            raise KilledError
        apply_changes(self.agent, [change])


class KilledError(Exception):
    pass


def next_agent(folder: Path, boot_id: str = "b") -> Bench:
    found = read_checkpoints(str(folder), strict=True, boot_id=boot_id)
    return Bench(checkpoint=True, store=Disk(folder), found=found)


def first_agent(folder: Path, limit: float = float("inf")) -> Bench:
    read_checkpoints(str(folder), strict=True, boot_id="b")
    return Bench(checkpoint=True, store=Disk(folder, limit))


def run_journal(folder: Path, use: Callable[[Journal], Awaitable[None]]) -> None:
    async def scenario() -> None:
        errors: list[Exception] = []
        journal = Journal(str(folder), errors.append)
        journal.register("A", b"{}")
        await use(journal)
        for _ in range(2):  # the effects of the first round may write again
            done = asyncio.Event()
            journal.run_when_durable(done.set)
            await asyncio.wait_for(done.wait(), 20)
        journal.close()
        assert errors == []

    asyncio.run(scenario())


def volume(name: str, root: str | None = None) -> Resource:
    (resource,) = Resources.parse("disk:64").to_messages()
    info = Resource.ReservationInfo
    source = Resource.DiskInfo.Source
    return msgspec.structs.replace(
        resource,
        reservations=(info(type=info.Type.DYNAMIC, role="db/main"),),
        disk=Resource.DiskInfo(
            persistence=Resource.DiskInfo.Persistence(name),
            volume=Volume(container_path=f"data/{name}", mode=Volume.Mode.RW),
            source=source(source.Type.PATH, path=source.Path(root)) if root else None,
        ),
    )
