"""The messages with which Marathon and the balancers agree that a task may be stopped."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec import Meta

from mesosctl.shared.marathon_model.ingress import PortNumber

CONFIRM_SECONDS = 30.0
"""A task is stopped after this time, even if a balancer has not confirmed."""
MAX_BALANCERS = 10_000
"""How many balancers of one kind Marathon keeps track of."""

HostName = Annotated[str, Meta(pattern=r"\A[^\x00-\x20\x7f]{1,255}\Z")]


class BalancerKind(StrEnum):
    """The values are also the kinds of the balancers' logins, and the names of their routes below `/v2`."""

    INGRESS = "ingress"
    NAMES = "names"


class LeavingTask(msgspec.Struct, frozen=True):
    """A task that Marathon has taken out of all routes, and wants to stop."""

    serial: int
    ports: tuple[int, ...]
    speaks_http: bool = False
    """Whether the definition shows that the task is an HTTP server. A balancer in TCP mode cannot see that."""


class StopNotice(msgspec.Struct, frozen=True):
    """The leaving tasks. The routes that are sent together with a notice contain none of them."""

    epoch: str
    """Identifies the leader's term. Serial numbers start again with each leader."""
    serial: int
    """The number of the task that began to leave last."""
    tasks: tuple[LeavingTask, ...] = ()


class Confirmation(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The body of `POST /v2/KIND/confirmations`: a balancer has applied the routes that came with a `StopNotice`."""

    host: HostName
    address: HostName
    port: PortNumber
    """Marathon connects to `address` at this port to tell a live host from a lost one."""
    epoch: str
    serial: int
    busy: Annotated[frozenset[int], Meta(max_length=100_000)] = frozenset()
    """The serial numbers of the tasks that still have open requests."""
    peers: Annotated[tuple[HostName, ...], Meta(max_length=MAX_BALANCERS)] = ()
    """All hosts with this kind of balancer. The list is left out if this leader has received it already."""
