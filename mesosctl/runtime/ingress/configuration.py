"""HAProxy's configuration, for version 2.4 and later. Every value of a route has passed an allow-list."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence

from mesosctl.marathon_model.ingress import IngressRoute
from mesosctl.runtime.balancing.backends import ProxyBackend as ProxyBackend
from mesosctl.runtime.balancing.backends import backend_name as backend_name
from mesosctl.runtime.ingress.settings import IngressSettings

_HTTP_FRONTEND = "  log global\n  option httplog\n  option idle-close-on-response"
"""With the last option, a reload does not close a connection on which a client is about to send a request."""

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


def render(settings: IngressSettings, backends: Sequence[ProxyBackend]) -> str:
    sections = [_general(settings), _by_name(settings, backends, tls=False)]
    if settings.has_https:
        sections.append(_by_name(settings, backends, tls=True))
    if settings.acme:
        sections.append(iter([_CHALLENGES]))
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
  timeout tunnel 1h
backend _unknown_host
  http-request return status 404 content-type text/plain string "No app has this host name and path.\\n"
"""


def _binds(settings: IngressSettings, port: int, options: str = "") -> Iterator[str]:
    for address in settings.addresses:
        yield f"  bind {address}:{port}{' v6only' * (':' in address)}{options}"


def _by_name(settings: IngressSettings, backends: Sequence[ProxyBackend], *, tls: bool) -> Iterator[str]:
    yield f"frontend _{'https' if tls else 'http'}"
    if tls:
        certificates = f" ssl crt-list {settings.run_dir}/certificates alpn h2,http/1.1"
        yield from _binds(settings, settings.https_port, certificates)
    else:
        yield from _binds(settings, settings.http_port)
    yield _HTTP_FRONTEND
    yield "  http-request set-var(txn.host) req.hdr(host),field(1,:),lower"
    if settings.acme:  # before the apps' rules, and their redirects and passwords
        yield f"  use_backend _acme if {{ path_beg {CHALLENGE_PATH} }}"
    rules = [(backend, path) for backend in backends if backend.route.hosts for path in backend.route.paths or [""]]
    for backend, path in sorted(rules, key=lambda rule: (-rule[0].route.weight, -len(rule[1]))):
        prefix = f" {{ path_beg {'-i ' * backend.route.ignores_case}{path} }}" if path else ""
        for host in backend.route.hosts:
            yield f"  use_backend {backend.name} if {{ var(txn.host) -m str {host} }}{prefix}"
    yield "  default_backend _unknown_host"


def _backend(settings: IngressSettings, backend: ProxyBackend) -> Iterator[str]:
    route, name = backend.route, backend.name
    if route.port:
        yield f"frontend _port_{route.port}\n  mode {route.mode}\n  default_backend {name}"
        yield _HTTP_FRONTEND if route.mode == "http" else "  log global\n  option tcplog"
        yield from _binds(settings, route.port)
    if route.auth:
        _, user, hashed = route.auth.split(":")
        yield f"userlist {name}\n  user {user} password '{hashed}'"
    yield f"backend {name}\n  mode {route.mode}\n  balance {route.balance}"
    refuse = "http-request deny" if route.mode == "http" else "tcp-request content reject"
    if not backend.is_public:
        yield from (f"  acl internal src {network}" for network in settings.internal_networks)
        yield f"  {refuse}{' unless internal' * bool(settings.internal_networks)}"
    if route.networks:
        yield f"  {refuse} unless {{ src {' '.join(route.networks)} }}"
    if route.mode == "http":
        yield from _http(settings, route, name)
    for number, slot in enumerate(backend.slots):
        address = f"{slot[0]}:{slot[1]}" if slot else "127.0.0.1:1 disabled"
        yield f"  server s{number} {address}{' check inter 2s fall 3 rise 1' * route.checked}"


def _http(settings: IngressSettings, route: IngressRoute, name: str) -> Iterator[str]:
    yield "  option http-server-close"  # a pooled connection could outlive its slot's task
    yield "  retry-on conn-failure empty-response"
    yield "  http-request disable-l7-retry unless METH_GET"
    if route.redirects and route.hosts:
        target = f"https://%[var(txn.host)]{f':{settings.https_port}' * (settings.https_port != 443)}%[pathq]"
        yield f"  http-request redirect location {target} code 301 if {{ fe_name _http }}"
    if route.auth:
        yield f"  http-request auth realm '{route.auth.partition(':')[0]}' unless {{ http_auth({name}) }}"
    yield "  http-request del-header Proxy"
    yield "  http-request set-header X-Forwarded-For %[src]"
    yield "  http-request set-header X-Forwarded-Port %[dst_port]"
    yield "  http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]"
    if prefix := (route.strip_prefix or "").rstrip("/"):
        yield f"  http-request replace-path ^{prefix.replace('.', '[.]')}/?(.*) /\\1"
    if prefix := (route.location_prefix or "").rstrip("/"):
        own = "|".join(host.replace(".", "[.]") for host in route.hosts)
        yield f"  http-response replace-header Location '^(https?://(?:{own})(?::[0-9]+)?)?(/(?!/).*)' '\\1{prefix}\\2'"
    if route.hsts:
        yield "  http-response set-header Strict-Transport-Security max-age=15768000 if { ssl_fc }"
    if route.sticky:  # the cookie is a hash of the task's address, and so valid on every ingress host
        yield "  cookie mesosphere_server_id insert indirect nocache dynamic"
        yield f"  dynamic-cookie-key {hashlib.sha256(name.encode()).hexdigest()}"
