"""Defines the `mesosctl keys` commands, which manage the SSH keys that mesosctl creates for a cluster."""

from dataclasses import dataclass
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ReportView, get_final_report
from mesosctl.cli.common import RunOptions, dry_run_option, inventory_option, run_options, yes_option
from mesosctl.cli.output import key_list
from mesosctl.cli.screen import render
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.inspection.ssh_keys import list_keys
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.access.keys import PushKeys, RevokeKeys, RevokeOperator, RotatedKeys, RotateKeys
from mesosctl.operations.access.revocation import KEY_ACCEPTED
from mesosctl.operations.base import Plan
from mesosctl.support.text import host_list

HOST_LIST_WIDTH = 60
"""The maximum length, in characters, of a list of host names in a message."""
ignored_yes_option = click.option(
    "-y",
    "--yes",
    is_flag=True,
    expose_value=False,
    help="Has no effect, because this command asks for no confirmation.",
)
"""A --yes that has no effect, for commands that never ask. A script can therefore pass --yes to every command."""


@click.group()
def keys() -> None:
    """Create, install, rotate and revoke the cluster's SSH keys.

    mesosctl manages two SSH keys. With the operator's key, it logs in to the hosts from this machine. Each person who
    runs mesosctl (an operator) has their own, and the hosts accept all of them. With the nodes' key, the masters log in
    to the other hosts. All operators share that key.

    Other lines in authorized_keys are never changed.

    \b
    Examples:
      mesosctl keys show
      mesosctl keys rotate
    """


@keys.command()
@inventory_option
@dry_run_option
@ignored_yes_option
@run_options
def push(inventory: Path, dry_run: bool, options: RunOptions) -> ExitCode:
    """Install the SSH keys on the hosts, and create them if needed.

    If a host does not accept a key yet, mesosctl can log in with a password. Set that password in the inventory, or
    type it on the terminal.

    \b
    Example:
      mesosctl keys push --ask-password
    """
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    return session.perform(PushKeys(), ReportView(session), yes=True, dry_run=dry_run)


@keys.command()
@inventory_option
@dry_run_option
@ignored_yes_option
@run_options
def rotate(inventory: Path, dry_run: bool, options: RunOptions) -> ExitCode:
    """Replace both SSH keys with new ones, without locking you out.

    The command installs a new operator's key and a new nodes' key next to the old ones, and tests them on every host.
    It removes the old keys only when all hosts accept the new ones. Until then, the old keys stay in use, and you can
    run the command again to finish.

    \b
    Example:
      mesosctl keys rotate --dry-run
    """
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    return session.perform(RotateKeys(), KeyRotationView(session, inventory), yes=True, dry_run=dry_run)


@dataclass
class KeyRotationView(ReportView[Plan, RotatedKeys]):
    """Prints the result of `keys rotate`, and how to finish a rotation that has failed on some hosts."""

    inventory: Path

    def show_advice(self, plan: Plan, outcome: RotatedKeys | None, code: ExitCode) -> None:
        """If any host has failed, print which keys are in use now, and what the operator must do to finish."""
        report = get_final_report(plan, outcome)
        if not (outcome and report and report.failed):
            return

        failed = host_list(report.failures, HOST_LIST_WIDTH)
        are_new_keys_in_use = outcome.adopted
        if are_new_keys_in_use:
            # mesosctl deletes only the lines of authorized_keys that it has written itself. The failure KEY_ACCEPTED
            # means that somebody else has added a line with an old key. The operator must delete such a line by hand.
            only_unmanaged_lines_remain = all(failure.cause == KEY_ACCEPTED for failure in report.failures.values())
            last_step = "delete those lines, and check with" if only_unmanaged_lines_remain else "run"
            self.session.warn(
                f"\nThe new keys are in use. {failed} may still accept old ones too. To finish, {last_step}\n"
                f"    mesosctl keys {'show' if only_unmanaged_lines_remain else 'push'} {self.inventory}"
            )
        else:
            why = "it was interrupted" if report.interrupted else f"{failed} did not accept the new keys"
            self.session.warn(
                f"\nNot rotated yet: {why}. All hosts still accept the old keys.\n"
                "Run it again once the hosts are back or removed from the inventory."
            )


@keys.command()
@inventory_option
@click.option(
    "--operator",
    metavar="KEY",
    help="Remove only the key of another operator. KEY is its line from `keys show`, or its .pub file.",
)
@dry_run_option
@yes_option
@run_options
def revoke(inventory: Path, operator: str | None, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Remove your operator's key and the nodes' key from the hosts.

    The keys of other operators are not affected. Once every host has removed the two keys, they are deleted from this
    machine too. The command refuses to run if you have no other way to log in to a host.

    In every account, a key is removed from the part of authorized_keys that mesosctl manages. If the key is still
    accepted through some other line or file, the command fails.

    \b
    Examples:
      mesosctl keys revoke
      mesosctl keys revoke --operator alice.pub
    """
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    if operator:
        return session.perform(RevokeOperator(operator), ReportView(session), yes=True, dry_run=dry_run)
    return session.perform(RevokeKeys(), ReportView(session), yes=yes, dry_run=dry_run)


@keys.command()
@inventory_option
@run_options
def show(inventory: Path, options: RunOptions) -> None:
    """Show the SSH keys, and the accounts that accept them.

    The command lists the keys of all operators and the nodes' key. It also shows where a revoked key is still accepted.
    This machine's keys are shown even if no host can be reached.

    \b
    Example:
      mesosctl keys show --limit m1
    """
    session = Session(load_inventory(inventory, require_secrets=False), options)
    with session.run("keys show") as run:
        listing = list_keys(run)
    if run.report.interrupted:
        raise KeyboardInterrupt

    render(listing, options.output, text=key_list.show_keys, document=key_list.build_document)
    for warning in key_list.list_warnings(listing, session.cluster.name):
        session.warn(warning)
