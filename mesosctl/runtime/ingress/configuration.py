"""Renders the ingress's configuration file for HAProxy 2.4 and later.

Each route becomes one HAProxy backend. A route's settings were already checked to contain only harmless characters, so
they are inserted into the configuration without escaping.

The frontends only identify the client and choose a backend. All access restrictions are in the backend, so that they
apply whichever frontend a request comes through. The frontends pass on what they know in these variables:

    txn.internal  set if the client is in one of the internal networks
    txn.member    set if the client may reach the apps without labels
    txn.scheme    the scheme that the client used, http or https
    txn.plain     set if it is certain that the client has not used TLS, not even to a proxy in front
    txn.host      the requested host name; not set at service ports
    txn.probe     set if the request is a probe, which the controller sends to test the proxy
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.balancing.haproxy import render_connection_limit
from mesosctl.runtime.ingress.certificate_list import LIST_FILE
from mesosctl.runtime.ingress.exporter import SLOW_SECONDS, render_exporter
from mesosctl.runtime.ingress.health import HEALTH_PATH, render_health_backend
from mesosctl.runtime.ingress.plan import WebPorts
from mesosctl.runtime.ingress.proofs import PROBE_HEADER, PROBE_STATUS, ROUTE_HEADER, ProbeDepth
from mesosctl.runtime.ingress.settings import IngressPolicy, IngressSettings
from mesosctl.shared.marathon_model.answers.serving import route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute

_KEEP_IDLE = "  option idle-close-on-response"
"""With this option, a reload does not close an idle connection on which a client is about to send a request."""
KEEP_IDLE_TEST_CONFIGURATION = f"frontend trial\n  mode http\n  timeout client 1s\n  bind abns@trial\n{_KEEP_IDLE}\n"
"""A configuration that tests whether HAProxy knows `idle-close-on-response`. Early releases of 2.4 lack the option."""

CHALLENGE_PATH, CHALLENGE_TOKEN = "/.well-known/acme-challenge/", "[A-Za-z0-9_-]{22,200}"
CHALLENGE_SOCKET = "acme.sock"
"""The socket at which the controller answers ACME challenges, relative to HAProxy's chroot."""
# The backend for ACME challenges, which the controller answers. The controller runs as root, so HAProxy shields it: the
# first two rules admit only a GET of a challenge's path without a body, and the third deletes every header except Host.
_ACME_BACKEND = f"""\
backend _acme
  http-request deny deny_status 404 unless METH_GET {{ path_reg ^{CHALLENGE_PATH}{CHALLENGE_TOKEN}$ }}
  http-request deny deny_status 404 if {{ req.body_size gt 0 }} || {{ req.hdr_cnt(transfer-encoding) gt 0 }}
  http-request del-header ^(?!host$) -m reg
  option http-server-close
  server controller unix@/{CHALLENGE_SOCKET} maxconn 64"""

# The formats of `option httplog` and `option tcplog`, followed by the task's address, because `%s` is only its slot.
_HTTP_LOG = "%ci:%cp [%tr] %ft %b/%s %TR/%Tw/%Tc/%Tr/%Ta %ST %B %CC %CS %tsc %ac/%fc/%bc/%sc/%rc %sq/%bq %{+Q}r"
_TCP_LOG = "%ci:%cp [%t] %ft %b/%s %Tw/%Tc/%Tt %B %ts %ac/%fc/%bc/%sc/%rc %sq/%bq"
_LOGGED_TASK = "instance=%si:%sp"

_TUNNEL_SECONDS = 3600
_MAX_PROXY_HOPS = 3
"""How many trusted proxies in a row are recognized, such as a CDN followed by a load balancer."""
_FORWARDING_HEADERS = "^(x[-_]forwarded[-_].*|forwarded|x[-_]real[-_]ip)$"
"""Matches the headers that proxies set.

It also matches their spellings with underscores, because CGI and similar interfaces treat underscores like dashes.
"""
_PARENT_SEGMENT = r"(/|%2f|\x5c|%5c)([.]|%2e){2}(/|%2f|\x5c|%5c|;|$)"
"""Matches `/../` in a path, also when it is percent-encoded or written with backslashes."""
# HAProxy conditions on the variables that the module's docstring lists.
_CAME_BY_HOST_NAME = "{ var(txn.host) -m found }"
_IS_INTERNAL = "{ var(txn.internal) -m found }"
_IS_MEMBER = "{ var(txn.member) -m found }"
_IS_PROBE = "{ var(txn.probe) -m found }"
_IS_PLAIN = "{ var(txn.plain) -m found }"
_OVER_HTTPS = "{ var(txn.scheme) -m str https }"


