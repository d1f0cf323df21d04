"""Provides the sockets under SSH connections: over TCP (`Connector`), or through a ProxyCommand (`ProxyCommandSocket`).

`BufferedSocket` wraps the connection before a client gets it. The connection is one of these sockets, or a channel that
a bastion forwards. Without the wrapper, Paramiko reads each packet in two or three small pieces, and wakes up every 0.1
s. With the wrapper, a burst of data takes one system call, and an idle connection wakes up once a minute. The wrapper
also gives up on a server that stays silent during login. Any thread can close the wrapper, which ends every blocked
read and write at once.
"""

import contextlib
import errno
import os
import platform
import queue
import resource
import select
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

from paramiko import SSHException

from mesosctl.transport import TransportError

READ_BYTES = 65536
"""The most bytes that one read takes from the kernel."""
IDLE_WAKEUP_SECONDS = 60.0
"""Seconds after which an idle reader wakes up once."""
STALL_SECONDS = 60.0
"""Seconds until a peer counts as lost, if it accepts no data or does not answer at all."""
PING_AFTER_SECONDS = 15.0
"""The seconds of silence after which the server is pinged."""
APPROVAL_SECONDS = 300.0
"""The seconds that a login may wait for the operator to act elsewhere: on a phone, in a browser or on a token."""
OPEN_FILES_LIMIT = 65536
"""The limit of open files that this process asks for, as far as the system allows."""
QUICKACK: int = getattr(socket, "TCP_QUICKACK", 0)
"""The socket option that turns off delayed acknowledgements. It exists only on Linux, and is 0 elsewhere."""

AddressInfo = tuple[Any, ...]
"""An entry of socket.getaddrinfo."""


class Stream(Protocol):
    """The common interface of a socket and a Paramiko channel."""

    def recv(self, size: int, /) -> bytes: ...
    def send(self, data: bytes, /) -> int: ...
    def settimeout(self, timeout: float | None, /) -> None: ...
    def close(self) -> None: ...


class Tunnel(Stream, Protocol):
    """A TCP connection that an SSH server has made for us. A Paramiko channel is one."""

    def sendall(self, data: bytes, /) -> None: ...
    def shutdown_write(self) -> None: ...


class SilentPeer(OSError):
    """The server was silent for too long during login.

    This class deliberately does not derive from TimeoutError, because Paramiko retries a read after a TimeoutError.
    """


class BufferedSocket:
    """A buffered stream with a time limit. Paramiko uses it as a socket."""

    def __init__(self, stream: Stream, patience: float) -> None:
        """Wrap a stream. A read fails after `patience` seconds of silence, until `lift_login_timeout` is called."""
        self._stream = stream
        self._socket = stream if isinstance(stream, socket.socket) else None
        self._tcp = self._socket if self._socket and self._socket.family != socket.AF_UNIX else None
        self._login_timeout: float | None = patience
        self._buffer = b""
        self._offset = 0
        self._closed = False
        self.gave_up = False
        """Whether a read has timed out during the login."""
        self.heard = time.monotonic()
        """The `time.monotonic()` when the last bytes arrived."""
        stream.settimeout(patience)

    def lift_login_timeout(self) -> None:
        """Stop treating silence as an error, because the handshake is complete."""
        self._login_timeout = None
        self._stream.settimeout(IDLE_WAKEUP_SECONDS)

    def recv(self, size: int) -> bytes:
        if not self._buffer:
            self._fill_buffer()
        start = self._offset
        self._offset += size
        piece = self._buffer[start : self._offset]
        if self._offset >= len(self._buffer):
            self._buffer = b""  # an idle connection keeps no buffer
        return piece

    def _fill_buffer(self) -> None:
        try:
            self._buffer = self._stream.recv(READ_BYTES)
        except TimeoutError:
            if self._login_timeout is None:
                raise
            self.gave_up = True
            raise SilentPeer(errno.ETIMEDOUT, "no answer") from None

        self._offset = 0
        self.heard = time.monotonic()
        if self._tcp is not None and QUICKACK and not self._closed:
            # Each delayed acknowledgement stalls the peer for 40 ms. The kernel keeps switching delayed
            # acknowledgements back on, so they are switched off again after every read.
            self._tcp.setsockopt(socket.IPPROTO_TCP, QUICKACK, 1)

    def send(self, data: bytes) -> int:
        started = time.monotonic()
        while True:
            try:
                return self._stream.send(data)
            except TimeoutError:
                if self._closed or time.monotonic() - started >= STALL_SECONDS:
                    raise ConnectionResetError(errno.ETIMEDOUT, "the other side is not accepting data") from None

    def close(self) -> None:
        """Close the stream. Ends every blocked read and write."""
        if self._closed:
            return
        self._closed = True
        if self._socket is not None:
            hang_up(self._socket)
        else:
            # The stream is a channel of the bastion's connection, which may have ended first.
            with contextlib.suppress(SSHException, EOFError, OSError):
                self._stream.close()

    def settimeout(self, timeout: float | None) -> None:
        """Ignore the timeout of 0.1 s that Paramiko sets, so that an idle connection does not wake up all the time."""

    def getpeername(self) -> object:
        return self._tcp.getpeername() if self._tcp is not None else ("", 0)


