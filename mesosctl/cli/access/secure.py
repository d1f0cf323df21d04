"""Defines `mesosctl secure`, which turns on passwords and TLS in a cluster, or rotates its certificates and passwords.

The command does one of three things (`SecureChange`):

- TURN_ON: secure a cluster that is not secured yet.
- ROTATE: replace the certificates and passwords of a secured cluster. This needs `--rotate`.
- BOOTSTRAP: the inventory already has `secure: true`, so only apply the inventory, like `mesosctl bootstrap`.
"""

from dataclasses import dataclass, replace
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ClusterView, get_final_report
from mesosctl.cli.common import (
    RunOptions,
    accept_option,
    dry_run_option,
    inventory_option,
    run_options_with_stages,
    yes_option,
)
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output import summary
from mesosctl.cli.output.rotation import format_pause_message, pause_option
from mesosctl.cli.output.web_uis import format_login_hints
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.session import STAGE_NAMES, Session
from mesosctl.errors import ExitCode, UsageError
from mesosctl.model import Cluster
from mesosctl.model.distribution import Capability
from mesosctl.model.report import Report
from mesosctl.operations.access.secure import Secure, SecureChange, SecureOutcome, SecurePlan, list_unrotated_passwords

EXPORT_ADVICE = "mesosctl state export FILE, to keep a copy of the new keys"
"""The next step that is suggested after new keys have been created."""


@click.command(short_help="Turn on passwords and TLS, even in a running cluster.")
@with_output_document("secure")
@inventory_option
@dry_run_option
@click.option("--rotate", is_flag=True, help="Replace the CA, the certificates and the generated passwords.")
@pause_option
@yes_option
@accept_option
@run_options_with_stages
def secure(
    inventory: Path, dry_run: bool, rotate: bool, pause: bool, yes: bool, accepted: tuple[str, ...], options: RunOptions
) -> ExitCode:
    """Turn on passwords and TLS, even in a running cluster.

    This protects ZooKeeper, the masters, the agents and Marathon. The command shows the changes and asks for
    confirmation. It then writes `secure: true` into the inventory, creates certificates and passwords, and configures
    the hosts.

    In a running cluster, the services restart one at a time, and tasks keep running. Each service restarts twice, and
    ZooKeeper three times. At first they accept both encrypted and plain connections, and in the end only encrypted
    connections with a password.

    Use --rotate to replace the passwords and certificates of a secured cluster. Each service then restarts three times:
    to accept the new credentials as well as the old ones, to use the new ones, and to stop accepting the old ones.

    If the command is interrupted, run it again.

    \b
    Examples:
      mesosctl secure
      mesosctl secure --rotate
    """
    if pause and not rotate:
        raise UsageError("only a rotation can pause", fix="add --rotate")
    session = Session(inventory, options, stages=STAGE_NAMES)
    operation = Secure(session.cluster, rotate=rotate, pause=pause)
    if rotate and operation.change is not SecureChange.ROTATE:
        echo(
            f"{session.cluster.name} is not secured yet, so this will secure it instead of rotating its keys.",
            wrap=True,
        )
    view = SecureView(session, operation.change, generates_secrets=operation.generates_secrets, dry_run=dry_run)
    return session.perform(operation, view, yes=yes, dry_run=dry_run, accepted=accepted)


@dataclass
class SecureView(ClusterView[SecurePlan, SecureOutcome]):
    """Prints the plan and the result of `secure`, and decides its exit code and its JSON or YAML document."""

    change: SecureChange
    generates_secrets: bool
    """Whether the command creates a new certificate authority and new passwords."""
    dry_run: bool
    needs_operator = True

    def show_plan(self, plan: SecurePlan, *, dry_run: bool) -> None:
        self.show_changes(plan, diffs=dry_run)
        _describe_plan(self.cluster, self.change, plan)

    def show_result(self, plan: SecurePlan, outcome: SecureOutcome | None) -> None:
        """Print the result, how to log in, and the next step.

        With `--pause`, a rotation stops partway, and is finished by a later command. For such a rotation, print only
        how to continue.
        """
        if outcome and outcome.is_paused:
            for line in format_pause_message(self.cluster, "secure --rotate"):
                echo(line, wrap=True)
            return

        if report := self._get_report(plan, outcome):
            summary.show_summary(report, self.session.options)
        if self.exit_code(plan, outcome) is ExitCode.OK:
            for line in format_login_hints(replace(self.cluster, secure=True)):
                echo(line, wrap=True)
            has_new_keys = self.generates_secrets and not self.dry_run
            echo(f"\nNext: {EXPORT_ADVICE if has_new_keys else 'mesosctl status'}", wrap=True)

    def exit_code(self, plan: SecurePlan, outcome: SecureOutcome | None) -> ExitCode:
        if report := self._get_report(plan, outcome):
            return summary.choose_exit_code(report)
        return ExitCode.CHANGES_PENDING if self.dry_run else ExitCode.OK

    def document(self, plan: SecurePlan | None, outcome: SecureOutcome | None) -> Fields:
        """Return the fields for --output.

        The report of what changed on the hosts is included only if the command has run to its end.
        """
        fields: Fields = {"new_keys": self.generates_secrets, "runs": [], "change": str(self.change)}
        if self.change is SecureChange.ROTATE:
            fields["hosts_to_restart"] = [host.name for host in self.cluster.hosts]

        if outcome and outcome.is_paused:
            fields["paused"] = True
        elif plan:
            has_finished = outcome or self.dry_run or not plan.pending
            if has_finished:
                report = self._get_report(plan, outcome)
                fields |= summary.build_document(report) if report else {}
        return fields

    def _get_report(self, plan: SecurePlan, outcome: SecureOutcome | None) -> Report | None:
        """Return the report of what has changed on the hosts, or None if there is no single report.

        Only BOOTSTRAP has a single report. TURN_ON and ROTATE make several passes over the hosts.
        """
        return get_final_report(plan, outcome) if self.change is SecureChange.BOOTSTRAP else None


def _describe_plan(cluster: Cluster, change: SecureChange, plan: SecurePlan) -> None:
    """Print what the command is going to change, and how often the services will restart."""
    name = cluster.name
    if change is SecureChange.ROTATE:
        echo(f"This will replace the certificate authority, certificates and generated passwords of {name}.", wrap=True)
        if unrotated := list_unrotated_passwords(cluster):
            echo(f"These will stay valid; replace them yourself: {', '.join(unrotated)}", wrap=True)
        echo("Services will restart one at a time, three times. Tasks will keep running.", wrap=True)
        # Some distributions of Mesos cannot accept a user's old and new password at the same time. With such a
        # distribution, no task can start during the second of the three rounds of restarts.
        if not cluster.can(Capability.TWO_PASSWORDS):
            echo(
                f"{cluster.mesos_kind.value} accepts one password a login, so no task will start in the second round.",
                wrap=True,
            )
    elif change is SecureChange.TURN_ON:
        echo(f"\n{cluster.path.name}: secure: true", wrap=True)

    if plan.is_running:
        echo("Services will restart one at a time, twice (ZooKeeper up to three times).", wrap=True)
        echo("Tasks will keep running.", wrap=True)
