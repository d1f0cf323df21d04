"""The transport: Fabric connections on Paramiko, with host keys verified on every hop.

Fabric accepts any host key, and opens plain connections to jump hosts. So `SshTransport` opens every connection itself,
including those to bastions, with a policy that accepts only stored keys. All connections share what is costly: private
keys, the agent, known_hosts files, OpenSSH configurations, and the connection to a bastion.

`OnlyKey` and `WithoutOperatorKey` log in with fewer means, to prove that one key opens a host, or that the host opens
without it.
"""

from __future__ import annotations

import math
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, BinaryIO

from paramiko import Channel, ChannelException, MissingHostKeyPolicy, PKey, SSHClient, SSHConfig, SSHException
from paramiko.common import OPEN_FAILED_CONNECT_FAILED

from mesosctl.model import DeclaredCluster, Host
from mesosctl.model.state import ClusterState
from mesosctl.transport import Completed, TransportError
from mesosctl.transport.endpoint import Endpoints, SshEndpoint
from mesosctl.transport.fabric_connection import FabricConfig, FabricConnection
from mesosctl.transport.host_keys import HostKey, Stored, TrustedKeys, judge
from mesosctl.transport.login import Keyring, LoginHistory, LoginRefused, OneKey, SshLogin, WithoutClusterKey
from mesosctl.transport.pipe import Pipe
from mesosctl.transport.prompted_login import log_in
from mesosctl.transport.prompts import current_prompts
from mesosctl.transport.session import (
    CHUNK,
    CommandSession,
    ConnectionLost,
    DeadlineExceeded,
    SessionRefused,
    SshProtocol,
)
from mesosctl.transport.shell import ONE_PROGRAM, PROGRAMS, ProgramRun, ends_itself
from mesosctl.transport.sockets import BufferedSocket, Carried, Connector, Stream
from mesosctl.transport.ssh_errors import explain, no_program
from mesosctl.transport.sudo import Greeting, Root, put_script

HostKeyCheck = Callable[[SshEndpoint, Stored, HostKey], None]
"""Compares a server's key with the stored ones. Raises TransportError to reject it."""

PATIENCE = (0.01, 0.03, 0.1, 0.3)
"""Waits between attempts to open a session, before another connection is used."""
NO_ALIASES = SSHConfig()
"""Replaces ~/.ssh/config for Fabric, because `Endpoints` has already applied it."""


