"""Authenticates the HTTP requests to a Mesos master or agent, and checks that the caller may use the route.

As in Apache Mesos, each route belongs to a realm, such as `readonly` or `scheduler`. The server's flags say which
realms require authentication. Public routes have no realm. The default realm is `readwrite`, so a new route is
protected. Only administrators may use a route of that realm, unless the module `rights` opens the route to other users.

Handlers get the caller's permit from `permit_of`, and the caller from `principal_of`.
"""

from __future__ import annotations

import logging
from base64 import b64encode
from collections.abc import Callable, Collection
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime.authorization import ANYTHING, Permit
from mesosctl.runtime.http import delegation
from mesosctl.runtime.http.answers import text_response
from mesosctl.runtime.http.audit import amend_audit_entry, set_audit_user
from mesosctl.runtime.http.browser_logins import answer_logout, answer_with_login, asks_for_login, is_logout
from mesosctl.runtime.http.browsers import is_browser
from mesosctl.runtime.http.connections import lift_connection_limits
from mesosctl.runtime.http.logins import Logins, set_login
from mesosctl.runtime.http.public import PUBLIC
from mesosctl.runtime.protocol.basics import Credential
from mesosctl.runtime.rights import READ_ONLY_ROUTES, may_use
from mesosctl.shared.acls import Acls
from mesosctl.shared.logins import LoginEntry

log = logging.getLogger(__name__)


class Realm(Enum):
    """The realm of a route. The value is the last part of the realm's name, as in `mesos-master-readonly`."""

    READ = "readonly"
    WRITE = "readwrite"
    SCHEDULER = "scheduler"
    EXECUTOR = "executor"
    AGENT = "agent"


_REALM_BY_PATH = {
    "/api/v1/scheduler": Realm.SCHEDULER,
    "/api/v1/executor": Realm.EXECUTOR,
    "/internal/agent": Realm.AGENT,
}
_EXECUTOR_PATHS = frozenset({"/api/v1/executor", "/api/v1"})
"""The routes that executors may use.

`/api/v1` is the operator API. It is listed because the default executor starts its tasks through that API.
"""
_GET_ENDPOINTS_ACL_PATHS = frozenset(
    {"/containers", "/files/debug", "/logging/toggle", "/metrics/snapshot", "/monitor/statistics"}
)
"""The endpoints that the `get_endpoints` rules of an access control list apply to."""


@dataclass(frozen=True)
class Principal:
    """An authenticated caller, which is a user or an executor.

    For a user, `login` is the account. For an executor, `container_id` is the executor's container.
    """

    name: str
    container_id: str | None = None
    login: LoginEntry | None = None


_PERMIT = web.RequestKey("permit", Permit)
_PRINCIPAL = web.RequestKey("principal", Principal)


class Authenticator(Protocol):
    """Checks the credentials of one HTTP authentication scheme."""

    scheme: str

    def principal(self, value: str) -> Principal | None:
        """Return the caller that an `Authorization` header's credentials identify, or None if they are not valid."""


def basic_header(credential: Credential) -> str:
    """Return the `Authorization` header for this credential."""
    pair = f"{credential.principal}:{credential.secret or ''}"
    return "Basic " + b64encode(pair.encode()).decode()


def find_realm(path: str, program: str) -> Realm | None:
    """Return the realm of a route, or None if the route is public.

    `program` is "master" or "agent". `path` must not include the optional prefix of the program's routes: pass `/state`
    for `/master/state`.
    """
    if path in PUBLIC[program]:
        return None
    if path in _REALM_BY_PATH:
        return _REALM_BY_PATH[path]
    return Realm.READ if _remove_legacy_suffix(path) in READ_ONLY_ROUTES else Realm.WRITE


def _remove_legacy_suffix(path: str) -> str:
    """Return a path without the `.json` of its older name: `/state` for `/state.json`."""
    return path if path in READ_ONLY_ROUTES else path.removesuffix(".json")


