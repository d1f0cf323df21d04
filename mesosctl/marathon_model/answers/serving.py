"""Whether the ingress serves an app's URLs, as its hosts report it."""

from __future__ import annotations

from enum import StrEnum

import msgspec


class UrlState(StrEnum):
    SERVED = "served"
    """By every ingress host, with the ready tasks of the present configuration."""
    PENDING = "pending"
    """An ingress host has yet to catch up with a change. That ends within seconds, in one of the other states."""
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
    NO_HTTPS = "no-https"
    """It redirects to HTTPS, but the ingress has no certificate."""
    NO_TASKS = "no-tasks"
    TASKS_UNREACHABLE = "tasks-unreachable"
    OTHER_GROUP = "other-group"
    """No ingress host has its `HAPROXY_GROUP`. It may be meant for another load balancer."""
    # unknown
    NO_REPORT = "no-report"
    """The ingress is older than 0.4, or has not reached this leader yet."""
    STALE_REPORT = "stale-report"
    # pending
    CATCHING_UP = "catching-up"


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
