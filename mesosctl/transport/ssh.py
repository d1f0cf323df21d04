"""Implements the SSH transport: it connects to hosts, and runs programs and transfers files there as root.

`SshTransport` logs in to hosts and their bastions (jump hosts), and returns an `SshConnection` for each host. It picks
a client for each of these servers, as `ssh.client` says. The default, `auto`, takes the first of these that applies:

1. A control connection that the operator has opened with `ssh`.
2. Paramiko, the built-in client.
3. OpenSSH, if the server turns out to need something that Paramiko lacks: Kerberos, a hardware key or an algorithm.

Both clients get their connection from `SshTransport`, and both accept only stored host keys.

Two subclasses log in with fewer credentials, in order to test access to a host. `SingleKeyTransport` tests that one
particular key is accepted. `TransportWithoutClusterKey` tests that logging in still works without the "cluster's key".
That is the SSH key that mesosctl keeps for the cluster on this machine (`ClusterState.operator_key`).
"""

import copy
import math
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Generator, Hashable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import replace
from pathlib import Path
from typing import BinaryIO

from paramiko import ChannelException

from mesosctl.model import DeclaredCluster, Host
from mesosctl.model.ssh import SshClient
from mesosctl.model.state import ClusterState
from mesosctl.transport import Completed, LoginMethod, TransportError
from mesosctl.transport.algorithms import NoCommonAlgorithm
from mesosctl.transport.bastions import BastionError, Bastions, Login, get_shared_bastions
from mesosctl.transport.configuration.endpoint import Endpoints, SshEndpoint
from mesosctl.transport.logins.keyring import Keyring, KeyringWithoutClusterKey, SingleKeyKeyring
from mesosctl.transport.logins.login import (
    HostKeyCheck,
    KeyFilesRefused,
    LoginAttempt,
    LoginHistory,
    LoginRefused,
    NeedsOpenSsh,
)
from mesosctl.transport.logins.login_answers import LoginAnswers, StaleQuestion, remove_control_characters
from mesosctl.transport.logins.prompted_login import log_in
from mesosctl.transport.logins.prompts import Prompts, current_prompts
from mesosctl.transport.openssh.client import OpenSshConnection, find_users_connection
from mesosctl.transport.openssh.process import is_openssh_installed
from mesosctl.transport.paramiko.client import ParamikoConnection
from mesosctl.transport.server_connection import ServerConnection
from mesosctl.transport.sessions.pipe import Pipe
from mesosctl.transport.sessions.session import (
    CHUNK_BYTES,
    CommandSession,
    ConnectionLost,
    DeadlineExceeded,
    SessionRefused,
)
from mesosctl.transport.sessions.shell import PROGRAM_LOOP_COMMAND, SINGLE_PROGRAM_COMMAND, ProgramRun, ends_with_exit
from mesosctl.transport.sessions.sudo import Greeting, RootLauncher, make_put_script
from mesosctl.transport.sockets import BufferedSocket, Connector, ProxyCommandSocket, Stream, Tunnel
from mesosctl.transport.ssh_errors import explain_connection_error, explain_proxy_command, explain_unstarted_program
from mesosctl.transport.trust.host_keys import UNTRUSTED_KEY_CAUSES, HostKey, StoredKeys, TrustedKeys, verify_host_key

SESSION_RETRY_DELAYS = (0.01, 0.03, 0.1, 0.3)
"""The seconds to wait after each refused attempt to open a session. If all attempts fail, a new connection is made."""


