"""The events that an operation on apps emits while it is applied, and the reports that it returns.

Operations print nothing themselves. The CLI turns these events into progress output.
"""

from collections.abc import Callable, Mapping
from enum import StrEnum

from mesosctl.apps.inspection.access import AppAccess
from mesosctl.apps.inspection.causes.cause import Cause
from mesosctl.apps.inspection.logs import LogExcerpt
from mesosctl.apps.inspection.waiting import Snapshot
from mesosctl.apps.inspection.waits import Wait
from mesosctl.apps.operations.secret_undo import SecretRollback
from mesosctl.clients.state import AppState
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.support.frozen import frozen
lazy from mesosctl.apps.operations.jobs import JobApplied, JobRemoval


class RollbackResult(StrEnum):
    """What a rollback has done with an app or a pod."""

    RESTORED = "restored"
    DESTROYED = "destroyed"
    """The app was new, so it was destroyed."""
    SUSPENDED = "suspended"
    """The app was new, but has persistent volumes, so it was only scaled to zero."""
    KEPT = "kept"
    """The app was left alone, for example because a rollback would delete the first volumes that it has got."""
    SUPERSEDED = "superseded"
    """The app was left alone, because someone else has changed it since the release."""


class Reached(StrEnum):
    """The state that an app was meant to reach, worded to complete the sentence "APP is …"."""

    DEPLOYED = "deployed"
    RUNNING = "running"
    READY = "ready"
    RESTARTED = "restarted"
    ROLLED_BACK = "rolled back"
    SUSPENDED = "suspended"
    DESTROYED = "destroyed"


@frozen(kw_only=True)
class DeploymentSent:
    """Marathon has started a deployment for these apps and pods."""

    deployment: str
    ids: tuple[str, ...]


@frozen(kw_only=True)
class LeftRunning:
    """The command ends without waiting for its deployment, which continues in Marathon."""

    title: str


@frozen(kw_only=True)
class WatchBegan:
    """The command has begun to wait for these apps and pods."""

    title: str
    """The heading of the progress output. It is empty if the progress is not worth showing."""
    ids: tuple[str, ...]


@frozen(kw_only=True)
class StillWaiting:
    """The wait goes on after the latest `Snapshot`."""

    waits: Mapping[str, Wait]
    """What the apps are waiting for, by id."""
    hints: Mapping[str, str]
    """For each app whose mistake has been recognized, a text that names the mistake and its correction."""


@frozen(kw_only=True)
class WatchEnded:
    """The wait that `WatchBegan` announced is over."""

    succeeded: bool
    is_interrupted: bool = False


@frozen(kw_only=True)
class CrashOutput:
    """The last output of a crashed task of an app or a pod."""

    id: str
    excerpt: LogExcerpt


@frozen(kw_only=True)
class ReleaseHasFailed:
    """The release has failed. The error that ends the command has the details."""

    id: str = ""
    """The app or pod that caused the failure, or "" if no single app or pod is to blame."""
    reason: str = ""


@frozen(kw_only=True)
class RollbackBegan:
    """A failed release is being rolled back. `results` says what happens to each app and pod, by id."""

    results: Mapping[str, RollbackResult]
    secrets: tuple[SecretRollback, ...] = ()


@frozen(kw_only=True)
class RollbackEnded:
    """The rollback is over. `is_complete` is false if the rollback has failed, or has left something in place."""

    is_complete: bool
    reports: tuple[AppReport, ...] = ()


@frozen(kw_only=True)
class AppReport:
    """The state in which an app or a pod has ended up."""

    id: str
    reached: Reached
    state: AppState | None = None
    """None if the app or pod no longer exists."""
    addresses: tuple[str, ...] = ()
    """The addresses at which the machine that runs mesosctl can reach the instances."""
    access: AppAccess = AppAccess()
    """The URLs and DNS names under which clients reach the app, and whether each is being served."""
    doubts: tuple[str, ...] = ()
    """Reasons why the app may not work, other than problems with its URLs."""
    port_mistake: Cause | None = None
    """Set if the app does not listen where its definition says."""
    address_note: str = ""
    """Who may connect to `addresses`, if they are public addresses with private task ports."""

    @property
    def stale_balancer_warnings(self) -> list[AppWarning]:
        return [warning for warning in self.access.warnings if warning.code == WarningCode.STALE_BALANCER]

    @property
    def works(self) -> bool:
        """Whether the app is known to run, and to be served at every URL that its definition asks for."""
        is_unconfirmed = any(url.required for url in self.access.unconfirmed)
        codes = (WarningCode.NO_CERTIFICATE, WarningCode.PORT_UNANSWERED, WarningCode.WITHDRAWN_BUILD)
        has_fault = self.stale_balancer_warnings or any(warning.code in codes for warning in self.access.warnings)
        return not (self.doubts or self.access.unserved or is_unconfirmed or has_fault)


@frozen(kw_only=True)
class Advice:
    """Something that the user should know now, such as what continues after Ctrl-C."""

    text: str


type AppEvent = (
    DeploymentSent
    | LeftRunning
    | WatchBegan
    | Snapshot
    | StillWaiting
    | WatchEnded
    | CrashOutput
    | ReleaseHasFailed
    | RollbackBegan
    | RollbackEnded
    | AppReport
    | Advice
    | JobApplied
    | JobRemoval
)
EmitAppEvent = Callable[[AppEvent], None]
AppsOutcome = tuple[AppReport, ...]
"""A report for each app and pod. It is empty if the command did not wait."""
