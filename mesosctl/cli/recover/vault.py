"""The command `mesosctl recover secrets`, for an operator who has lost the local copy of a cluster's secrets.

A secured cluster has passwords and TLS certificates. These secrets are stored on the hosts, and in a file on the
operator's machine. `RecoverSecrets` reads the secrets back from the hosts, and then replaces all of them with new ones.
This module only defines the command, and prints the plan and the result.
"""

from pathlib import Path

import click

from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.common import (
    RunOptions,
    accept_option,
    dry_run_option,
    inventory_option,
    run_options_without,
    yes_option,
)
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.rotation import format_pause_message, pause_option
from mesosctl.cli.output.web_uis import format_login_hints
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.model.state import ClusterState
from mesosctl.operations.access.secure import SecureOutcome
from mesosctl.operations.recovery.recover_vault import REPLACED_VAULT_SUFFIX, RecoverSecrets, RecoveryPlan
from mesosctl.support.text import host_list, plural


@click.command(short_help="Regain control of a secured cluster after losing its keys.")
@with_output_document("recover secrets")
@inventory_option
@dry_run_option
@pause_option
@yes_option
@accept_option
@run_options_without("limit")
def secrets(
    inventory: Path, dry_run: bool, pause: bool, yes: bool, accepted: tuple[str, ...], options: RunOptions
) -> ExitCode:
    """Regain control of a secured cluster after losing its keys.

    Use this if the cluster's passwords and certificates are lost from the machine on which you run mesosctl. If another
    machine or a backup still has them, `mesosctl state import` is enough.

    The command needs only the inventory and root access to the hosts. It reads the passwords and certificates from the
    hosts, and then replaces them all, as `secure --rotate` does. Services restart one at a time, and tasks keep
    running. If the command is interrupted, run it again.

    \b
    Example:
      mesosctl recover secrets --dry-run
    """
    session = Session(inventory, options)
    view = SecretsRecoveryView(session)
    return session.perform(RecoverSecrets(pause=pause), view, yes=yes, dry_run=dry_run, accepted=accepted)


class SecretsRecoveryView(ClusterView[RecoveryPlan, SecureOutcome]):
    """Shows the plan and the result of recovering a cluster's secrets."""

    needs_operator = True

    def show_plan(self, plan: RecoveryPlan, *, dry_run: bool) -> None:
        """Print which secrets will be stored on this machine, and whether new secrets can replace them now."""
        name, path = self.cluster.name, ClusterState(self.cluster.state_dir).secrets
        if not plan.pending:
            echo(f"Nothing to recover: this machine has the certificates and passwords of {name}.", wrap=True)
            if plan.hosts_with_old_secrets:
                echo(
                    f"Those on {host_list(plan.hosts_with_old_secrets, 60)} are from before a rotation. "
                    "Next: mesosctl bootstrap",
                    wrap=True,
                )
            return

        if plan.recovered:
            hosts = plan.recovered.hosts
            echo(
                f"The passwords and the certificates of {plural(len(hosts), 'host')} will be stored in {path}.",
                wrap=True,
            )
        # This machine already has a secrets file, but with secrets that the cluster does not use. That file is kept as
        # a backup.
        if plan.replaces_vault:
            echo(
                f"That file currently has different ones. They will be kept as {path.name}{REPLACED_VAULT_SUFFIX}.",
                wrap=True,
            )

        if plan.unreachable:
            echo(
                f"They cannot be replaced yet, because {host_list(plan.unreachable, 60)} cannot be reached.", wrap=True
            )
            return
        echo("The certificate authority, all certificates and all passwords will be replaced.", wrap=True)
        echo("Services will restart one at a time, up to three times. Tasks will keep running.", wrap=True)

    def show_outcome(self, plan: RecoveryPlan, outcome: SecureOutcome) -> None:
        """Print how to log in with the new password, and what to do next.

        With --pause, the replacement of the secrets stops halfway. In that case, print how to continue instead.
        """
        if outcome.is_paused:
            for line in format_pause_message(self.cluster, "recover secrets"):
                echo(line, wrap=True)
            return

        echo()
        for line in format_login_hints(self.cluster):
            echo(line, wrap=True)
        echo("\nNext: mesosctl keys rotate, if the SSH keys were lost too; then mesosctl state export FILE", wrap=True)

    def document(self, plan: RecoveryPlan | None, outcome: SecureOutcome | None) -> Fields:
        if not plan:
            return {}
        hosts = list(plan.recovered.hosts) if plan.recovered else []
        fields: Fields = {"new_keys": plan.pending, "recovered_from": hosts, "runs": []}
        if outcome and outcome.is_paused:
            fields["paused"] = True
        return fields
