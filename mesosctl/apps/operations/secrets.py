"""Implements the `mesosctl secret` commands that set, roll back and remove a secret.

Each operation has a `plan`, which only reads, and an `apply`. `plan` already raises the errors that Marathon would
raise, so that a dry run reports them too.
"""

from collections.abc import Callable
from typing import Literal, Never

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.base import MarathonOperation, MarathonPlan
from mesosctl.clients.errors import NotFound
from mesosctl.clients.secrets import SecretClient
from mesosctl.errors import RefusedError
from mesosctl.shared.marathon_model.answers.secrets import PreviousValue, SecretStatus
from mesosctl.support.frozen import frozen

NoEvents = Callable[[Never], None]
"""The type of the `emit` callback for an operation that emits no events."""


@frozen(kw_only=True)
class SetSecretPlan(MarathonPlan):
    replaced: SecretStatus | None
    """The existing secret with the same name, or None if the secret is new."""


@frozen(kw_only=True)
class StoredSecret:
    """The result of setting a secret: its new status, and whether it was created, updated or unchanged."""

    secret: SecretStatus
    change: Literal["create", "update", "none"]


@frozen(kw_only=True)
class SetSecret(MarathonOperation[SetSecretPlan, Never, StoredSecret]):
    """The operation that creates a secret or gives it a new value.

    Without `force`, the operation refuses to overwrite a secret that Marathon cannot decrypt. For such a secret,
    `SecretStatus.problem` gives the reason.
    """

    name: str
    value: Callable[[], bytes]
    """A function that returns the value, and may prompt for it. It is called only after all checks have passed."""
    force: bool = False

    def plan(self, connection: ClusterConnection) -> SetSecretPlan:
        replaced = SecretClient(connection.marathon).find(self.name)
        if replaced and replaced.problem and not self.force:
            raise RefusedError(replaced.problem, fix="to discard its value and replace it, add --force")
        return SetSecretPlan(replaced=replaced)

    def apply(self, plan: SetSecretPlan, connection: ClusterConnection, emit: NoEvents) -> StoredSecret:
        secret = SecretClient(connection.marathon).set(self.name, self.value(), force=self.force)
        if plan.replaced is None:
            return StoredSecret(secret=secret, change="create")
        return StoredSecret(secret=secret, change="none" if secret.changed_at == plan.replaced.changed_at else "update")


@frozen(kw_only=True)
class SecretRollbackPlan(MarathonPlan):
    secret: SecretStatus
    target: PreviousValue


@frozen(kw_only=True)
class RollBackSecret(MarathonOperation[SecretRollbackPlan, Never, SecretStatus]):
    """The operation that gives a secret its previous value again."""

    name: str

    def plan(self, connection: ClusterConnection) -> SecretRollbackPlan:
        secret = _fetch_secret(connection, self.name)
        if secret.previous is None:
            fix = f"set the value that you want: {connection.format_command(f'set {self.name}', 'secret')}"
            raise RefusedError(f"Marathon has no previous value of the secret {self.name}", fix=fix)
        return SecretRollbackPlan(secret=secret, target=secret.previous)

    def apply(self, plan: SecretRollbackPlan, connection: ClusterConnection, emit: NoEvents) -> SecretStatus:
        return SecretClient(connection.marathon).roll_back(plan.secret)


@frozen(kw_only=True)
class SecretRemovalPlan(MarathonPlan):
    secret: SecretStatus


@frozen(kw_only=True)
class RemoveSecret(MarathonOperation[SecretRemovalPlan, Never, SecretStatus]):
    """The operation that deletes a secret. Without `force`, it refuses if an app or pod still refers to the secret."""

    name: str
    force: bool = False

    def plan(self, connection: ClusterConnection) -> SecretRemovalPlan:
        secret = _fetch_secret(connection, self.name)
        if secret.used_by and not self.force:
            raise RefusedError(
                f"the secret {self.name} is used by {', '.join(secret.used_by)}; nothing was changed",
                fix="remove it from those definitions first. "
                "With --force their tasks keep running, but no new ones start",
            )
        return SecretRemovalPlan(secret=secret, question=f"Remove the secret {self.name}?")

    def apply(self, plan: SecretRemovalPlan, connection: ClusterConnection, emit: NoEvents) -> SecretStatus:
        SecretClient(connection.marathon).remove(self.name, force=self.force)
        return plan.secret


def _fetch_secret(connection: ClusterConnection, name: str) -> SecretStatus:
    """Return the status of a secret. Raises NotFound if it does not exist, or if this user may not use it."""
    secret = SecretClient(connection.marathon).find(name)
    if secret is None:
        fix = f"see: {connection.format_command('list', 'secret')}"
        raise NotFound(f"there is no secret {name} that this user may use", fix=fix)
    return secret