class SshTransport:
    """Opens connections to the hosts of a cluster. All threads may share it."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        state = ClusterState(cluster.state_dir)
        self._endpoints = Endpoints(cluster)
        self._trusted_host_keys = TrustedKeys(state.known_hosts)
        self._keyring = Keyring(state.operator_key, may_use_node_key=not cluster.hardening.restrict_node_key)
        self._connector = Connector()
        self._lock = threading.Lock()
        self._open: set[BufferedSocket | ServerConnection] = set()
        """What `close` must close: the connections to hosts, and the sockets of unfinished logins."""
        self._bastions = get_shared_bastions() or Bastions()
        self._stored_bastion_keys: dict[Hashable, StoredKeys] = {}
        self._scanned_bastions: set[Hashable] = set()
        self._untrusted_bastions: dict[Hashable, TransportError] = {}
        self._has_openssh = is_openssh_installed()
        self.prompts = current_prompts()
        self.interrupted = False

    def connect(self, host: Host) -> SshConnection:
        """Connect to a host, verify the host keys on the way, and log in. Raise TransportError on failure."""
        endpoint = self._endpoints.resolve(host)
        # The users differ only if the OpenSSH client configuration has replaced the default user, root, with another
        # user. That other user needs sudo.
        if endpoint.user != host.ssh.user:
            host = replace(host, ssh=replace(host.ssh, user=endpoint.user, sudo=True))

        def log_in_by_itself(may_ask: bool) -> ServerConnection:
            prompts = self.prompts if may_ask else self.prompts.without_questions()
            return self._log_in(endpoint, verify_host_key, prompts).connection

        connection = self._find_users_connection(endpoint) or log_in_by_itself(may_ask=True)
        return SshConnection(self, host, connection, log_in_by_itself)

    def fetch_host_key(self, host: Host, on_key: HostKeyCheck) -> None:
        """Get a host's key without logging in to the host, and pass the key to `on_key`.

        `on_key` is first called for each bastion on the way. Exceptions from `on_key` reach the caller. A failed
        connection raises TransportError.
        """
        self._fetch_server_key(self._endpoints.resolve(host), on_key)

    def _fetch_server_key(self, server: SshEndpoint, on_key: HostKeyCheck) -> None:
        def report_key(endpoint: SshEndpoint, stored: StoredKeys, key: HostKey) -> None:
            on_key(endpoint, stored, key)
            if endpoint is server:
                raise HostKeyReceived

        with suppress(HostKeyReceived):
            self._log_in(server, report_key, self.prompts, only_for_host_key=True)

    def interrupt(self) -> None:
        """Make every blocked `connect`, `run` and `put` raise TransportError with the cause `interrupted`."""
        self.interrupted = True
        self._connector.stop()
        self._close_connections()
        self._bastions.close()

    def close(self) -> None:
        """Close what is still open, except for the bastions of a `share_bastions` block."""
        self._close_connections()
        if self._bastions is not get_shared_bastions():
            self._bastions.close()
        self._keyring.close()

    def release(self, connection: BufferedSocket | ServerConnection) -> None:
        """Close one connection."""
        self._unregister(connection)
        connection.close()

    def _register(self, connection: BufferedSocket | ServerConnection) -> None:
        with self._lock:
            self._open.add(connection)
        if self.interrupted:
            self.release(connection)

    def _unregister(self, connection: BufferedSocket | ServerConnection) -> None:
        with self._lock:
            self._open.discard(connection)

    def _close_connections(self) -> None:
        with self._lock:
            connections, self._open = self._open, set()
        for connection in connections:
            connection.close()

    def _may_use_openssh(self, endpoint: SshEndpoint) -> bool:
        return self._has_openssh and endpoint.client is not SshClient.PARAMIKO

    def _find_users_connection(self, endpoint: SshEndpoint) -> ServerConnection | None:
        """Return the operator's own control connection to a server, unless this login must test certain credentials."""
        if not self._may_use_openssh(endpoint) or self._keyring.is_restricted(endpoint):
            return None
        connection = find_users_connection(endpoint)
        if connection:
            self._register(connection)
        return connection

    def _log_in(
        self, endpoint: SshEndpoint, check: HostKeyCheck, prompts: Prompts, *, only_for_host_key: bool = False
    ) -> Login:
        """Make a new login to a host or a bastion, unless the server has refused these credentials in this command.

        The operator is asked for passphrases, a password or a code if necessary. `check` decides whether a host key is
        trusted.
        """
        if endpoint.client is SshClient.OPENSSH and not self._has_openssh:
            raise TransportError(
                "ssh-config",
                "ssh.client is openssh, but ssh is not installed on this machine",
                host=endpoint.host,
                fix="install OpenSSH's client, or remove ssh.client from the inventory",
            )

        # A login that could not ask may still succeed with the operator's help.
        credentials = (
            endpoint.name,
            _identify_route(endpoint),
            endpoint.password,
            self._keyring.identify_credentials(endpoint),
            bool(prompts.terminal),
        )
        if not only_for_host_key and (earlier_refusal := prompts.refusals.get(credentials)):
            raise earlier_refusal

        history = LoginHistory(uses_openssh=endpoint.client is SshClient.OPENSSH)

        def connect(typed_password: str) -> Login:
            answers = LoginAnswers(endpoint, prompts, typed_password, lambda: self.interrupted)
            try:
                return self._log_in_with_answers(endpoint, check, history, answers)
            finally:
                answers.end_turn()

        try:
            return log_in(endpoint, connect, self._keyring, prompts, lambda: self.interrupted)
        except LoginRefused as refusal:
            if self.interrupted:
                raise TransportError("interrupted", "interrupted while connecting", host=endpoint.host) from None
            prompts.refusals[credentials] = refusal
            raise

    def _log_in_with_answers(
        self, endpoint: SshEndpoint, check: HostKeyCheck, history: LoginHistory, answers: LoginAnswers
    ) -> Login:
        """Log in with one set of secrets. That may take several connections."""
        bastion = self._connect_to_bastion(endpoint, endpoint.jump, check, answers.prompts) if endpoint.jump else None
        stored_keys = self._trusted_host_keys.look_up(endpoint)
        exhausted_connections = 0

        while True:
            answers.begin_connection()
            attempt = LoginAttempt(
                endpoint=endpoint,
                stored_keys=stored_keys,
                host_key_check=check,
                keyring=self._keyring,
                history=history,
                answers=answers,
                may_use_openssh=self._may_use_openssh(endpoint),
                uses_only_key_files=self._must_hold_back_agent(endpoint, history),
            )
            try:
                return Login(self._attempt_login(attempt, bastion), attempt.host_key)
            except NeedsOpenSsh:
                history.uses_openssh = True
            except KeyFilesRefused:
                history.has_refused_key_files = True
            except StaleQuestion:
                # This login keeps its turn, so the next connection's question is shown at once.
                continue
            except LoginRefused as refusal:
                # If the server has disconnected because too many keys were offered, the right key may not have been
                # tried yet. Another connection continues with the password or the remaining keys.
                exhausted_connections += 1
                if refusal.ran_out_of_attempts and exhausted_connections < _choose_connection_limit(attempt, refusal):
                    continue
                if refusal.encrypted_keys and (login := self._try_keychain(attempt, bastion)):
                    return login
                raise

    def _must_hold_back_agent(self, endpoint: SshEndpoint, history: LoginHistory) -> bool:
        """Return whether OpenSSH needs a connection without the agent's keys, to offer the configured keys first."""
        has_tried_files = history.has_refused_key_files or history.are_keys_exhausted
        return history.uses_openssh and not has_tried_files and self._keyring.would_openssh_prefer_agent(endpoint)

    def _try_keychain(self, refused: LoginAttempt, bastion: ServerConnection | None) -> Login | None:
        """Repeat a refused login with Apple's `ssh`, which finds the passphrases of keys in the keychain of macOS."""
        endpoint, history = refused.endpoint, refused.history
        is_available = endpoint.may_use_keychain and refused.may_use_openssh
        has_tried = history.uses_openssh or history.has_refused_key_files
        if not is_available or has_tried or history.has_accepted_key or self._keyring.is_restricted(endpoint):
            return None

        attempt = replace(refused, history=LoginHistory(uses_openssh=True), uses_only_key_files=True, problems=[])
        attempt.answers.begin_connection()
        try:
            return Login(self._attempt_login(attempt, bastion), attempt.host_key)
        except KeyFilesRefused, StaleQuestion, TransportError:
            # Paramiko can still log in with a typed passphrase.
            history.has_refused_key_files = True
            return None

    def _attempt_login(self, attempt: LoginAttempt, bastion: ServerConnection | None) -> ServerConnection:
        """Make one connection, and try to log in on it. Failures are raised as TransportError."""
        endpoint = attempt.endpoint
        stream = self._dial(endpoint, bastion, attempt.answers.prompts)
        wire = BufferedSocket(stream, endpoint.timeout)
        self._register(wire)

        try:
            client = OpenSshConnection if attempt.history.uses_openssh else ParamikoConnection
            connection = client(wire, attempt)
        except BaseException as error:
            self.release(wire)
            if self.interrupted:
                raise TransportError("interrupted", "interrupted while connecting", host=endpoint.host) from None
            # Ctrl-C and our own exceptions need no explanation.
            own_exceptions = (TransportError, HostKeyReceived, KeyFilesRefused, NeedsOpenSsh, StaleQuestion)
            if not isinstance(error, Exception) or isinstance(error, own_exceptions):
                raise
            if isinstance(error, NoCommonAlgorithm) and attempt.may_use_openssh and not error.has_only_sha1_host_keys:
                raise NeedsOpenSsh from None
            if isinstance(stream, ProxyCommandSocket) and (failure := explain_proxy_command(endpoint, stream, wire)):
                raise failure from None
            raise explain_connection_error(error, endpoint, silent=wire.gave_up) from None

        self._register(connection)
        self._unregister(wire)
        return connection

    def _dial(self, endpoint: SshEndpoint, bastion: ServerConnection | None, prompts: Prompts) -> Stream:
        """Connect to a server directly, or through a bastion or a ProxyCommand. Raises TransportError."""
        if bastion is not None:
            try:
                return bastion.open_tunnel(endpoint.address, endpoint.port, endpoint.timeout)
            except (ChannelException, ConnectionLost) as error:
                if self.interrupted:
                    raise TransportError("interrupted", "interrupted while connecting", host=endpoint.host) from None
                raise explain_connection_error(error, endpoint, silent=False) from None
        if not endpoint.proxy_command:
            return self._connector.dial(endpoint.host, endpoint.address, endpoint.port, endpoint.timeout)

        def show_message(text: str) -> bool:
            prompts.show_notice(f"({endpoint.name}) {remove_control_characters(text)}")
            return prompts.terminal is not None

        try:
            return ProxyCommandSocket(
                endpoint.proxy_command, show_message, passes_descriptor=endpoint.proxy_passes_descriptor
            )
        except OSError as error:
            what = f"your shell cannot be started for the ProxyCommand: {error.strerror}"
            raise TransportError("proxy-command", what, host=endpoint.host, fix="correct the variable SHELL") from None

    def _connect_to_bastion(
        self, endpoint: SshEndpoint, jump: SshEndpoint, check: HostKeyCheck, prompts: Prompts
    ) -> ServerConnection:
        """Return the connection to the bastion `jump`, which all hosts behind it share. Raises BastionError."""
        route = _identify_route(jump)

        def log_in_to_bastion() -> Login:
            # sshd would block this machine if every host behind the bastion began a login there and abandoned it.
            if earlier_error := self._untrusted_bastions.get(route):
                raise earlier_error
            users_connection = self._find_users_connection(jump)
            login = Login(users_connection, None) if users_connection else self._log_in(jump, check, prompts)
            self._unregister(login.connection)  # `Bastions` closes it
            return login

        try:
            login = self._bastions.get_login(route, log_in_to_bastion)
            # A scan of host keys may have made this login before the bastion's key was trusted. And a scan must learn
            # the key of each bastion on the way, even if another transport has logged in.
            if jump.jump and login.host_key:
                self._connect_to_bastion(jump, jump.jump, check, prompts)
            if login.host_key:
                check(jump, self._look_up_bastion_keys(jump), login.host_key)
            elif check is not verify_host_key:
                self._scan_shared_bastion(jump, check)
        except TransportError as error:
            if error.cause in UNTRUSTED_KEY_CAUSES:
                self._untrusted_bastions[route] = error
            what = f"its bastion {jump.name}: {error.what}"
            failure = BastionError(error.cause, what, host=endpoint.host, fix=error.fix)
            failure.bastions = tuple(jump.iter_hops())
            raise failure from None
        return login.connection

    def _scan_shared_bastion(self, bastion: SshEndpoint, on_key: HostKeyCheck) -> None:
        """Fetch the key of a bastion that is reached through the operator's control connection, once.

        Later commands need that key if the control connection is closed. The scan of the hosts does not depend on it.
        """
        route = _identify_route(bastion)
        with self._lock:
            is_first = route not in self._scanned_bastions
            self._scanned_bastions.add(route)
        if is_first:
            with suppress(TransportError):
                self._fetch_server_key(bastion, on_key)

    def _look_up_bastion_keys(self, bastion: SshEndpoint) -> StoredKeys:
        """Return a bastion's stored keys. They are cached, because a lookup may run a KnownHostsCommand."""
        route = _identify_route(bastion)
        if route not in self._stored_bastion_keys:
            self._stored_bastion_keys[route] = self._trusted_host_keys.look_up(bastion)
        return self._stored_bastion_keys[route]


