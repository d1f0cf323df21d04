"""What an executor passes on of what a container writes."""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import AsyncIterator, Callable
from unittest.mock import AsyncMock, Mock

import pytest

from mesosctl.runtime.docker.container import DockerContainer
from mesosctl.runtime.docker.create import ContainerSettings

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
            patched.setattr("mesosctl.runtime.docker.container.os", Mock(wraps=os, write=write))
            return (await container.run({}, lambda _: None)).message

    assert asyncio.run(run()) == "Container exited with status 3"
    assert written == [b"one", b"two"]
