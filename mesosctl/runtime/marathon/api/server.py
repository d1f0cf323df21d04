"""Assembles Marathon's REST API and web UI into one aiohttp application.

This module registers the routes of all handler classes, and puts the middlewares in order. The middlewares write the
audit log, format errors, authenticate the caller, forward requests to the leader, and check the caller's rights.
"""

from __future__ import annotations

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.http.browsers import BrowserCheck
from mesosctl.runtime.http.request_bodies import create_limited_application, enforce_limits
from mesosctl.runtime.http.routing import TolerantPaths, routing_table_route
from mesosctl.runtime.marathon.api import page
from mesosctl.runtime.marathon.api.apps import Apps
from mesosctl.runtime.marathon.api.authentication import make_authentication_middleware
from mesosctl.runtime.marathon.api.balancers import ConfirmationRoutes
from mesosctl.runtime.marathon.api.compatibility import warn_of_unknown_fields
from mesosctl.runtime.marathon.api.context import Context
from mesosctl.runtime.marathon.api.conventions import (
    CorsPolicy,
    add_release_header,
    forbid_caching,
    make_request_limits,
    require_json,
)
from mesosctl.runtime.marathon.api.deployments import DeploymentRoutes
from mesosctl.runtime.marathon.api.diagnoses import Diagnoses
from mesosctl.runtime.marathon.api.errors import ApiError, convert_errors_to_json
from mesosctl.runtime.marathon.api.events import Events
from mesosctl.runtime.marathon.api.groups import Groups
from mesosctl.runtime.marathon.api.history import HistoryRoutes
from mesosctl.runtime.marathon.api.ingress import IngressRoutes
from mesosctl.runtime.marathon.api.jobs import Jobs
from mesosctl.runtime.marathon.api.logging import Logging
from mesosctl.runtime.marathon.api.logs import Logs
from mesosctl.runtime.marathon.api.names import NameRoutes
from mesosctl.runtime.marathon.api.overview import OverviewRoutes
from mesosctl.runtime.marathon.api.pods import Pods
from mesosctl.runtime.marathon.api.proxy import Proxy
from mesosctl.runtime.marathon.api.queue import Queue
from mesosctl.runtime.marathon.api.redaction import redact_answers
from mesosctl.runtime.marathon.api.releases import ReleaseRoutes
from mesosctl.runtime.marathon.api.removals import RemovalRoutes
from mesosctl.runtime.marathon.api.residents import ResidentRoutes
from mesosctl.runtime.marathon.api.rights import authorize
from mesosctl.runtime.marathon.api.secrets import SecretRoutes
from mesosctl.runtime.marathon.api.set_aside import SetAsideRoutes
from mesosctl.runtime.marathon.api.subscriptions import Subscriptions
from mesosctl.runtime.marathon.api.system import System
from mesosctl.runtime.marathon.api.tasks import Tasks
from mesosctl.runtime.marathon.api.verdict import VerdictRoutes

_HANDLER_CLASSES = (
    Apps,
    Pods,
    Groups,
    Jobs,
    ReleaseRoutes,
    RemovalRoutes,
    VerdictRoutes,
    Tasks,
    ResidentRoutes,
    DeploymentRoutes,
    Queue,
    Diagnoses,
    HistoryRoutes,
    SecretRoutes,
    Logs,
    IngressRoutes,
    NameRoutes,
    ConfirmationRoutes,
    OverviewRoutes,
    System,
    SetAsideRoutes,
    Logging,
    Events,
    Subscriptions,
)


def create_application(context: Context, proxy: Proxy) -> web.Application:
    """Return the aiohttp application, with all routes, middlewares and response hooks."""
    flags, cors = context.flags, CorsPolicy(context.flags)
    cross_site_check = BrowserCheck((flags.hostname,), flags.browser_hosts, cors.allowed)

    # A request passes through the middlewares in order.
    before_authentication = [
        cors.middleware(),
        context.traffic.middleware(),
        context.audit.middleware(),
        convert_errors_to_json,
        cross_site_check.middleware(),
    ]
    after_authentication = [
        require_json,
        enforce_limits,
        proxy.middleware(),
        authorize,
        add_release_header,
        redact_answers,
    ]
    middlewares = [
        *before_authentication,
        _make_concurrency_limit(flags),
        make_authentication_middleware(flags),
        *after_authentication,
    ]

    app = create_limited_application(make_request_limits(flags.limits), middlewares)
    app.on_response_prepare.extend([forbid_caching, cors.add_cors_headers, warn_of_unknown_fields])

    for handler_class in _HANDLER_CLASSES:
        app.router.add_routes(handler_class(context).routes())
    app.router.add_routes([*page.routes(), routing_table_route()])
    # This fallback accepts paths with surplus slashes. It must be registered last.
    app.router.register_resource(TolerantPaths(app.router))
    return app


def _make_concurrency_limit(flags: MarathonFlags) -> Middleware:
    """Return a middleware that refuses requests beyond `--http_max_concurrent_requests` with status 503."""
    max_concurrent = flags.http_max_concurrent_requests
    running = 0

    @web.middleware
    async def limit(request: web.Request, handler: Handler) -> web.StreamResponse:
        nonlocal running
        if max_concurrent is not None and running >= max_concurrent:
            raise ApiError(503, "Too many concurrent requests! Allowed: " + str(max_concurrent))
        running += 1
        try:
            return await handler(request)
        finally:
            running -= 1

    return limit
