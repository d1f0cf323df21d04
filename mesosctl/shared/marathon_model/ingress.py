"""Turns the `HAPROXY_` labels of an app into routes for the ingress, the cluster's HAProxy load balancer.

The labels are compatible with marathon-lb. For example, `HAPROXY_0_VHOST` sets the host name for the app's first port.
The module also finds wrong labels, and conflicts between the claims of two apps.

Two labels have "group" in their name, and neither means a Marathon group:

- `HAPROXY_GROUP` selects the load balancers that serve a port, and so decides who can reach the port.
- Apps with the same `HAPROXY_DEPLOYMENT_GROUP`, such as a blue and a green version, may share their claims.

The labels' values end up in HAProxy's configuration, and HAProxy runs as root. So the annotated types below, such as
`HostName`, allow only harmless characters. Marathon checks the labels against these types, and the ingress checks them
again when it decodes a route.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from typing import Annotated, Any, Literal, NamedTuple

import msgspec
from msgspec import Meta

from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.pod import Pod

_NAME = r"[a-z0-9](?:[a-z0-9_-]{0,61}[a-z0-9])?"
HostName = Annotated[str, Meta(pattern=rf"\A{_NAME}(?:\.{_NAME})*\Z", max_length=253)]
UrlPath = Annotated[str, Meta(pattern=r"\A/[A-Za-z0-9/._~-]{0,200}\Z")]
Cidr = Annotated[str, Meta(pattern=r"\A[0-9a-f:.]{2,45}/[0-9]{1,3}\Z")]
Word = Annotated[str, Meta(pattern=r"\A[A-Za-z0-9][A-Za-z0-9._-]{0,62}\Z")]
PortNumber = Annotated[int, Meta(ge=1, le=65535)]
BasicAuth = Annotated[
    # The pattern does not allow `rounds=` in the hash, because one app could use it to keep HAProxy busy.
    str,
    Meta(pattern=r"\A\w[\w .-]{0,62}(?a::\w[\w.@-]{0,62}:\$[156]\$[./0-9A-Za-z]{1,16}\$[./0-9A-Za-z]{22,86})\Z"),
]

INTERNAL = "internal"
"""The `HAPROXY_GROUP` of apps that only internal networks may reach. Apps without that label are in this group."""
USUAL_GROUPS = frozenset({"external", INTERNAL})


class IngressFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of an ingress that determine an app's URLs, and who can reach them.

    If the real settings are unknown, the defaults of these fields are used, and `is_reported` is false.
    """

    public_groups: frozenset[str] = frozenset({"external"})
    has_https: bool = False
    http_port: int = 80
    https_port: int = 443
    service_ports: tuple[tuple[int, int], ...] = ((1, 65535),)
    """The allowed ranges of service ports, each as its first and last port."""
    private_ports: bool = False
    """Whether service ports are closed to the public by default. A port's own labels can still make it public."""
    has_proxies: bool = False
    """Whether the ingress is behind other load balancers that it trusts. Those load balancers may terminate TLS."""
    certified: tuple[str, ...] | None = None
    """The host names that the ingress has certificates for. The names may have wildcards.

    This is None if the names are unknown, or if certificates are obtained on demand.
    """
    is_reported: bool = False
    """Whether the ingress itself has reported these settings.

    If not, they are only defaults, and the ingress may serve more groups than `groups` lists.
    """

    @property
    def groups(self) -> frozenset[str]:
        """The values of `HAPROXY_GROUP` that this ingress serves."""
        return self.public_groups | {INTERNAL}

    @property
    def lacks_https(self) -> bool:
        """Whether it is known that no client can use HTTPS."""
        return self.is_reported and not (self.has_https or self.has_proxies)

    def serves(self, route: IngressRoute) -> bool:
        """Return whether the route belongs to one of the groups that this ingress serves."""
        return not self.groups.isdisjoint(route.groups or [INTERNAL])

    def is_public(self, route: IngressRoute) -> bool:
        """Return whether everybody may reach a route's host names. Otherwise only internal networks may."""
        return not self.public_groups.isdisjoint(route.groups)

    def has_public_port(self, route: IngressRoute) -> bool:
        """Return whether everybody may reach a route's service port."""
        return self.is_public(route) and (route.publishes_port or not self.private_ports)

    def allows_service_port(self, port: int) -> bool:
        """Return whether a port is in the allowed ranges of service ports."""
        return any(first <= port <= last for first, last in self.service_ports)

    def urls(self, route: IngressRoute) -> Iterator[str]:
        """Yield a URL for each combination of a route's host names and paths."""
        scheme, port, usual_port = ("https", self.https_port, 443) if self.has_https else ("http", self.http_port, 80)
        for host in route.hosts:
            authority = host if port == usual_port else f"{host}:{port}"
            for path in route.paths or ["/"]:
                yield f"{scheme}://{authority}{path}"


