"""Makes SSH connections with the system's OpenSSH client, or reuses a connection that the operator has opened.

One `ssh` process holds the login to a server, and all sessions and tunnels share it through a control socket:

    mesosctl ── control socket ──> ssh ── relay in mesosctl ──> TCP, a bastion or a ProxyCommand ──> sshd

`command` builds the command line, `process` runs it, `relay` carries its traffic and checks the
host key, and `login` answers its prompts. `control` and `session` use the control socket.
"""

import os
import re
import stat
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from paramiko import ChannelException
from paramiko.common import OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED, OPEN_FAILED_CONNECT_FAILED

from mesosctl.transport import LoginMethod, TransportError
from mesosctl.transport.configuration.endpoint import SshEndpoint
from mesosctl.transport.logins.login import LoginAttempt
from mesosctl.transport.openssh.command import CONTROL_SOCKET, LOG, read_settings
from mesosctl.transport.openssh.control import ControlSocket, RequestRefused
from mesosctl.transport.openssh.login import OpenSshLogin
from mesosctl.transport.openssh.session import OpenSshSession, OpenSshTunnel
from mesosctl.transport.sessions.session import ConnectionLost, DeadlineExceeded, SessionRefused
from mesosctl.transport.sockets import BufferedSocket

LOG_TAIL_BYTES = 8192
PROBE_SECONDS = 3.0
"""How long a server may take to show that it is up, after a tunnel has not opened in time."""


class ControlConnection:
    """A `ServerConnection` through a control socket. Closing it leaves the `ssh` process running."""

    login_method = LoginMethod.SHARED_CONNECTION

    def __init__(self, path: Path) -> None:
        self._control = ControlSocket(path)

    @property
    def is_connected(self) -> bool:
        return self._control.is_alive()

    def open_session(
        self, command: str, on_output: Callable[[bytes], None], deadline: float, *, is_bulk: bool
    ) -> OpenSshSession:
        return OpenSshSession(self._control, command, on_output, deadline, is_bulk=is_bulk)

    def open_tunnel(self, address: str, port: int, timeout: float) -> OpenSshTunnel:
        try:
            return OpenSshTunnel(self._control, address, port, timeout)
        except RequestRefused:
            raise self._explain_refused_tunnel() from None
        except TimeoutError:
            if not self._is_server_answering():
                raise ConnectionLost(f"no answer within {timeout:g} s") from None
            raise ChannelException(OPEN_FAILED_CONNECT_FAILED, f"no answer within {timeout:g} s") from None

    def close(self) -> None:
        self._control.close()

    def _explain_refused_tunnel(self) -> ChannelException:
        """Return the error for a tunnel. The control socket does not pass on the server's reason."""
        return ChannelException(OPEN_FAILED_CONNECT_FAILED, "the connection was refused, or forwarding is forbidden")

    def _is_server_answering(self) -> bool:
        """Return whether the server reacts to a new session. The control socket offers no other way to ping it."""
        try:
            with suppress(SessionRefused):
                self.open_session("true", lambda data: None, time.monotonic() + PROBE_SECONDS, is_bulk=False).close()
        except DeadlineExceeded, ConnectionLost:
            return False
        return True


class OpenSshConnection(ControlConnection):
    """A `ServerConnection` with an `ssh` process of its own, which ends when the connection is closed."""

    def __init__(self, wire: BufferedSocket, attempt: LoginAttempt) -> None:
        """Log in over a connected socket. Raises what `OpenSshLogin.run` raises."""
        try:
            self._login = OpenSshLogin(wire, attempt)
        except OSError as error:
            raise TransportError(
                "ssh-config",
                f"the temporary folder for ssh cannot be created ({error.strerror})",
                host=attempt.endpoint.host,
                fix="set TMPDIR to a writable folder",
            ) from None

        super().__init__(self._login.process.folder / CONTROL_SOCKET)
        try:
            self.login_method = self._login.run()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        self._login.relay.close()
        self._login.process.close()
        super().close()

    def _explain_refused_tunnel(self) -> ChannelException:
        """Return the error for a tunnel, with the server's latest reason in the log of `ssh`."""
        failures = []
        with suppress(OSError), (self._login.process.folder / LOG).open("rb") as log:
            log.seek(max(0, log.seek(0, os.SEEK_END) - LOG_TAIL_BYTES))
            failures = re.findall(r"open failed: ([a-z ]+): ([^\r\n]*)", log.read().decode(errors="replace"))
        if not failures:
            return super()._explain_refused_tunnel()

        kind, text = failures[-1]
        if kind == "administratively prohibited":
            return ChannelException(OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED, "Administratively prohibited")
        return ChannelException(OPEN_FAILED_CONNECT_FAILED, text)


def find_users_connection(endpoint: SshEndpoint) -> ControlConnection | None:
    """Return the control connection that the operator has opened for this user, host and port, if there is one."""
    path = endpoint.control_path
    try:
        status = path.stat() if path else None
    except OSError:
        return None
    # Another account could put a socket into a shared folder, and would then be sent our commands and secrets.
    if not path or not status or not stat.S_ISSOCK(status.st_mode) or status.st_uid != os.getuid():
        return None

    connection = ControlConnection(path)
    return connection if connection.is_connected and _is_control_path_unambiguous(endpoint) else None


def _is_control_path_unambiguous(endpoint: SshEndpoint) -> bool:
    """Return whether the socket at `control_path` can only lead to this endpoint's user, host and port.

    A control socket does not tell where it leads, and a ControlPath may lack the tokens for any of the three. A path
    without the user or the port is taken to lead where a plain `ssh HOST` does.
    """

    def is_shared_with(other: SshEndpoint) -> bool:
        return read_settings(other).get("controlpath") == str(endpoint.control_path)

    # One of these similar names matches the same wildcard as the real name, whichever end of it is fixed.
    name = endpoint.destination
    if any(is_shared_with(replace(endpoint, destination=other)) for other in (f"{name}0", f"0{name}")):
        return False

    usual = read_settings(endpoint, states_user_and_port=False)
    if usual.get("user") != endpoint.user and is_shared_with(replace(endpoint, user=usual.get("user", "nobody"))):
        return False
    usual_port = int(usual.get("port", "22"))
    return usual_port == endpoint.port or not is_shared_with(replace(endpoint, port=usual_port))
