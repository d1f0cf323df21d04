"""Defines what mesosctl needs from an SSH client, once the client has logged in to a host or a bastion."""

from collections.abc import Callable
from typing import Protocol

from mesosctl.transport import LoginMethod
from mesosctl.transport.sessions.session import CommandSession
from mesosctl.transport.sockets import Tunnel


class ServerConnection(Protocol):
    """One login, which carries any number of sessions and tunnels. All threads may share it."""

    login_method: LoginMethod

    @property
    def is_connected(self) -> bool: ...

    def open_session(
        self, command: str, on_output: Callable[[bytes], None], deadline: float, *, is_bulk: bool
    ) -> CommandSession:
        """Start a command. Raises SessionRefused, DeadlineExceeded and ConnectionLost.

        Set `is_bulk` for large output that must arrive in full, such as a download. The session then uses larger
        buffers, and always waits for the end of the stream.
        """

    def open_tunnel(self, address: str, port: int, timeout: float) -> Tunnel:
        """Let the server make a TCP connection.

        Raise Paramiko's ChannelException if the server cannot connect, and ConnectionLost if the server itself is gone.
        """

    def close(self) -> None:
        """End the login, and wake every thread that waits on it."""