def _choose_connection_limit(attempt: LoginAttempt, refusal: LoginRefused) -> int:
    """Return how many connections a login may spend on keys.

    sshd blocks an address after about three failed connections (PerSourcePenalties), which must not happen before the
    operator has typed a password. Otherwise, a third connection makes up for the attempt that a configured key has
    taken from the agent's other keys.
    """
    will_ask = attempt.answers.prompts.terminal and (refusal.accepts_password or refusal.encrypted_keys)
    return 3 if not will_ask and attempt.keyring.has_configured_key_in_agent(attempt.endpoint) else 2


def _identify_route(endpoint: SshEndpoint) -> Hashable:
    """Return a dictionary key for a server. It has the address, user and SSH keys of every hop on the way there."""
    return tuple(
        (hop.address, hop.port, hop.user, hop.identities, hop.proxy_command, hop.client) for hop in endpoint.iter_hops()
    )


class HostKeyReceived(Exception):
    """Raised to end the connection once the server's key is known."""


class SshConnection:
    """An open connection to one host; used by one thread at a time."""

    def __init__(
        self,
        transport: SshTransport,
        host: Host,
        connection: ServerConnection,
        log_in: Callable[[bool], ServerConnection],
    ) -> None:
        """Wrap a login. `log_in` makes another login if one is needed later. Its argument allows it to prompt."""
        self._transport = transport
        self._host = host
        self._log_in = log_in
        self._connection = connection
        self._borrows_login = False
        """Whether this is a `duplicate` that still uses the login of its original."""
        self._lends_login = False
        self._session: CommandSession | None = None
        """The current SSH session, which runs one command. Between calls, it may be a shell that awaits the next
        program.
        """

    @property
    def login_method(self) -> LoginMethod:
        return self._connection.login_method

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        """Run a sh program as root, and call `on_line` with each line of its output.

        Starting root's shell is slow, so the shell is reused if the program ends with `exit`. Such a program runs in
        the shell that the previous program has left open, and leaves the shell open for the next program. Any other
        program gets a shell of its own. See also `transport.Connection`.
        """
        if self._session and ends_with_exit(program):
            with self._handle_session_errors(timeout):
                self._session.resume(time.monotonic() + timeout)
                attempt = ProgramRun(program, on_line)
                self._session.on_output = attempt.feed
                status = attempt.run_in(self._session)
                if attempt.has_begun:
                    return self._finish_program(attempt, self._session, status)
            # The host has ended the idle session, and the program has not run. Start it in a new session.

        attempt = ProgramRun(program, on_line)
        with self._handle_session_errors(timeout):
            session = self._start_root_session(
                PROGRAM_LOOP_COMMAND if ends_with_exit(program) else SINGLE_PROGRAM_COMMAND, attempt.feed, timeout
            )
            return self._finish_program(attempt, session, attempt.run_in(session))

    def _finish_program(self, attempt: ProgramRun, session: CommandSession, status: int) -> Completed:
        """Return a program's result, and close its session unless the session can be reused.

        Raise TransportError if the program never began, or if root's shell was killed (`status` is then -1).
        """
        if not attempt.shell_remains:
            self.log_out()
        if not attempt.has_begun:
            raise explain_unstarted_program(self._host, attempt.output_before_start, session.errors)
        if status == -1:
            raise TransportError(
                "shell",
                f"root's shell was killed ({session.errors.strip() or 'no reason was given'})",
                host=self._host.name,
            )
        return Completed(status, session.errors)

    def log_out(self) -> None:
        """Close the current session, if there is one. The connection stays open."""
        session, self._session = self._session, None
        if session:
            session.close()

    def put(self, source: BinaryIO, path: str, *, timeout: float) -> None:
        """Write a seekable stream, from its current position, to a file that belongs to root and has mode 0600.

        The file appears under its name only when it is complete.
        """
        start = source.tell()
        size = source.seek(0, os.SEEK_END) - start
        source.seek(start)

        with self._handle_session_errors(timeout):
            session = self._start_root_session(make_put_script(path, size), lambda data: None, timeout)
            while (data := source.read(CHUNK_BYTES * 8)) and session.send(data):
                session.read_available_output()
            session.end_input()

            if session.finish() != 0:
                is_disk_full = "No space left" in session.errors
                raise TransportError(
                    "no-space" if is_disk_full else "shell",
                    f"{path} could not be written: {session.errors.strip() or 'the host gave no reason'}",
                    host=self._host.name,
                    fix=f"free {size} bytes on the host" if is_disk_full else None,
                )
            self.log_out()

    def download(self, script: str) -> Generator[bytes, None, Completed]:
        """Run a sh script as root, and yield its output. See `transport.Connection`."""
        arrived: deque[bytes] = deque()
        # `greeting.command` prints a random marker line before the script starts. `greeting.feed` drops the login's own
        # output before that marker, and `greeting.over` becomes true once the marker has arrived.
        greeting = Greeting(arrived.append)
        with self._handle_session_errors(math.inf):
            session = self._start_root_session(f"{greeting.command}; {script}", greeting.feed, math.inf, is_bulk=True)
            session.end_input()
            yield from Pipe(session, arrived, nullcontext).rest()
            return self._finish_script(greeting, session, session.finish())

    def upload(self, script: str, chunks: Iterable[bytes]) -> Completed:
        """Run a script with `chunks` as its standard input; see `transport.Connection`."""
        greeting = Greeting(lambda data: None)
        with self._handle_session_errors(math.inf):
            session = self._start_root_session(f"{greeting.command}; {script}", greeting.feed, math.inf)
            for chunk in chunks:
                # The time that it took to produce the chunk must not count as silence of the host.
                session.reset_silence_timer()
                if not session.send(chunk):
                    break
            session.end_input()
            session.reset_silence_timer()
            return self._finish_script(greeting, session, session.finish())

    def pipe(self, script: str) -> Pipe:
        """Start a sh script as root, and return its streams.

        There is no time limit. The streams can be used until the next call on this connection.
        """
        arrived: deque[bytes] = deque()
        greeting = Greeting(arrived.append)
        with self._handle_session_errors(math.inf):
            session = self._start_root_session(f"{greeting.command}; {script}", greeting.feed, math.inf, is_bulk=True)
        return Pipe(session, arrived, lambda: self._handle_session_errors(math.inf))

    def _finish_script(self, greeting: Greeting, session: CommandSession, status: int) -> Completed:
        """Close a script's session, and return its result. Raise TransportError if the script never began."""
        self.log_out()
        if not greeting.over:
            raise explain_unstarted_program(self._host, greeting.output_before_marker, session.errors)
        return Completed(status, session.errors)

    def open_tcp_channel(self, address: str, port: int) -> Tunnel:
        """Return a TCP connection from the host to an address and port.

        Raise Paramiko's ChannelException if the host cannot connect, and ConnectionLost if the host itself is gone.
        """
        return self._connection.open_tunnel(address, port, self._host.ssh.connect_timeout)

    def duplicate(self) -> SshConnection:
        """Return a connection with a session of its own on the same login, for use in another thread.

        If the server allows no second session, the duplicate logs in by itself.
        """
        twin = copy.copy(self)
        twin._session, twin._borrows_login = None, True
        self._lends_login = True
        return twin

    def connect_anew(self) -> SshConnection:
        """Return a connection with a new login, to prove that the host still accepts logins. Raises TransportError.

        An operator who has opened a control connection does not expect a prompt, and may have no credentials that
        mesosctl can use. It must then be enough that sshd has presented its host key and answered our attempt.
        """
        is_shared = self.login_method is LoginMethod.SHARED_CONNECTION
        try:
            return SshConnection(self._transport, self._host, self._log_in(not is_shared), self._log_in)
        except TransportError as error:
            if is_shared and error.cause in ("authentication", "passphrase"):
                return self.duplicate()
            raise

    def close(self) -> None:
        self.log_out()
        if not self._borrows_login:
            self._transport.release(self._connection)

    def _start_root_session(
        self, script: str, on_output: Callable[[bytes], None], timeout: float, *, is_bulk: bool = False
    ) -> CommandSession:
        """Close the previous session, and return a new session that runs a script as root.

        Set `is_bulk` if the script's output is large, and is useful only if it arrives in full.
        """
        root = RootLauncher(self._host, script, on_output)

        def replace_session(deadline: float) -> CommandSession:
            self.log_out()
            self._session = self._open_session(root, deadline, is_bulk)
            return self._session

        return root.start(replace_session, timeout, self._transport.prompts, lambda: self._transport.interrupted)

    @contextmanager
    def _handle_session_errors(self, timeout: float) -> Iterator[None]:
        """Close the session if the `with` block fails, and turn the session's exceptions into TransportErrors."""
        try:
            try:
                yield
            except BaseException:
                self.log_out()
                raise
        except (DeadlineExceeded, ConnectionLost) as error:
            raise self._make_session_error(error, timeout) from None
        except SessionRefused as error:
            raise TransportError(
                "no-shell",
                f"sshd refused to open a session for {self._host.ssh.user} ({error})",
                host=self._host.name,
                fix="allow sessions in sshd_config on the host (MaxSessions)",
            ) from None

    def _open_session(self, root: RootLauncher, deadline: float, is_bulk: bool) -> CommandSession:
        """Open a session that runs `root.command`, retrying if the server refuses.

        With `MaxSessions 1`, the server needs a moment to end the previous session. If a process on the host still
        keeps that session open, waiting does not help, so the last attempt uses a new connection.
        """
        for delay in SESSION_RETRY_DELAYS:
            try:
                return self._connection.open_session(root.command, root.on_output, deadline, is_bulk=is_bulk)
            except SessionRefused:
                time.sleep(delay)

        began = time.monotonic()
        old_connection, self._connection = self._connection, self._log_in(True)
        # A login that is shared with a duplicate stays open until the transport is closed.
        if not (self._borrows_login or self._lends_login):
            self._transport.release(old_connection)
        self._borrows_login = self._lends_login = False
        # The operator may have had to type a code, which must not use up the program's time.
        deadline += time.monotonic() - began
        return self._connection.open_session(root.command, root.on_output, deadline, is_bulk=is_bulk)

    def _make_session_error(self, error: Exception, timeout: float) -> TransportError:
        """Return the TransportError for a session that was interrupted, timed out, or lost its connection."""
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


class SingleKeyTransport(SshTransport):
    """A transport that logs in to hosts only with the key in one file.

    A password or a code is sent only to a host that has accepted the key, and demands more.
    """

    def __init__(self, cluster: DeclaredCluster, key: Path) -> None:
        super().__init__(cluster)
        self._keyring = SingleKeyKeyring(ClusterState(cluster.state_dir).operator_key, key)


class TransportWithoutClusterKey(SshTransport):
    """A transport that logs in with any credential except the cluster's key, even if that key is in the SSH agent."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        super().__init__(cluster)
        self._keyring = KeyringWithoutClusterKey(ClusterState(cluster.state_dir).operator_key)