class SshTransport:
    """Opens connections to the hosts of a cluster; shared by all threads of a run."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        state = ClusterState(cluster.state_dir)
        self._endpoints = Endpoints(cluster)
        self._trusted = TrustedKeys(state.known_hosts)
        self._keyring = Keyring(state.operator_key, may_use_node_key=not cluster.hardening.restrict_node_key)
        self._dialler = Connector()
        self._lock = threading.Lock()
        self._wires: set[BufferedSocket] = set()
        self._bastions: dict[tuple[Any, ...], Future[FabricConnection]] = {}
        self.prompts = current_prompts()
        self.interrupted = False

    def connect(self, host: Host) -> SshConnection:
        """Connect and log in, host keys verified. Raises TransportError."""
        endpoint = self._endpoints.of(host)
        if endpoint.user != host.ssh.user:  # in place of root, by the OpenSSH client configuration
            host = replace(host, ssh=replace(host.ssh, user=endpoint.user, sudo=True))
        return SshConnection(self, host, lambda: self._open(endpoint, judge))

    def show_key(self, host: Host, met: HostKeyCheck) -> None:
        """Ask a host for its key without logging in. `met` is called with the bastions on the way, then with the host.

        Raises TransportError, and what `met` raises.
        """

        def look(endpoint: SshEndpoint, stored: Stored, key: HostKey) -> None:
            met(endpoint, stored, key)
            if not endpoint.bastion:
                raise KeyShown

        with suppress(KeyShown):
            self.release(self._open(self._endpoints.of(host), look))

    def interrupt(self) -> None:
        """Make every blocked `connect`, `run` and `put` raise TransportError with the cause `interrupted`."""
        self.interrupted = True
        self._dialler.stop()
        self._hang_up()

    def close(self) -> None:
        """Close what is still open."""
        self._hang_up()
        self._keyring.close()

    def release(self, connection: FabricConnection) -> None:
        """Close one connection."""
        protocol = connection.client.get_transport()
        if protocol is not None:
            with self._lock:
                self._wires.discard(protocol.wire)
        connection.client.close()

    def _hang_up(self) -> None:
        with self._lock:
            wires, self._wires = self._wires, set()
        for wire in wires:
            wire.close()

    def _open(self, endpoint: SshEndpoint, check: HostKeyCheck) -> FabricConnection:
        history = LoginHistory()

        def connect(typed_password: str) -> FabricConnection:
            # A scan for host keys may pass a bastion that is not trusted yet. That one must not get a password.
            verify = judge if typed_password else check
            try:
                return self._attempt(endpoint, verify, history, typed_password)
            except LoginRefused as refusal:
                if not refusal.is_cut_short:
                    raise
            # Once more, for the password or the remaining keys. The cluster's key may have been the one too many.
            return self._attempt(endpoint, verify, history, typed_password)

        try:
            return log_in(endpoint, connect, self._keyring, self.prompts, lambda: self.interrupted)
        except LoginRefused:
            if self.interrupted:
                raise TransportError("interrupted", "interrupted while connecting", host=endpoint.host) from None
            raise

    def _attempt(
        self, endpoint: SshEndpoint, judge: HostKeyCheck, history: LoginHistory, typed_password: str = ""
    ) -> FabricConnection:
        stored = self._trusted.stored(endpoint)
        options: dict[str, Any] = {"auth_strategy": SshLogin(endpoint, self._keyring, history, typed_password)}
        carried: Carried | None = None
        gateway: FabricConnection | bool = False  # False keeps Fabric from looking for one itself
        if endpoint.jump is not None:
            gateway = self._bastion(endpoint, endpoint.jump, judge)
        elif endpoint.proxy_command:
            options["sock"] = carried = _carried(endpoint, endpoint.proxy_command)
        else:
            options["sock"] = self._dialler.dial(endpoint.host, endpoint.address, endpoint.port, endpoint.timeout)

        def start(stream: Stream, disabled_algorithms: object = None) -> SshProtocol:
            protocol = SshProtocol(stream, endpoint.timeout, [key.type for key in stored.keys])
            protocol.certificates_first = bool(stored.authorities)
            with self._lock:
                self._wires.add(protocol.wire)
            if self.interrupted:
                protocol.wire.close()
            return protocol

        connection = FabricConnection(
            endpoint.address,
            user=endpoint.user,
            port=endpoint.port,
            gateway=gateway,
            gateway_timeout=endpoint.timeout,
            config=FabricConfig(lazy=True, ssh_config=NO_ALIASES),
            connect_kwargs={"transport_factory": start, **options},
        )
        connection.client.set_missing_host_key_policy(Verify(lambda key: judge(endpoint, stored, key)))
        try:
            connection.open()
        except BaseException as error:
            protocol = connection.client.get_transport()
            self.release(connection)
            if self.interrupted:
                raise TransportError("interrupted", "interrupted while connecting", host=endpoint.host) from None
            if not isinstance(error, Exception) or isinstance(error, TransportError | KeyShown):
                raise
            if carried and (words := carried.last_words(1.0)) is not None:
                raise _dropped(endpoint, words) from None
            raise explain(error, endpoint, silent=protocol is not None and protocol.wire.gave_up) from None
        connection.transport.wire.relax()
        return connection

    def _bastion(self, endpoint: SshEndpoint, jump: SshEndpoint, judge: HostKeyCheck) -> FabricConnection:
        """The connection to a bastion, shared by all hosts behind it, including a failure."""
        key = _identity(jump)
        with self._lock:
            future = self._bastions.get(key)
            mine = future is None or (future.done() and not future.result().is_connected)
            if future is None or mine:
                future = self._bastions[key] = Future()
        if mine:
            try:
                future.set_result(self._open(jump, judge))
            except BaseException as error:
                with self._lock:
                    del self._bastions[key]
                future.set_exception(error)
        try:
            return future.result()
        except TransportError as error:
            raise BastionError(
                error.cause, f"its bastion {jump.name}: {error.what}", host=endpoint.host, fix=error.fix
            ) from None


def _carried(endpoint: SshEndpoint, command: str) -> Carried:
    try:
        return Carried(command)
    except OSError as error:
        raise _dropped(endpoint, f"your shell cannot be started: {error.strerror}") from None


def _dropped(endpoint: SshEndpoint, words: str) -> TransportError:
    return TransportError(
        "proxy-command",
        f"the ProxyCommand for {endpoint.address} port {endpoint.port} ended: {words or 'no reason was given'}",
        host=endpoint.host,
        fix="correct it in the OpenSSH client configuration; or set ssh.jump in the inventory, which overrides it",
    )


def _identity(endpoint: SshEndpoint | None) -> tuple[Any, ...]:
    """The identity of a bastion: addresses and users of the whole route."""
    if endpoint is None:
        return ()
    return (
        endpoint.address,
        endpoint.port,
        endpoint.user,
        endpoint.identities,
        endpoint.proxy_command,
        *_identity(endpoint.jump),
    )


class BastionError(TransportError):
    """The failure is the bastion's, so every host behind it would have it."""


