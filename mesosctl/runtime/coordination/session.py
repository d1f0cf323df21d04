"""An asyncio interface to ZooKeeper, on top of the threaded client library kazoo.

Leader election, leader detection and the master's registry all use `ZooKeeperSession`. kazoo connects, pings and
reconnects by itself, and opens a new session when the old session has expired. Requests that are unanswered when the
connection breaks fail with `ConnectionLoss`. Such a request may or may not have been carried out.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
import socket
import ssl
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

import msgspec
from kazoo.exceptions import NodeExistsError
from kazoo.handlers.threading import SequentialThreadingHandler
from kazoo.protocol.states import KazooState, ZnodeStat
from kazoo.security import ACL, CREATOR_ALL_ACL, OPEN_ACL_UNSAFE, READ_ACL_UNSAFE, Permissions

from mesosctl.runtime import tls
from mesosctl.runtime.coordination.address import ZooKeeperUrl
from mesosctl.runtime.coordination.multi_read import MultiRead

_RETRY_DELAYS = {"max_tries": -1, "delay": 0.1, "backoff": 2, "max_delay": 1.0}
"""The delays, in seconds, between kazoo's attempts to reconnect. It never gives up."""
_ATTEMPTS_PER_TIMEOUT = 3
"""The minimum number of attempts to connect within one session timeout.

Several attempts are needed, because a server that is starting may accept a connection and then never answer.
"""
REPEAT_SECONDS = 60.0


class RepeatFilter(logging.Filter):
    """A log filter that passes each distinct message only once a minute.

    Without the filter, kazoo would log every attempt to connect, several times a second. The filter needs a lock,
    because the kazoo threads of all sessions call it. A race could otherwise raise an exception, which would end the
    kazoo thread.
    """

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self._monotonic = monotonic
        self._logged_at: dict[str, float] = {}
        self._lock = threading.Lock()

    def filter(self, record: logging.LogRecord) -> bool:
        if record.levelno < logging.INFO:
            return True
        now, text = self._monotonic(), record.getMessage()
        with self._lock:
            self._logged_at = {message: at for message, at in self._logged_at.items() if now - at < REPEAT_SECONDS}
            is_new = text not in self._logged_at
            self._logged_at.setdefault(text, now)
        return is_new


def _has_no_password(record: logging.LogRecord) -> bool:
    """Log filter: drop the records that contain the password of a user or a session.

    At the level DEBUG and below, kazoo logs all requests and answers, including those passwords.
    """
    arguments = record.args if isinstance(record.args, tuple) else ()
    has_secret_message = any(type(argument).__name__ in ("Auth", "Connect") for argument in arguments)
    return not has_secret_message and "session_passwd" not in str(record.msg)


def _strip_use_ssl(record: logging.LogRecord) -> bool:
    """Log filter: remove `use_ssl: False` from kazoo's messages.

    That text is misleading, because `_make_handler` adds TLS without kazoo's knowledge.
    """
    if "use_ssl" in str(record.msg):
        record.msg, record.args = record.getMessage().partition(", use_ssl")[0], ()
    return True


log = logging.getLogger(__name__)
log.addFilter(_strip_use_ssl)
log.addFilter(_has_no_password)
log.addFilter(RepeatFilter())


def _make_handler(seconds: float, context: ssl.SSLContext | None) -> Any:
    """Return a kazoo handler that connects with a timeout of `seconds` per server, and with TLS if `context` is given.

    By default, kazoo spends the whole session timeout on the first server. If that server is unreachable, the session
    expires before another server is tried. With a shorter timeout, all servers are tried in time. ZooKeeper's own
    client does the same.

    kazoo's own TLS support is not used, because it always trusts the system's CAs too.
    """
    handler = SequentialThreadingHandler()
    connect_plain, select_plain = handler.create_connection, handler.select

    def connect(*, address: tuple[str, int], hostname: str, **_: object) -> socket.socket:
        plain: socket.socket = connect_plain(address=address, timeout=seconds)
        return context.wrap_socket(plain, server_hostname=hostname) if context else plain

    def select(readers: list[Any], writers: list[Any], errors: list[Any], timeout: float | None = None) -> Any:
        # One TLS record can hold several answers. OpenSSL buffers the answers that have not been read yet, and
        # select(2) cannot see that buffer. So report a socket with buffered answers as readable.
        decrypted = [reader for reader in readers if isinstance(reader, ssl.SSLSocket) and reader.pending()]
        return (decrypted, [], []) if decrypted else select_plain(readers, writers, errors, timeout)

    handler.create_connection = connect
    if context:
        handler.select = select
    return handler


