"""A ZooKeeper session for asyncio: kazoo's threads report to the event loop.

kazoo connects, pings and reconnects by itself, with a new session after one has expired. Requests that are unanswered
when the connection breaks fail with `ConnectionLoss`; they may or may not have been carried out.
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
from kazoo.exceptions import (
    AuthFailedError,
    ConnectionLoss,
    KazooException,
    NoAuthError,
    NodeExistsError,
    NoNodeError,
    SessionExpiredError,
)
from kazoo.handlers.threading import SequentialThreadingHandler
from kazoo.protocol.states import KazooState, ZnodeStat
from kazoo.security import ACL, CREATOR_ALL_ACL, OPEN_ACL_UNSAFE, READ_ACL_UNSAFE, Permissions

from mesosctl.runtime import tls
from mesosctl.runtime.coordination.address import ZooKeeperUrl
from mesosctl.runtime.coordination.multi_read import MultiRead

__all__ = [
    "AuthFailedError",
    "ConnectionLoss",
    "KazooException",
    "NoAuthError",
    "NoNodeError",
    "NodeExistsError",
    "SessionExpiredError",
    "SessionKey",
    "ZnodeStat",
    "ZooKeeperSession",
    "new_client",
]

_RETRY_DELAYS = {"max_tries": -1, "delay": 0.1, "backoff": 2, "max_delay": 1.0}
"""How kazoo reconnects, in seconds."""
_ATTEMPTS_PER_TIMEOUT = 3
"""At least. A server that is starting may accept a connection and never answer on it."""
REPEAT_SECONDS = 60.0


class Seldom(logging.Filter):
    """Lets each message through once a minute, because kazoo logs every attempt to connect, several a second.

    Each session has a thread of kazoo's, which would end if this raised an error.
    """

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self._monotonic = monotonic
        self._told: dict[str, float] = {}
        self._lock = threading.Lock()

    def filter(self, record: logging.LogRecord) -> bool:
        if record.levelno < logging.INFO:
            return True
        now, text = self._monotonic(), record.getMessage()
        with self._lock:
            self._told = {message: at for message, at in self._told.items() if now - at < REPEAT_SECONDS}
            is_new = text not in self._told
            self._told.setdefault(text, now)
        return is_new


def _has_no_password(record: logging.LogRecord) -> bool:
    """At the level DEBUG and below, kazoo logs all requests and answers, with the passwords of logins and sessions."""
    arguments = record.args if isinstance(record.args, tuple) else ()
    has_secret_message = any(type(argument).__name__ in ("Auth", "Connect") for argument in arguments)
    return not has_secret_message and "session_passwd" not in str(record.msg)


def _without_use_ssl(record: logging.LogRecord) -> bool:
    """kazoo reports `use_ssl: False` for every connection, because TLS is added by `_handler`."""
    if "use_ssl" in str(record.msg):
        record.msg, record.args = record.getMessage().partition(", use_ssl")[0], ()
    return True


log = logging.getLogger(__name__)
log.addFilter(_without_use_ssl)
log.addFilter(_has_no_password)
log.addFilter(Seldom())


def _handler(seconds: float, context: ssl.SSLContext | None) -> Any:
    """kazoo's threads, which give each server `seconds` to connect, so that all are tried within a session's timeout,
    as by ZooKeeper's own client.

    By default kazoo gives the first server all of that time. If it cannot be reached, the session ends before another
    one is tried. kazoo's own TLS is not used, because it always trusts the system's authorities too.
    """
    handler = SequentialThreadingHandler()
    connect_plain, select_plain = handler.create_connection, handler.select

    def connect(*, address: tuple[str, int], hostname: str, **_: object) -> socket.socket:
        plain: socket.socket = connect_plain(address=address, timeout=seconds)
        return context.wrap_socket(plain, server_hostname=hostname) if context else plain

    def select(readers: list[Any], writers: list[Any], errors: list[Any], timeout: float | None = None) -> Any:
        # One TLS record can hold several answers. The kernel knows nothing of those that OpenSSL has read already.
        decrypted = [reader for reader in readers if isinstance(reader, ssl.SSLSocket) and reader.pending()]
        return (decrypted, [], []) if decrypted else select_plain(readers, writers, errors, timeout)

    handler.create_connection = connect
    if context:
        handler.select = select
    return handler


class SessionKey(msgspec.Struct, frozen=True):
    """Whoever has this can act as the session, or end it."""

    id: int
    password: bytes

    def __repr__(self) -> str:
        return f"SessionKey({self.id:#x})"


def new_client(url: ZooKeeperUrl, timeout: float, resume: SessionKey | None = None) -> Any:
    """Return a client of kazoo that is not started. Raises ValueError if the environment's TLS settings are wrong."""
    from kazoo.client import KazooClient  # slow to import, and many programs do not use ZooKeeper
    from kazoo.retry import KazooRetry

    # kazoo waits for a server's first answer for the timeout divided by the number of entries.
    servers = url.servers.split(",")
    attempts = servers * math.ceil(_ATTEMPTS_PER_TIMEOUT / len(servers))
    return KazooClient(
        hosts=",".join(attempts),
        timeout=timeout,
        client_id=(resume.id, resume.password) if resume else None,
        handler=_handler(timeout / len(attempts), tls.zookeeper(os.environ)),
        default_acl=_acl(url),
        auth_data=[("digest", login) for login in url.logins],
        connection_retry=KazooRetry(**_RETRY_DELAYS),
        logger=log,
    )


