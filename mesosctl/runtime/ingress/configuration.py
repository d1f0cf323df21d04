"""HAProxy's configuration, for version 2.4 and later. Every value of a route has passed an allow-list.

The frontends find out who the client is and choose a backend. Every restriction is in the backend, so it holds on each
way to a task. They pass on what they know in variables:

    txn.internal  set if the client is in the internal networks
    txn.scheme    the one that the client has used
    txn.host      the requested host name; not set at service ports
    txn.probe     set for the requests of `proofs`
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.balancing.haproxy import connection_limit
from mesosctl.runtime.ingress.certificate_list import LIST_FILE
from mesosctl.runtime.ingress.plan import WebPorts
from mesosctl.runtime.ingress.proofs import PROBE_HEADER, ROUTE_HEADER, ProbeDepth
from mesosctl.runtime.ingress.settings import IngressPolicy, IngressSettings
from mesosctl.shared.marathon_model.answers.serving import route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute

_KEEP_IDLE = "  option idle-close-on-response"
"""With it, a reload does not close a connection on which a client is about to send a request."""
KEEP_IDLE_TRIAL = f"frontend trial\n  mode http\n  timeout client 1s\n  bind abns@trial\n{_KEEP_IDLE}\n"
"""Early releases of 2.4 refuse this."""

CHALLENGE_PATH, CHALLENGE_TOKEN = "/.well-known/acme-challenge/", "[A-Za-z0-9_-]{22,200}"
CHALLENGE_SOCKET = "acme.sock"
"""In HAProxy's chroot."""
_CHALLENGES = f"""\
backend _acme
  http-request deny deny_status 404 unless METH_GET {{ path_reg ^{CHALLENGE_PATH}{CHALLENGE_TOKEN}$ }}
  http-request deny deny_status 404 if {{ req.body_size gt 0 }} || {{ req.hdr_cnt(transfer-encoding) gt 0 }}
  http-request del-header ^(?!host$) -m reg
  option http-server-close
  server controller unix@/{CHALLENGE_SOCKET} maxconn 64"""
"""The controller runs as root, so it gets nothing of a request but its host name and its URL."""

_TUNNEL_SECONDS = 3600
_MOST_PROXIES = 3
"""In a row, such as a CDN and a load balancer."""
_FORWARDING_HEADERS = "^(x[-_]forwarded[-_].*|forwarded|x[-_]real[-_]ip)$"
"""CGI and its descendants read `_` like `-`."""
_PARENT_SEGMENT = r"(/|%2f|\x5c|%5c)([.]|%2e){2}(/|%2f|\x5c|%5c|;|$)"
"""`/../` in a path, also percent-encoded or with backslashes."""
_BY_NAME, _IS_INTERNAL = "{ var(txn.host) -m found }", "{ var(txn.internal) -m found }"
_IS_PROBE, _OVER_HTTPS = "{ var(txn.probe) -m found }", "{ var(txn.scheme) -m str https }"


class ProxyContext(NamedTuple):
    """What a configuration depends on besides its backends."""

    settings: IngressSettings
    ports: WebPorts
    probe_token: str
    can_keep_idle: bool


def render(context: ProxyContext, backends: Sequence[ProxyBackend]) -> str:
    settings = context.settings
    sections: list[Iterable[str]] = [
        _general(settings),
        _host_name_frontend(context, backends),
        _http_port_frontend(context, [backend for backend in backends if backend.route.mode == "http"]),
        _tcp_port_frontend(settings, [backend for backend in backends if backend.route.mode == "tcp"]),
    ]
    if settings.acme:
        sections.append([_CHALLENGES])
    sections += [_backend(settings, backend) for backend in backends]
    return "\n".join(line for section in sections for line in section) + "\n"


