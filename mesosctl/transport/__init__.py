"""Connects the machine that runs mesosctl to the cluster: by SSH to hosts, and by HTTP to their services.

A caller writes `connection = transport.connect(host)`, and then `connection.run(program, …)`. Both a "program" and a
"script" are sh code, but they reach the host differently. A program is sent on the shell's standard input. A script is
part of the command line, so that its standard input is free for data.

An SSH connection is made in this order:

1. `configuration/` completes the inventory's SSH settings from the OpenSSH client configuration.
2. `sockets` opens a TCP connection or starts a ProxyCommand, or a bastion (`bastions`) forwards the connection.
3. One of the two clients, `paramiko/` or `openssh/`, logs in over that connection, and returns a `server_connection`.
4. Both let `trust/` check the server's key against the stored keys, which `host_key_scan` has collected. They get
   their keys, passwords and one-time codes from `logins/`.
5. `sessions/` runs commands as root on the connection.

`ssh` puts these steps together, `ssh_errors` explains their failures, and `pool` shares the logins within a command.

`mesosctl.engine` uses only the protocols `Transport` and `Connection` below. This module imports neither Fabric nor
Paramiko, so that commands start quickly if they need no connection.
"""

from collections.abc import Callable, Generator, Iterable, Iterator
from enum import StrEnum
from typing import BinaryIO, Protocol

from mesosctl.errors import MesosctlError
from mesosctl.support.frozen import frozen
lazy from mesosctl.model import Host


@frozen()
class Completed:
    """The result of a program."""

    exit_status: int
    errors: str
    """The last 4 KiB of its standard error."""


class LoginMethod(StrEnum):
    """How the login to a host was made. How its bastions were logged in to does not matter."""

    KEY = "key"
    PASSWORD = "password"
    CERTIFICATE = "certificate"
    KERBEROS = "kerberos"
    SECOND_FACTOR = "second-factor"
    """The server demanded a one-time code, or more than one credential."""
    SHARED_CONNECTION = "shared-connection"
    """The connection belongs to the user's own `ssh` (ControlMaster) or to Ansible, so its method is unknown."""


class Dialogue(Protocol):
    """The standard streams of a running remote script. `sessions.pipe.Pipe` implements it, and has the details."""

    @property
    def errors(self) -> str: ...

    def read(self) -> bytes: ...

    def rest(self) -> Iterator[bytes]: ...

    def write(self, data: bytes) -> None: ...

    def end_input(self) -> None: ...

    def finish(self) -> int: ...


class Connection(Protocol):
    """An open connection to one host. Only one thread may use it at a time."""

    @property
    def login_method(self) -> LoginMethod:
        """How this connection has logged in."""

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        """Run a sh program as root, through sudo if necessary, and return its result.

        The whole text is passed to `sh -s` on standard input. `on_line` gets each line of standard output as it
        arrives, without the newline. Raises TransportError if the program takes more than `timeout` seconds, the
        connection is lost, sudo fails, or the transport is interrupted.

        If the program's text ends with `; exit`, the program runs in a login session that it shares with other such
        programs. That is much cheaper than logging in for each program. Such a program must not read its standard
        input, and its standard error may be incomplete.
        """

    def log_out(self) -> None:
        """End the shared login session, so that the next program gets the host's current limits and environment."""

    def put(self, source: BinaryIO, path: str, *, timeout: float) -> None:
        """Copy a stream to a file on the host, owned by root with mode 0600.

        The file is first written under a temporary name in the same folder.
        """

    def download(self, script: str) -> Generator[bytes, None, Completed]:
        """Run a sh script as root, and yield its standard output in chunks.

        The output is not buffered, and there is no time limit.
        """

    def upload(self, script: str, chunks: Iterable[bytes]) -> Completed:
        """Run a sh script as root, and send `chunks` to its standard input until the script stops reading.

        There is no time limit.
        """

    def pipe(self, script: str) -> Dialogue:
        """Start a sh script as root, and return its streams.

        There is no time limit. The streams can be used until the next call on this connection.
        """

    def close(self) -> None: ...


class Transport(Protocol):
    """Opens connections to hosts. Several threads may share one transport."""

    def connect(self, host: Host) -> Connection:
        """Connect, verify the host key, and log in. Raises TransportError."""

    def interrupt(self) -> None:
        """Make every blocked `connect`, `run` and `put` raise TransportError with the cause `interrupted`."""

    def close(self) -> None:
        """Close all connections that are still open."""


class TransportError(MesosctlError):
    """A connection could not be made or was lost, or the user could not become root.

    `cause` is one of: unresolvable, unreachable, refused, timeout, host-key-unknown, host-key-changed,
    host-key-unsupported, certificate, authentication, passphrase, wrong-user, account-expired, password-expired,
    logins-closed, no-shell, sudo-password, sudo-refused, shell, no-space, ssh-config, proxy-command, connection-lost,
    interrupted.
    """

    def __init__(self, cause: str, what: str, *, host: str, fix: str | None = None) -> None:
        self.cause = cause
        self.host = host
        super().__init__(what, where=host, fix=fix)


class NoTunnel(TransportError):
    """An SSH tunnel through a host cannot be opened: the host is down, refuses the login, or forbids forwarding."""

    is_bastion_failure = False
    """Whether the failure happened on the host's bastion (jump host), and not on the host itself."""