class Upstream(msgspec.Struct, frozen=True):
    """A task that can take requests."""

    task: str
    host: str
    port: PortNumber
    state: Literal["ready", "unknown", "unreachable"] = "ready"
    """Whether the task is known to be able to serve.

    `unknown` means that a new Marathon leader has no results of the task's health checks yet. `unreachable` means that
    the task was serving until the master or Marathon lost contact with it. HAProxy uses an unreachable task only if the
    route has no other task.
    """


class IngressRoute(msgspec.Struct, frozen=True, omit_defaults=True):
    """How the ingress serves one port of an app. `_LABELS` shows which label sets which field.

    Clients reach a route by its host names at the web ports (HTTP and HTTPS), or at its own service port.
    """

    app: Annotated[str, Meta(pattern=r"\A/[a-z0-9/.-]+\Z")]
    index: Annotated[int, Meta(ge=0)]
    """The position of the port among the app's ports."""
    port: PortNumber | None = None
    """The service port, on which the ingress listens for this route."""
    groups: tuple[Word, ...] = ()
    unlabelled: bool = False
    """Whether the app has no `HAPROXY_` label at all. By default, only the cluster itself may then reach the port."""
    mode: Literal["tcp", "http"] = "tcp"
    hosts: Annotated[tuple[HostName, ...], Meta(max_length=50)] = ()
    paths: Annotated[tuple[UrlPath, ...], Meta(max_length=20)] = ()
    ignores_case: bool = False
    weight: Annotated[int, Meta(ge=-10000, le=10000)] = 0
    redirects: bool = False
    hsts: bool = False
    balance: Literal["roundrobin", "leastconn", "source", "first", "random"] = "roundrobin"
    sticky: bool = False
    auth: BasicAuth | None = None
    allows_plain_auth: bool = False
    """Whether the labels turn off the redirect to HTTPS that a password implies."""
    networks: Annotated[tuple[Cidr, ...], Meta(max_length=50)] = ()
    strip_prefix: UrlPath | None = None
    location_prefix: UrlPath | None = None
    deployment_group: Word | None = None
    timeout: Annotated[int, Meta(ge=1, le=86400)] | None = None
    """The number of seconds that HAProxy waits for a task that sends nothing."""
    protocol: Literal["http1", "h2"] = "http1"
    """The protocol between HAProxy and the tasks. `h2` is HTTP/2 without TLS, which gRPC needs."""
    publishes_port: bool = False
    """Whether the labels explicitly ask for the service port to be public. See `IngressFacts.private_ports`."""
    checked: bool = False
    """Whether Marathon's health checks connect to this port. If so, HAProxy may safely check the port too."""
    instances: int = 0
    upstreams: tuple[Upstream, ...] = ()

    @property
    def owner(self) -> tuple[str, str | None, int]:
        """A key for the holder of this route's claims. Routes with equal keys may share their claims.

        Normally the key is (app id, None, port index). For an app in a deployment group, it is (id of the app's
        Marathon group, deployment group, port index). So `/shop/web-blue` and `/shop/web-green` count as one owner if
        they have the same deployment group.
        """
        owner_id = self.app.rpartition("/")[0] if self.deployment_group else self.app
        return (owner_id, self.deployment_group, self.index)

    @property
    def claims(self) -> set[IngressClaim]:
        """What this route needs for itself: its service port, and every combination of its host names and paths."""
        paths = [path.lower() for path in self.paths] or ["/"]
        claims = {IngressClaim(f"host name {host}", path) for host in self.hosts for path in paths}
        if self.port:
            claims.add(IngressClaim(f"port {self.port}"))
        return claims


