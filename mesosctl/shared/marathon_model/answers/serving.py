"""Whether the ingress serves an app's URLs: what its hosts report, and what Marathon concludes from that."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec import Meta

REPORT_SECONDS = 3.0
"""An ingress host reports at least this often."""


class UrlState(StrEnum):
    SERVED = "served"
    """By every ingress host, with the ready tasks of the present configuration."""
    PENDING = "pending"
    """A change is on its way, and will end in one of the other states."""
    NOT_SERVED = "not-served"
    UNKNOWN = "unknown"


class UrlReason(StrEnum):
    # not served
    BAD_LABEL = "bad-label"
    TAKEN = "taken"
    """Another app has the host name or the port."""
    PORT_NOT_ALLOWED = "port-not-allowed"
    PORT_IN_USE = "port-in-use"
    """By another program on an ingress host. That is the host's fault, not the app's."""
    REFUSED = "refused"
    """By HAProxy."""
    MISROUTED = "misrouted"
    """A request for the host name fails on an ingress host, or gets the wrong certificate."""
    NO_HTTPS = "no-https"
    """It redirects to HTTPS, but the ingress has no certificate."""
    NO_TASKS = "no-tasks"
    TASKS_UNREACHABLE = "tasks-unreachable"
    OTHER_GROUP = "other-group"
    """No ingress host has its `HAPROXY_GROUP`. It may be meant for another load balancer."""
    # unknown
    NO_INGRESS = "no-ingress"
    NO_REPORT = "no-report"
    """The ingress is older than 0.4, or has not reached this leader yet."""
    STALE_REPORT = "stale-report"
    # pending
    CATCHING_UP = "catching-up"
    """An ingress host has yet to apply the last change, which takes about a second."""
    OLD_TASKS = "old-tasks"
    """So far, only tasks of a previous configuration are ready."""


class AppUrl(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A host name of one of an app's ports, or its service port on one ingress host."""

    url: str
    """Empty if the port has no URL at all, as with a wrong label."""
    port_index: int
    state: str
    """A `UrlState`."""
    reason: str = ""
    """A `UrlReason`, unless it is served."""
    message: str = ""
    """The reason, for people."""
    hosts: tuple[str, ...] = ()
    """The ingress hosts that the reason concerns."""
    host_name: str = ""
    """Empty for a service port."""
    public: bool = True
    """False: only internal networks may reach it."""
    required: bool = True
    """Whether the app's labels ask for it, and the app is meant to run. Every port gets a service port unasked."""
    seconds: float = 0.0
    """How long it has not been served, as far as that is known."""


class RouteRevision(msgspec.Struct, frozen=True, array_like=True):
    """Identifies the state of a route. Marathon sends it with the route, and a host returns it once it is applied."""

    layout: str
    """A digest of all but the tasks."""
    tasks: str
    """In a report, empty until the host has tried to connect to each of them, and has tried each host name."""
    probed: bool = False
    """Whether hosts try that. They leave alone a port without a label, a health check or a `containerPort`."""


def route_key(app_id: str, port_index: int) -> str:
    return f"{app_id}:{port_index}"


_Text = Annotated[str, Meta(max_length=500)]
_HostName = Annotated[str, Meta(pattern=r"\A[\w.:-]{1,253}\Z")]


class RouteFault(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Why a host does not serve a route, or a part of it."""

    reason: _Text
    """A `UrlReason`."""
    message: _Text = ""
    port: int | None = None
    """Set if only the service port is concerned."""
    task: str = ""
    """Set if only this task is concerned."""
    host_name: _Text = ""
    """Set if only this host name is concerned."""

    def concerns(self, host_name: str | None) -> bool:
        """Whether a host name, or else the service port, is not served because of it."""
        if self.task:
            return False
        if self.host_name:
            return self.host_name == host_name
        return self.port is None or host_name is None


class IngressReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`POST /v2/ingress/reports`: what one ingress host serves."""

    host: _HostName
    address: _HostName
    """At which clients reach it."""
    hosts: Annotated[tuple[_HostName, ...], Meta(max_length=1000)] = ()
    """All ingress hosts of the cluster, so that a silent one is noticed."""
    http_port: int = 80
    https_port: int | None = None
    groups: tuple[_Text, ...] = ()
    """Those that everybody may reach."""
    service_ports: Annotated[tuple[tuple[int, int], ...], Meta(max_length=1000)] = ()
    """The first and the last of each range."""
    private_ports: bool = False
    """Whether a service port is public only if the port's own labels ask for that."""
    has_proxies: bool = False
    """Whether it trusts load balancers in front of it, which may end TLS."""
    revisions: dict[str, RouteRevision] = {}
    """By `route_key`, like `faults`."""
    faults: dict[str, tuple[RouteFault, ...]] = {}
    loopback_only: dict[str, tuple[_Text, ...]] = {}
    """The tasks on this host that it reaches at a loopback address, because they listen at no other. By `route_key`."""
    uncertified: frozenset[_Text] = frozenset()
    """Host names for which it has no certificate, and will not order one."""
    certified: tuple[_Text, ...] | None = None
    """The names of its certificates, with wildcards, for the verdict on a new name. None without HTTPS, before 0.5, and
    if it orders certificates."""
    failed_orders: dict[_Text, _Text] = {}
    """Why the last order from the ACME server has failed, by host name."""
    refusal: _Text = ""
    """Why HAProxy does not take a new configuration."""
