"""The standard streams of a running script, for a dialogue with it."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager

from mesosctl.transport.session import CommandSession

BATCH, BATCH_SECONDS = 2**19, 0.002
"""A download waits briefly for this many bytes, because waking its thread for each packet costs more than the data."""


class Pipe:
    """One thread may read while another writes. Methods raise TransportError, which `watched` makes of failures."""

    def __init__(
        self, session: CommandSession, arrived: deque[bytes], watched: Callable[[], AbstractContextManager[None]]
    ) -> None:
        """The session appends its output to `arrived`."""
        self._session = session
        self._arrived = arrived
        self._watched = watched

    @property
    def errors(self) -> str:
        """The end of the script's standard error."""
        return self._session.errors

    def read(self) -> bytes:
        """Wait for output. It is empty once the script has ended."""
        with self._watched():
            self._session.excuse_silence()
            while not self._arrived and self._session.wait():
                pass
            if not self._arrived:
                self._session.finish()
        return self._arrived.popleft() if self._arrived else b""

    def rest(self) -> Iterator[bytes]:
        """Yield all further output, in constant memory."""
        session, arrived = self._session, self._arrived
        with self._watched():
            session.excuse_silence()
            while session.wait():
                if sum(map(len, arrived)) < BATCH:
                    time.sleep(BATCH_SECONDS)
                    session.pump()
                while arrived:
                    yield arrived.popleft()
                session.excuse_silence()

            session.finish()
            while arrived:
                yield arrived.popleft()

    def finish(self) -> int:
        """Wait for the script's end. Returns its exit status, or -1 if it was killed."""
        with self._watched():
            return self._session.finish()

    def write(self, data: bytes) -> None:
        """Data are dropped once the script has ended."""
        with self._watched():
            self._session.send(data, has_reader=True)

    def end_input(self) -> None:
        with self._watched():
            self._session.end_input()