class IngressClaim(NamedTuple):
    """Something that only one app can have, such as a host name with a path, or a service port."""

    name: str
    path: str = "/"

    def __str__(self) -> str:
        return self.name if self.path == "/" else self.name + self.path


class LabelFault(Enum):
    """The kinds of problem that a label can have."""

    # With these faults, the label is ignored.
    NO_SUCH_PORT = auto()
    UNSUPPORTED = auto()
    NO_EFFECT = auto()
    # With these faults, the whole port is not served.
    BAD_VALUE = auto()
    MAY_RESTRICT = auto()
    """The label is not supported, and may be meant to restrict access."""
    UDP = auto()


class LabelProblem(NamedTuple):
    """A problem with one label of an app."""

    fault: LabelFault
    label: str
    reason: str
    """The rest of a sentence that begins with the label's name, such as "must be a port"."""
    port_index: int | None = None

    @property
    def blocks_port(self) -> bool:
        """Whether this problem keeps the port from being served."""
        return self.fault in (LabelFault.BAD_VALUE, LabelFault.MAY_RESTRICT, LabelFault.UDP)

    @property
    def sentence(self) -> str:
        return "UDP is not supported" if self.fault is LabelFault.UDP else f"{sanitize_label(self.label)} {self.reason}"

    def __str__(self) -> str:
        return f"port {self.port_index} is not served: {self.sentence}" if self.blocks_port else self.sentence


class Exposure(NamedTuple):
    """How an app is exposed: the routes that its labels ask for, and the problems with those labels."""

    routes: tuple[IngressRoute, ...] = ()
    refused: tuple[IngressRoute, ...] = ()
    """The routes that are not served, because a label has a problem that blocks the port. They still hold their
    claims.
    """
    label_problems: tuple[LabelProblem, ...] = ()

    @property
    def problems(self) -> tuple[str, ...]:
        return tuple(map(str, self.label_problems))


def _parse_boolean(text: str) -> bool:
    if text.lower() not in ("true", "t", "yes", "y", "false", "f", "no", "n"):
        raise ValueError
    return text[0] in "tTyY"


def _parse_words(text: str) -> list[str]:
    """Return the distinct words of a list that is separated by commas or spaces. Raise ValueError if there are none."""
    if not (words := text.replace(",", " ").split()):
        raise ValueError
    return list(dict.fromkeys(words))


def _parse_networks(text: str) -> list[str]:
    return [str(ipaddress.ip_network(word, strict=False)) for word in _parse_words(text)]


def _parse_protocol(text: str) -> str:
    return {"grpc": "h2", "h2c": "h2", "http2": "h2", "http": "http1"}.get(text.lower(), text.lower())


def _parse_basic_auth(text: str) -> str:
    """Return `REALM:USER:HASH` unchanged, or raise ValueError if the hash has the wrong length for its method.

    No password would match a hash that has lost some characters.
    """
    # The hash is in the format of crypt(3): `$METHOD$SALT$DIGEST`. The methods are MD5, SHA-256 and SHA-512.
    _, method, _, digest = text.split("$")
    digest_lengths = {"1": 22, "5": 43, "6": 86}
    if len(digest) != digest_lengths.get(method):
        raise ValueError
    return text


def _parse_host_names(text: str) -> list[str]:
    return list(dict.fromkeys(name.removesuffix(".") for name in _parse_words(text.lower())))


