"""The command `mesosctl unlock`, which releases the locks that a killed run of mesosctl has left behind.

Each command that changes hosts locks them first, so that two runs cannot interfere. The work is done in
`operations/hosts/unlock.py`, and `UnlockView` prints the plan and the result. `plan.holders` maps the name of each
locked host to the run that holds its lock.
"""

from collections.abc import Iterator
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ClusterView, get_final_report
from mesosctl.cli.common import (
    RunOptions,
    accept_option,
    dry_run_option,
    inventory_option,
    run_options_without,
    yes_option,
)
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.summary import build_failures_document
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.session import Session
from mesosctl.engine.lock_holder import describe_locks, group_by_run
from mesosctl.errors import ExitCode
from mesosctl.operations.hosts.unlock import Unlock, Unlocked, UnlockPlan
from mesosctl.support.text import format_utc, host_list


@click.command(short_help="Release the locks that a killed mesosctl left on the hosts.")
@with_output_document("unlock")
@inventory_option
@dry_run_option
@yes_option
@accept_option
@run_options_without("step_timeout", "verbose")
def unlock(inventory: Path, dry_run: bool, yes: bool, accepted: tuple[str, ...], options: RunOptions) -> ExitCode:
    """Release the locks that a killed mesosctl left on the hosts.

    A command that changes hosts locks them, so that two runs cannot interfere. This command shows who has locked which
    hosts and since when, and asks for confirmation.

    It refuses if that run is still alive on this machine, or if a program that the run started is still working on a
    host. If the run is alive on another machine, it stops at its next step.

    \b
    Example:
      mesosctl unlock --dry-run
    """
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    return session.perform(Unlock(), UnlockView(session), yes=yes, dry_run=dry_run, accepted=accepted)


class UnlockView(ClusterView[UnlockPlan, Unlocked]):
    """The view of `unlock`. It lists the locks, and makes the command fail if any host could not be handled."""

    def show_plan(self, plan: UnlockPlan, *, dry_run: bool) -> None:
        for _, hosts in group_by_run(plan.holders):
            echo(describe_locks({name: plan.holders[name] for name in hosts}))

    def show_result(self, plan: UnlockPlan, outcome: Unlocked | None) -> None:
        """Print which hosts were released, or that no host was locked. Then print the hosts that have failed."""
        report = get_final_report(plan, outcome)
        failures = report.failures if report else {}
        if outcome and outcome.released_hosts:
            echo(f"released {host_list(outcome.released_hosts, width=60)}. Next: run the interrupted command again")
        elif not plan.pending:
            echo("none of the hosts that answered is locked" if failures else "no host is locked")

        for name, failure in failures.items():
            echo(f"{name}: {failure.cause}: {failure.message}", err=True)

    def exit_code(self, plan: UnlockPlan, outcome: Unlocked | None) -> ExitCode:
        report = get_final_report(plan, outcome)
        return ExitCode.FAILED if report and report.failures else super().exit_code(plan, outcome)

    def document(self, plan: UnlockPlan | None, outcome: Unlocked | None) -> Fields:
        report = get_final_report(plan, outcome) if plan else None
        return {
            "locks": list(_build_lock_documents(plan)) if plan else [],
            "released": outcome.released_hosts if outcome else [],
            "failures": build_failures_document(report) if report else {},
        }


def _build_lock_documents(plan: UnlockPlan) -> Iterator[Fields]:
    """Yield a JSON entry for each run that holds locks, with the hosts that it has locked."""
    for holder, hosts in group_by_run(plan.holders):
        yield {
            "run": holder.run,
            "owner": holder.owner,
            "action": holder.action or None,
            "since": format_utc(holder.since) if holder.since else None,
            "expires": format_utc(max(plan.holders[name].expires for name in hosts)),
            "hosts": hosts,
        }