class SessionKey(msgspec.Struct, frozen=True):
    """The id and password of a session. Whoever has them can resume the session or close it."""

    id: int
    password: bytes

    def __repr__(self) -> str:
        return f"SessionKey({self.id:#x})"


def new_client(url: ZooKeeperUrl, timeout: float, resume: SessionKey | None = None) -> Any:
    """Return a kazoo client that has not been started. With `resume`, it takes over that existing session.

    Raises ValueError if the TLS settings in the environment are wrong.
    """
    from kazoo.client import KazooClient  # slow to import, and many programs do not use ZooKeeper
    from kazoo.retry import KazooRetry

    # kazoo divides the timeout by the number of hosts in its list, and waits that long for a server's first answer.
    # Repeating the servers in the list shortens that wait.
    servers = url.servers.split(",")
    repeated_servers = servers * math.ceil(_ATTEMPTS_PER_TIMEOUT / len(servers))
    return KazooClient(
        hosts=",".join(repeated_servers),
        timeout=timeout,
        client_id=(resume.id, resume.password) if resume else None,
        handler=_make_handler(timeout / len(repeated_servers), tls.load_zookeeper_tls(os.environ)),
        default_acl=_choose_default_acl(url),
        auth_data=[("digest", login) for login in url.logins],
        connection_retry=KazooRetry(**_RETRY_DELAYS),
        logger=log,
    )


