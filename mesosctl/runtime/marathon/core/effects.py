"""The interface through which Marathon's decisions act: calls to the master, changes to store, events and probes.

`mesosctl.runtime.marathon.effects` implements it.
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
    """The tree of groups has changed. Definitions in `new` with a version that `old` lacks are stored under it."""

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
    """A task of an app has failed. `failure` is its `lastTaskFailure` as clients read it; None: the app was removed."""

    app_id: str
    failure: dict[str, Any] | None


class HistoryChanged(msgspec.Struct, frozen=True):
    """The history of an app has new events. None: it is dropped."""

    app_id: str
    history: AppHistory | None


class SecretChanged(msgspec.Struct, frozen=True):
    """A secret has a new value. None: it is removed."""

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
"""What the store records."""


class Purpose(StrEnum):
    """The purpose of a probe."""

    HEALTH = "health"
    READINESS = "readiness"
    PORT = "port"
    HOST = "host"
    """A connection to an agent's own port. The probe's `task_id` is the id of that agent."""


class Probe(msgspec.Struct, frozen=True):
    """A single request to a task. `protocol` is HTTP, HTTPS or TCP; `timeout` is in seconds."""

    purpose: Purpose
    task_id: str
    number: int
    """Index of the check, or of the port, among the app's."""
    protocol: str
    host: str
    port: int
    path: str = "/"
    timeout: float = 20.0
    app_id: str = ""
    """Each app gets a fair share of the probes that run at once."""
    host_name: str | None = None
    """Sent instead of `host`."""


class ProbeResult(msgspec.Struct, frozen=True):
    """The answer to a probe. `status` is that of HTTP, None without an answer; for TCP `connected` is enough."""

    connected: bool
    status: int | None = None
    cause: str = ""
    """Why there is no answer."""
    content_type: str | None = None
    body: str | None = None
    """Read for readiness checks only."""
    refused: bool = False
    """Whether the host has refused the connection."""
    hung_up: bool = False
    """Whether the other end has closed the connection at once, without a word. Only probes of ports wait for that."""


class MarathonEffects(Protocol):
    """Everything that the core can do to the rest of the world.

    All methods return at once. None of them calls back before it returns, except that `persist` may call `then`.
    """

    def accept(self, offers: Sequence[Offer], operations: Sequence[Offer.Operation], refuse_seconds: float) -> None: ...

    def decline(self, offers: Sequence[Offer], refuse_seconds: float) -> None: ...

    def kill(self, task_id: str, agent_id: str | None, policy: KillPolicy | None) -> None:
        """Kill a task, once the changes that `persist` has got so far are stored."""

    def revive(self) -> None: ...

    def suppress(self) -> None: ...

    def reconcile(self, tasks: Iterable[tuple[str, str | None]] | None) -> None:
        """Ask the master for the status of these tasks (id and agent's id); None: of all that it knows."""

    def acknowledge(self, status: TaskStatus) -> None: ...

    def check(self, changes: Sequence[StateChange]) -> None:
        """Raises ValidationError if the changes are too large to be stored."""

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        """Store these changes, all or none, after those of earlier calls; call `then` once they are safe."""

    def publish(self, event: dict[str, Any]) -> None:
        """Send an event, with `eventType` and `timestamp`, to the event bus. A deployment's plan has `original` and
        `target` as Groups."""

    def probe(self, probe: Probe) -> None:
        """Ask a task; `Marathon.probed` gets the result within the probe's timeout."""
