"""What an agent reads to say what its containers use, and how often."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from unittest.mock import AsyncMock

import pytest

from mesosctl.runtime.agent.containerizer.base import Isolator, Json
from mesosctl.runtime.agent.containerizer.mesos import MesosContainerizer
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.statistics import SharedUsage, read_process_usage
from mesosctl.runtime.process import processes
from mesosctl.runtime.protocol.basics import ExecutorID
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.protocol.tasks import ExecutorInfo
from tests.helpers.clock import SimulatedClock


def executor(name: str, pid: int | None = None) -> ExecutorRecord:
    return ExecutorRecord(ExecutorInfo(executor_id=ExecutorID(name)), name, "/", None, True, 0.0, pid=pid)


@pytest.fixture
def session() -> Iterator[int]:
    """The leader of a session with a child that has a session of its own."""
    code = (
        "import os, subprocess; subprocess.Popen(['sleep', '60'], start_new_session=True); print(flush=True); input()"
    )
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-c", code], stdin=pipe, stdout=pipe, start_new_session=True) as process:
        assert process.stdout
        process.stdout.readline()
        yield process.pid
        processes.kill_all(process.pid)


def test_one_look_at_the_processes_of_the_host_is_enough_for_all(session: int, monkeypatch: pytest.MonkeyPatch) -> None:
    looks = []
    listdir = os.listdir
    monkeypatch.setattr(os, "listdir", lambda path: looks.append(path) or listdir(path))
    found = read_process_usage([session, os.getpid(), 2**22 + 1])
    assert looks == ["/proc"]
    assert found.keys() == {session, os.getpid()}
    assert found[session].mem_rss_bytes > 0
    assert len(processes.find_members(session)) == 2


def test_containers_are_read_in_another_thread_and_what_cannot_be_read_is_unknown(session: int) -> None:
    threads = set()

    class Counting(Isolator):
        def read_usage(self, container_id: str) -> Json:
            threads.add(threading.current_thread())
            if container_id == "b":
                raise FileNotFoundError
            return {"threads": 3}

    containerizer = MesosContainerizer([Counting()], AsyncMock(), SimulatedClock(), AsyncMock())
    found = asyncio.run(containerizer.read_usage([executor("a", session), executor("b", 2**22 + 1)]))
    assert threading.main_thread() not in threads
    assert (found["a"].threads, found["b"]) == (3, ResourceStatistics(timestamp=0.0))
    assert found["a"].mem_rss_bytes


def test_simultaneous_requests_share_an_answer() -> None:
    reads: list[list[str]] = []
    goes_on = asyncio.Event()

    async def usage(executors: Sequence[ExecutorRecord]) -> dict[str, ResourceStatistics]:
        reads.append([each.container_id for each in executors])
        await goes_on.wait()
        return {each.container_id: ResourceStatistics(timestamp=0.0) for each in executors}

    async def ask() -> None:
        shared = SharedUsage(usage, SimulatedClock())
        a, b, c = map(executor, "abc")
        first, second, third = (asyncio.create_task(shared(each)) for each in ([a, b], [a, b], [b]))
        await asyncio.sleep(0)
        new = asyncio.create_task(shared([a, b, c]))
        await asyncio.sleep(0)
        first.cancel()
        goes_on.set()
        assert (await second).keys() == (await third).keys() == {"a", "b"}
        assert (await new).keys() == {"a", "b", "c"}
        assert reads == [["a", "b"], ["a", "b", "c"]]
        await shared([a])
        assert reads[2:] == [["a"]]

    asyncio.run(ask())
