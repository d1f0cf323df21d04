"""The interface through which Marathon's core acts on the outside world.

The core does no I/O. It calls `MarathonEffects` to send calls to the Mesos master, to store changes of its state, to
publish events, and to probe tasks over the network. `mesosctl.runtime.marathon.effects` implements the interface.

This module also defines the arguments of those methods: the kinds of `StateChange`, and `Probe` with its `ProbeResult`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from typing import Any, Protocol, TypeAlias

import msgspec

from mesosctl.runtime.marathon.core.job_structs import JobChange
from mesosctl.runtime.marathon.core.secrets import SealedSecret
from mesosctl.runtime.marathon.core.structs import AppHistory, Deployment, Instance
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.marathon_model import Group


class RootChanged(msgspec.Struct, frozen=True):
    """The tree of groups, which holds all app definitions, has changed from `old` to `new`.

    The store keeps earlier versions of definitions. It adds each version that is in `new` but not in `old`.
    """

    old: Group
    new: Group


class InstanceChanged(msgspec.Struct, frozen=True):
    """An instance is new, or has changed."""

    instance: Instance


class InstanceRemoved(msgspec.Struct, frozen=True):
    """An instance does not exist any more."""

    id: str


class DeploymentAdded(msgspec.Struct, frozen=True):
    """A deployment is about to begin."""

    deployment: Deployment


class DeploymentRemoved(msgspec.Struct, frozen=True):
    """A deployment is done or cancelled."""

    id: str


class LastFailureChanged(msgspec.Struct, frozen=True):
    """A task of an app has failed, or the app was removed.

    `failure` is the app's `lastTaskFailure` in the form that clients read, or None if the app was removed.
    """

    app_id: str
    failure: dict[str, Any] | None


class HistoryChanged(msgspec.Struct, frozen=True):
    """The history of an app has new events. If `history` is None, the history is deleted."""

    app_id: str
    history: AppHistory | None


class SecretChanged(msgspec.Struct, frozen=True):
    """A secret has a new value. `sealed` is the encrypted secret, or None if the secret is deleted."""

    name: str
    sealed: SealedSecret | None


StateChange: TypeAlias = (
    RootChanged
    | InstanceChanged
    | InstanceRemoved
    | DeploymentAdded
    | DeploymentRemoved
    | LastFailureChanged
    | HistoryChanged
    | SecretChanged
    | JobChange
)
"""Any change that the store can record."""


class Purpose(StrEnum):
    """The purpose of a probe."""

    HEALTH = "health"
    READINESS = "readiness"
    PORT = "port"
    BALANCER = "balancer"
    """A connection to the host of a silent balancer. `app_id` holds the balancer's kind, and `task_id` its host."""
    HOST = "host"
    """A connection to an agent's own port, to see whether the host is up. The probe's `task_id` holds the agent's
    id.
    """


class Probe(msgspec.Struct, frozen=True):
    """A single request to a task. `protocol` is HTTP, HTTPS or TCP; `timeout` is in seconds."""

    purpose: Purpose
    task_id: str
    number: int
    """The index of the check in the app's list of checks. For a PORT probe, it is the index of the port."""
    protocol: str
    host: str
    port: int
    path: str = "/"
    timeout: float = 20.0
    app_id: str = ""
    """The task's app. It is needed to give each app a fair share of the probes that run at once."""
    host_name: str | None = None
    """The host name to send in the request instead of `host`."""


class ProbeResult(msgspec.Struct, frozen=True):
    """The result of a probe.

    `status` is the HTTP status code, or None if there was no answer. A TCP probe only needs `connected`.
    """

    connected: bool
    status: int | None = None
    cause: str = ""
    """Why there is no answer."""
    content_type: str | None = None
    body: str | None = None
    """The body of the response. It is read only for readiness checks."""
    refused: bool = False
    """Whether the host has refused the connection."""
    hung_up: bool = False
    """Whether the peer closed the connection at once, without sending anything. Only port probes wait for this."""


class MarathonEffects(Protocol):
    """Everything that the core can do to the rest of the world.

    All methods return at once, and do not call back into the core before they return. The only exception is `persist`,
    which may call its callback `then` immediately.
    """

    def accept(self, offers: Sequence[Offer], operations: Sequence[Offer.Operation], refuse_seconds: float) -> None: ...

    def decline(self, offers: Sequence[Offer], refuse_seconds: float) -> None: ...

    def kill(self, task_id: str, agent_id: str | None, policy: KillPolicy | None) -> None:
        """Kill a task, but only after all changes that were passed to `persist` so far are stored."""

    def revive(self) -> None: ...

    def suppress(self) -> None: ...

    def reconcile(self, tasks: Iterable[tuple[str, str | None]] | None) -> None:
        """Ask the master for the status of these tasks, or of all tasks that it knows if `tasks` is None.

        Each task is given as a pair of its id and its agent's id.
        """

    def acknowledge(self, status: TaskStatus) -> None: ...

    def check(self, changes: Sequence[StateChange]) -> None:
        """Check that the changes are small enough to be stored, and raise ValidationError if they are not."""

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        """Store these changes atomically, and call `then` once they are stored. Calls take effect in their order."""

    def publish(self, event: dict[str, Any]) -> None:
        """Send an event to the event bus.

        The event has the keys `eventType` and `timestamp`. In a deployment's plan, `original` and `target` are `Group`
        objects rather than JSON.
        """

    def probe(self, probe: Probe) -> None:
        """Send a probe to a task. Its result is passed to the `Marathon` object within the probe's timeout."""
