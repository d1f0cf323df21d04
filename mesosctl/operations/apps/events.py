"""What happens while an operation on apps is applied."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import StrEnum

from mesosctl.clients.state import AppState
from mesosctl.inspection.apps.access import AppAccess
from mesosctl.inspection.apps.logs import LogExcerpt
from mesosctl.inspection.apps.waiting import Snapshot
from mesosctl.operations.apps.jobs import JobApplied
from mesosctl.operations.apps.secret_undo import SecretRollback
from mesosctl.shared.marathon_model.answers.status import WarningCode
from mesosctl.support.frozen import frozen


class RollbackResult(StrEnum):
    """What a rollback has done with an app or a pod."""

    RESTORED = "restored"
    DESTROYED = "destroyed"
    """It was new."""
    SUSPENDED = "suspended"
    """It was new, and has persistent volumes."""
    KEPT = "kept"
    """The release gave it persistent volumes, which the previous definition would release."""
    SUPERSEDED = "superseded"
    """Someone else has changed it since."""


class Reached(StrEnum):
    """The state that an app was to reach. It follows "is"."""

    DEPLOYED = "deployed"
    RUNNING = "running"
    READY = "ready"
    RESTARTED = "restarted"
    ROLLED_BACK = "rolled back"
    SUSPENDED = "suspended"
    DESTROYED = "destroyed"


@frozen(kw_only=True)
class DeploymentSent:
    deployment: str
    ids: tuple[str, ...]


@frozen(kw_only=True)
class LeftRunning:
    """The command does not wait for its deployment."""

    title: str


@frozen(kw_only=True)
class WatchBegan:
    title: str
    """Empty if the progress is not worth showing."""
    ids: tuple[str, ...]


@frozen(kw_only=True)
class WatchEnded:
    succeeded: bool


@frozen(kw_only=True)
class CrashOutput:
    id: str
    excerpt: LogExcerpt


@frozen(kw_only=True)
class ReleaseHasFailed:
    text: str
    id: str = ""
    """The app or pod that is to blame, if one is."""
    reason: str = ""


@frozen(kw_only=True)
class RollbackBegan:
    results: Mapping[str, RollbackResult]
    secrets: tuple[SecretRollback, ...] = ()


@frozen(kw_only=True)
class RollbackEnded:
    is_complete: bool
    reports: tuple[AppReport, ...] = ()


@frozen(kw_only=True)
class AppReport:
    """The state in which an app or a pod has ended up."""

    id: str
    reached: Reached
    state: AppState | None = None
    """None if it no longer exists."""
    addresses: tuple[str, ...] = ()
    """Of its instances, as this machine reaches them."""
    access: AppAccess = AppAccess()
    doubts: tuple[str, ...] = ()
    """Why it may not work, apart from its URLs."""

    @property
    def works(self) -> bool:
        """Whether it is known to run, and to be served at every URL that it asks for."""
        is_unconfirmed = any(url.required for url in self.access.unconfirmed)
        lacks_certificate = any(warning.code == WarningCode.NO_CERTIFICATE for warning in self.access.warnings)
        return not (self.doubts or self.access.unserved or is_unconfirmed or lacks_certificate)


@frozen(kw_only=True)
class Advice:
    """Something that the user should know now, such as what continues after Ctrl-C."""

    text: str


AppEvent = (
    DeploymentSent
    | LeftRunning
    | WatchBegan
    | Snapshot
    | WatchEnded
    | CrashOutput
    | ReleaseHasFailed
    | RollbackBegan
    | RollbackEnded
    | AppReport
    | Advice
    | JobApplied
)
EmitAppEvent = Callable[[AppEvent], None]
AppsOutcome = tuple[AppReport, ...]
"""Empty if the command did not wait."""
