"""The exit of a process is noticed with and without pidfds."""

from __future__ import annotations

import asyncio
import errno
import os
import subprocess
import threading
from collections.abc import Iterator
from unittest.mock import Mock

import pytest

from mesosctl.runtime.agent.adopted import UNKNOWN_STATUS, AdoptedProcesses
from mesosctl.runtime.executor.warm_up import run_one_executor
from mesosctl.runtime.process.exits import watch_exit
from mesosctl.runtime.process.processes import start_time
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.processes import kill


@pytest.fixture(autouse=True, params=["pidfd", "no function", "ENOSYS", "EPERM", "ENOSYS and no threads"])
def system(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "no function":
        monkeypatch.delattr(os, "pidfd_open", raising=False)
    elif request.param != "pidfd":
        error = OSError(getattr(errno, request.param.split()[0]), "pidfd_open")
        monkeypatch.setattr(os, "pidfd_open", Mock(side_effect=error), raising=False)
    if "no threads" in request.param:
        refusing = Mock(wraps=threading, Thread=Mock(side_effect=RuntimeError("can't start new thread")))
        monkeypatch.setattr("mesosctl.runtime.process.exits.threading", refusing)


@pytest.fixture
def child() -> Iterator[subprocess.Popen[bytes]]:
    """Starts a grandchild and prints its id. Both exit when their input is closed."""
    script = "exec 3<&0; setsid cat <&3 & echo $!; wait; exit 7"
    with subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield process


def test_child_is_left_for_the_caller_to_reap(child: subprocess.Popen[bytes]) -> None:
    async def watch() -> None:
        exited = watch_exit(child.pid)
        await asyncio.sleep(0.01)
        assert not exited.done()
        child.stdin.close()
        await asyncio.wait_for(exited, 30)

    asyncio.run(watch())
    assert child.wait() == 7


def test_child_that_somebody_else_reaps_has_exited(child: subprocess.Popen[bytes], monkeypatch) -> None:
    reaped, waitid = threading.Event(), os.waitid

    def wait_too_late(kind, pid, options):
        if not options & os.WNOHANG:
            reaped.wait(30)
        return waitid(kind, pid, options)

    async def watch() -> None:
        exited = watch_exit(child.pid)
        child.communicate()
        reaped.set()
        await asyncio.wait_for(exited, 30)

    monkeypatch.setattr(os, "waitid", wait_too_late)
    asyncio.run(watch())


def test_adopted_process_is_reported_once_it_exits(child: subprocess.Popen[bytes]) -> None:
    async def watch() -> None:
        pid = int(child.stdout.readline())
        reports: asyncio.Queue[tuple[str, int]] = asyncio.Queue()
        adopted = AdoptedProcesses(lambda *report: reports.put_nowait(report))
        adopted.adopt("reused id", pid, start_time(pid) - 1)
        assert reports.get_nowait() == ("reused id", UNKNOWN_STATUS)
        adopted.adopt("running", pid, start_time(pid))
        await asyncio.sleep(0.01)
        assert reports.empty()
        kill(pid)
        assert await asyncio.wait_for(reports.get(), 30) == ("running", UNKNOWN_STATUS)

    asyncio.run(watch())


def test_process_that_is_gone_has_exited(child: subprocess.Popen[bytes]) -> None:
    async def watch() -> None:
        await asyncio.wait_for(watch_exit(child.pid), 30)

    child.communicate()
    asyncio.run(watch())


def test_executor_runs_its_task_to_the_end() -> None:
    assert asyncio.run(run_one_executor()) == [TaskState.TASK_STARTING, TaskState.TASK_RUNNING, TaskState.TASK_FINISHED]