class ZooKeeperSession:
    """A ZooKeeper session. Must be created in the running event loop that uses it. `changed` is called, without
    arguments, whenever the connection or the session changes, and when a watch fires.
    """

    def __init__(self, url: ZooKeeperUrl, timeout: float, changed: Callable[[], None]) -> None:
        """`timeout` of the session, in seconds. Raises ValueError if the environment's TLS settings are wrong."""
        self.url = url
        """Includes the password."""
        self._changed = changed
        self._loop = asyncio.get_running_loop()
        self.acl = _acl(url)
        self._client = new_client(url, timeout)
        self._client.add_listener(self._listen)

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
        """The id that ephemeral nodes name as their owner. None without a session."""
        key = self.key
        return key.id if key else None

    @property
    def key(self) -> SessionKey | None:
        """None while there is no connection."""
        client_id = self._client.client_id
        return SessionKey(*client_id) if client_id and client_id[0] else None

    async def children(self, path: str, *, watch: bool = False) -> list[str]:
        """Return the names of the children. Raises NoNodeError."""
        names: list[str] = await self._wait(self._client.get_children_async(path, watch=self._watcher(watch)))
        return names

    async def get(self, path: str) -> tuple[bytes, ZnodeStat]:
        """Return the content and the state of a node. Raises NoNodeError."""
        data_and_stat: tuple[bytes, ZnodeStat] = await self._wait(self._client.get_async(path))
        return data_and_stat

    async def get_many(self, paths: Sequence[str]) -> list[bytes]:
        """Return the contents of nodes, with one request. Raises NoNodeError.

        A server before 3.6 closes the connection: that raises UnimplementedError or ConnectionLoss.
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
        return await self._wait(self._client.exists_async(path, watch=self._watcher(watch)))

    async def create(
        self,
        path: str,
        value: bytes = b"",
        *,
        acl: list[ACL] | None = None,
        ephemeral: bool = False,
        sequence: bool = False,
    ) -> str:
        """Create a node, with the session's usual ACL or another one, and return its path. Raises NodeExistsError,
        NoNodeError."""
        made: str = await self._wait(
            self._client.create_async(path, value, acl=acl or self.acl, ephemeral=ephemeral, sequence=sequence)
        )
        return made

    async def is_open(self, path: str) -> bool:
        """Check whether everybody may change this node or what is below it. Raises NoNodeError."""
        acl, _ = await self._wait(self._client.get_acls_async(path))
        return any(entry.id.scheme == "world" and entry.perms & ~Permissions.READ for entry in acl)

    async def set_acl(self, path: str, acl: list[ACL]) -> None:
        """Raises NoNodeError, and NoAuthError for a node of somebody else."""
        await self._wait(self._client.set_acls_async(path, acl))

    async def delete(self, path: str) -> None:
        """Raises NoNodeError."""
        await self._wait(self._client.delete_async(path))

    async def ensure(self, path: str, acl: list[ACL] | None = None) -> None:
        """Create a path with all missing parents. Existing nodes of others are not changed."""
        made = ""
        for part in path.strip("/").split("/"):
            made += f"/{part}"
            try:
                if await self.exists(made) is None:
                    await self.create(made, acl=acl)
            except NodeExistsError:
                pass

    async def transaction(self, operations: Sequence[Callable[[Any], None]]) -> list[Any]:
        """Do all operations or none. Each is called with kazoo's transaction. Returns the results; one of them is an
        exception if none was carried out.
        """
        transaction = self._client.transaction()
        for operation in operations:
            operation(transaction)
        results: list[Any] = await self._wait(transaction.commit_async())
        return results

    def _watcher(self, wanted: bool) -> Callable[[object], None] | None:
        return (lambda event: self._report()) if wanted else None

    def _listen(self, state: str) -> None:
        self._report()

    def _report(self) -> None:
        """Called by kazoo's threads."""
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._changed)

    async def _wait(self, result: Any) -> Any:
        """Return the result of one of kazoo's asynchronous calls. Raises what it raised."""
        future: asyncio.Future[Any] = self._loop.create_future()

        def settle() -> None:
            if future.done():
                return
            if result.exception is not None:
                future.set_exception(result.exception)
            else:
                future.set_result(result.value)

        def hand_over(_: object) -> None:
            if not self._loop.is_closed():
                self._loop.call_soon_threadsafe(settle)

        result.rawlink(hand_over)
        return await future


def _acl(url: ZooKeeperUrl) -> list[ACL]:
    """As Mesos sets it: everyone may read what a user with credentials made, and change it where there are none."""
    return OPEN_ACL_UNSAFE if url.credentials is None else [*CREATOR_ALL_ACL, *READ_ACL_UNSAFE]
