"""Connections from the control machine to the hosts: SSH, and HTTP to the cluster's programs.

The steps of a call, `connection = transport.connect(host)` and then `connection.run(program, …)`:

1. `endpoint`: the inventory's SSH settings, completed by the OpenSSH client configuration (`ssh_config`).
2. `sockets`: a TCP connection, or the program of a ProxyCommand.
3. `algorithms` are agreed; `host_keys` checks the server's key. `host_key_scan` asks for keys and stores them.
4. `login`: private keys, SSH agent, passwords. `prompted_login` asks for what is missing, through `prompts`.
5. `session`: one command on the connection; `sudo` makes it root's, and `shell` runs several programs in it.

`ssh` puts these together, and `ssh_errors` explains what went wrong. `http` is separate: `route` decides whether
its connections are direct, or go through a host (`tunnel`).

The engine sees only `Transport` and `Connection` below. This module imports neither Fabric nor Paramiko, so that
commands that need no connection start quickly.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator
from typing import TYPE_CHECKING, BinaryIO, Protocol

from mesosctl.errors import MesosctlError
from mesosctl.support.frozen import frozen

if TYPE_CHECKING:
    from mesosctl.model import Host


@frozen()
class Completed:
    """The result of a program."""

    exit_status: int
    errors: str
    """The last 4 KiB of its standard error."""


class Dialogue(Protocol):
    """The streams of a running script; see `pipe.Pipe`."""

    @property
    def errors(self) -> str: ...

    def read(self) -> bytes: ...

    def rest(self) -> Iterator[bytes]: ...

    def write(self, data: bytes) -> None: ...

    def end_input(self) -> None: ...

    def finish(self) -> int: ...


class Connection(Protocol):
    """An open connection to one host; used by one thread at a time."""

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        """Run a sh program as root (through sudo if the host needs it).

        The whole text is passed to `sh -s` on standard input. `on_line` gets each line of its standard output, without
        the newline, as it arrives. Raises TransportError (timeout after `timeout` seconds, connection-lost,
        sudo-password, sudo-refused, interrupted …).

        Programs that end with `; exit` share one login, which is much cheaper. They must not read their standard input,
        and their standard error may be incomplete.
        """

    def log_out(self) -> None:
        """Let the next program have a new login, with the limits and environment that the host has by then."""

    def put(self, source: BinaryIO, path: str, *, timeout: float) -> None:
        """Write a stream to a file of root on the host, with mode 0600, through a temporary name in the same folder."""

    def download(self, script: str) -> Generator[bytes, None, Completed]:
        """Run a sh script as root, and yield its standard output in constant memory. There is no time limit."""

    def upload(self, script: str, chunks: Iterable[bytes]) -> Completed:
        """Run a sh script as root with this standard input, as far as it reads it. There is no time limit."""

    def pipe(self, script: str) -> Dialogue:
        """Start a sh script as root, for a dialogue. It has no time limit, and lasts until the next call."""

    def close(self) -> None: ...


class Transport(Protocol):
    """Opens connections; shared by all threads of a run."""

    def connect(self, host: Host) -> Connection:
        """Connect, verify the host key, and log in. Raises TransportError."""

    def interrupt(self) -> None:
        """Make every blocked `connect`, `run` and `put` raise TransportError with the cause `interrupted`."""

    def close(self) -> None:
        """Close what is still open."""


class TransportError(MesosctlError):
    """A connection that could not be made, was lost, or did not become root.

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
    """A host cannot carry a connection to a service: it is down, refuses the login, or forbids forwarding."""

    is_bastions = False
    """Whether the fault is that of the host's bastion."""
