"""`mesosctl unlock`."""

from __future__ import annotations

import time
from dataclasses import asdict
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
from mesosctl.cli.session import Session
from mesosctl.engine.lock_holder import by_run, locks_text
from mesosctl.errors import ExitCode
from mesosctl.operations.hosts.unlock import Unlock, UnlockPlan
from mesosctl.support.text import host_list


@click.command(short_help="Release the locks that a killed run has left on the hosts.")
@outcome.documented("unlock")
@inventory_option
@dry_run_option
@yes_option
@accept_option
@run_options_without("step_timeout", "verbose")
def unlock(inventory: Path, dry_run: bool, yes: bool, accepted: tuple[str, ...], options: RunOptions) -> ExitCode:
    """Release the locks that a killed run has left on the hosts.

    Shows who holds which hosts since when, and asks. Refuses while that run is alive on this machine, or one of its
    programs is still working on a host. A run that is alive on another machine stops at its next step.
    """
    session = Session(inventory, options)
    outcome.note(cluster=session.cluster.name, locks=[], released=[], failures={})
    done = session.perform(Unlock(), yes=yes, dry_run=dry_run, accepted=accepted, show=_show)
    failures = done.report.failures if done.report else {}
    outcome.note(failures={name: asdict(failure) for name, failure in failures.items()})
    if done.outcome and done.outcome.released:
        outcome.note(released=done.outcome.released)
        click.echo(f"released {host_list(done.outcome.released, 60)}. Next: run the interrupted command again")
    elif not done.plan.pending:
        click.echo("none of the hosts that answered is locked" if failures else "no host is locked")
    for name, failure in failures.items():
        click.echo(f"{name}: {failure.cause}: {failure.message}", err=True)
    if failures:
        return ExitCode.FAILED
    return ExitCode.CHANGES_PENDING if dry_run and done.plan.pending else ExitCode.OK


def _show(plan: UnlockPlan) -> None:
    for holder, hosts in by_run(plan.holders):
        click.echo(locks_text({name: plan.holders[name] for name in hosts}))
        expires = max(plan.holders[name].expires for name in hosts)
        outcome.add(
            "locks",
            run=holder.run,
            owner=holder.owner,
            action=holder.action or None,
            since=_utc(holder.since) if holder.since else None,
            expires=_utc(expires),
            hosts=hosts,
        )


def _utc(moment: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))
