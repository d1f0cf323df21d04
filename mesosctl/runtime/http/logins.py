"""Checks the user name and password of HTTP basic authentication (RFC 7617) for the master, the agent and Marathon.

Logins have two sources. One is the file given by `--logins`, which is read again when it changes. The other is Mesos'
and Marathon's own flags for clear-text passwords. When a login is revoked, its open connections are closed.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import logging
import os
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from weakref import WeakValueDictionary

from aiohttp import hdrs, web
from msgspec.structs import replace

from mesosctl.runtime.http.audit import set_audit_user
from mesosctl.runtime.http.connections import lift_connection_limits
from mesosctl.runtime.http.credentials import Secrets
from mesosctl.shared.logins import LoginEntry, is_slow, parse_logins, verify_password

log = logging.getLogger(__name__)

WATCH_SECONDS = 1.0
"""How often the file of logins is checked. The connections of a revoked login stay open for at most this long."""
_MAX_CACHED_RESULTS = 4096
"""How many results of slow password hashes are cached."""
_CLEAR_TEXT = ""
"""Stands in for "the hash that a password matched" if the password matched a clear-text password instead."""
_LOGIN = web.RequestKey("login", LoginEntry)


def login_of(request: web.Request) -> LoginEntry | None:
    """Return who sent a request, or None if it needed no login or came from an executor."""
    return request.get(_LOGIN)


def set_login(request: web.Request, login: LoginEntry) -> None:
    """Record the authenticated sender of a request: for the audit log, the connection limits and `login_of`."""
    set_audit_user(request, login.name)
    lift_connection_limits(request)
    request[_LOGIN] = login


class Logins:
    """The user accounts of one server.

    `path` is the file of logins, which is read again when it changes. The constructor raises ValueError if the file is
    missing or damaged.

    `passwords` has the clear-text passwords of `--credentials` or `--http_credentials`, by user name. These users are
    administrators, unless the file lists them with another kind. Once the file has listed such a user, removing the
    user from the file revokes the login. The user does not become an administrator again.
    """

    def __init__(self, path: str | None, passwords: Secrets | None = None) -> None:
        self.is_configured = path is not None or passwords is not None
        self._path = path
        self.passwords = passwords or {}
        self._administrators = {name: LoginEntry(name, "admin") for name in self.passwords}
        """A login of the kind `admin` for each user in `passwords`, until the file lists that user."""

        self._from_file: dict[str, LoginEntry] = {}
        """The logins in the file, by name."""
        self._file_version: tuple[int, ...] | int | None = None
        """The inode, times and size of the file when it was last read, or the errno if reading failed."""

        self._cache_hmac_key = os.urandom(32)
        self._cached_results: dict[bytes, bool] = {}
        """Whether a password matches a slow hash.

        The key is an HMAC of the hash and the password, so that no password is kept in memory.
        """
        self._hasher = ThreadPoolExecutor(1, "passwords")
        self._hashing_locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        """A lock for each client address, so that each address can request only one slow hash at a time."""

        self._connections: dict[asyncio.BaseTransport, tuple[LoginEntry, str]] = {}
        """For each connection, the login of its latest request, and the hash that the request's password matched."""
        self._watch_timer: asyncio.TimerHandle | None = None

        if problem := self._reload_if_changed():
            raise ValueError(problem)

    def get(self, name: str) -> LoginEntry | None:
        """Return the login with this name, or None. The file is read again first if it has changed."""
        if problem := self._reload_if_changed():
            log.error("%s. Keeping the previous logins", problem)
        return self._from_file.get(name) or self._administrators.get(name)

    async def authenticate(self, request: web.Request) -> LoginEntry | None:
        """Return the login whose name and password a request carries, or None if they are not valid.

        After a success, `login_of(request)` returns the login too. The request's connection will be closed as soon as
        that password is revoked or the login's rights change.
        """
        name, password = _parse_basic_header(request.headers.get(hdrs.AUTHORIZATION, ""))
        if (login := self.get(name)) is None:
            # An unknown name is not logged, because it may be a password typed into the wrong field.
            return None

        set_audit_user(request, name, is_authenticated=False)
        matched_hash = await self._find_matching_hash(login, password, request.remote or "")
        # The login may have been revoked while its hash was being computed.
        if matched_hash is None or not self._is_current(login, matched_hash):
            return None

        set_login(request, login)
        if request.transport:
            self.end_when_revoked(request.transport, login, matched_hash)
        return login

    def end_when_revoked(
        self, connection: asyncio.BaseTransport, login: LoginEntry, matched_hash: str = _CLEAR_TEXT
    ) -> None:
        """Arrange to close a connection if its login is revoked or changed.

        `matched_hash` is the hash that the connection's password matched.
        """
        if self._path:
            self._connections[connection] = login, matched_hash
            if self._watch_timer is None:
                self._watch_timer = asyncio.get_running_loop().call_later(
                    WATCH_SECONDS, self._close_revoked_connections
                )

    async def _find_matching_hash(self, login: LoginEntry, password: str, address: str) -> str | None:
        """Return which of the login's hashes matches `password`, or None if the password is wrong.

        The result is `_CLEAR_TEXT` if a clear-text password matches. Cheap checks come first: clear-text passwords,
        fast hashes and cached results. Only then are slow hashes computed, in a thread.
        """
        password_bytes = password.encode(errors="surrogateescape")
        if any(hmac.compare_digest(password_bytes, secret.encode()) for secret in self.passwords.get(login.name, ())):
            return _CLEAR_TEXT

        cache_keys: dict[str, bytes] = {}
        for hashed in login.hashes:
            if is_slow(hashed):
                cache_keys[hashed] = hmac.digest(self._cache_hmac_key, hashed.encode() + password_bytes, hashlib.sha256)
                if self._cached_results.get(cache_keys[hashed]):
                    return hashed
            elif verify_password(password, hashed):
                return hashed

        for hashed, cache_key in cache_keys.items():
            # One thread computes all slow hashes, and the lock lets each address queue only one hash at a time. So a
            # client that guesses passwords delays other clients by one hash at most.
            async with self._hashing_locks.setdefault(address, asyncio.Lock()):
                if cache_key not in self._cached_results:
                    loop = asyncio.get_running_loop()
                    self._cache_result(
                        cache_key, await loop.run_in_executor(self._hasher, verify_password, password, hashed)
                    )
                if self._cached_results[cache_key]:
                    return hashed
        return None

    def _cache_result(self, key: bytes, matches: bool) -> None:
        """Cache whether a password matches a slow hash.

        If the cache is full, first drop everything except the latest correct passwords, which may fill up to half of
        it.
        """
        if len(self._cached_results) >= _MAX_CACHED_RESULTS:
            accepted = [cached_key for cached_key, has_matched in self._cached_results.items() if has_matched]
            self._cached_results = dict.fromkeys(accepted[-_MAX_CACHED_RESULTS // 2 :], True)
        self._cached_results[key] = matches

    def _is_current(self, login: LoginEntry, matched_hash: str) -> bool:
        """Check whether a login still exists with the same rights, and still has the password hash `matched_hash`."""
        current = self._from_file.get(login.name) or self._administrators.get(login.name)
        if current is login:
            return True
        if current is None:
            return False
        same_apart_from_hashes = replace(current, hashes=login.hashes) == login
        return same_apart_from_hashes and matched_hash in (_CLEAR_TEXT, *current.hashes)

    def _close_revoked_connections(self) -> None:
        """Close the connections whose login was revoked or changed. This runs every second."""
        # The next check is scheduled first, so that an exception below does not stop all later checks.
        loop = asyncio.get_running_loop()
        self._watch_timer = (
            loop.call_later(WATCH_SECONDS, self._close_revoked_connections) if self._connections else None
        )

        # `get` is called only for its side effects: it reloads the file after a change, and logs any failure.
        self.get("")
        for connection, (login, matched_hash) in [*self._connections.items()]:
            if not connection.is_closing() and not self._is_current(login, matched_hash):
                log.warning("Closing a connection of %r: the login was revoked or changed", login.name)
                assert isinstance(connection, asyncio.WriteTransport)
                connection.abort()
                del self._connections[connection]
            elif connection.is_closing():
                del self._connections[connection]

    def _reload_if_changed(self) -> str | None:
        """Read the file of logins if it has changed, and return an error message if that fails.

        The same error is returned only once for each change of the file.
        """
        if self._path is None:
            return None

        previous = self._file_version
        try:
            status = os.stat(self._path)
            self._file_version = status.st_ino, status.st_mtime_ns, status.st_ctime_ns, status.st_size
            if self._file_version != previous:
                self._from_file = parse_logins(Path(self._path).read_bytes())
                for name in self._from_file:
                    self._administrators.pop(name, None)
                log.info("Read %d logins from %s", len(self._from_file), self._path)
        except OSError as error:
            self._file_version = error.errno
            if self._file_version != previous:
                return f"Failed to read the logins in '{self._path}': {error.strerror}"
        except ValueError as error:
            return f"Failed to read the logins in '{self._path}': {error}"
        return None


def _parse_basic_header(header: str) -> tuple[str, str]:
    """Return the user name and password in an `Authorization` header, or two empty strings if it is not valid Basic."""
    scheme, _, value = header.strip().partition(" ")
    try:
        name, colon, password = b64decode(value.strip(), validate=True).decode(errors="surrogateescape").partition(":")
    except ValueError:
        return "", ""
    return (name, password) if colon and scheme.lower() == "basic" else ("", "")
