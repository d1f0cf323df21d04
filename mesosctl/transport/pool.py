"""Lets all parts of one command share one SSH login to each host and bastion.

A login takes about eight round trips, and may cost the operator a one-time code or a touch of a hardware key. A command
needs its hosts many times: to gather facts, to apply stages, to tunnel to an API, and for every poll while it waits.
So no part of mesosctl creates a transport of its own. Each part calls `open_transport`, and uses and closes the result
as if it were its own. The logins behind it stay open until the command ends.

    share_logins()         opened once by the command line; holds the `LoginPool`
      open_transport()     a `PooledTransport` for one run, or for one set of tunnels
        .connect(host)     a `PooledConnection`, which borrows a session of the host's `_Login` for each call

A host is logged in to again only after its connection was lost, or with `connect_anew`, which proves that a new login
works. Credentials that a host has refused are not offered to it again.
"""

import math
import os
import threading
import time
import weakref
from collections.abc import Callable, Generator, Hashable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

from mesosctl.support.refused_logins import is_refused_login
from mesosctl.transport import Completed, Connection, Dialogue, LoginMethod, Transport, TransportError
from mesosctl.transport.logins.prompts import current_prompts
lazy from mesosctl.model import DeclaredCluster, Host
lazy from mesosctl.model.state import ClusterState
lazy from mesosctl.transport import ssh
lazy from mesosctl.transport.configuration.endpoint import get_ssh_destination
lazy from mesosctl.transport.sessions.session import ConnectionLost
lazy from mesosctl.transport.sockets import Tunnel
lazy from mesosctl.transport.ssh import SshConnection, SshTransport

TRUSTED_IDLE_SECONDS = 3.0
"""How long a login may have been unused before its next user tests it. The host may have rebooted in the meantime."""
TURN_SECONDS = 10.0
"""How long a program waits for another program on the same host, before it gets a session of its own.

Most programs are short, and a second session would need a second login on a host with `MaxSessions 1`.
"""
EMPTY_PROGRAM = "true; exit\n"
"""A program that does nothing, and leaves root's shell open for the next program."""


class _Login:
    """One login to a host, with its sessions. Each session is a connection object that runs one program at a time."""

    def __init__(self, host: Host, transport: SshTransport) -> None:
        self.transport = transport
        self.connection = transport.connect(host)
        self.is_lost = False
        self.used_at = time.monotonic()
        self._host = host
        self._idle_sessions = [self.connection]
        self._all_sessions = [self.connection]
        self._running_programs = 0
        self._sudo_refusal: TransportError | None = None
        self._session_returned = threading.Condition()

    def leads_to(self, host: Host) -> bool:
        """Return False if `host` has other host keys, and is therefore another machine with the same address."""
        own_keys = set(self._host.host_keys)
        return not (own_keys and host.host_keys and own_keys.isdisjoint(host.host_keys))

    @contextmanager
    def borrow_session(self, *, is_stream: bool) -> Iterator[SshConnection]:
        """Lend a session to one caller. A stream may last for hours, so nobody waits for its session."""
        if self._sudo_refusal:
            raise self._sudo_refusal

        with self._session_returned:
            self._session_returned.wait_for(lambda: self._idle_sessions or not self._running_programs, TURN_SECONDS)
            session = self._idle_sessions.pop(0) if self._idle_sessions else self._add_session()
            self._running_programs += not is_stream

        try:
            yield session
            self.used_at = time.monotonic()
        except TransportError as error:
            # After any other failure the login may still work, so the next user only tests it.
            self.used_at = -math.inf
            if error.cause == "connection-lost":
                self.close()
            elif is_refused_login(error):
                self._sudo_refusal = error
            raise
        finally:
            with self._session_returned:
                self._running_programs -= not is_stream
                self._idle_sessions.append(session)
                self._idle_sessions.sort(key=self._all_sessions.index)
                self._session_returned.notify_all()

    def _add_session(self) -> SshConnection:
        self._all_sessions.append(self.connection.duplicate())
        return self._all_sessions[-1]

    def close_if_dead(self, timeout: float) -> None:
        """Test a login that has not been used lately, and close it if the host does not answer on it."""
        if time.monotonic() - self.used_at < TRUSTED_IDLE_SECONDS or self._running_programs:
            return
        try:
            with self.borrow_session(is_stream=False) as session:
                session.run(EMPTY_PROGRAM, lambda line: None, timeout=timeout)
        except TransportError as error:
            if error.cause not in ("connection-lost", "timeout"):
                raise
            self.close()

    def end_idle_shells(self) -> None:
        with self._session_returned:
            for session in self._idle_sessions:
                session.log_out()

    def close(self) -> None:
        self.is_lost = True
        for session in reversed(self._all_sessions):
            session.close()