def _general(settings: IngressSettings) -> Iterator[str]:
    yield f"""\
# Written by the ingress of mesosctl from Marathon's apps. Changes are overwritten.
global
  user {settings.user}
  group {settings.user}
  chroot {settings.run_dir}/empty
  stats socket {settings.run_dir}/worker.sock mode 600 level admin expose-fd listeners
  log stdout format short daemon
{connection_limit()}
  noreuseport
  hard-stop-after 1h
  ssl-default-bind-options ssl-min-ver TLSv1.2
defaults
  mode http
  option dontlog-normal
  option dontlognull
  option redispatch 1
  retries 3
  timeout connect 3s
  timeout client {settings.timeout}s
  timeout server {settings.timeout}s
  timeout http-request 15s
  timeout http-keep-alive 5s
  timeout tunnel {_TUNNEL_SECONDS}s
backend _unknown_host
  http-request return status 404 content-type text/plain string "No app has this host name and path.\\n"
"""


# Frontends


def _host_name_frontend(context: ProxyContext, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    settings, ports = context.settings, context.ports
    yield "frontend _host_names"
    yield f"  bind {settings.run_dir}/closed.sock mode 600"  # HAProxy needs a listener even if both ports are taken
    if ports.http:
        yield from _binds(settings, ports.http)
    if ports.https:
        yield from _binds(settings, ports.https, f"ssl crt-list {settings.run_dir}/{LIST_FILE} alpn h2,http/1.1")
    yield from _http_frontend(context, backends)
    yield "  http-request set-var(txn.host) req.hdr(host),field(1,:),lower,rtrim(.)"
    yield "  http-request set-var(txn.path) path"
    yield "  http-request set-var(txn.folder) path,concat(/)"
    yield from _probes(context.probe_token)
    if settings.acme:  # before the apps' rules, and their redirects and passwords
        yield f"  use_backend _acme if {{ path_beg {CHALLENGE_PATH} }}"
    rules = [(backend, path) for backend in backends if backend.route.hosts for path in backend.route.paths or [""]]
    for backend, path in sorted(rules, key=lambda rule: (-rule[0].route.weight, -len(rule[1]))):
        on_path = f" {_path_condition(settings.policy, backend.route, path)}" if path else ""
        for host in backend.route.hosts:
            yield f"  use_backend {backend.name} if {{ var(txn.host) -m str {host} }}{on_path}"
    yield "  default_backend _unknown_host"


def _path_condition(policy: IngressPolicy, route: IngressRoute, prefix: str) -> str:
    match = "-m beg -i" if route.ignores_case else "-m beg"
    if policy.strict_paths and not prefix.endswith("/"):
        return f"{{ var(txn.folder) {match} {prefix}/ }}"
    return f"{{ var(txn.path) {match} {prefix} }}"


def _probes(token: str) -> Iterator[str]:
    """A probe passes every restriction. So it needs the token, can ask a task nothing, and never sees the answer."""
    for depth in ProbeDepth:
        is_probe = f"{{ req.hdr({PROBE_HEADER}) -m str {depth}-{token} }}"
        yield f"  http-request set-var(txn.probe) str({depth}) if {is_probe}"
    yield f"  http-request del-header {PROBE_HEADER}"
    yield f"  http-request set-log-level silent if {_IS_PROBE}"
    yield f"  http-request set-method OPTIONS if {_IS_PROBE}"
    yield f"  http-request set-pathq / if {_IS_PROBE}"
    yield f"  http-response return status 204 if {_IS_PROBE}"


def _http_port_frontend(context: ProxyContext, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    if binds := list(_service_ports(context.settings, backends)):
        yield "frontend _http_ports"
        yield from binds
        yield from _http_frontend(context, backends)
        yield "  use_backend %[so_name]"


def _tcp_port_frontend(settings: IngressSettings, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    if binds := list(_service_ports(settings, backends)):
        yield "frontend _tcp_ports\n  mode tcp\n  log global\n  option tcplog"
        yield from binds
        yield from _mark_internal(settings, "tcp-request content")
        yield "  use_backend %[so_name]"


def _service_ports(settings: IngressSettings, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    """Each listener is named after its backend."""
    for backend in backends:
        if backend.route.port:
            yield from _binds(settings, backend.route.port, f"name {backend.name}")


def _binds(settings: IngressSettings, port: int, options: str = "") -> Iterator[str]:
    for address in settings.addresses:
        family = " v6only" if ":" in address else ""
        yield f"  bind {address}:{port}{family} {options}".rstrip()


def _http_frontend(context: ProxyContext, backends: Sequence[ProxyBackend]) -> Iterator[str]:
    settings = context.settings
    yield "  log global\n  option httplog"
    if context.can_keep_idle:
        yield _KEEP_IDLE
    # In a stream of gRPC the client is silent too, and before 2.9 only a frontend has a timeout for that.
    streams = (backend.route.timeout or 0 for backend in backends if backend.route.protocol == "h2")
    yield f"  timeout client {max([settings.timeout, *streams])}s"
    yield from _client(settings.policy)
    yield from _mark_internal(settings, "http-request")
    yield from _forwarding_headers(settings.policy)


def _client(policy: IngressPolicy) -> Iterator[str]:
    """Sets `src` and `txn.scheme` to those of the client: the nearest sender that is not a trusted proxy."""
    if policy.trusted_proxies:
        yield "  tcp-request session set-var(sess.peer) src"
        yield "  http-request set-src var(sess.peer)"  # in 2.4, a changed source stays with the connection
        yield from (f"  acl proxied var(sess.peer) -m ip {network}" for network in policy.trusted_proxies)
        trusted_so_far = "proxied"
        for hop in range(1, _MOST_PROXIES + 1):
            sender = f"req.hdr_ip(x-forwarded-for,-{hop})"
            yield f"  http-request set-src {sender} if {trusted_so_far}"
            yield from (f"  acl trusted_{hop} {sender} {network}" for network in policy.trusted_proxies)
            trusted_so_far += f" trusted_{hop}"
    yield "  http-request set-var(txn.scheme) ssl_fc,iif(https,http)"
    if policy.trusted_proxies:
        yield "  acl has_scheme req.hdr(x-forwarded-proto,-1) -m str -i http https"
        yield "  http-request set-var(txn.scheme) req.hdr(x-forwarded-proto,-1),lower if proxied has_scheme"


def _forwarding_headers(policy: IngressPolicy) -> Iterator[str]:
    yield "  http-request del-header Proxy"
    if policy.strict_headers:
        unless_proxied = " unless proxied" if policy.trusted_proxies else ""
        yield f"  http-request del-header '{_FORWARDING_HEADERS}' -m reg{unless_proxied}"
    yield "  http-request set-header X-Forwarded-For %[src]"
    unless_told = " unless proxied has_scheme" if policy.trusted_proxies else ""
    yield f"  http-request set-header X-Forwarded-Port %[dst_port]{unless_told}"
    yield "  http-request set-header X-Forwarded-Proto %[var(txn.scheme)]"


def _mark_internal(settings: IngressSettings, rule: str) -> Iterator[str]:
    if settings.internal_networks:
        yield from (f"  acl internal src {network}" for network in settings.internal_networks)
        yield f"  {rule} set-var(txn.internal) bool(true) if internal"


# Backends


def _backend(settings: IngressSettings, backend: ProxyBackend) -> Iterator[str]:
    route, name = backend.route, backend.name
    if route.auth:
        _, user, hashed = route.auth.split(":")
        yield f"userlist {name}\n  user {user} password '{hashed}'"
    yield f"backend {name}\n  mode {route.mode}\n  balance {route.balance}"
    if route.hosts:
        answer = f"status 204 hdr {ROUTE_HEADER} {route_key(route.app, route.index)}"
        yield f"  http-request return {answer} if {{ var(txn.probe) -m str {ProbeDepth.ROUTE} }}"
        if route.protocol == "h2":  # a gRPC server resets any other stream, which would look like a dead task
            yield f"  http-request set-header content-type application/grpc if {_IS_PROBE}"
            yield f"  http-request set-header te trailers if {_IS_PROBE}"
        yield f"  http-request allow if {_IS_PROBE}"
    yield from _networks(settings, backend)
    yield from _timeouts(route)
    if route.mode == "http":
        yield "  option http-server-close"  # a pooled connection could outlive its slot's task
        yield from _repeats(route)
        yield from _requests(settings, route, name)
        yield from _answers(route)
        yield from _stickiness(settings.policy, route, name)
    if options := _server_options(route):
        yield f"  default-server {options}"
    for number, slot in enumerate(backend.slots):
        yield f"  server s{number} {slot[0]}:{slot[1]}" if slot else f"  server s{number} 127.0.0.1:1 disabled"


def _networks(settings: IngressSettings, backend: ProxyBackend) -> Iterator[str]:
    route = backend.route
    refuse = "http-request deny" if route.mode == "http" else "tcp-request content reject"
    if not settings.facts.has_public_port(route):
        or_by_name = f" || {_BY_NAME}" if backend.is_public and route.hosts else ""
        yield f"  {refuse} unless {_IS_INTERNAL}{or_by_name}"
    if route.networks:
        yield f"  {refuse} unless {{ src {' '.join(route.networks)} }}"


def _timeouts(route: IngressRoute) -> Iterator[str]:
    """A timeout that is meant for slow requests does not shorten that of WebSockets."""
    if route.timeout and route.mode == "http":
        yield f"  timeout server {route.timeout}s\n  timeout tunnel {max(route.timeout, _TUNNEL_SECONDS)}s"
    elif route.timeout:
        yield f"  timeout tunnel {route.timeout}s"


def _repeats(route: IngressRoute) -> Iterator[str]:
    """A request may be what crashes a task, so it is repeated at most once.

    HAProxy has one count for that and for failed connections. One more attempt is enough for those only if a task that
    refuses them is taken out at once, and that needs a check to bring it back.
    """
    if route.checked:
        yield "  retries 1\n  retry-on conn-failure empty-response\n  http-request disable-l7-retry unless METH_GET"


def _server_options(route: IngressRoute) -> str:
    options = []
    if route.protocol == "h2":
        options.append("proto h2")
    if route.checked:
        options.append("check inter 2s fall 3 rise 1")
    if route.checked and route.mode == "http":
        options.append("observe layer4 error-limit 2 on-error mark-down")
    return " ".join(options)


def _requests(settings: IngressSettings, route: IngressRoute, name: str) -> Iterator[str]:
    is_strict = settings.policy.strict_paths
    if route.redirects and route.hosts:
        port = "" if settings.https_port == 443 else f":{settings.https_port}"
        target = f"https://%[var(txn.host)]{port}%[pathq]"
        yield f"  http-request redirect location {target} code 301 if {_BY_NAME} !{_OVER_HTTPS}"
    if route.auth:
        yield f"  http-request auth realm '{route.auth.partition(':')[0]}' unless {{ http_auth({name}) }}"
    if route.paths and route.hosts and is_strict:
        yield f"  http-request deny deny_status 400 if {_BY_NAME} {{ path_reg -i '{_PARENT_SEGMENT}' }}"
    if prefix := (route.strip_prefix or "").rstrip("/").replace(".", "[.]"):
        flags = "(?i)" if is_strict and route.ignores_case else ""
        boundary = "(?:/|$)" if is_strict else "/?"
        yield f"  http-request replace-path '{flags}^{prefix}{boundary}(.*)' '/\\1'"


def _answers(route: IngressRoute) -> Iterator[str]:
    if prefix := (route.location_prefix or "").rstrip("/"):
        own = "|".join(host.replace(".", "[.]") for host in route.hosts)
        yield f"  http-response replace-header Location '^(https?://(?:{own})(?::[0-9]+)?)?(/(?!/).*)' '\\1{prefix}\\2'"
    if route.hsts:
        yield f"  http-response set-header Strict-Transport-Security max-age=15768000 if {_OVER_HTTPS}"


def _stickiness(policy: IngressPolicy, route: IngressRoute, name: str) -> Iterator[str]:
    """The cookie is a hash of the task's address, and so valid on every ingress host."""
    if route.sticky and policy.cookie_per_app:
        key = hashlib.sha256(repr(route.owner).encode()).hexdigest()  # the same for all apps of a deployment group
        yield f"  cookie mesos_task_{key[:8]} insert indirect nocache httponly dynamic\n  dynamic-cookie-key {key}"
    elif route.sticky:
        key = hashlib.sha256(name.encode()).hexdigest()
        yield f"  cookie mesosphere_server_id insert indirect nocache dynamic\n  dynamic-cookie-key {key}"
