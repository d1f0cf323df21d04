"""Relays input and output between a nested container and the API clients that attach to it.

The agent holds the other end of the container's pipes or terminal. It copies the output to every attached client and,
optionally, to files in the sandbox. If a client reads slowly, the container's output waits for that client. Output that
is written before the first client attaches is buffered for that client. When this buffer is full, the oldest output is
dropped.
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
_MAX_BUFFERED_RECORDS = 64
"""The most records that are buffered for one client. A record is a message with one chunk of output."""
END_OF_INPUT = b"\x04"
"""Ctrl-D, which makes a terminal report the end of input."""

Data = ProcessIO.Data


class AttachableIO(ABC):
    """The input and output of a container, as attached clients see them.

    This class distributes the output to one queue per client. A subclass reads the output from the container's
    processes, and writes the input to them.
    """

    def __init__(self, *, is_terminal: bool) -> None:
        self.is_terminal = is_terminal
        self.has_input_client = False
        """Whether a client is attached to the input. Only one client may be attached to it at a time."""
        self._client_queues: set[asyncio.Queue[ProcessIO | None]] = set()
        # This queue collects the output until the first client attaches. That client takes the queue over, and the
        # attribute becomes None.
        self._first_client_queue: asyncio.Queue[ProcessIO | None] | None = asyncio.Queue(_MAX_BUFFERED_RECORDS)
        self._client_queues.add(self._first_client_queue)
        self._finished = False

    @abstractmethod
    def resize(self, tty: TTYInfo) -> None: ...

    @abstractmethod
    async def write(self, data: bytes) -> None: ...

    @abstractmethod
    def close_input(self) -> None: ...

    async def output(self) -> AsyncGenerator[ProcessIO, None]:
        """Attach a client, and yield the output until the container has exited.

        The first client also gets the output that was buffered before it attached.
        """
        queue = self._first_client_queue or asyncio.Queue(_MAX_BUFFERED_RECORDS)
        self._first_client_queue = None
        self._client_queues.add(queue)
        try:
            while not (self._finished and queue.empty()):
                record = await queue.get()
                if record is None:
                    break
                yield record
        finally:
            self._client_queues.discard(queue)
            # Unblock `_deliver`, which may be waiting for room in this queue.
            while not queue.empty():
                queue.get_nowait()

    async def _send(self, stream: Data.Type, data: bytes) -> None:
        await self._deliver(ProcessIO(type=ProcessIO.Type.DATA, data=Data(stream, data)))

    async def _end_output(self) -> None:
        self._finished = True
        await self._deliver(None)

    async def _deliver(self, record: ProcessIO | None) -> None:
        """Put a record into every client's queue, waiting while a queue is full. None marks the end of the output."""
        for queue in list(self._client_queues):
            # If the first client has not attached, nobody reads its queue. Drop the oldest record instead of blocking
            # the container.
            if queue is self._first_client_queue and queue.full():
                queue.get_nowait()
            await queue.put(record)


class Switchboard(AttachableIO):
    """The pipes or the terminal of a container whose process the agent starts itself."""

    def __init__(self, tty: TTYInfo | None, user: str | None, open_copy: Callable[[str], BinaryIO] | None) -> None:
        """Open a terminal if `tty` is given, otherwise pipes, and start to relay the output.

        The terminal is owned by `user`. The attribute `ends` has the container's stdin, stdout and stderr, which the
        caller must close once the container has started.

        `open_copy` is a function that opens the sandbox's file "stdout" or "stderr", which then keeps a copy of the
        output. If `open_copy` is None, no copy is written. Raises OSError and LookupError.
        """
        super().__init__(is_terminal=tty is not None)
        self._input_open = True

        if tty is not None:
            master, slave = open_terminal(tty, user)
            self.ends = (slave, slave, slave)
            self._stdin = master
            self._outputs = [_Output(master, Data.Type.STDOUT, open_copy("stdout") if open_copy else None)]
        else:
            container_stdin, self._stdin = os.pipe()
            agent_stdout, container_stdout = os.pipe()
            agent_stderr, container_stderr = os.pipe()
            self.ends = (container_stdin, container_stdout, container_stderr)
            self._outputs = [
                _Output(agent_stdout, Data.Type.STDOUT, open_copy("stdout") if open_copy else None),
                _Output(agent_stderr, Data.Type.STDERR, open_copy("stderr") if open_copy else None),
            ]

        for descriptor in {self._stdin, *(output.descriptor for output in self._outputs)}:
            os.set_blocking(descriptor, False)
        self._output_relays = asyncio.gather(*(self._relay_output(output) for output in self._outputs))

    def resize(self, tty: TTYInfo) -> None:
        if self.is_terminal and self._input_open:
            set_size(self._stdin, tty)

    async def write(self, data: bytes) -> None:
        """Write to the container's input. The data is dropped if the input has been closed."""
        while data and self._input_open:
            try:
                data = data[os.write(self._stdin, data) :]
            except BlockingIOError:
                await _wait_until_ready(self._stdin, write=True)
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
        """Deliver the remaining output and end the clients' streams.

        Call this when the container's processes are gone.
        """
        await self._output_relays
        if not self.is_terminal:
            self.close_input()
        self._input_open = False
        for output in self._outputs:
            output.close()
        await self._end_output()

    async def _relay_output(self, output: _Output) -> None:
        async for data in _read_chunks(output.descriptor):
            if output.file:
                output.file.write(data)
            await self._send(output.type, data)


@dataclass
class _Output:
    """One output stream of a container: the agent's end of it, and the sandbox file that gets a copy, if any."""

    descriptor: int
    type: Data.Type
    file: BinaryIO | None

    def close(self) -> None:
        os.close(self.descriptor)
        if self.file:
            self.file.close()


async def _read_chunks(descriptor: int) -> AsyncIterator[bytes]:
    """Yield the data from a non-blocking descriptor until the end of the file."""
    while True:
        try:
            data = os.read(descriptor, _CHUNK_BYTES)
        except BlockingIOError:
            await _wait_until_ready(descriptor)
            continue
        # Reading from a terminal fails once no process has the terminal open any more.
        except OSError:
            return
        if not data:
            return
        yield data


async def _wait_until_ready(descriptor: int, *, write: bool = False) -> None:
    """Wait until a descriptor can be read or, with `write`, until it can be written."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    # A terminal has one descriptor for both directions. Waiting to read and to write at the same time still works,
    # because the loop registers readers and writers separately.
    add, remove = (loop.add_writer, loop.remove_writer) if write else (loop.add_reader, loop.remove_reader)
    add(descriptor, ready.set)
    try:
        await ready.wait()
    finally:
        remove(descriptor)
