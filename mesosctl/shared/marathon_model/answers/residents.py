"""The instances that have persistent volumes, as in `/v2/volumes` (docs/hosts.md)."""

from __future__ import annotations

from enum import StrEnum

import msgspec

PATH = "/v2/volumes"
LOST_PATH = f"{PATH}/lost"


class MoveStage(StrEnum):
    PLACING = "placing"
    """Marathon looks for an agent that has room."""
    RESERVED = "reserved"
    """The spare site has volumes that wait for the data. The instance still uses its old ones."""
    SWITCHED = "switched"
    """The instance uses the copy. Its old volumes are kept as the spare site."""


class SiteVolume(msgspec.Struct, frozen=True):
    path: str
    """The path in the container; for a pod, the volume's name."""
    id: str
    """The persistence id."""
    size: int = 0
    """In MB; 0 if it is unknown, or if the agent could not create the volume."""


class VolumeSite(msgspec.Struct, frozen=True, rename="camel"):
    """The volumes of an instance on one agent."""

    host: str
    """The agent's hostname."""
    agent_id: str
    volumes: tuple[SiteVolume, ...]


class Resident(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """An instance of an app or a pod with persistent volumes."""

    id: str
    app: str
    incarnation: int
    """The number of its task, or of its next one. While it is stopped and this stays the same, nothing has written."""
    stopped: bool
    """Whether it has no task."""
    unreachable: bool = False
    """Whether the master has lost sight of its task. Releases before 0.7 do not say."""
    suspended: bool = False
    """Whether its app was scaled down without it."""
    ready: bool = False
    """Whether it runs, and passes its health checks if it has any."""
    has_health_checks: bool = False
    awaits_readiness: bool = False
    """Whether it has started again after a hold, and has yet to pass its readiness checks."""
    awaits_first_start: bool = False
    """Whether it has switched to a copy on which no process has started. Once it is stopped, it can return."""
    launch_error: str = ""
    """Why the last attempt at that first start failed."""
    held_for: str = ""
    """Why it is held stopped; "" if it is not."""
    resizing: bool = False
    """Whether its reservation or its volumes have yet to grow to what its app defines."""
    site: VolumeSite | None = None
    """The volumes that its tasks use; None until they exist."""
    move: MoveStage | None = None
    spare: VolumeSite | None = None
    """The other end of its move."""
    keeps_hostname: bool = False
    """Whether its tasks have the same host name on every agent."""
    hostname: str = ""
    """That name; "" before its first launch, and from releases before 0.6."""


class ResidentList(msgspec.Struct, frozen=True, rename="camel"):
    instances: tuple[Resident, ...]
    adds_on_host: bool = False
    """Whether a client can choose the agent of an instance that it adds. Releases before 0.6 lack that."""
    starts_over: bool = False
    """Whether it has the step `start-over`. Releases before 0.7 lack that."""


class LostVolume(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """An app or a pod whose volume was given up, and that has not been filled with saved data since."""

    app: str
    at: float
    """When it was given up, in seconds since the epoch."""
    message: str
    """The event in the app's history, which names the host."""
    has_started: bool
    """Whether another instance has been launched since."""


class LostVolumeList(msgspec.Struct, frozen=True):
    losses: tuple[LostVolume, ...]