class KeyShown(Exception):
    """Raised to end the connection once the server's key is known."""


class Verify(MissingHostKeyPolicy):
    """Lets a function judge every host key; Paramiko's own tables stay empty."""

    def __init__(self, check: Callable[[HostKey], None]) -> None:
        self._check = check

    def missing_host_key(self, client: SSHClient, hostname: str, key: PKey) -> None:
        certificate = key.public_blob.key_blob if key.public_blob else b""
        self._check(HostKey(key.get_name(), key.asbytes(), "the server", certificate))


class SshConnection:
    """An open connection to one host; used by one thread at a time."""

    def __init__(self, transport: SshTransport, host: Host, log_in: Callable[[], FabricConnection]) -> None:
        """`log_in` makes a connection; raises TransportError."""
        self._transport = transport
        self._host = host
        self._log_in = log_in
        self._connection = log_in()
        self._shell: CommandSession | None = None
        """The current session. Between calls it is a shell that waits for another program."""

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        """Run a sh program as root; see `transport.Connection`."""
        if self._shell and ends_itself(program):
            with self._watched(timeout):
                self._shell.resume(time.monotonic() + timeout)
                self._shell.on_output = (attempt := ProgramRun(program, on_line)).feed
                status = attempt.run_in(self._shell)
                if attempt.has_begun:
                    return self._completed(attempt, self._shell, status)
            # The host has ended the idle session, and the program has not run.
        attempt = ProgramRun(program, on_line)
        with self._watched(timeout):
            session = self._start(PROGRAMS if ends_itself(program) else ONE_PROGRAM, attempt.feed, timeout)
            return self._completed(attempt, session, attempt.run_in(session))

    def _completed(self, attempt: ProgramRun, session: CommandSession, status: int) -> Completed:
        if not attempt.shell_remains:
            self.log_out()
        if not attempt.has_begun:
            raise no_program(self._host, attempt.words, session.errors)
        if status == -1:
            raise TransportError(
                "shell",
                f"root's shell was killed ({session.errors.strip() or 'no reason was given'})",
                host=self._host.name,
            )
        return Completed(status, session.errors)

    def log_out(self) -> None:
        session, self._shell = self._shell, None
        if session:
            session.close()

    def put(self, source: BinaryIO, path: str, *, timeout: float) -> None:
        """Write a seekable stream, from its current position, to a file of root (0600), by rename."""
        start = source.tell()
        size = source.seek(0, os.SEEK_END) - start
        source.seek(start)
        with self._watched(timeout):
            session = self._start(put_script(path, size), lambda data: None, timeout)
            while (data := source.read(CHUNK * 8)) and session.send(data):
                session.pump()
            session.end_input()
            if session.finish() != 0:
                full = "No space left" in session.errors
                raise TransportError(
                    "no-space" if full else "shell",
                    f"{path} could not be written: {session.errors.strip() or 'the host gave no reason'}",
                    host=self._host.name,
                    fix=f"free {size} bytes on the host" if full else None,
                )
            self.log_out()

    def download(self, script: str) -> Generator[bytes, None, Completed]:
        """Yield the output of a script; see `transport.Connection`."""
        arrived: deque[bytes] = deque()
        greeting = Greeting(arrived.append)
        with self._watched(math.inf):
            session = self._start(f"{greeting.command}; {script}", greeting.feed, math.inf, is_bulk=True)
            session.end_input()
            yield from Pipe(session, arrived, nullcontext).rest()
            return self._ended(greeting, session, session.finish())

    def upload(self, script: str, chunks: Iterable[bytes]) -> Completed:
        """Feed a script; see `transport.Connection`."""
        greeting = Greeting(lambda data: None)
        with self._watched(math.inf):
            session = self._start(f"{greeting.command}; {script}", greeting.feed, math.inf)
            for chunk in chunks:
                session.excuse_silence()
                if not session.send(chunk):
                    break
            session.end_input()
            session.excuse_silence()
            return self._ended(greeting, session, session.finish())

    def pipe(self, script: str) -> Pipe:
        """Start a sh script as root. It has no time limit, and lasts until the next call."""
        arrived: deque[bytes] = deque()
        greeting = Greeting(arrived.append)
        with self._watched(math.inf):
            session = self._start(f"{greeting.command}; {script}", greeting.feed, math.inf, is_bulk=True)
        return Pipe(session, arrived, lambda: self._watched(math.inf))

    def _ended(self, greeting: Greeting, session: CommandSession, status: int) -> Completed:
        self.log_out()
        if not greeting.over:
            raise no_program(self._host, greeting.words, session.errors)
        return Completed(status, session.errors)

    def channel(self, address: str, port: int) -> Channel:
        """A TCP connection from the host.

        Raises paramiko's ChannelException if the host makes none, and ConnectionLost if the host itself is gone.
        """
        protocol, timeout, began = self._connection.transport, self._host.ssh.connect_timeout, time.monotonic()
        try:
            protocol.ping()  # its answer tells a silent target from a silent host
            opened: Channel = protocol.open_channel("direct-tcpip", (address, port), ("127.0.0.1", 0), timeout=timeout)
        except ChannelException:
            raise
        except (SSHException, EOFError, OSError) as error:
            if protocol.is_active() and protocol.wire.heard >= began:
                raise ChannelException(OPEN_FAILED_CONNECT_FAILED, "no answer") from None
            raise ConnectionLost(str(error)) from None
        return opened

    def close(self) -> None:
        self._transport.release(self._connection)

    def _start(
        self, script: str, on_output: Callable[[bytes], None], timeout: float, *, is_bulk: bool = False
    ) -> CommandSession:
        """A new session in which root runs a script. It replaces the previous one."""
        self.log_out()
        root = Root(self._host, script, on_output)
        self._shell = self._begin(root, time.monotonic() + timeout, is_bulk)
        root.enter(self._shell, self._transport.prompts, lambda: self._transport.interrupted)
        return self._shell

    @contextmanager
    def _watched(self, timeout: float) -> Iterator[None]:
        """Ends the session if the body fails, and turns the session's failures into TransportErrors."""
        try:
            try:
                yield
            except BaseException:
                self.log_out()
                raise
        except (DeadlineExceeded, ConnectionLost) as error:
            raise self._failure(error, timeout) from None
        except SessionRefused as error:
            raise TransportError(
                "no-shell",
                f"sshd refused to open a session for {self._host.ssh.user} ({error})",
                host=self._host.name,
                fix="allow sessions in sshd_config on the host (MaxSessions)",
            ) from None

    def _begin(self, root: Root, deadline: float, is_bulk: bool) -> CommandSession:
        """Start a command. With `MaxSessions 1` the server needs a moment to end the previous session, or another
        connection if a program still holds it.
        """
        for patience in PATIENCE:
            try:
                return CommandSession(
                    self._connection.transport, root.command, root.on_output, deadline, is_bulk=is_bulk
                )
            except SessionRefused:
                time.sleep(patience)
        spent, self._connection = self._connection, self._log_in()
        self._transport.release(spent)
        return CommandSession(self._connection.transport, root.command, root.on_output, deadline, is_bulk=is_bulk)

    def _failure(self, error: Exception, timeout: float) -> TransportError:
        if self._transport.interrupted:
            return TransportError("interrupted", "interrupted while it was running", host=self._host.name)
        if isinstance(error, DeadlineExceeded):
            return TransportError(
                "timeout",
                f"not finished within {timeout:g} s",
                host=self._host.name,
                fix="check what the host is doing, and run it again",
            )
        return TransportError(
            "connection-lost",
            f"the connection was lost ({error})",
            host=self._host.name,
            fix="is the host up? Run the command again: completed steps stay in place",
        )


class OnlyKey(SshTransport):
    """Logs in with the key of one file, and neither with another key nor with a password."""

    def __init__(self, cluster: DeclaredCluster, key: Path) -> None:
        super().__init__(cluster)
        self._keyring = OneKey(ClusterState(cluster.state_dir).operator_key, key)

    def _open(self, endpoint: SshEndpoint, check: HostKeyCheck) -> FabricConnection:
        if endpoint.bastion:
            return super()._open(endpoint, check)
        return self._attempt(replace(endpoint, password=None), check, LoginHistory())


class WithoutOperatorKey(SshTransport):
    """Logs in with everything except the cluster's own key, wherever that is named."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        super().__init__(cluster)
        self._keyring = WithoutClusterKey(ClusterState(cluster.state_dir).operator_key)
