"""Gives access to the standard input and output of a script that runs on a host over SSH.

`SshConnection.pipe` returns a `Pipe` to callers that exchange data with a script while the script runs. Downloads also
use a `Pipe`, to stream the output.
"""

import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager

from mesosctl.transport.sessions.session import CommandSession

BATCH, BATCH_SECONDS = 2**19, 0.002
"""While fewer than BATCH bytes are waiting, `Pipe.rest` sleeps for BATCH_SECONDS to collect more.

Waking the reading thread for each packet would cost more than handling the data.
"""


class Pipe:
    """The standard streams of a running remote script. One thread may read while another writes."""

    def __init__(
        self,
        session: CommandSession,
        arrived: deque[bytes],
        translate_errors: Callable[[], AbstractContextManager[None]],
    ) -> None:
        """Wrap a running SSH command. The `session` appends the command's standard output to `arrived`.

        Every operation runs inside the context manager that `translate_errors` returns, which turns the session's
        failures into TransportError.
        """
        self._session = session
        self._arrived = arrived
        self._translate_errors = translate_errors

    @property
    def errors(self) -> str:
        """The end of the script's standard error."""
        return self._session.errors

    def read(self) -> bytes:
        """Wait for the next piece of output and return it. Return b"" once the script has ended."""
        with self._translate_errors():
            # The session gives up on a server that stays silent for too long. The time since the last call must not
            # count as such silence.
            self._session.reset_silence_timer()
            while not self._arrived and self._session.wait():
                pass
            if not self._arrived:
                self._session.finish()
        return self._arrived.popleft() if self._arrived else b""

    def rest(self) -> Iterator[bytes]:
        """Yield the rest of the script's output, piece by piece, without collecting it in memory."""
        session, arrived = self._session, self._arrived
        with self._translate_errors():
            session.reset_silence_timer()
            while session.wait():
                if sum(map(len, arrived)) < BATCH:
                    time.sleep(BATCH_SECONDS)
                    session.read_available_output()  # read what has arrived meanwhile
                while arrived:
                    yield arrived.popleft()
                # The time that the caller spent on the output must not count as silence of the server.
                session.reset_silence_timer()

            session.finish()
            while arrived:
                yield arrived.popleft()

    def finish(self) -> int:
        """Wait for the script to end, and return its exit status, or -1 if it was killed."""
        with self._translate_errors():
            return self._session.finish()

    def write(self, data: bytes) -> None:
        """Send data to the script's standard input. The data is dropped if the script has ended."""
        with self._translate_errors():
            # `send` normally also reads the script's output while it waits. `has_reader` turns that off, because
            # another thread reads the output here.
            self._session.send(data, has_reader=True)

    def end_input(self) -> None:
        with self._translate_errors():
            self._session.end_input()
