"""What an executor passes on of what a container writes."""

from __future__ import annotations

import asyncio
import errno
import os
import time
from collections.abc import AsyncIterator, Callable
from unittest.mock import AsyncMock, Mock

import pytest

from mesosctl.runtime.docker.container import DockerContainer
from mesosctl.runtime.docker.create import ContainerSettings
from mesosctl.runtime.docker.engine import LogEntry
from mesosctl.runtime.docker.output import OutputCopier

FOUND = {
    "Id": "abc",
    "Config": {},
    "NetworkSettings": {},
    "HostConfig": {"NetworkMode": "host"},
    "State": {"ExitCode": 3, "Pid": 0},
}


def test_a_task_goes_on_while_the_disk_is_full(monkeypatch: pytest.MonkeyPatch) -> None:
    async def output(name: str, *, tty: bool, ready: Callable[[], None]) -> AsyncIterator[tuple[int, bytes]]:
        ready()
        for chunk in (b"one", b"lost", b"two"):
            yield 1, chunk

    written = []

    def write(stream: int, data: bytes) -> int:
        if data == b"lost":
            raise OSError(errno.ENOSPC, "No space left on device")
        written.append(data)
        return len(data)

    engine = AsyncMock(output=output)
    engine.inspect.return_value = FOUND
    engine.wait.return_value = 3

    async def run() -> str:
        container = DockerContainer(engine, ContainerSettings("", "c", "", "", "", 1.0, 1.0, enable_cfs=False))
        with monkeypatch.context() as patched:
            patched.setattr("mesosctl.runtime.atomic_files.os", Mock(wraps=os, write=write))
            return (await container.run({}, lambda _: None)).message

    assert asyncio.run(run()) == "Container exited with status 3"
    assert written == [b"one", b"two"]


@pytest.mark.parametrize(
    ("delivered", "logged", "expected"),
    [
        pytest.param("1\n2\n", "1\n2\n", "1\n2\n", id="all delivered"),
        pytest.param("1\n2", "1\n22\n3\n", "1\n22\n3\n", id="logged but not delivered"),
        pytest.param("1\n2\n3\n", "1\n2\n", "1\n2\n3\n", id="delivered but not logged"),
        pytest.param("1\n2\n", "2\n3\n", "1\n2\n3\n", id="the log begins later"),
        pytest.param("x\nx\n", "x\nx\n", "x\nx\n", id="equal lines"),
        pytest.param("", "1\n", "1\n", id="nothing delivered"),
    ],
)
def test_each_line_is_copied_once_across_restarts(delivered, logged, expected, capfd) -> None:
    log = [LogEntry(1, time.time_ns(), line) for line in logged.encode().splitlines(keepends=True)]

    async def output(name, **options):
        options["ready"]()
        if delivered:
            yield 1, delivered.encode()

    async def read_log(name, **options):
        for entry in log:
            yield entry

    async def run() -> None:
        copier = OutputCopier(Mock(output=output, read_log=read_log), "c", tty=False)
        await copier.copy_attached(lambda: None)
        now = time.time_ns()
        line, part = LogEntry(1, now + 2, b"x\n"), LogEntry(1, now + 3, b"part ")
        # The engine repeats `line` as it rotates its log, and restarts again in the middle of a long line.
        log.extend([LogEntry(1, now + 1, b"x\n"), line, line, part, part])
        await copier.copy_log(follow=True)
        log.extend([LogEntry(1, now + 3, b"end\n"), LogEntry(2, now + 1, b"error\n")])
        await copier.copy_log(follow=False)

    asyncio.run(run())
    assert capfd.readouterr() == (f"{expected}x\nx\npart part end\n", "error\n")