class LoginPool:
    """The logins of one command, and the transports that have made them. All threads share it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._transports: dict[tuple[Hashable, bool], SshTransport] = {}
        """By the result of `_describe_credentials`, and by whether the transport may prompt."""
        self._logins: dict[Hashable, _Login] = {}
        self._login_locks: dict[Hashable, threading.Lock] = {}
        self._refusals: dict[tuple[Hashable, SshTransport], TransportError] = {}
        self.has_command_ended = False
        """Whether the command is over. A thread that it has left behind after Ctrl-C must not log in again."""

    def get_transport(self, cluster: DeclaredCluster, *, may_ask: bool) -> SshTransport:
        """Return the transport that makes new logins to a cluster's hosts. It holds the logins to their bastions."""
        credentials = _describe_credentials(cluster)
        with self._lock:
            if transport := self._transports.get((credentials, True)) or self._transports.get((credentials, may_ask)):
                return transport
            transport = self._transports[credentials, may_ask] = ssh.SshTransport(cluster)
            if not may_ask:
                transport.prompts = current_prompts().without_questions()
            return transport

    def get_login(self, host: Host, transport: SshTransport) -> _Login:
        """Return the login to a host. If there is none, log in with `transport`, which may raise TransportError."""
        destination = (host.name, *get_ssh_destination(host))
        with self._lock:
            login_lock = self._login_locks.setdefault(destination, threading.Lock())

        with login_lock:
            login = self._logins.get(destination)
            if login and not login.is_lost and login.leads_to(host):
                return login
            if refusal := self._refusals.get((destination, transport)):
                raise refusal

            try:
                login = self._logins[destination] = _Login(host, transport)
            except TransportError as error:
                if is_refused_login(error):
                    self._refusals[destination, transport] = error
                raise
            return login

    def interrupt(self) -> None:
        """Cut all connections, and make every blocked call raise TransportError. Later users log in again."""
        for transport in self._forget_logins():
            transport.interrupt()
            transport.close()

    def close(self) -> None:
        for transport in self._forget_logins():
            transport.close()

    def _forget_logins(self) -> list[SshTransport]:
        """Empty the pool, and return the transports that it had."""
        with self._lock:
            transports, self._transports = self._transports, {}
            logins, self._logins = self._logins, {}
        for login in list(logins.values()):
            login.is_lost = True
        return list(transports.values())


def _describe_credentials(cluster: DeclaredCluster) -> Hashable:
    """Return a value that changes whenever a transport for the cluster would be out of date.

    A transport reads the cluster's SSH key and host keys only once, but a command may change them. A transport also
    looks for bastions among the cluster's hosts.
    """
    state = ClusterState(cluster.state_dir)
    return (
        _identify_file_version(state.operator_key),
        _identify_file_version(state.known_hosts),
        cluster.hardening.restrict_node_key,
        frozenset((host.name, host.entry, host.ssh, host.host_keys) for host in cluster.hosts),
    )


def _identify_file_version(path: Path) -> tuple[int, int, int] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns, status.st_size


class PooledTransport:
    """A `Transport` whose connections use the logins of a pool. Closing it ends only its own streams and tunnels."""

    def __init__(self, pool: LoginPool, cluster: DeclaredCluster, *, may_ask: bool, owns_pool: bool) -> None:
        self._pool = pool
        self._cluster = cluster
        self._may_ask = may_ask
        self._owns_pool = owns_pool
        self._transport = pool.get_transport(cluster, may_ask=may_ask)
        self._connections: list[PooledConnection] = []
        self._is_interrupted = False

    def connect(self, host: Host) -> PooledConnection:
        """Return a connection to a host, logging in if this command has not done so yet. Raises TransportError."""
        connection = PooledConnection(host, self._get_login)
        self._connections.append(connection)
        return connection

    def connect_anew(self, host: Host) -> Connection:
        """Make a new login with the credentials of the shared login, and keep it out of the pool."""
        return self._get_login(host).connection.connect_anew()

    def _get_login(self, host: Host) -> _Login:
        if self._is_interrupted or self._pool.has_command_ended:
            raise TransportError("interrupted", "interrupted while connecting", host=host.name)
        # Another user of the pool has been interrupted, and that has ended the transport for good.
        if self._transport.interrupted:
            self._transport = self._pool.get_transport(self._cluster, may_ask=self._may_ask)

        login = self._pool.get_login(host, self._transport)
        if self._may_ask:
            # The login may have been made for a tunnel, without prompts. Now sudo may need a password.
            login.transport.prompts = current_prompts()
        return login

    def interrupt(self) -> None:
        """Make every blocked call raise TransportError. This cuts the connections of the whole command."""
        self._is_interrupted = True
        self._pool.interrupt()

    def close(self) -> None:
        connections, self._connections = self._connections, []
        for connection in connections:
            connection.close()
        if self._owns_pool:
            self._pool.close()