class ProxyContext(NamedTuple):
    """What a configuration depends on besides its backends."""

    settings: IngressSettings
    ports: WebPorts
    probe_token: str
    """The secret by which HAProxy recognizes a probe."""
    can_keep_idle: bool
    """Whether this HAProxy knows the option `idle-close-on-response`."""
    has_exporter: bool = True


def render(context: ProxyContext, backends: Sequence[ProxyBackend]) -> str:
    """Return the whole text of the configuration file."""
    settings = context.settings
    sections: list[Iterable[str]] = [
        _render_global_sections(settings),
        _render_host_name_frontend(context, backends),
        _render_http_port_frontend(context, [backend for backend in backends if backend.route.mode == "http"]),
        _render_tcp_port_frontend(settings, [backend for backend in backends if backend.route.mode == "tcp"]),
    ]
    if context.has_exporter:
        sections.append([render_exporter(settings.run_dir)])
    if settings.acme:
        sections.append([_ACME_BACKEND])
    sections += [_render_backend(settings, backend) for backend in backends]
    return "\n".join(line for section in sections for line in section) + "\n"


def _render_global_sections(settings: IngressSettings) -> Iterator[str]:
    yield f"""\
# Written by the ingress of mesosctl from Marathon's apps. Changes are overwritten.
global
  user {settings.user}
  group {settings.user}
  chroot {settings.run_dir}/empty
  stats socket {settings.run_dir}/worker.sock mode 600 level admin expose-fd listeners
  log stdout format short daemon notice
{render_connection_limit()}
  noreuseport
  hard-stop-after 1h
  ssl-default-bind-options ssl-min-ver TLSv1.2
defaults
  mode http
  option log-separate-errors
  option dontlognull
  option redispatch 1
  retries 3
  timeout connect 3s
  timeout client {settings.timeout}s
  timeout server {settings.timeout}s
  timeout http-request 15s
  timeout http-keep-alive 5s
  timeout tunnel {_TUNNEL_SECONDS}s
{render_health_backend(settings.run_dir)}
backend _slow
  stick-table type string len 1024 size 100k store conn_cnt
backend _unknown_host
  http-request return status 404 content-type text/plain string "No app has this host name and path.\\n"
"""


# Frontends


