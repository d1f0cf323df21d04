"""Checks the passwords of HTTP basic authentication (RFC 7617) against `--logins` and the older clear-text files."""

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

from mesosctl.runtime.http.audit import identify
from mesosctl.runtime.http.connections import trust
from mesosctl.runtime.http.credentials import Secrets
from mesosctl.shared.logins import LoginEntry, is_slow, parse_logins, verify_password

log = logging.getLogger(__name__)

WATCH_SECONDS = 1.0
"""How long a revoked login's connections stay open at most."""
_REMEMBERED = 4096
"""Results of slow hashes that are kept."""
_CLEAR_TEXT = ""
"""Stands for the hash of a password that is known in clear text."""
_LOGIN = web.RequestKey("login", LoginEntry)


def login_of(request: web.Request) -> LoginEntry | None:
    """Return who sent a request, or None if it needed no login or came from an executor."""
    return request.get(_LOGIN)


def set_login(request: web.Request, login: LoginEntry) -> None:
    """Record who has proven to be the sender of a request."""
    identify(request, login.name)
    trust(request)
    request[_LOGIN] = login


class Logins:
    """The logins of one server. Raises ValueError if the file at `path` is missing or damaged.

    The file is read again when it changes. `passwords` are those of `--credentials` or `--http_credentials`. Their
    principals are administrators, unless the file gives them another kind. One that is then taken out of the file is
    revoked, rather than promoted.
    """

    def __init__(self, path: str | None, passwords: Secrets | None = None) -> None:
        self.is_configured = path is not None or passwords is not None
        self._path = path
        self.passwords = passwords or {}
        self._administrators = {name: LoginEntry(name, "admin") for name in self.passwords}
        self._listed: dict[str, LoginEntry] = {}
        self._version: tuple[int, ...] | int | None = None
        """What identifies the file as it was last read, or the errno of that attempt."""
        self._key = os.urandom(32)
        self._results: dict[bytes, bool] = {}
        self._hasher = ThreadPoolExecutor(1, "passwords")
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._connections: dict[asyncio.BaseTransport, tuple[LoginEntry, str]] = {}
        """The login of each connection's latest request, and the hash that its password matched."""
        self._watching: asyncio.TimerHandle | None = None
        if problem := self._read():
            raise ValueError(problem)

    def get(self, name: str) -> LoginEntry | None:
        """Return the current login of this name."""
        if problem := self._read():
            log.error("%s. Keeping the previous logins", problem)
        return self._listed.get(name) or self._administrators.get(name)

    async def authenticate(self, request: web.Request) -> LoginEntry | None:
        """Return the login whose password a request has, or None. `login_of` then returns it, too.

        The request's connection is closed as soon as that password is revoked or the login's rights change.
        """
        name, password = _name_and_password(request.headers.get(hdrs.AUTHORIZATION, ""))
        if (login := self.get(name)) is None:
            return None  # the name is not logged: it may be a password in the wrong field
        identify(request, name, proven=False)
        proof = await self._matching_hash(login, password, request.remote or "")
        if proof is None or not self._is_current(login, proof):
            return None
        set_login(request, login)
        if request.transport:
            self.end_when_revoked(request.transport, login, proof)
        return login

    def end_when_revoked(self, connection: asyncio.BaseTransport, login: LoginEntry, proof: str = _CLEAR_TEXT) -> None:
        """Close a connection when its login is revoked."""
        if self._path:
            self._connections[connection] = login, proof
            if self._watching is None:
                self._watching = asyncio.get_running_loop().call_later(WATCH_SECONDS, self._watch)

    async def _matching_hash(self, login: LoginEntry, password: str, address: str) -> str | None:
        given = password.encode(errors="surrogateescape")
        if any(hmac.compare_digest(given, secret.encode()) for secret in self.passwords.get(login.name, ())):
            return _CLEAR_TEXT
        slow: dict[str, bytes] = {}
        for hashed in login.hashes:
            if is_slow(hashed):
                slow[hashed] = hmac.digest(self._key, hashed.encode() + given, hashlib.sha256)
                if self._results.get(slow[hashed]):
                    return hashed
            elif verify_password(password, hashed):
                return hashed
        for hashed, key in slow.items():
            # Addresses take turns, so one that guesses passwords delays the others by one hash at most.
            async with self._turns.setdefault(address, asyncio.Lock()):
                if key not in self._results:
                    loop = asyncio.get_running_loop()
                    self._remember(key, await loop.run_in_executor(self._hasher, verify_password, password, hashed))
                if self._results[key]:
                    return hashed
        return None

    def _remember(self, key: bytes, matches: bool) -> None:
        if len(self._results) >= _REMEMBERED:
            accepted = [known for known, has_matched in self._results.items() if has_matched]
            self._results = dict.fromkeys(accepted[-_REMEMBERED // 2 :], True)
        self._results[key] = matches

    def _is_current(self, login: LoginEntry, proof: str) -> bool:
        current = self._listed.get(login.name) or self._administrators.get(login.name)
        if current is login:
            return True
        same_rights = current is not None and replace(current, hashes=login.hashes) == login
        return current is not None and same_rights and proof in (_CLEAR_TEXT, *current.hashes)

    def _watch(self) -> None:
        # The next check is scheduled first, so that a failure does not end the series.
        loop = asyncio.get_running_loop()
        self._watching = loop.call_later(WATCH_SECONDS, self._watch) if self._connections else None

        self.get("")
        for connection, (login, proof) in [*self._connections.items()]:
            if not connection.is_closing() and not self._is_current(login, proof):
                log.warning("Closing a connection of %r: the login was revoked or changed", login.name)
                assert isinstance(connection, asyncio.WriteTransport)
                connection.abort()
                del self._connections[connection]
            elif connection.is_closing():
                del self._connections[connection]

    def _read(self) -> str | None:
        """Read the file if it has changed. Returns what is wrong with it, once for each change."""
        if self._path is None:
            return None
        previous = self._version
        try:
            status = os.stat(self._path)
            self._version = status.st_ino, status.st_mtime_ns, status.st_ctime_ns, status.st_size
            if self._version != previous:
                self._listed = parse_logins(Path(self._path).read_bytes())
                for name in self._listed:
                    self._administrators.pop(name, None)
                log.info("Read %d logins from %s", len(self._listed), self._path)
        except OSError as error:
            self._version = error.errno
            if self._version != previous:
                return f"Failed to read the logins in '{self._path}': {error.strerror}"
        except ValueError as error:
            return f"Failed to read the logins in '{self._path}': {error}"
        return None


def _name_and_password(header: str) -> tuple[str, str]:
    """Parse an `Authorization` header. The name is empty unless it is well-formed basic authentication."""
    scheme, _, value = header.strip().partition(" ")
    try:
        name, colon, password = b64decode(value.strip(), validate=True).decode(errors="surrogateescape").partition(":")
    except ValueError:
        return "", ""
    return (name, password) if colon and scheme.lower() == "basic" else ("", "")
