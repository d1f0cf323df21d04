"""HTTP basic authentication (RFC 7617), with Apache Mesos' realms.

A table assigns paths to realms; the flags decide what a realm requires. A path without an entry requires the same as
one that changes something. The check itself is a function of the header.
"""

from __future__ import annotations

import hmac
import logging
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime.authorization import ANYTHING, Acls, Permit
from mesosctl.runtime.http.answers import text_response
from mesosctl.runtime.http.credentials import Secrets
from mesosctl.runtime.protocol.basics import Credential

log = logging.getLogger(__name__)


class Access(Enum):
    """The kind of access that a path gives. The value ends the name of its realm."""

    READ = "readonly"
    WRITE = "readwrite"
    SCHEDULER = "scheduler"
    EXECUTOR = "executor"
    AGENT = "agent"


_READ_PATHS = (
    "/containers",
    "/files/",
    "/flags",
    "/frameworks",
    "/maintenance/status",
    "/metrics/",
    "/monitor/",
    "/page/agents/",
    "/roles",
    "/slaves",
    "/state",
    "/tasks",
    "/volumes",
)
_OTHERS = {
    "/api/v1/scheduler": Access.SCHEDULER,
    "/api/v1/executor": Access.EXECUTOR,
    "/internal/agent": Access.AGENT,
}
_OF_EXECUTORS = (Access.EXECUTOR, Access.WRITE)
_OPEN = frozenset({"/", "/health", "/redirect", "/system/stats.json", "/version"})
_OPEN_PART = "/page/"
"""Scripts and styles of the pages, which tell nothing about the cluster."""
_GET_ENDPOINTS = frozenset(
    {"/containers", "/files/debug", "/logging/toggle", "/metrics/snapshot", "/monitor/statistics"}
)
"""What `get_endpoints` of access control lists is about."""


@dataclass(frozen=True)
class Principal:
    """An authenticated caller. `container_id` is set for an executor, which shows a token of its agent."""

    name: str
    container_id: str | None = None


_PERMIT = web.RequestKey("permit", Permit)
_PRINCIPAL = web.RequestKey("principal", Principal)


class Authenticator(Protocol):
    scheme: str

    def principal(self, value: str) -> Principal | None:
        """Return the caller with these credentials of an `Authorization` header, or None if they are not valid."""


class Basic:
    scheme = "Basic"

    def __init__(self, credentials: Secrets) -> None:
        self._credentials = {
            name.encode(): [each.encode() for each in secrets] for name, secrets in credentials.items()
        }

    def principal(self, value: str) -> Principal | None:
        try:
            name, colon, secret = b64decode(value, validate=True).partition(b":")
        except ValueError:
            return None
        known = self._credentials.get(name, ())
        matches = [
            hmac.compare_digest(secret, each) for each in known or (secret,)
        ]  # takes as long for unknown principals
        return Principal(name.decode()) if colon and known and any(matches) else None


def basic_header(credential: Credential) -> str:
    """Return the `Authorization` header for this credential."""
    pair = f"{credential.principal}:{credential.secret or ''}"
    return "Basic " + b64encode(pair.encode()).decode()


def access_of(path: str, prefix: str) -> Access | None:
    """Return the access that a path requires, with or without the program's `prefix`. None: open to everybody."""
    path = path.removeprefix(prefix)
    if path in _OTHERS:
        return _OTHERS[path]
    if path.startswith(_READ_PATHS):
        return Access.READ
    return None if path in _OPEN or path.startswith(_OPEN_PART) else Access.WRITE


def check(header: str | None, authenticators: tuple[Authenticator, ...]) -> Principal | None:
    """Return the caller with this `Authorization`, or None if it is unknown."""
    scheme, _, value = (header or "").strip().partition(" ")
    for authenticator in authenticators:
        if scheme.lower() == authenticator.scheme.lower() and (found := authenticator.principal(value.strip())):
            return found
    return None


class Authentication:
    """The authentication that a program requires. `prefix`: "/master", "/slave(1)". Only the realms in `required`
    need it."""

    def __init__(
        self,
        program: str,
        prefix: str,
        required: Mapping[Access, tuple[Authenticator, ...]],
        acls: Acls | None = None,
    ) -> None:
        self._program = program
        self._prefix = prefix
        self._required = required
        self._acls = acls
        self.by_connection: Callable[[web.Request], Principal | None] = lambda request: None
        """Recognizes executors that show no valid token."""

    def challenge(self, path: str, header: str | None) -> Principal | str | None:
        """Authenticate a request by its route's path and its `Authorization`. Returns the caller, or the challenge to
        answer with.

        None: no authentication is needed.
        """
        access = access_of(path, self._prefix)
        authenticators = self._required.get(access, ()) if access else ()
        if not authenticators:
            return None
        assert access
        realm = f"mesos-{self._program}-{access.value}"
        challenge = ", ".join(f'{each.scheme} realm="{realm}"' for each in authenticators)
        return check(header, authenticators) or challenge

    def middleware(self) -> Middleware:
        @web.middleware
        async def authenticate(request: web.Request, handler: Handler) -> web.StreamResponse:
            resource = request.match_info.route.resource
            if resource is not None:  # otherwise the path does not exist
                found = self.challenge(resource.canonical, request.headers.get(hdrs.AUTHORIZATION))
                if isinstance(found, str) and access_of(resource.canonical, self._prefix) in _OF_EXECUTORS:
                    found = self.by_connection(request) or found
                if isinstance(found, str):
                    if access_of(resource.canonical, self._prefix) is Access.SCHEDULER:
                        log.warning("Refusing a framework at %s: it has no valid credential", request.remote)
                    return text_response(401, "401 Unauthorized.", {hdrs.WWW_AUTHENTICATE: found})
                if found is not None:
                    request[_PRINCIPAL] = found
                permit = request[_PERMIT] = Permit(self._acls, found.name if found else None)
                self._check_path(resource.canonical.removeprefix(self._prefix), permit)
            return await handler(request)

        return authenticate

    def _check_path(self, path: str, permit: Permit) -> None:
        """Raise Refusal (403) if the caller may not use the endpoint at all."""
        path = "/metrics/snapshot" if path == "/metrics/prometheus" else path  # the same in another format
        path = path.removesuffix(".json")  # an older name
        if path in _GET_ENDPOINTS:
            permit.require("get_endpoints", [path])
        elif path == "/flags":
            permit.require("view_flags")


def permit_of(request: web.Request) -> Permit:
    """Return the permissions of the caller."""
    return request.get(_PERMIT) or ANYTHING


def principal_of(request: web.Request) -> Principal | None:
    """Return the authenticated caller, or None without authentication."""
    return request.get(_PRINCIPAL)


def basic(names: str | None, credentials: Secrets | None, realm: str) -> tuple[Authenticator, ...]:
    """Parse a flag with authenticators, separated by commas. Raises ValueError."""
    for name in (names or "basic").split(","):
        if name.strip() != "basic":
            raise ValueError(f"HTTP authenticator '{name}' not found: this runtime has no modules, only 'basic'")
    if credentials is None:
        raise ValueError(f"No credentials provided for the default 'basic' HTTP authenticator for realm '{realm}'")
    return (Basic(credentials),)
