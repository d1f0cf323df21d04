"""The input and output of a container that clients can attach to: pipes or a terminal, held by the agent.

Output goes to all attached clients, as fast as the slowest of them reads, and to files in the sandbox. Output that is
written before the first client comes is buffered for it, up to a limit.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from dataclasses import dataclass
from typing import BinaryIO

from mesosctl.runtime.process.task_process import open_terminal, set_size
from mesosctl.runtime.protocol.agent import ProcessIO
from mesosctl.runtime.protocol.containers import TTYInfo

_CHUNK_BYTES = 64 * 1024
_WAITING = 64
"""The most records that are buffered for a client."""
END_OF_INPUT = b"\x04"
"""Ctrl-D, at which a terminal reports the end of input."""

Data = ProcessIO.Data


class Ends:
    """The container's ends of its input and output. The agent closes its copies once the container has started."""

    def __init__(self, stdin: int, stdout: int, stderr: int) -> None:
        self.stdin, self.stdout, self.stderr = stdin, stdout, stderr

    def close(self) -> None:
        for descriptor in {self.stdin, self.stdout, self.stderr}:
            os.close(descriptor)


class Audience(ABC):
    """The clients that are attached to a container. A subclass connects them to its processes."""

    def __init__(self, *, is_terminal: bool) -> None:
        self.is_terminal = is_terminal
        self.input_taken = False
        """Only one client at a time may be attached to the input."""
        self._attached: set[asyncio.Queue[ProcessIO | None]] = set()
        self._early: asyncio.Queue[ProcessIO | None] | None = asyncio.Queue(_WAITING)
        self._attached.add(self._early)
        self._finished = False

    @abstractmethod
    def resize(self, tty: TTYInfo) -> None: ...

    @abstractmethod
    async def write(self, data: bytes) -> None: ...

    @abstractmethod
    def close_input(self) -> None: ...

    async def output(self) -> AsyncGenerator[ProcessIO, None]:
        """Iterate over the output until the container has ended. The first client also gets what is buffered."""
        queue = self._early or asyncio.Queue(_WAITING)
        self._early = None
        self._attached.add(queue)
        try:
            while not (self._finished and queue.empty()) and (record := await queue.get()) is not None:
                yield record
        finally:
            self._attached.discard(queue)
            while not queue.empty():  # frees a pump that waits for this one
                queue.get_nowait()

    async def _send(self, stream: Data.Type, data: bytes) -> None:
        await self._deliver(ProcessIO(type=ProcessIO.Type.DATA, data=Data(stream, data)))

    async def _end(self) -> None:
        self._finished = True
        await self._deliver(None)

    async def _deliver(self, record: ProcessIO | None) -> None:
        for queue in list(self._attached):
            if queue is self._early and queue.full():
                queue.get_nowait()
            await queue.put(record)


class Switchboard(Audience):
    def __init__(self, tty: TTYInfo | None, user: str | None, keep: Callable[[str], BinaryIO] | None) -> None:
        """`keep` opens the file for "stdout" or "stderr" in the sandbox. None: the output is not kept.

        A terminal belongs to `user`. Raises OSError and LookupError.
        """
        super().__init__(is_terminal=tty is not None)
        self._input_open = True
        if tty is not None:
            master, slave = open_terminal(tty, user)
            self.ends = Ends(slave, slave, slave)
            self._stdin = master
            self._outputs = [_Output(master, Data.Type.STDOUT, keep("stdout") if keep else None)]
        else:
            stdin, self._stdin = os.pipe()
            stdout, stdout_end = os.pipe()
            stderr, stderr_end = os.pipe()
            self.ends = Ends(stdin, stdout_end, stderr_end)
            self._outputs = [
                _Output(stdout, Data.Type.STDOUT, keep("stdout") if keep else None),
                _Output(stderr, Data.Type.STDERR, keep("stderr") if keep else None),
            ]
        for descriptor in {self._stdin, *(output.descriptor for output in self._outputs)}:
            os.set_blocking(descriptor, False)
        self._pumps = asyncio.gather(*(self._pump(output) for output in self._outputs))

    def resize(self, tty: TTYInfo) -> None:
        """Resize the terminal."""
        if self.is_terminal and self._input_open:
            set_size(self._stdin, tty)

    async def write(self, data: bytes) -> None:
        """Write to the container's input. Dropped once that is closed."""
        while data and self._input_open:
            try:
                data = data[os.write(self._stdin, data) :]
            except BlockingIOError:
                await _ready(self._stdin, write=True)
            except OSError:
                self.close_input()

    def close_input(self) -> None:
        """End the container's input. A terminal gets ^D."""
        if not self._input_open:
            return
        if self.is_terminal:
            with contextlib.suppress(OSError):
                os.write(self._stdin, END_OF_INPUT)
        else:
            self._input_open = False
            os.close(self._stdin)

    async def finish(self) -> None:
        """Deliver the remaining output and end the streams. Called when the container's processes are gone."""
        await self._pumps
        if not self.is_terminal:
            self.close_input()
        self._input_open = False
        for output in self._outputs:
            output.close()
        await self._end()

    async def _pump(self, output: _Output) -> None:
        async for data in _chunks(output.descriptor):
            if output.file:
                output.file.write(data)
            await self._send(output.type, data)


@dataclass
class _Output:
    descriptor: int
    type: Data.Type
    file: BinaryIO | None

    def close(self) -> None:
        os.close(self.descriptor)
        if self.file:
            self.file.close()


async def _chunks(descriptor: int) -> AsyncIterator[bytes]:
    while True:
        try:
            data = os.read(descriptor, _CHUNK_BYTES)
        except BlockingIOError:
            await _ready(descriptor)
            continue
        except OSError:  # a terminal that no process has open any more
            return
        if not data:
            return
        yield data


async def _ready(descriptor: int, *, write: bool = False) -> None:
    """Wait until a descriptor can be read or written."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    # A terminal has one descriptor for both directions. The loop registers readers and writers separately.
    add, remove = (loop.add_writer, loop.remove_writer) if write else (loop.add_reader, loop.remove_reader)
    add(descriptor, ready.set)
    try:
        await ready.wait()
    finally:
        remove(descriptor)
