"""Creates and starts the aiohttp application of a Mesos master or agent.

`create_application` builds the application from a list of routes. It adds the limits on requests, and Apache Mesos'
plain-text error messages. `serve` opens the port, with or without TLS.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler

from mesosctl.runtime.http.answers import text_response
from mesosctl.runtime.http.connections import Connections
from mesosctl.runtime.http.port import ListeningPort, MayBePlain
from mesosctl.runtime.http.request_bodies import create_limited_application, enforce_limits
from mesosctl.runtime.http.request_limits import CALL_LIMITS
from mesosctl.runtime.http.routing import TolerantPaths, drop_repeated_headers
from mesosctl.runtime.libprocess.inbox import FirstLine, Receive
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.tls import Tls

_MAX_ERROR_CHARACTERS = 8192


def create_application(prefix: str, routes: Iterable[web.RouteDef]) -> web.Application:
    """Create an application that serves each of `routes` both at its path and under `prefix`, such as "/master".

    A handler may raise Refusal, which carries an HTTP status, or DecodeError, which means 400. The client gets the
    error's message as plain text.
    """
    app = create_limited_application(CALL_LIMITS, [_keep_last_headers, _convert_errors_to_text])
    for route in routes:
        # The limits are not among the middlewares, because they must follow those that the caller appends.
        handler = partial(enforce_limits, handler=route.handler)
        for path in (route.path, prefix + route.path):
            web.RouteDef(route.method, path, handler, route.kwargs).register(app.router)
    # As in Mesos, a path with surplus slashes or extra segments still finds its route.
    app.router.register_resource(TolerantPaths(app.router, allow_extra_segments=True))
    return app


async def serve(
    app: web.Application,
    ip: str,
    port: int,
    tls: Tls | None = None,
    receive: Receive | None = None,
    may_be_plain: MayBePlain | None = None,
    connections: Connections | None = None,
) -> web.AppRunner:
    """Start serving `app` at an address, and return the runner whose `cleanup()` stops it.

    With `tls` the port speaks HTTPS, except to clients for which `may_be_plain` returns True. `connections` limits the
    unauthenticated connections. Raises OSError if the port is not available.

    Frameworks that use the drivers of Apache's libmesos connect to the same port, but speak a protocol of their own.
    `receive` is called with their messages.
    """
    connections = connections or Connections()
    runner = await set_up_runner(app, connections)

    try:
        await create_site(runner, ip, port, tls, connections, receive, may_be_plain).start()
    except OSError:
        await runner.cleanup()
        raise
    return runner


async def set_up_runner(app: web.Application, connections: Connections) -> web.AppRunner:
    """Return a runner for `app` that has no port yet.

    A handler is cancelled when its client disconnects, so that streaming handlers notice the disconnection.
    """
    connections.install(app)
    runner = web.AppRunner(app, access_log=None, handle_signals=False, handler_cancellation=True, shutdown_timeout=1.0)
    await runner.setup()
    return runner


def create_site(
    runner: web.BaseRunner,
    ip: str,
    port: int,
    tls: Tls | None,
    connections: Connections,
    receive: Receive | None = None,
    may_be_plain: MayBePlain | None = None,
) -> web.BaseSite:
    """Create a listening port for `runner`, which the caller must start. `serve` explains the arguments."""
    # The caller must have called `runner.setup()`, which creates the server.
    assert runner.server is not None
    protocol = partial(FirstLine, runner.server, receive, connections) if receive else runner.server
    plain: MayBePlain | None = (lambda connection: True) if tls and tls.plain_too else may_be_plain
    return ListeningPort(runner, protocol, (ip, port), connections, tls.server if tls else None, plain)


@web.middleware
async def _keep_last_headers(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Of each repeated header, keep only the last, as Mesos does."""
    return await handler(drop_repeated_headers(request))


@web.middleware
async def _convert_errors_to_text(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Turn the errors of handlers and of the router into Mesos' plain-text responses."""
    try:
        return await handler(request)
    except Refusal as refusal:
        return text_response(refusal.status, _shorten_error(refusal.text))
    except DecodeError as error:
        return text_response(400, _shorten_error(str(error)))
    except web.HTTPNotFound:
        return text_response(404, "404 Not Found.")
    except web.HTTPMethodNotAllowed as error:
        return method_not_allowed(request, error.allowed_methods)


def _shorten_error(text: str) -> str:
    """Leave out the middle of a long message. Some of Mesos' messages quote the whole body."""
    half = _MAX_ERROR_CHARACTERS // 2
    return text if len(text) <= _MAX_ERROR_CHARACTERS else f"{text[:half]} ... {text[-half:]}"


@web.middleware
async def without_jsonp(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Refuse requests with `?jsonp=`, because the response is a script that a page of any site could run."""
    if "jsonp" in request.query:
        raise Refusal(403, "JSONP is disabled on this server (--no-jsonp). Omit jsonp to get JSON.")
    return await handler(request)


def method_not_allowed(request: web.Request, allowed: Iterable[str]) -> web.Response:
    """Return the 405 response with the text that Apache Mesos sends."""
    methods = sorted(allowed)
    expected = ", ".join(f"'{method}'" for method in methods)
    text = f"405 Method Not Allowed. Expecting one of {{ {expected} }}, but received '{request.method}'."
    return text_response(405, text, {hdrs.ALLOW: ", ".join(methods)})