class PooledConnection:
    """A `Connection` that uses the command's login to a host. After a lost connection, its next call logs in again."""

    def __init__(self, host: Host, get_login: Callable[[Host], _Login]) -> None:
        self._host = host
        self._get_login = get_login
        self._login = get_login(host)
        self._is_login_tested = False
        self._stream = ExitStack()
        """Returns the session that the latest `pipe` or `download` has borrowed."""
        self._tunnels: weakref.WeakSet[Tunnel] = weakref.WeakSet()

    @property
    def login_method(self) -> LoginMethod:
        return self._login.connection.login_method

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        with self._borrow_session(is_stream=False) as session:
            return session.run(program, on_line, timeout=timeout)

    def log_out(self) -> None:
        self._stream.close()
        self._login.end_idle_shells()

    def put(self, source: BinaryIO, path: str, *, timeout: float) -> None:
        with self._borrow_session(is_stream=False) as session:
            session.put(source, path, timeout=timeout)

    def download(self, script: str) -> Generator[bytes, None, Completed]:
        session = self._begin_stream()
        stream = self._stream
        with stream:
            return (yield from session.download(script))

    def upload(self, script: str, chunks: Iterable[bytes]) -> Completed:
        with self._borrow_session(is_stream=False) as session:
            return session.upload(script, chunks)

    def pipe(self, script: str) -> Dialogue:
        return self._begin_stream().pipe(script)

    def open_tcp_channel(self, address: str, port: int) -> Tunnel:
        """Open a tunnel like `SshConnection.open_tcp_channel`. Several threads may call this method at once."""
        login = self._get_working_login()
        try:
            channel = login.connection.open_tcp_channel(address, port)
        except ConnectionLost:
            login.close()
            raise
        login.used_at = time.monotonic()
        self._tunnels.add(channel)
        return channel

    def close(self) -> None:
        """End this connection's stream and tunnels. The login stays open."""
        self._stream.close()
        for channel in list(self._tunnels):
            with suppress(OSError, EOFError):  # the login may have ended first
                channel.close()

    def _begin_stream(self) -> SshConnection:
        """Borrow a session until the next call on this connection."""
        stream = ExitStack()
        session = stream.enter_context(self._borrow_session(is_stream=True))
        stream.callback(session.log_out)
        self._stream = stream
        return session

    def _borrow_session(self, *, is_stream: bool) -> AbstractContextManager[SshConnection]:
        self._stream.close()
        # The test is made only now, and not in `connect`, because a tunnel needs neither a shell nor sudo.
        if not self._is_login_tested:
            self._is_login_tested = True
            self._get_working_login().close_if_dead(self._host.ssh.connect_timeout)
        return self._get_working_login().borrow_session(is_stream=is_stream)

    def _get_working_login(self) -> _Login:
        if self._login.is_lost:
            self._login = self._get_login(self._host)
        return self._login


_command_pools: list[LoginPool] = []
"""A stack with the pool of each open `share_logins` block."""

# A forked process inherits the pool, but not the threads that keep its connections working.
os.register_at_fork(after_in_child=_command_pools.clear)


@contextmanager
def share_logins() -> Iterator[None]:
    """Make all transports that are opened in the `with` block share their logins, and close those at its end."""
    pool = LoginPool()
    _command_pools.append(pool)
    try:
        yield
    finally:
        _command_pools.remove(pool)
        pool.has_command_ended = True
        pool.close()


def open_transport(cluster: DeclaredCluster, *, may_ask: bool = True) -> PooledTransport:
    """Return a transport to a cluster's hosts. `may_ask` allows its logins to prompt for passwords.

    Outside a `share_logins` block, the transport shares its logins with nobody, and closing it closes them.
    """
    pool = _command_pools[-1] if _command_pools else LoginPool()
    return PooledTransport(pool, cluster, may_ask=may_ask, owns_pool=not _command_pools)


def connect_anew(transport: Transport, host: Host) -> Connection:
    """Return a connection with a login of its own, to prove that the host still accepts logins."""
    return transport.connect_anew(host) if isinstance(transport, PooledTransport) else transport.connect(host)