def hang_up(sock: socket.socket) -> None:
    """Close a socket, and wake any threads that are blocked on it.

    `close` alone would not wake those threads, so `shutdown` is called first.
    """
    with contextlib.suppress(OSError):  # not connected yet, or the peer was quicker
        sock.shutdown(socket.SHUT_RDWR)
    sock.close()


class Connector:
    """Opens TCP connections, which another thread can cancel."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._dialling: set[socket.socket] = set()
        # A connection to each host stays open for the whole command, so the usual limit of 1,024 open files may be too
        # low. Raise the limit.
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, OPEN_FILES_LIMIT)), hard))
        self._stopped = threading.Event()

    def stop(self) -> None:
        """Make every current and later `dial` fail with the cause `interrupted`."""
        self._stopped.set()
        with self._lock:
            pending = list(self._dialling)
        for sock in pending:
            hang_up(sock)

    def dial(self, host: str, address: str, port: int, timeout: float) -> socket.socket:
        """Connect to `address`, trying each IP address that it resolves to for up to `timeout` seconds.

        `host` is the name to use in errors. Raise TransportError with the cause `unresolvable`, `refused`,
        `unreachable`, `timeout` or `interrupted`.
        """
        failure: OSError | None = None
        for target in self._resolve(host, address, port, timeout):
            try:
                return self._connect(target, timeout)
            except OSError as error:
                failure = error
            self._check_stopped(host)
        assert failure is not None
        raise _make_connect_error(host, address, port, timeout, failure)

    def _connect(self, target: AddressInfo, timeout: float) -> socket.socket:
        """Connect to one IP address. While it connects, the socket is registered so that `stop` can close it."""
        family, kind, protocol, _, socket_address = target
        sock = socket.socket(family, kind, protocol)
        with self._lock:
            self._dialling.add(sock)

        try:
            if self._stopped.is_set():
                raise OSError(errno.ECANCELED, "interrupted")
            sock.settimeout(timeout)
            sock.connect(socket_address)
            _set_tcp_options(sock)
        except BaseException:
            sock.close()
            raise
        finally:
            with self._lock:
                self._dialling.discard(sock)
        return sock

    def _resolve(self, host: str, address: str, port: int, timeout: float) -> list[AddressInfo]:
        """Return the IP addresses of a name, or raise TransportError.

        The system's resolver cannot be cancelled, so it runs in a thread. That thread is abandoned after `timeout`
        seconds, or when `stop` is called.
        """
        try:
            return _look_up_addresses(address, port, socket.AI_NUMERICHOST)
        except socket.gaierror, UnicodeError:
            # It is a name, and not an IP address.
            pass

        answer: queue.SimpleQueue[list[AddressInfo] | Exception] = queue.SimpleQueue()

        def ask() -> None:
            try:
                answer.put(_look_up_addresses(address, port, 0))
            except (OSError, UnicodeError) as error:
                answer.put(error)

        threading.Thread(target=ask, daemon=True).start()
        deadline = time.monotonic() + timeout
        outcome: list[AddressInfo] | Exception = TimeoutError("the DNS server is not responding")
        while time.monotonic() < deadline:
            self._check_stopped(host)
            with contextlib.suppress(queue.Empty):
                outcome = answer.get(timeout=0.5)
                break

        if isinstance(outcome, Exception):
            reason = outcome.strerror if isinstance(outcome, OSError) and outcome.strerror else str(outcome)
            raise TransportError(
                "unresolvable",
                f"the name {address} does not resolve ({reason})",
                host=host,
                fix="correct the host's address in the inventory, or the DNS settings of this machine",
            )
        return outcome

    def _check_stopped(self, host: str) -> None:
        if self._stopped.is_set():
            raise TransportError("interrupted", "interrupted while connecting", host=host)


def _look_up_addresses(address: str, port: int, flags: int) -> list[AddressInfo]:
    return socket.getaddrinfo(address, port, socket.AF_UNSPEC, socket.SOCK_STREAM, 0, flags)


def _set_tcp_options(sock: socket.socket) -> None:
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # A host that lost power does not close its connections. So the kernel probes it after 15 s of silence, and gives up
    # after STALL_SECONDS.
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        ("TCP_KEEPIDLE", 15),
        ("TCP_KEEPINTVL", 15),
        ("TCP_KEEPCNT", 3),
        ("TCP_USER_TIMEOUT", int(STALL_SECONDS * 1000)),
    ):
        if hasattr(socket, option):
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)


def _make_connect_error(host: str, address: str, port: int, timeout: float, error: OSError) -> TransportError:
    """Return the TransportError, with advice, for a TCP connection that could not be made."""
    where = f"{address} port {port}"
    if isinstance(error, TimeoutError) or error.errno == errno.ETIMEDOUT:
        return TransportError(
            "timeout",
            f"no answer from {where} within {timeout:g} s",
            host=host,
            fix="is the host up, and does a firewall block this port? ssh.connect_timeout sets the limit",
        )

    if isinstance(error, ConnectionRefusedError):
        return TransportError(
            "refused",
            f"{where} refused the connection",
            host=host,
            fix="start sshd on the host, or correct ssh.port in the inventory",
        )

    fix = "check the address, and the route from this machine to it (ssh.jump sets a bastion)"
    if error.errno == errno.EHOSTUNREACH and platform.system() == "Darwin":
        fix = (
            "if `ssh` reaches the host, allow your terminal in System Settings > Privacy & Security > Local Network, "
            f"and restart it. Otherwise, {fix}"
        )
    return TransportError("unreachable", f"{where} cannot be reached ({error.strerror or error})", host=host, fix=fix)


MAX_ERROR_BYTES = 4096
"""How many of the last bytes of a ProxyCommand's standard error are kept."""

