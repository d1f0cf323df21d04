"""`mesosctl secure`."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import RunOptions, accept_option, dry_run_option, inventory_option, run_options, yes_option
from mesosctl.cli.output import summary
from mesosctl.cli.output.rotation import pause_option, paused_lines
from mesosctl.cli.output.status_table import login_lines
from mesosctl.cli.session import STAGE_NAMES, Session
from mesosctl.errors import ExitCode, UsageError
from mesosctl.operations.access.secure import Secure, SecureChange, SecurePlan, not_rotated

EXPORT = "mesosctl state export FILE, to keep a copy of the new keys"


@click.command(short_help="Turn on passwords and TLS, even in a running cluster.")
@outcome.documented("secure")
@inventory_option
@dry_run_option
@click.option("--rotate", is_flag=True, help="Replace the certificate authority, certificates and generated passwords.")
@pause_option
@yes_option
@accept_option
@run_options
def secure(
    inventory: Path, dry_run: bool, rotate: bool, pause: bool, yes: bool, accepted: tuple[str, ...], options: RunOptions
) -> ExitCode:
    """Turn on passwords and TLS for ZooKeeper, masters, agents and Marathon, even in a running cluster.

    Writes `secure: true` into the inventory, creates certificates and passwords, and bootstraps the hosts. In a running
    cluster services restart one at a time, twice (ZooKeeper three times): first they accept encrypted and plain
    connections, then only encrypted ones with a password. Tasks keep running. Can be interrupted and run again. Shows
    the changes and asks first.

    With --rotate all services restart three times, one at a time: they accept the new passwords and certificates
    alongside the old ones, use the new ones, and forget the old ones. Run it again if it was interrupted.
    """
    if pause and not rotate:
        raise UsageError("only a rotation can pause", fix="add --rotate")
    session = Session(inventory, options, stages=STAGE_NAMES)
    session.expect_question(answered=yes or dry_run)
    operation, name = Secure(session.cluster, rotate=rotate, pause=pause), session.cluster.name
    outcome.note(cluster=name, new_keys=operation.makes_keys, runs=[], change=str(operation.change))
    if operation.change is SecureChange.ROTATE:
        outcome.note(hosts_to_restart=[host.name for host in session.cluster.hosts])
    elif rotate:
        session.say(f"{name} is not secured yet, so this will secure it instead of rotating its keys.")

    def show(plan: SecurePlan) -> None:
        session.show_changes(plan, diffs=dry_run)
        _announce(session, operation.change, plan, inventory)

    done = session.perform(operation, yes=yes, dry_run=dry_run, accepted=accepted, show=show)
    if done.outcome and done.outcome.is_paused:
        outcome.note(paused=True)
        session.say("\n".join(paused_lines(session.cluster, "secure --rotate")))
        return ExitCode.OK
    if operation.change is SecureChange.BOOTSTRAP and (report := done.report):
        outcome.note(**summary.document(report))
        if (code := session.finish(report)) is not ExitCode.OK:
            return code
    elif dry_run:
        return ExitCode.CHANGES_PENDING
    for line in login_lines(replace(session.cluster, secure=True)):
        session.say(line)
    session.say(f"\nNext: {EXPORT if operation.makes_keys and not dry_run else 'mesosctl status'}")
    return ExitCode.OK


def _announce(session: Session, change: SecureChange, plan: SecurePlan, inventory: Path) -> None:
    name = session.cluster.name
    if change is SecureChange.ROTATE:
        session.say(f"This will replace the certificate authority, certificates and generated passwords of {name}.")
        if kept := not_rotated(session.cluster):
            session.say(f"These will stay valid; replace them yourself: {', '.join(kept)}")
        session.say("Services will restart one at a time, three times. Tasks will keep running.")
    elif change is SecureChange.TURN_ON:
        session.say(f"\n{inventory.name}: secure: true")
    if plan.is_running:
        session.say("Services will restart one at a time, twice (ZooKeeper up to three times).")
        session.say("Tasks will keep running.")