_BOOLEAN = "true or false"
_PATH = "a path of letters, digits and /._~-"
_LABELS: dict[str, tuple[str, Callable[[str], Any], str]] = {
    "GROUP": ("groups", lambda text: _parse_words(text) if text else [], "names with commas"),
    "VHOST": ("hosts", _parse_host_names, "up to 50 host names with commas, without wildcards"),
    "PORT": ("port", int, "a port"),
    "PATH": (
        "paths",
        lambda text: _parse_words(text.removeprefix("-i ")),
        "up to 20 paths of letters, digits and /._~-",
    ),
    "MODE": ("mode", str.lower, "tcp or http"),
    "BACKEND_WEIGHT": ("weight", int, "a number from -10000 to 10000"),
    "REDIRECT_TO_HTTPS": ("redirects", _parse_boolean, _BOOLEAN),
    "USE_HSTS": ("hsts", _parse_boolean, _BOOLEAN),
    "BALANCE": ("balance", str, "roundrobin, leastconn, source, first or random"),
    "STICKY": ("sticky", _parse_boolean, _BOOLEAN),
    "AUTH": ("auth", _parse_basic_auth, "REALM:USER:HASH, with a hash from `openssl passwd -6`"),
    "BACKEND_NETWORK_ALLOWED_ACL": ("networks", _parse_networks, "up to 50 addresses and networks"),
    "HTTP_BACKEND_PROXYPASS_PATH": ("strip_prefix", str, _PATH),
    "HTTP_BACKEND_REVPROXY_PATH": ("location_prefix", str, _PATH),
    "DEPLOYMENT_GROUP": ("deployment_group", str, "a name"),
    "TIMEOUT": ("timeout", int, "a number of seconds from 1 to 86400"),
    "BACKEND_PROTOCOL": ("protocol", _parse_protocol, "http1, h2 or grpc, all without TLS"),
}
"""The supported labels, by their suffix after `HAPROXY_0_`.

Each entry has the field of `IngressRoute` that the label sets, the parser of its value, and a description of valid
values for error messages.
"""
PORT_LABELS = (*_LABELS, "ENABLED")
"""The supported labels of a port, without `HAPROXY_0_`."""
APP_LABELS = ("GROUP", "DEPLOYMENT_GROUP")
"""The labels that can also be set for the whole app, as in `HAPROXY_GROUP`."""
_IGNORED = "is not supported, and has no effect"
_SCRIPT_LABEL = re.compile(r"HAPROXY_(DEPLOYMENT_\w+|APP_ID)")
"""Matches labels that are meant for deployment scripts. They are not reported as unsupported."""
_RESTRICTS_ACCESS = re.compile(r"BIND_|SSL_CERT|AUTH|USERLIST|ALLOWED|\b(deny|reject|tarpit|block|silent-drop)\b", re.I)
"""Matches the name or value of an unsupported label that may be meant to restrict access.

Ignoring such a label could expose the app, so the port is not served at all.
"""
_PORT_LABEL = re.compile(r"HAPROXY_([0-9]{1,4})_(.*)", re.DOTALL)


def has_labels(app: App) -> bool:
    return any(name.startswith("HAPROXY_") for name in app.labels)


def labelled_ports(app: App) -> set[int]:
    """Return the ports that the ingress listens on for an app. The set is empty if the app has no `HAPROXY_` labels.

    These ports may differ from the app's service ports, because the label `HAPROXY_n_PORT` overrides a service port.
    """
    return {route.port for route in _list_claiming_routes(app) if route.port} if has_labels(app) else set()


def compute_exposure(app: App) -> Exposure:
    """Read an app's labels, and return a route for each enabled TCP port, together with the problems of the labels.

    The routes do not list the app's tasks (`upstreams`) yet. If a port has a serious problem, its route is put into
    `Exposure.refused`.
    """
    if app.requirePorts and not has_labels(app):
        # With `requirePorts`, the app's ports are fixed host ports. Several apps may use the same host port on
        # different agents, whereas a service port must be unique. So such an app gets no routes unless it has labels.
        return Exposure()

    labels_by_port, problems = _group_labels_by_port(app)
    routes: list[IngressRoute] = []
    refused: list[IngressRoute] = []
    service_ports = app.service_ports
    check_protocols = _collect_check_protocols(app)

    for index, (port, labels) in enumerate(zip(app.ports, labels_by_port, strict=True)):
        port_problems: list[LabelProblem] = []
        enabled_label = labels.pop("ENABLED", None)
        try:
            if enabled_label and not _parse_boolean(app.labels[enabled_label].strip()):
                continue
        except ValueError:
            port_problems.append(LabelProblem(LabelFault.BAD_VALUE, enabled_label or "", f"must be {_BOOLEAN}", index))

        if "tcp" in port.protocol:
            fields = _parse_route_fields(app, index, labels, port_problems)
            fields["publishes_port"] = _publishes_port(app, index, labels)
            route = _build_route(app, index, service_ports[index], check_protocols.get(index, set()), fields)
            port_problems += _find_ineffective_labels(route, labels)
            if any(problem.blocks_port for problem in port_problems):
                refused.append(route)
            else:
                routes.append(route)
        elif labels:
            # The ingress cannot serve UDP. Report that only once for the port. It does not matter which label is named.
            last_label = [*labels.values()][-1]
            port_problems.append(LabelProblem(LabelFault.UDP, last_label, "is for a port with UDP only", index))

        problems += sorted(port_problems, key=lambda problem: problem.blocks_port)
    return Exposure(tuple(routes), tuple(refused), tuple(problems))