class ZooKeeperSession:
    """A ZooKeeper session with coroutine methods. Create it in the running event loop that uses it.

    The callback `changed` is called on that loop whenever the connection or the session changes, or a watch fires.
    """

    def __init__(self, url: ZooKeeperUrl, timeout: float, changed: Callable[[], None]) -> None:
        """`timeout` is the session timeout in seconds.

        Raises ValueError if the TLS settings in the environment are wrong.
        """
        self.url = url
        """The address of ZooKeeper. It includes the password."""
        self._changed = changed
        self._loop = asyncio.get_running_loop()
        self.acl = _choose_default_acl(url)
        self._client = new_client(url, timeout)
        self._client.add_listener(self._notify_loop)

        self.timeout = timeout
        """The session timeout in seconds: the requested one, or a shorter one if ZooKeeper has granted no more."""
        self._follow_granted_timeout(timeout)

    def _follow_granted_timeout(self, requested: float) -> None:
        """Update `timeout` whenever the client connects to a server."""
        connect = self._client._connection._connect

        def connect_and_note_timeout(*address: object) -> tuple[float, float]:
            # kazoo reveals the granted timeout only through its timeout for reading, which is two thirds of it.
            read_milliseconds, connect_milliseconds = connect(*address)
            self.timeout = min(requested, read_milliseconds * 1.5 / 1000)
            return read_milliseconds, connect_milliseconds

        self._client._connection._connect = connect_and_note_timeout

    def start(self) -> None:
        """Begin to connect."""
        self._client.start_async()

    async def close(self) -> None:
        """End the session. Its ephemeral nodes disappear."""

        def stop() -> None:
            self._client.stop()
            self._client.close()

        await asyncio.to_thread(stop)

    @property
    def connected(self) -> bool:
        return bool(self._client.state == KazooState.CONNECTED)

    @property
    def id(self) -> int | None:
        """The session's id, which its ephemeral nodes have as their owner. None while there is no connection."""
        key = self.key
        return key.id if key else None

    @property
    def key(self) -> SessionKey | None:
        """The session's id and password, or None while there is no connection."""
        # kazoo's `client_id` is the pair of session id and password. The id 0 means that there is no session.
        client_id = self._client.client_id
        return SessionKey(*client_id) if client_id and client_id[0] else None

    async def children(self, path: str, *, watch: bool = False) -> list[str]:
        """Return the names of the children. Raises NoNodeError."""
        watcher = self._notify_loop if watch else None
        names: list[str] = await self._wait(self._client.get_children_async(path, watch=watcher))
        return names

    async def get(self, path: str) -> tuple[bytes, ZnodeStat]:
        """Return the content and the state of a node. Raises NoNodeError."""
        data_and_stat: tuple[bytes, ZnodeStat] = await self._wait(self._client.get_async(path))
        return data_and_stat

    async def get_many(self, paths: Sequence[str]) -> list[bytes]:
        """Return the contents of several nodes, read with one request. Raises NoNodeError.

        A server before ZooKeeper 3.6 does not know this request, and closes the connection. This method then raises
        UnimplementedError or ConnectionLoss.
        """
        pending = self._client.handler.async_result()
        self._client._call(MultiRead(paths), pending)
        contents = await self._wait(pending)
        for content in contents:
            if isinstance(content, Exception):
                raise content
        return list(contents)

    async def set(self, path: str, value: bytes) -> None:
        """Write an existing node. Returns when a majority of the servers have it. Raises NoNodeError."""
        await self._wait(self._client.set_async(path, value))

    async def exists(self, path: str, *, watch: bool = False) -> ZnodeStat | None:
        watcher = self._notify_loop if watch else None
        return await self._wait(self._client.exists_async(path, watch=watcher))

    async def create(
        self,
        path: str,
        value: bytes = b"",
        *,
        acl: list[ACL] | None = None,
        ephemeral: bool = False,
        sequence: bool = False,
    ) -> str:
        """Create a node and return its path.

        `acl` defaults to the session's. Raises NodeExistsError and NoNodeError.
        """
        created_path: str = await self._wait(
            self._client.create_async(path, value, acl=acl or self.acl, ephemeral=ephemeral, sequence=sequence)
        )
        return created_path

    async def is_open(self, path: str) -> bool:
        """Return whether a node's ACL gives everybody any permission beyond reading. Raises NoNodeError."""
        acl, _ = await self._wait(self._client.get_acls_async(path))
        return any(entry.id.scheme == "world" and entry.perms & ~Permissions.READ for entry in acl)

    async def set_acl(self, path: str, acl: list[ACL]) -> None:
        """Replace a node's ACL. Raises NoNodeError, and NoAuthError if the node belongs to another user."""
        await self._wait(self._client.set_acls_async(path, acl))

    async def ensure_path(self, path: str, acl: list[ACL] | None = None) -> None:
        """Create a node and all of its missing parents. Nodes that already exist are not changed."""
        prefix = ""
        for part in path.strip("/").split("/"):
            prefix += f"/{part}"
            try:
                if await self.exists(prefix) is None:
                    await self.create(prefix, acl=acl)
            except NodeExistsError:
                pass

    async def transaction(self, operations: Sequence[Callable[[Any], None]]) -> list[Any]:
        """Carry out several operations atomically, and return their results.

        Each item of `operations` is a function that gets kazoo's transaction object, and adds one operation to it. If
        the transaction has failed, nothing was changed, and the results contain an exception.
        """
        transaction = self._client.transaction()
        for operation in operations:
            operation(transaction)
        results: list[Any] = await self._wait(transaction.commit_async())
        return results

    def _notify_loop(self, event: object) -> None:
        """Schedule the callback `changed` on the event loop. kazoo's threads call this."""
        # This watcher is a method, and not a new function for each request, because kazoo keeps a node's watchers in a
        # set until the watch fires. The set stores a bound method only once, however often the node is watched. New
        # functions would pile up in the set.
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._changed)

    async def _wait(self, result: Any) -> Any:
        """Wait for one of kazoo's asynchronous results, and return its value or raise its exception."""
        future: asyncio.Future[Any] = self._loop.create_future()

        def copy_result() -> None:
            if future.done():
                return
            if result.exception is not None:
                future.set_exception(result.exception)
            else:
                future.set_result(result.value)

        def schedule_on_loop(_: object) -> None:
            if not self._loop.is_closed():
                self._loop.call_soon_threadsafe(copy_result)

        # kazoo calls this in one of its own threads when the result is ready.
        result.rawlink(schedule_on_loop)
        return await future


def _choose_default_acl(url: ZooKeeperUrl) -> list[ACL]:
    """Return the ACL for new nodes, as Mesos chooses it.

    With credentials, everybody may read the nodes but only their creator may change them. Without credentials,
    everybody may change them.
    """
    return OPEN_ACL_UNSAFE if url.credentials is None else [*CREATOR_ALL_ACL, *READ_ACL_UNSAFE]
