"""Keeps the logins to bastions (jump hosts), so that one command logs in to each bastion once.

All hosts behind a bastion share its login. Inside a `share_bastions` block, all transports share it too, including
those that scan host keys or test a new key. A login to a bastion may cost the operator a one-time code.
"""

import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from typing import NamedTuple
lazy from concurrent.futures import Future

from mesosctl.transport import TransportError
lazy from mesosctl.transport.configuration.endpoint import SshEndpoint
lazy from mesosctl.transport.server_connection import ServerConnection
lazy from mesosctl.transport.trust.host_keys import HostKey

# A class would load a lazy import that its fields name directly.
type LazySshEndpoint = SshEndpoint


class BastionError(TransportError):
    """The connection to a bastion has failed, so every host behind it would fail in the same way."""

    bastions: tuple[LazySshEndpoint, ...] = ()
    """All bastions on the way to the host."""


# A class would load a lazy import that its fields name directly.
type LazyServerConnection = ServerConnection
type LazyHostKey = HostKey


class Login(NamedTuple):
    """A connection with the host key that its server has presented."""

    connection: LazyServerConnection
    host_key: LazyHostKey | None
    """None for a connection that the operator has opened with `ssh`."""


class Bastions:
    """The open logins to bastions, by route. All threads may share it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._logins: dict[Hashable, Future[Login]] = {}

    def get_login(self, route: Hashable, log_in: Callable[[], Login]) -> Login:
        """Return the login to a bastion. The first thread that needs it calls `log_in`, and the others wait.

        If `log_in` fails, all these threads raise its error. After a failure or a lost connection, the next caller logs
        in again.
        """
        with self._lock:
            future = self._logins.get(route)
            if future is not None and future.done() and not future.result().connection.is_connected:
                future.result().connection.close()
                future = None
            must_log_in = future is None
            if future is None:
                future = self._logins[route] = Future()

        if must_log_in:
            try:
                future.set_result(log_in())
            except BaseException as error:
                with self._lock:
                    del self._logins[route]
                future.set_exception(error)
        return future.result()

    def close(self) -> None:
        """Close all finished logins. A later `get_login` logs in again."""
        with self._lock:
            finished = [self._logins.pop(route) for route, future in list(self._logins.items()) if future.done()]
        for future in finished:
            future.result().connection.close()


_command_bastions: list[Bastions] = []
"""A stack with the `Bastions` of each open `share_bastions` block."""


@contextmanager
def share_bastions() -> Iterator[None]:
    """Make all transports that are created in the `with` block share their bastions, and close those at its end."""
    bastions = Bastions()
    _command_bastions.append(bastions)
    try:
        yield
    finally:
        _command_bastions.remove(bastions)
        bastions.close()


def get_shared_bastions() -> Bastions | None:
    return _command_bastions[-1] if _command_bastions else None