class Authentication:
    """Authenticates and authorizes the requests to one master or agent.

    `program` is "master" or "agent". The program's routes exist both with and without `prefix`, such as `/master`. Only
    the realms in `required` need authentication. `logins` holds the user accounts, and `tokens` checks the tokens of
    executors.
    """

    def __init__(
        self,
        program: str,
        prefix: str,
        required: Collection[Realm],
        logins: Logins,
        acls: Acls | None = None,
        tokens: Authenticator | None = None,
    ) -> None:
        self._program = program
        self._prefix = prefix
        self.required = required
        self._logins = logins
        self._acls = acls
        self._tokens = tokens
        self._browser_challenge = f'Basic realm="mesos-{program}-{Realm.READ.value}"'
        """The challenge for browsers in all realms. They keep a password for each realm, and a logout removes one."""
        self.by_connection: Callable[[web.Request], Principal | None] = lambda request: None
        """A function that identifies an executor by its TCP connection. It is used if a request has no valid token."""
        self.delegation_key: str | None = None
        """The key with which the master signs the requests that it forwards to this agent."""

    def middleware(self) -> Middleware:
        """Return the middleware that authenticates and authorizes each request.

        The middleware answers 401 if the route's realm needs credentials and the request lacks valid credentials. It
        answers 403 if the caller may not use the route. Otherwise it stores the caller and the caller's `Permit` in the
        request.
        """

        @web.middleware
        async def authenticate(request: web.Request, handler: Handler) -> web.StreamResponse:
            if is_logout(request):
                return answer_logout(request, self._browser_challenge)
            if asks_for_login(request):
                return await self._show_login(request)

            route = request.match_info.route
            # No route matches, so the handler answers 404 or 405.
            if route.resource is None:
                return await handler(request)

            path = route.resource.canonical.removeprefix(self._prefix)
            realm = find_realm(path, self._program)
            if realm is not Realm.WRITE:
                # Only routes of the realm `readwrite` are audited as changes. The others are public, or only read, or
                # serve the cluster's own schedulers, executors and agents.
                amend_audit_entry(request, is_change=False)

            caller = None
            if realm and realm in self.required:
                caller = await self._identify_caller(request, path, realm)
                if caller is None:
                    return self._make_challenge(request, path, realm)
                request[_PRINCIPAL] = caller
            if realm and self.required:
                # A server that requires authentication for any realm limits the number and lifetime of unauthenticated
                # connections. At this point, the caller has either authenticated or uses a realm that needs no
                # authentication. So those limits no longer apply to this connection.
                lift_connection_limits(request)

            login = caller.login if caller else None
            permit = Permit(self._acls, caller.name if caller else None, login)
            request[_PERMIT] = permit

            # `may_use` knows a read-only route by its path, and every other route as "METHOD path".
            only_reads = route.method in (hdrs.METH_ANY, hdrs.METH_GET, hdrs.METH_HEAD)
            route_name = _remove_legacy_suffix(path) if only_reads else f"{route.method} {path}"
            if login and not may_use(login, route_name):
                raise permit.make_refusal(f"use {request.method} {path}")
            self._check_endpoint_acl(path, permit)
            return await handler(request)

        return authenticate

    async def _show_login(self, request: web.Request) -> web.Response:
        """Tell the web UI who is logged in, after asking for a password if reading needs one."""
        login = await self._logins.authenticate(request)
        if login is None and Realm.READ in self.required:
            return self._make_challenge(request, request.path, Realm.READ)
        return answer_with_login(login)

    async def _identify_caller(self, request: web.Request, path: str, realm: Realm) -> Principal | None:
        """Return the user or executor that sent a request, or None if the request has no valid credentials."""
        header = request.headers.get(hdrs.AUTHORIZATION, "")
        if realm is not Realm.EXECUTOR:
            login = self._read_delegated_login(request, header) or await self._logins.authenticate(request)
            if login:
                return Principal(login.name, login=login)

        if path not in _EXECUTOR_PATHS:
            return None
        scheme, _, token = header.strip().partition(" ")
        executor = None
        if self._tokens and scheme.lower() == self._tokens.scheme.lower():
            executor = self._tokens.principal(token.strip())
        if not executor:
            executor = self.by_connection(request)
        if executor:
            set_audit_user(request, executor.name)
        return executor

    def _read_delegated_login(self, request: web.Request, header: str) -> LoginEntry | None:
        """Return the user on whose behalf the master has forwarded this request to an agent.

        The master sends a signed "delegation" token instead of the user's password. Returns None unless the request has
        a valid token of that kind.
        """
        scheme, _, token = header.partition(" ")
        if scheme != delegation.SCHEME or self.delegation_key is None:
            return None
        if (delegated := delegation.read_delegation(self.delegation_key, token)) is None:
            return None

        amend_audit_entry(request, address=delegated.address)
        set_login(request, delegated.login)
        return delegated.login

    def _make_challenge(self, request: web.Request, path: str, realm: Realm) -> web.Response:
        """Return the 401 response, which lists the authentication schemes that the route accepts."""
        if realm is Realm.SCHEDULER:
            log.warning("Refusing a framework at %s: it has no valid credential", request.remote)
        schemes = [] if realm is Realm.EXECUTOR else ["Basic"]
        if self._tokens and path in _EXECUTOR_PATHS:
            schemes.append(self._tokens.scheme)
        challenge = ", ".join(f'{scheme} realm="mesos-{self._program}-{realm.value}"' for scheme in schemes)
        if "Basic" in schemes and is_browser(request):
            challenge = self._browser_challenge
        return text_response(401, "401 Unauthorized.", {hdrs.WWW_AUTHENTICATE: challenge})

    def _check_endpoint_acl(self, path: str, permit: Permit) -> None:
        """Raise Refusal (403) if the access control lists deny the caller this whole endpoint."""
        # `/metrics/prometheus` serves the same metrics as `/metrics/snapshot`, so the same rule applies.
        path = "/metrics/snapshot" if path == "/metrics/prometheus" else path
        # Endpoints also have former names, such as `/monitor/statistics.json`.
        path = path.removesuffix(".json")
        if path in _GET_ENDPOINTS_ACL_PATHS:
            permit.require("get_endpoints", [path])
        elif path == "/flags":
            permit.require("view_flags")


def permit_of(request: web.Request) -> Permit:
    """Return the permissions of the caller. If the middleware has stored none, everything is allowed."""
    return request.get(_PERMIT) or ANYTHING


def principal_of(request: web.Request) -> Principal | None:
    """Return the authenticated caller, or None without authentication."""
    return request.get(_PRINCIPAL)


def validate_basic_authentication(names: str | None, logins: Logins, realm: str) -> None:
    """Raise ValueError unless HTTP basic authentication can work for a realm.

    `names` is the value of a flag that lists authenticators, separated by commas. Only `basic` may be listed, and some
    credentials must be configured.
    """
    for name in (names or "basic").split(","):
        if name.strip() != "basic":
            raise ValueError(f"HTTP authenticator '{name}' not found: this runtime has no modules, only 'basic'")
    if not logins.is_configured:
        raise ValueError(f"No credentials provided for the default 'basic' HTTP authenticator for realm '{realm}'")