def pod_problems(pod: Pod) -> list[str]:
    """Return a warning if a pod has `HAPROXY_` labels.

    Such labels have no meaning, because marathon-lb defines no labels for pods.
    """
    labels = [pod.labels, *(container.labels for container in pod.containers), *(port.labels for port in pod.endpoints)]
    if any(name.startswith("HAPROXY_") for names in labels for name in names):
        return ["its HAPROXY_ labels are ignored: the ingress serves apps, not pods"]
    return []


def sanitize_label(name: str) -> str:
    """Return a label's name in a form that is safe to print: shortened, and with `?` for unusual characters."""
    return re.sub(r"[^\w.-]", "?", name[:80])


def _group_labels_by_port(app: App) -> tuple[list[dict[str, str]], list[LabelProblem]]:
    """Return the labels of each port of an app, and the problems of the labels that belong to no port.

    A port's labels are a mapping from suffix to full name, such as `{"VHOST": "HAPROXY_0_VHOST"}`. A label for the
    whole app, such as `HAPROXY_GROUP`, applies to each port that does not override it.
    """
    app_wide_labels = {suffix: f"HAPROXY_{suffix}" for suffix in APP_LABELS if f"HAPROXY_{suffix}" in app.labels}
    by_port = [dict(app_wide_labels) for _ in app.ports]
    problems: list[LabelProblem] = []

    for name in sorted(name for name in app.labels if name.startswith("HAPROXY_")):
        if match := _PORT_LABEL.fullmatch(name):
            port_index, suffix = int(match[1]), match[2]
            if port_index < len(by_port):
                by_port[port_index][suffix] = name
            else:
                reason = f"has no effect: the app has no port with the index {match[1]}"
                problems.append(LabelProblem(LabelFault.NO_SUCH_PORT, name, reason))
        elif name in app_wide_labels.values() and not by_port:
            problems.append(LabelProblem(LabelFault.NO_EFFECT, name, "has no effect: the app has no port"))
        elif name not in app_wide_labels.values() and not _SCRIPT_LABEL.fullmatch(name):
            problems.append(LabelProblem(LabelFault.UNSUPPORTED, name, _IGNORED))
    return by_port, problems


def _collect_check_protocols(app: App) -> dict[int, set[str]]:
    """Return the protocols of the app's health checks, by the index of the port that they check."""
    protocols: dict[int, set[str]] = {}
    for check in app.healthChecks:
        if check.port is None:
            protocols.setdefault(check.portIndex or 0, set()).add(check.protocol)
    return protocols


