"""The structs that report whether the ingress, the cluster's HAProxy load balancer, serves an app's URLs.

For each port of an app, Marathon sends the ingress hosts a "route": the port's host names, its service port and the
tasks to forward to. Every ingress host regularly posts an `IngressReport`, which says which routes it has applied and
which routes fail. From these reports Marathon derives an `AppUrl` for each URL, and sends the result to API clients.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec import Meta

REPORT_SECONDS = 3.0
"""An ingress host reports at least this often."""


class UrlState(StrEnum):
    SERVED = "served"
    """Every ingress host serves the URL, with the ready tasks of the latest definition that has this URL."""
    PENDING = "pending"
    """A change is being applied. Afterwards the URL will be in one of the other states."""
    NOT_SERVED = "not-served"
    UNKNOWN = "unknown"


class UrlReason(StrEnum):
    """Why a URL is not in the state `served`. The members are grouped by the state that they explain."""

    # not served
    BAD_LABEL = "bad-label"
    TAKEN = "taken"
    """Another app has the host name or the port."""
    PORT_NOT_ALLOWED = "port-not-allowed"
    PORT_IN_USE = "port-in-use"
    """Another program on an ingress host uses the port. That is the host's fault, not the app's."""
    REFUSED = "refused"
    """HAProxy has refused the configuration."""
    MISROUTED = "misrouted"
    """A request for the host name fails on an ingress host, or gets the wrong certificate."""
    NO_HTTPS = "no-https"
    """The route redirects to HTTPS, but the ingress has no certificate."""
    NO_TASKS = "no-tasks"
    TASKS_UNREACHABLE = "tasks-unreachable"
    OTHER_GROUP = "other-group"
    """No ingress host serves the app's `HAPROXY_GROUP`. The group may be meant for another load balancer."""
    # unknown
    NO_INGRESS = "no-ingress"
    NO_REPORT = "no-report"
    """The ingress host has not yet reported to the current leader of Marathon."""
    STALE_REPORT = "stale-report"
    # pending
    CATCHING_UP = "catching-up"
    """An ingress host has yet to apply the last change, which takes about a second."""
    OLD_TASKS = "old-tasks"
    """So far, only tasks of a previous configuration are ready."""


class AppUrl(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One URL of an app, and whether it is served.

    An app's port has a URL for each of its host names. It also has a URL on each ingress host for its service port.
    """

    url: str
    """Empty if the port has no URL at all, as with a wrong label."""
    port_index: int
    state: str
    """A `UrlState`."""
    reason: str = ""
    """A `UrlReason`, or "" if the URL is served."""
    message: str = ""
    """The reason, as text for users."""
    hosts: tuple[str, ...] = ()
    """The ingress hosts that the reason concerns."""
    host_name: str = ""
    """Empty for a service port."""
    public: bool = True
    """If false, only internal networks may reach the URL."""
    required: bool = True
    """Whether the app's labels ask for this URL, and the app is meant to run.

    An app can have URLs that no label asks for, because every port automatically gets a service port.
    """
    seconds: float = 0.0
    """How long the URL has not been served, as far as Marathon knows."""


class RouteRevision(msgspec.Struct, frozen=True, array_like=True):
    """Identifies one version of a route.

    Marathon sends the revision with the route. An ingress host reports the revision back once the host has applied that
    version.
    """

    layout: str
    """A digest of everything in the route except its tasks."""
    tasks: str
    """A digest of the route's tasks.

    An ingress host may "probe" a new version of a route: it makes a test connection to each task, and a test request
    for each host name. Until the probe is done, the host reports an empty digest.
    """
    probed: bool = False
    """Whether the ingress hosts probe this route.

    They probe a route only if its port has a label, a health check or a `containerPort`.
    """


def describe_failing_requests(failures: int, requests: int, seconds: int) -> str:
    """Return a message if at least half of an app's requests in a period have failed, and more than one. Else ""."""
    if failures < max(2, requests / 2):
        return ""
    duration = f"{seconds} seconds" if seconds < 120 else f"{round(seconds / 60)} minutes"
    return f"{failures} of {requests} requests got a server error (5xx) in the last {duration}"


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
        """Return whether this fault keeps the URL with `host_name` from being served.

        Pass None to ask about the URL of the service port.
        """
        if self.task:
            return False
        if self.host_name:
            return self.host_name == host_name
        # A fault without a port concerns all URLs of the route. A fault with a port concerns only the service port's
        # URL.
        return self.port is None or host_name is None


class IngressReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The body of `POST /v2/ingress/reports`, in which one ingress host tells Marathon what it serves."""

    host: _HostName
    address: _HostName
    """The address at which clients reach the host."""
    hosts: Annotated[tuple[_HostName, ...], Meta(max_length=1000)] = ()
    """All ingress hosts of the cluster, so that Marathon notices if a host does not report."""
    http_port: int = 80
    https_port: int | None = None
    groups: tuple[_Text, ...] = ()
    """The values of `HAPROXY_GROUP` that make a route public."""
    service_ports: Annotated[tuple[tuple[int, int], ...], Meta(max_length=1000)] = ()
    """The ranges of allowed service ports, each as its first and last port."""
    private_ports: bool = False
    """Whether service ports are private by default. A port's own labels can then make it public."""
    has_proxies: bool = False
    """Whether the host trusts load balancers in front of it, which may terminate TLS."""
    revisions: dict[str, RouteRevision] = {}
    """The version of each route that the host has applied. Like `faults`, it is keyed by `route_key`."""
    faults: dict[str, tuple[RouteFault, ...]] = {}
    loopback_only: dict[str, tuple[_Text, ...]] = {}
    """For each `route_key`, the tasks on this host that listen only on a loopback address.

    HAProxy connects to these tasks at the loopback address.
    """
    uncertified: frozenset[_Text] = frozenset()
    """The host names for which this host has no certificate, and will not order a certificate either."""
    certified: tuple[_Text, ...] | None = None
    """The names that the host's certificates cover, including wildcards.

    Marathon's dry run uses this list to warn about new host names without a certificate. It is None if the host has no
    HTTPS, or orders certificates on demand.
    """
    failed_orders: dict[_Text, _Text] = {}
    """Why the last certificate order at the ACME server has failed, by host name."""
    failing_requests: dict[str, _Text] = {}
    """A message for each app whose requests through this host have mostly failed in the last minute."""
    refusal: _Text = ""
    """The error message if HAProxy has rejected a new configuration, and otherwise ""."""