def _render_host_name_frontend(context: ProxyContext, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    """Yield the frontend on the HTTP and HTTPS ports, which chooses a backend by host name and path.

    The first matching rule wins. So routes with a higher weight come first, and at equal weight longer paths come
    first.
    """
    settings, ports = context.settings, context.ports
    yield "frontend _host_names"
    # HAProxy needs at least one listener in a frontend. This unused Unix socket is that listener when other programs
    # occupy both the HTTP and the HTTPS port.
    yield f"  bind {settings.run_dir}/closed.sock mode 600"
    if ports.http:
        yield from _render_binds(settings, ports.http)
    if ports.https:
        yield from _render_binds(settings, ports.https, f"ssl crt-list {settings.run_dir}/{LIST_FILE} alpn h2,http/1.1")

    yield from _render_common_http_rules(context, backends)
    # `txn.host` is the Host header in lower case, without the port and without a final dot.
    yield "  http-request set-var(txn.host) req.hdr(host),field(1,:),lower,rtrim(.)"
    yield "  http-request set-var(txn.path) path"
    # `txn.folder` is the path with a slash appended, so that the prefix /api/ also matches the path /api.
    yield "  http-request set-var(txn.folder) path,concat(/)"
    yield from _render_probe_rules(context.probe_token)

    # ACME challenges come first, so that no app's redirect or password gets in their way.
    if settings.acme:
        yield f"  use_backend _acme if {{ path_beg {CHALLENGE_PATH} }}"

    rules: list[tuple[ProxyBackend, str]] = []
    for backend in backends:
        if backend.route.hosts:
            rules += [(backend, path) for path in backend.route.paths or [""]]

    def precedence(rule: tuple[ProxyBackend, str]) -> tuple[int, int]:
        backend, path = rule
        return -backend.route.weight, -len(path)

    for backend, path in sorted(rules, key=precedence):
        on_path = f" {_render_path_condition(settings.policy, backend.route, path)}" if path else ""
        for host in backend.route.hosts:
            yield f"  use_backend {backend.name} if {{ var(txn.host) -m str {host} }}{on_path}"
    # This rule is the last, so that it hides no path of an app.
    yield f"  use_backend _health if {{ path {HEALTH_PATH} }}"
    yield "  default_backend _unknown_host"


def _render_path_condition(policy: IngressPolicy, route: IngressRoute, prefix: str) -> str:
    """Return the ACL that matches a path prefix.

    With `strict_paths`, the prefix must end at a slash: `/api` matches `/api` and `/api/x`, but not `/apix`.
    """
    match = "-m beg -i" if route.ignores_case else "-m beg"
    if policy.strict_paths and not prefix.endswith("/"):
        return f"{{ var(txn.folder) {match} {prefix}/ }}"
    return f"{{ var(txn.path) {match} {prefix} }}"


def _render_probe_rules(token: str) -> Iterator[str]:
    """Yield the rules that recognize a probe by its secret token, and make the probe harmless.

    A probe bypasses all access restrictions, so it must not be able to change or read anything. The request is
    rewritten to `OPTIONS /`, and the task's response is replaced by an empty one.
    """
    # The probe's header has the form DEPTH-TOKEN. The depth says whether the probe only tests HAProxy's routing, or
    # goes on to a task.
    for depth in ProbeDepth:
        is_probe = f"{{ req.hdr({PROBE_HEADER}) -m str {depth}-{token} }}"
        yield f"  http-request set-var(txn.probe) str({depth}) if {is_probe}"
    yield f"  http-request del-header {PROBE_HEADER}"
    yield f"  http-request set-log-level silent if {_IS_PROBE}"
    yield f"  http-request set-method OPTIONS if {_IS_PROBE}"
    yield f"  http-request set-pathq / if {_IS_PROBE}"
    yield f"  http-response return status 204 if {_IS_PROBE}"
    yield f"  http-after-response set-status {PROBE_STATUS} if {_IS_PROBE} {{ status 204 }}"


def _render_http_port_frontend(context: ProxyContext, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    """Yield the frontend for the service ports of routes in HTTP mode, if there are any."""
    if binds := list(_render_service_port_binds(context.settings, backends)):
        yield "frontend _http_ports"
        yield from binds
        yield from _render_common_http_rules(context, backends)
        yield "  use_backend %[so_name]"


def _render_tcp_port_frontend(settings: IngressSettings, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    """Yield the frontend for the service ports of routes in TCP mode, if there are any."""
    if binds := list(_render_service_port_binds(settings, backends)):
        yield f"frontend _tcp_ports\n  mode tcp\n  log global\n  log-format '{_TCP_LOG} {_LOGGED_TASK}'"
        yield from binds
        yield from _render_network_marks(settings, "tcp-request content")
        yield "  use_backend %[so_name]"


def _render_service_port_binds(settings: IngressSettings, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    """Yield the `bind` lines of the service ports.

    Each listening socket gets the name of its route's backend. HAProxy's `so_name` returns the socket's name, so the
    single rule `use_backend %[so_name]` sends every connection to the right backend.
    """
    for backend in backends:
        if backend.route.port:
            yield from _render_binds(settings, backend.route.port, f"name {backend.name}")


def _render_binds(settings: IngressSettings, port: int, options: str = "") -> Iterator[str]:
    for address in settings.addresses:
        family = " v6only" if ":" in address else ""
        yield f"  bind {address}:{port}{family} {options}".rstrip()


def _render_common_http_rules(context: ProxyContext, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    """Yield the logging, timeout and header rules that both HTTP frontends have."""
    settings = context.settings
    yield from _render_http_logging(settings)
    if context.can_keep_idle:
        yield _KEEP_IDLE

    # In a gRPC stream, the client needs the same long timeout as the server. Before HAProxy 2.9, the client's timeout
    # can only be set for a whole frontend. So use the longest timeout of all gRPC (h2) routes.
    stream_timeouts = (backend.route.timeout or 0 for backend in backends if backend.route.protocol == "h2")
    yield f"  timeout client {max([settings.timeout, *stream_timeouts])}s"

    yield from _render_client_rules(settings.policy)
    yield from _render_network_marks(settings, "http-request")
    yield from _render_forwarding_headers(settings.policy)


def _render_http_logging(settings: IngressSettings) -> Iterator[str]:
    """Yield the rules that log failed and slow requests, and count the slow ones for `exporter`.

    Other requests keep the level `info`, which is not logged. A route that has raised its timeout expects slow
    responses, as in long polling.
    """
    yield f"  log global\n  log-format '{_HTTP_LOG} {_LOGGED_TASK}'"
    yield "  http-request set-var(txn.began) date(0,ms)"
    yield f"  acl slow date(0,ms),sub(txn.began) ge {SLOW_SECONDS * 1000}"
    yield f"  acl patient be_server_timeout gt {settings.timeout * 1000}"
    for action in ("set-log-level warning", "track-sc1 be_name table _slow"):
        yield f"  http-response {action} if slow !patient !{_IS_PROBE}"


def _render_client_rules(policy: IngressPolicy) -> Iterator[str]:
    """Yield the rules that set `src`, `txn.scheme` and `txn.plain` for the real client.

    The client is the nearest sender that is not a trusted proxy. For a request from a trusted proxy, the client's
    address and scheme come from the X-Forwarded-For and X-Forwarded-Proto headers.
    """
    if policy.trusted_proxies:
        yield "  tcp-request session set-var(sess.peer) src"
        # In HAProxy 2.4 a changed source stays with the connection, so reset it for each request.
        yield "  http-request set-src var(sess.peer)"
        yield from (f"  acl proxied var(sess.peer) -m ip {network}" for network in policy.trusted_proxies)
        # Each proxy appends its sender's address to X-Forwarded-For. Walk back through that header from its end. An
        # address is believed only if the connection's peer and all later addresses are trusted proxies.
        trusted_so_far = "proxied"
        for hop in range(1, _MAX_PROXY_HOPS + 1):
            sender = f"req.hdr_ip(x-forwarded-for,-{hop})"
            yield f"  http-request set-src {sender} if {trusted_so_far}"
            yield from (f"  acl trusted_{hop} {sender} {network}" for network in policy.trusted_proxies)
            trusted_so_far += f" trusted_{hop}"

    # The scheme is https if the connection uses TLS (`ssl_fc`). A trusted proxy can override the scheme.
    yield "  http-request set-var(txn.scheme) ssl_fc,iif(https,http)"
    if policy.trusted_proxies:
        yield "  acl has_scheme req.hdr(x-forwarded-proto,-1) -m str -i http https"
        yield "  http-request set-var(txn.scheme) req.hdr(x-forwarded-proto,-1),lower if proxied has_scheme"

    # A redirect would loop behind a proxy that has ended TLS. So here, every sender's claim of HTTPS is believed, which
    # can harm only that sender. A trusted proxy that names no scheme may have ended TLS too.
    yield "  acl claims_tls req.hdr(x-forwarded-proto) -m str -i https"
    is_silent_proxy = " || proxied !has_scheme" if policy.trusted_proxies else ""
    yield f"  http-request set-var(txn.plain) bool(true) unless {{ ssl_fc }} || claims_tls{is_silent_proxy}"


def _render_forwarding_headers(policy: IngressPolicy) -> Iterator[str]:
    """Yield the rules that remove forged forwarding headers, and set the X-Forwarded-… headers for the task."""
    yield "  http-request del-header Proxy"
    if policy.strict_headers:
        unless_proxied = " unless proxied" if policy.trusted_proxies else ""
        yield f"  http-request del-header '{_FORWARDING_HEADERS}' -m reg{unless_proxied}"
    yield "  http-request set-header X-Forwarded-For %[src]"
    unless_set_by_proxy = " unless proxied has_scheme" if policy.trusted_proxies else ""
    yield f"  http-request set-header X-Forwarded-Port %[dst_port]{unless_set_by_proxy}"
    yield "  http-request set-header X-Forwarded-Proto %[var(txn.scheme)]"


def _render_network_marks(settings: IngressSettings, rule: str) -> Iterator[str]:
    """Yield the rules that set `txn.internal` and `txn.member`, according to the client's address.

    `rule` is the directive that begins the rule: `http-request` in HTTP mode, or `tcp-request content` in TCP mode.
    """
    internal, members = settings.internal_networks, settings.policy.unlabelled_networks
    for mark, networks in {"internal": internal, "member": internal if members is None else members}.items():
        if networks:
            yield from (f"  acl {mark} src {network}" for network in networks)
            yield f"  {rule} set-var(txn.{mark}) bool(true) if {mark}"


# Backends


def _render_backend(settings: IngressSettings, backend: ProxyBackend) -> Iterator[str]:
    """Yield the backend section of one route: its probe rules, access restrictions, options and servers.

    A backend has a fixed number of server lines, called "slots". A free slot is written as a disabled server. The
    controller can later put a task's address into that slot through HAProxy's runtime API, without a reload.
    """
    route, name = backend.route, backend.name
    if route.auth:
        _realm, user, hashed = route.auth.split(":")
        yield f"userlist {name}\n  user {user} password '{hashed}'"

    yield f"backend {name}\n  mode {route.mode}\n  balance {route.balance}"
    if route.hosts:
        # HAProxy itself answers a probe that only tests the routing, and reports which route it has chosen.
        answer = f"status 204 hdr {ROUTE_HEADER} {route_key(route.app, route.index)}"
        yield f"  http-request return {answer} if {{ var(txn.probe) -m str {ProbeDepth.ROUTE} }}"
        # A gRPC server resets any stream that is not gRPC, so an ordinary probe would make the task look dead. Give the
        # probe the headers of gRPC.
        if route.protocol == "h2":
            yield f"  http-request set-header content-type application/grpc if {_IS_PROBE}"
            yield f"  http-request set-header te trailers if {_IS_PROBE}"
        yield f"  http-request allow if {_IS_PROBE}"

    yield from _render_network_rules(settings, backend)
    yield from _render_timeouts(route)
    if route.mode == "http":
        # Do not reuse connections to tasks. After a slot has been given to a new task, a pooled connection would still
        # lead to the old task.
        yield "  option http-server-close"
        yield from _render_retries(route)
        yield from _render_request_rules(settings, route, name)
        yield from _render_response_rules(route)
        yield from _render_sticky_cookie(settings.policy, route, name)

    if options := _render_server_options(route):
        yield f"  default-server {options}"
    for number, slot in enumerate(backend.slots):
        if slot:
            host, port = slot
            yield f"  server s{number} {host}:{port}"
        else:
            yield f"  server s{number} 127.0.0.1:1 disabled"


def _render_network_rules(settings: IngressSettings, backend: ProxyBackend) -> Iterator[str]:
    """Yield the rules that refuse clients from networks that may not reach a route.

    - If the app has no labels, only the clients in the policy's `unlabelled_networks` are admitted.
    - If the route's service port is public, everybody is admitted.
    - Otherwise clients in the internal networks are admitted. If the route's host names are public
      (`backend.is_public`), outside clients are admitted too, but only when they come by host name.

    If the route has its own list of networks, the client must also be in one of them.
    """
    route = backend.route
    refuse = "http-request deny" if route.mode == "http" else "tcp-request content reject"
    if route.unlabelled:
        yield f"  {refuse} unless {_IS_MEMBER}"
    elif not settings.facts.has_public_port(route):
        or_by_name = f" || {_CAME_BY_HOST_NAME}" if backend.is_public and route.hosts else ""
        yield f"  {refuse} unless {_IS_INTERNAL}{or_by_name}"
    if route.networks:
        yield f"  {refuse} unless {{ src {' '.join(route.networks)} }}"


def _render_timeouts(route: IngressRoute) -> Iterator[str]:
    """Yield a route's own timeouts.

    In HTTP mode, the route's timeout is meant for slow requests, so it never shortens the timeout of WebSockets
    (tunnels).
    """
    if route.timeout and route.mode == "http":
        yield f"  timeout server {route.timeout}s\n  timeout tunnel {max(route.timeout, _TUNNEL_SECONDS)}s"
    elif route.timeout:
        yield f"  timeout tunnel {route.timeout}s"


def _render_retries(route: IngressRoute) -> Iterator[str]:
    """Yield the rules that retry once after a failed connection, or after a GET that got no response.

    A request that got no response may have crashed the task, so it is repeated at most once. HAProxy has a single retry
    count, so a failed connection also gets just one retry.

    One retry is enough only if a task that refuses connections is taken out of service at once.
    `_render_server_options` arranges that. Only HAProxy's TCP health check can put the task back into service. So these
    rules are used only if HAProxy is allowed to check the route's port (`route.checked`).
    """
    if route.checked:
        yield "  retries 1\n  retry-on conn-failure empty-response\n  http-request disable-l7-retry unless METH_GET"


def _render_server_options(route: IngressRoute) -> str:
    """Return the options for all servers of a route: the protocol and the health check.

    In HTTP mode, HAProxy also watches real traffic (`observe`), and marks a task as down after two failed connections.
    """
    options = []
    if route.protocol == "h2":
        options.append("proto h2")
    if route.checked:
        options.append("check inter 2s fall 3 rise 1")
    if route.checked and route.mode == "http":
        options.append("observe layer4 error-limit 2 on-error mark-down")
    return " ".join(options)


def _render_request_rules(settings: IngressSettings, route: IngressRoute, name: str) -> Iterator[str]:
    """Yield a route's rules for requests: redirect to HTTPS, password, refusal of `..`, and removal of a prefix."""
    is_strict = settings.policy.strict_paths
    port = "" if settings.https_port == 443 else f":{settings.https_port}"
    redirect = f"http-request redirect location https://%[var(txn.host)]{port}%[pathq]"
    if route.hosts and route.redirects:
        yield f"  {redirect} code 301 if {_CAME_BY_HOST_NAME} !{_OVER_HTTPS}"
    elif route.hosts and route.auth and not route.allows_plain_auth and settings.has_https:
        # The app has not asked for this redirect, and 301 would turn its clients' POST into a GET.
        yield f"  {redirect} code 308 if {_CAME_BY_HOST_NAME} {_IS_PLAIN}"

    if route.auth:
        yield f"  http-request auth realm '{route.auth.partition(':')[0]}' unless {{ http_auth({name}) }}"
    if route.paths and route.hosts and is_strict:
        yield f"  http-request deny deny_status 400 if {_CAME_BY_HOST_NAME} {{ path_reg -i '{_PARENT_SEGMENT}' }}"

    # Remove `strip_prefix` from the start of the path: with the prefix /api, the path /api/users becomes /users. With
    # `strict_paths`, the prefix must be followed by a slash or the path's end. Dots are escaped for the regular
    # expression.
    if prefix := (route.strip_prefix or "").rstrip("/").replace(".", "[.]"):
        flags = "(?i)" if is_strict and route.ignores_case else ""
        boundary = "(?:/|$)" if is_strict else "/?"
        yield f"  http-request replace-path '{flags}^{prefix}{boundary}(.*)' '/\\1'"


def _render_response_rules(route: IngressRoute) -> Iterator[str]:
    """Yield a route's rules for responses: HSTS, and a prefix for the path in the Location header of redirects."""
    if prefix := (route.location_prefix or "").rstrip("/"):
        # With the prefix /api, a redirect to /login becomes one to /api/login. The Location must be a bare path, or a
        # URL with one of the route's own host names. In the regular expression, group 1 is the optional scheme, host
        # and port, and group 2 is the path.
        own = "|".join(host.replace(".", "[.]") for host in route.hosts)
        yield f"  http-response replace-header Location '^(https?://(?:{own})(?::[0-9]+)?)?(/(?!/).*)' '\\1{prefix}\\2'"
    if route.hsts:
        yield f"  http-response set-header Strict-Transport-Security max-age=15768000 if {_OVER_HTTPS}"


def _render_sticky_cookie(policy: IngressPolicy, route: IngressRoute, name: str) -> Iterator[str]:
    """Yield the cookie settings for sticky sessions, if the route wants them.

    The cookie's value is a hash of the task's address, so it is valid on every ingress host.
    """
    if route.sticky and policy.cookie_per_app:
        # In a blue-green deployment, two apps serve the same host name. They have the same `route.owner`, and so share
        # the cookie.
        key = hashlib.sha256(repr(route.owner).encode()).hexdigest()
        yield f"  cookie mesos_task_{key[:8]} insert indirect nocache httponly dynamic\n  dynamic-cookie-key {key}"
    elif route.sticky:
        key = hashlib.sha256(name.encode()).hexdigest()
        yield f"  cookie mesosphere_server_id insert indirect nocache dynamic\n  dynamic-cookie-key {key}"