def _parse_route_fields(app: App, index: int, labels: dict[str, str], problems: list[LabelProblem]) -> dict[str, Any]:
    """Parse the labels of one port, and return the fields of `IngressRoute` that they set.

    `labels` maps each label's suffix to its full name. Wrong and unsupported labels are appended to `problems`.
    """
    fields: dict[str, Any] = {}
    for suffix, name in labels.items():
        value = app.labels[name].strip()
        if suffix in _LABELS:
            field, parse, expected = _LABELS[suffix]
            try:
                # Put the value into a dummy route, so that msgspec checks the value against the field's annotated type.
                trial_route = msgspec.convert({"app": "/a", "index": 0, field: parse(value)}, IngressRoute)
                fields[field] = getattr(trial_route, field)
            except (ValueError, msgspec.ValidationError):
                problems.append(LabelProblem(LabelFault.BAD_VALUE, name, f"must be {expected}", index))
        elif (suffix, value) in (("BIND_ADDR", "*"), ("BIND_ADDR", "0.0.0.0")):
            continue  # This asks for all addresses, so it restricts nothing.
        elif _RESTRICTS_ACCESS.search(f"{suffix} {value}"):
            reason = "is not supported, and may restrict access; remove it"
            problems.append(LabelProblem(LabelFault.MAY_RESTRICT, name, reason, index))
        else:
            problems.append(LabelProblem(LabelFault.UNSUPPORTED, name, _IGNORED, index))

    if _needs_http(fields) and fields.get("mode") == "tcp":
        reason = "must be http for host names, paths, passwords and HTTP/2"
        problems.append(LabelProblem(LabelFault.BAD_VALUE, labels["MODE"], reason, index))
    fields["allows_plain_auth"] = "auth" in fields and fields.get("redirects") is False
    # As in HAProxy's own syntax, `-i` before the paths makes them case-insensitive.
    if "PATH" in labels:
        fields["ignores_case"] = app.labels[labels["PATH"]].strip().startswith("-i ")
    return fields


def _needs_http(fields: dict[str, Any]) -> bool:
    """Return whether these fields of a route work only in HAProxy's HTTP mode."""
    return not fields.keys().isdisjoint({"hosts", "auth", "strip_prefix", "location_prefix", "protocol"})


def _publishes_port(app: App, index: int, labels: dict[str, str]) -> bool:
    """Return whether the labels of a port explicitly ask for its service port to be public.

    The first of these rules that applies decides:

    - With a `PORT` label, the answer is yes.
    - With a `VHOST` label, the answer is no, because the port is meant to be reached only by its host name.
    - With the port's own `GROUP` label, the answer is yes.
    - With the app-wide `HAPROXY_GROUP`, the answer is yes only if the app has a single port.
    - Otherwise the answer is no.
    """
    if "PORT" in labels:
        return True
    if "VHOST" in labels or "GROUP" not in labels:
        return False
    return labels["GROUP"] == f"HAPROXY_{index}_GROUP" or len(app.ports) == 1


def _find_ineffective_labels(route: IngressRoute, labels: dict[str, str]) -> Iterator[LabelProblem]:
    """Yield a problem for each valid label that has no effect, given the other labels of its port."""
    needing_host_name = {
        "PATH": route.paths,
        "BACKEND_WEIGHT": route.weight,
        "REDIRECT_TO_HTTPS": route.redirects,
        "USE_HSTS": route.hsts,
    }
    for suffix, is_set in needing_host_name.items():
        if is_set and suffix in labels and "VHOST" not in labels:
            reason = f"has no effect without HAPROXY_{route.index}_VHOST"
            yield LabelProblem(LabelFault.NO_EFFECT, labels[suffix], reason, route.index)

    if route.sticky and route.mode == "tcp":
        reason = f"has no effect in the mode tcp; set HAPROXY_{route.index}_MODE to http, or _BALANCE to source"
        yield LabelProblem(LabelFault.NO_EFFECT, labels["STICKY"], reason, route.index)

    if (
        route.strip_prefix
        and route.paths
        and not any(_prefixes_overlap(route.strip_prefix, path) for path in route.paths)
    ):
        reason = f"has no effect: no path of HAPROXY_{route.index}_PATH begins with it"
        yield LabelProblem(LabelFault.NO_EFFECT, labels["HTTP_BACKEND_PROXYPASS_PATH"], reason, route.index)


def _prefixes_overlap(prefix: str, other: str) -> bool:
    """Return whether some URL path can begin with both prefixes, ignoring case."""
    return prefix.lower().startswith(other.lower()) or other.lower().startswith(prefix.lower().rstrip("/"))


def _build_route(
    app: App, index: int, service_port: int, check_protocols: set[str], fields: dict[str, Any]
) -> IngressRoute:
    """Return the route of one port. `fields` has what the port's labels set, and the other fields get defaults."""
    defaults: dict[str, Any] = {
        "port": service_port or None,
        "unlabelled": not has_labels(app),
        "mode": "http" if _needs_http(fields) or check_protocols & {"HTTP", "MESOS_HTTP"} else "tcp",
        "weight": 1 if "paths" in fields else 0,
        "checked": bool(check_protocols - {"COMMAND"}),
    }
    return IngressRoute(app.id, index, instances=app.instances, **defaults | fields)