MESSAGE_DELAY_MILLISECONDS = 1000
"""How long a ProxyCommand may take before its messages are shown. Many programs are talkative even if all is well."""

RUN_IGNORING_SIGINT = 'trap "" INT; exec "$0" -c "$1"'
"""A shell script that runs the command `$1` in the shell `$0`, with SIGINT ignored.

Ctrl-C would otherwise kill a ProxyCommand before mesosctl has closed its connection cleanly.
"""


class ProxyCommandSocket(socket.socket):
    """A socket whose other end is the standard input and output of a ProxyCommand. Closing it ends that program."""

    def __init__(self, command: str, show_message: Callable[[str], bool], *, passes_descriptor: bool = False) -> None:
        """Start the command in the user's shell, as ssh(1) does. Raise OSError if that fails.

        `show_message` gets what the program prints while it keeps the connection waiting, such as a URL at which to
        log in. It returns whether somebody is there to act on the message. If so, the first read waits longer.

        With `passes_descriptor` (ProxyUseFdpass), the program passes back a connected socket and exits. That socket
        then takes the place of this one.
        """
        ours, theirs = socket.socketpair()
        with theirs:
            shell = os.environ.get("SHELL") or "/bin/sh"
            try:
                self._process = subprocess.Popen(
                    ["sh", "-c", RUN_IGNORING_SIGINT, shell, f"exec {command}"],
                    stdin=theirs.fileno(),
                    stdout=theirs.fileno(),
                    stderr=subprocess.PIPE,
                )
            except BaseException:
                ours.close()
                raise

        super().__init__(fileno=ours.detach())
        self._show_message = show_message
        self._has_answered = False
        self._awaits_descriptor = passes_descriptor
        self._connect_lock = threading.Lock()
        self._errors = b""
        self._ended = threading.Event()
        threading.Thread(target=self._collect_errors, daemon=True).start()

    @property
    def waiting_message(self) -> str:
        """What the program has printed, if it has not delivered a single byte from the server."""
        return "" if self._has_answered else self._errors.decode("utf-8", "replace").strip()

    def recv(self, size: int, flags: int = 0, /) -> bytes:
        self._wait_until_connected()
        return super().recv(size, flags)

    def send(self, data: Any, flags: int = 0, /) -> int:
        if self._awaits_descriptor:
            self._wait_until_connected()
        return super().send(data, flags)

    def _wait_until_connected(self) -> None:
        with self._connect_lock:
            if not self._has_answered:
                self._wait_for_first_bytes()
            if self._awaits_descriptor:
                for descriptor in socket.recv_fds(self, 1, 1)[1]:
                    os.set_blocking(descriptor, False)
                    os.dup2(descriptor, self.fileno(), inheritable=False)
                    os.close(descriptor)
                self._awaits_descriptor = False

    def _wait_for_first_bytes(self) -> None:
        """Wait until the socket is readable, and show the program's messages meanwhile. Raises TimeoutError."""
        deadline = time.monotonic() + (self.gettimeout() or APPROVAL_SECONDS)
        shown = ""
        poller = select.poll()
        poller.register(self, select.POLLIN)
        while not poller.poll(MESSAGE_DELAY_MILLISECONDS):
            message = self.waiting_message
            if message != shown and self._show_message(message.removeprefix(shown).strip()):
                deadline = time.monotonic() + APPROVAL_SECONDS
            shown = message
            if time.monotonic() >= deadline:
                raise TimeoutError
        self._has_answered = True

    def close(self) -> None:
        super().close()
        with suppress(ProcessLookupError):
            self._process.send_signal(signal.SIGHUP)

    def wait_for_errors(self, timeout: float) -> str | None:
        """Wait up to `timeout` seconds for the program to exit. Return its standard error, or None if it still runs."""
        if not self._ended.wait(timeout):
            return None
        return self._errors.decode("utf-8", "replace").strip()

    def _collect_errors(self) -> None:
        """Keep the end of the program's standard error, and signal when the program has exited."""
        assert self._process.stderr is not None
        with self._process.stderr as errors:
            while data := os.read(errors.fileno(), MAX_ERROR_BYTES):
                self._errors = (self._errors + data)[-MAX_ERROR_BYTES:]
        self._process.wait()
        self._ended.set()
