"""Prints the output of the `mesosctl secret` commands, which manage the secrets that Marathon stores for apps.

Each command that changes a secret has a view class here. The view prints the command's plan and outcome, and its method
`document` builds the data for `--output json` or `yaml`. This module handles only names and metadata, never the value
of a secret.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Never

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.base import MarathonPlan
from mesosctl.apps.operations.secrets import SecretRemovalPlan, SecretRollbackPlan, SetSecretPlan, StoredSecret
from mesosctl.cli.common import print_table
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.view import MarathonView
from mesosctl.shared.marathon_model.answers.secrets import SecretStatus

_SET_MESSAGES = {
    "create": "Created the secret {}.",
    "update": "Replaced the secret {}.",
    "none": "The secret {} already has this value.",
}
"""The message of `secret set` for each kind of change."""


class _SecretView[P: MarathonPlan, R](MarathonView[P, Never, R]):
    """The base class for the output of commands that change the secret `name`.

    `P` is the type of the command's plan, and `R` is the type of its outcome. The middle parameter is the type of the
    progress events. It is `Never`, because these commands send no events.
    """

    def __init__(self, connection: ClusterConnection, name: str, *, quiet: bool = False) -> None:
        super().__init__(quiet=quiet)
        self._connection = connection
        self._name = name

    def _show_restart_command(self, secret: SecretStatus) -> None:
        """Print the command that restarts the apps whose tasks still run with an older value (`secret.outdated`)."""
        if secret.outdated:
            echo("Running tasks will keep the old value until you restart them:")
            command = self._connection.format_command(f"restart {' '.join(secret.outdated)}")
            echo(f"  {command}", escape=True)

    def _build_common_fields(self, secret: SecretStatus | None) -> dict[str, object]:
        return {"cluster": self._connection.name, "name": self._name, "used_by": list(secret.used_by) if secret else []}


class SetSecretView(_SecretView[SetSecretPlan, StoredSecret]):
    """The view of `secret set`. `plan.replaced` is the existing secret of that name, or None if the secret is new."""

    def show_plan(self, plan: SetSecretPlan, *, dry_run: bool) -> None:
        if dry_run:
            echo(f"{self._name} would be {'replaced' if plan.replaced else 'created'}", escape=True)

    def show_outcome(self, plan: SetSecretPlan, outcome: StoredSecret) -> None:
        self.show_unless_quiet(_SET_MESSAGES[outcome.change].format(self._name))
        self._show_restart_command(outcome.secret)

    def document(self, plan: SetSecretPlan | None, outcome: StoredSecret | None) -> Fields:
        if outcome:
            return self._build_common_fields(outcome.secret) | {
                "change": outcome.change,
                "outdated": list(outcome.secret.outdated),
            }
        if plan:
            return self._build_common_fields(plan.replaced) | {
                "change": "update" if plan.replaced else "create",
                "outdated": [],
            }
        return {}


class SecretRollbackView(_SecretView[SecretRollbackPlan, SecretStatus]):
    """The view of `secret rollback`. `plan.target` describes the previous value, which will be restored."""

    def show_plan(self, plan: SecretRollbackPlan, *, dry_run: bool) -> None:
        if dry_run:
            changed_at = _format_to_minute(plan.target.changed_at)
            echo(
                f"{self._name} would return to the value that was set at {changed_at} UTC",
                escape=True,
            )

    def show_outcome(self, plan: SecretRollbackPlan, outcome: SecretStatus) -> None:
        echo(f"Rolled back the secret {self._name} to its previous value.", escape=True)
        self._show_restart_command(outcome)

    def document(self, plan: SecretRollbackPlan | None, outcome: SecretStatus | None) -> Fields:
        if not plan:
            return {}
        return self._build_common_fields(plan.secret) | {"outdated": list(outcome.outdated) if outcome else []}


class SecretRemovalView(_SecretView[SecretRemovalPlan, SecretStatus]):
    """The view of `secret remove`. `secret.used_by` has the ids of the apps and jobs that need the secret."""

    def show_plan(self, plan: SecretRemovalPlan, *, dry_run: bool) -> None:
        if plan.secret.used_by:
            consumers = ", ".join(map(plan.secret.describe_consumer, plan.secret.used_by))
            echo(f"No new tasks of {consumers} will start until the secret is set again.", escape=True)
        if dry_run:
            echo(f"{self._name} would be removed", escape=True)

    def show_outcome(self, plan: SecretRemovalPlan, outcome: SecretStatus) -> None:
        echo(f"Removed the secret {self._name}.", escape=True)

    def document(self, plan: SecretRemovalPlan | None, outcome: SecretStatus | None) -> Fields:
        return self._build_common_fields(plan.secret) if plan else {}


def show_secrets(secrets: Sequence[SecretStatus], cluster: str) -> None:
    """Print the table of `secret list`, and then any problems that Marathon reports with the secrets."""
    if secrets:
        heading = ("NAME", "CHANGED (UTC)", "BY", "USED BY")
        print_table([heading, *map(_build_row, secrets)], optional=("BY", "CHANGED (UTC)"), ends_with_text=True)
    else:
        echo(
            f"{cluster} has no secrets for this login. Add one: mesosctl secret set GROUP/NAME", wrap=True, escape=True
        )
    for problem in dict.fromkeys(secret.problem for secret in secrets if secret.problem):
        echo(f"error: {problem}", escape=True, err=True)


def build_secret_document(secret: SecretStatus) -> dict[str, object]:
    return {
        "name": secret.name,
        "changed": secret.changed_at,
        "by": secret.changed_by,
        "used_by": list(secret.used_by),
        "outdated": list(secret.outdated),
        "problem": secret.problem,
    }


def _build_row(secret: SecretStatus) -> tuple[str, ...]:
    consumers = (
        f"{id} (old value)" if id in secret.outdated else secret.describe_consumer(id) for id in secret.used_by
    )
    changed = _format_to_minute(secret.changed_at) + (" (rolled back)" if secret.rolled_back else "")
    return secret.name, changed, secret.changed_by or "-", ", ".join(consumers)


def _format_to_minute(time: str) -> str:
    return f"{datetime.fromisoformat(time):%Y-%m-%d %H:%M}"