def _list_claiming_routes(app: App) -> tuple[IngressRoute, ...]:
    """Return all routes of an app that hold claims. The refused routes hold claims too."""
    exposed = compute_exposure(app)
    return exposed.routes + exposed.refused


def find_new_outages(changed: Iterable[tuple[App | None, App]]) -> Iterator[tuple[str, str]]:
    """Yield (app id, reason) for each wrong label that would stop a port from being served after a change.

    `changed` has the old and the new definition of each app. A port is reported only if it was served before, and its
    `HAPROXY_GROUP` is `external` or `internal`. A port in any other group may be meant for a different load balancer,
    which may support more labels than the ingress does.
    """
    for old, new in changed:
        if not old or old.labels == new.labels:
            continue
        new_exposure = compute_exposure(new)
        if not new_exposure.refused:
            continue

        served_before = {route.index for route in compute_exposure(old).routes}
        refused_now = {
            route.index for route in new_exposure.refused if USUAL_GROUPS.intersection(route.groups or [INTERNAL])
        }
        for problem in new_exposure.label_problems:
            if problem.blocks_port and problem.port_index in served_before and problem.port_index in refused_now:
                yield new.id, problem.sentence


def find_new_conflicts(
    changed: Iterable[tuple[App | None, App]], apps: Iterable[App], is_own: Callable[[str], bool]
) -> Iterator[tuple[str, str]]:
    """Yield (app id, reason) for each claim that a change adds although another app holds the claim.

    `changed` has the old and the new definition of each changed app, and `apps` has all apps after the change.

    Two apps may normally use the same host name with different paths, or be in the same deployment group. This is
    allowed only if the user who makes the change may change both apps. `is_own(id)` says whether the user may change an
    app.
    """
    new_claims = [new_claim for old, new in changed for new_claim in _find_new_claims(old, new)]
    if not new_claims:
        return

    # For each claim: the owners that make the claim (see `IngressRoute.owner`), each with the id of one of its apps.
    holders: dict[IngressClaim, dict[object, str]] = {}
    # The claims of the apps that the user may not change, by `claim.name`, so that the path is ignored. Each value is
    # the first claim with that name, and the id of the claiming app.
    foreign_by_name: dict[str, tuple[IngressClaim, str]] = {}
    for route in (route for app in apps for route in _list_claiming_routes(app)):
        for claim in _claims_including_group(route):
            holders.setdefault(claim, {}).setdefault(route.owner, route.app)
            if not is_own(route.app):
                foreign_by_name.setdefault(claim.name, (claim, route.app))

    for claim, route in sorted(new_claims, key=lambda new_claim: new_claim[0]):
        rivals = (app for owner, app in holders.get(claim, {}).items() if owner != route.owner and app != route.app)
        if rival := next(rivals, None):
            yield route.app, f"{claim} belongs to {rival}"
        elif claim.name in foreign_by_name:
            held, holder = foreign_by_name[claim.name]
            if holder != route.app:
                yield route.app, f"{held} belongs to {holder}"


def _find_new_claims(old: App | None, new: App) -> Iterator[tuple[IngressClaim, IngressRoute]]:
    """Yield each claim of the new definition, with its route. Skip the claims that the same owner held before."""
    old_routes = _list_claiming_routes(old) if old else ()
    held = {(claim, route.owner) for route in old_routes for claim in _claims_including_group(route)}
    for route in _list_claiming_routes(new):
        yield from ((claim, route) for claim in _claims_including_group(route) if (claim, route.owner) not in held)


def _claims_including_group(route: IngressRoute) -> set[IngressClaim]:
    """Return a route's claims. If the route is in a deployment group, add a claim to that group."""
    parent, group, index = route.owner
    if not group:
        return route.claims
    # A deployment group has no URL path. The field `path` is used to store the port's index instead.
    return route.claims | {IngressClaim(f"deployment group {parent}/{group}", f":{index}")}
