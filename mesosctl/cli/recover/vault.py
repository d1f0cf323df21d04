"""`mesosctl recover secrets`."""

from __future__ import annotations

from pathlib import Path

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import (
    RunOptions,
    accept_option,
    dry_run_option,
    inventory_option,
    run_options_without,
    yes_option,
)
from mesosctl.cli.output.rotation import pause_option, paused_lines
from mesosctl.cli.output.status_table import login_lines
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.model.state import ClusterState
from mesosctl.operations.recovery.recover_vault import KEPT, RecoverSecrets, RecoveryPlan
from mesosctl.support.text import host_list, plural


@click.command(short_help="Manage a secured cluster again after its control machine's files were lost.")
@outcome.documented("recover secrets")
@inventory_option
@dry_run_option
@pause_option
@yes_option
@accept_option
@run_options_without("limit")
def secrets(
    inventory: Path, dry_run: bool, pause: bool, yes: bool, accepted: tuple[str, ...], options: RunOptions
) -> ExitCode:
    """Manage a secured cluster again after its control machine's files were lost.

    Needs only the inventory and root access to the hosts. Reads the passwords and certificates from the hosts, then
    replaces them all as `secure --rotate` does: services restart one at a time, and tasks keep running. Can be
    interrupted and run again. If another machine or a backup has the files, `mesosctl state import` is enough.
    """
    session = Session(inventory, options)
    session.expect_question(answered=yes or dry_run)
    name, path = session.cluster.name, ClusterState(session.cluster.state_dir).secrets

    def show(plan: RecoveryPlan) -> None:
        hosts = list(plan.recovered.hosts) if plan.recovered else []
        outcome.note(cluster=name, new_keys=plan.pending, recovered_from=hosts, runs=[])
        if not plan.pending:
            session.say(f"Nothing to recover: this machine has the certificates and passwords of {name}.")
            return
        if plan.recovered:
            session.say(f"The passwords and the certificates of {plural(len(hosts), 'host')} will be stored in {path}.")
        if plan.replaces:
            session.say(f"That file currently has different ones. They will be kept as {path.name}{KEPT}.")
        if plan.unreachable:
            session.say(f"They cannot be replaced yet, because {host_list(plan.unreachable, 60)} cannot be reached.")
            return
        session.say("The certificate authority, all certificates and all passwords will be replaced.")
        session.say("Services will restart one at a time, up to three times. Tasks will keep running.")

    done = session.perform(RecoverSecrets(pause=pause), yes=yes, dry_run=dry_run, accepted=accepted, show=show)
    if not done.outcome:
        return ExitCode.CHANGES_PENDING if done.plan.pending else ExitCode.OK
    if done.outcome.is_paused:
        outcome.note(paused=True)
        session.say("\n".join(paused_lines(session.cluster, "recover secrets")))
        return ExitCode.OK
    for line in ("", *login_lines(session.cluster)):
        session.say(line)
    session.say("\nNext: mesosctl keys rotate, if the SSH keys were lost too; then mesosctl state export FILE")
    return ExitCode.OK
