"""The responses of `/v2/volumes`, which lists the instances of apps and pods that have persistent volumes.

docs/hosts.md describes moves for users.

Versions such as 0.7 are releases of mesosctl, which includes its own Marathon.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

PATH = "/v2/volumes"
LOST_PATH = f"{PATH}/lost"
LOST_VOLUME_HOLD = "the restore of its lost volume"
"""The reason of the hold on an instance whose volumes are lost. It is stored, so it must never change."""


class MoveStage(StrEnum):
    """How far the move of an instance to another agent has got."""

    PLACING = "placing"
    """Marathon looks for an agent that has room."""
    RESERVED = "reserved"
    """The spare site has empty volumes for the copy. The instance still uses its old volumes."""
    SWITCHED = "switched"
    """The instance uses the copied data. Its old volumes are kept, and are now the spare site."""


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
    """The sequence number of the instance's current task. If the instance is stopped, it is the number of the next
    task.

    As long as the instance is stopped and this number stays the same, nothing has written to its volumes.
    """
    stopped: bool
    """Whether the instance has no task."""
    unreachable: bool = False
    """Whether the master has lost contact with the instance's task."""
    suspended: bool = False
    """Whether the instance was stopped because its app was scaled down. It keeps its volumes."""
    ready: bool = False
    """Whether the instance runs and passes its health checks, if it has any."""
    has_health_checks: bool = False
    awaits_readiness: bool = False
    """Whether the instance was restarted after a hold (see `held_for`), and has not passed its readiness checks yet."""
    awaits_first_start: bool = False
    """Whether the instance has switched to the copy of its data, but no process has started on that copy yet.

    Until a process starts, the instance can still be stopped and switched back to its old site.
    """
    launch_error: str = ""
    """Why the last attempt to start on the copied data failed."""
    held_for: str = ""
    """Why a client has put a "hold" on the instance, or "" if there is no hold.

    A hold keeps the instance stopped, for example during a backup.
    """
    resizing: bool = False
    """Whether the instance's reservation or volumes have yet to grow to the sizes in the app's definition."""
    site: VolumeSite | None = None
    """The volumes that the instance's tasks use; None until the volumes exist."""
    move: MoveStage | None = None
    spare: VolumeSite | None = None
    """During a move, the site that is not in use: the new site before the switch, and the old site after the switch."""
    keeps_hostname: bool = False
    """Whether the instance's tasks have the same host name on every agent."""
    hostname: str = ""
    """The host name that the tasks keep. It is "" before the first launch."""

    @property
    def awaits_restore(self) -> bool:
        return self.held_for == LOST_VOLUME_HOLD


class ResidentList(msgspec.Struct, frozen=True, rename="camel"):
    """The response of `/v2/volumes`."""

    instances: tuple[Resident, ...]
    # Only clients of mesosctl 0.12.0 read these three. Without them, they refuse to place, replace or hold an instance.
    adds_on_host: bool = True
    starts_over: bool = True
    holds_lost: bool = True


class LostVolume(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A volume of an app or a pod that has been declared lost.

    Marathon reports the loss until a backup is restored into the app.
    """

    app: str
    at: float
    """When the volume was declared lost, in seconds since the epoch."""
    message: str
    """The text of the event in the app's history. It includes the name of the host."""
    has_started: bool
    """Whether another instance has been launched since."""


class LostVolumeList(msgspec.Struct, frozen=True):
    losses: tuple[LostVolume, ...]
