"""Runs the operations that need no SSH, because they only call Marathon or write files on this machine.

The functions here drive these steps: make the plan, show it, ask for confirmation, apply it, and show the result. The
operation's *view* (`view.py`) does the printing. For operations on hosts, `Session.perform` drives the same steps.

The type variables `P`, `E` and `R` stand for an operation's plan, its progress events, and its result.
"""

from functools import partial

from mesosctl.cli.connection import announce_cluster
from mesosctl.cli.screen import echo
from mesosctl.cli.view import MarathonView, Presenter, View
from mesosctl.errors import ExitCode
lazy from mesosctl.apps.inspection.connection import ClusterConnection
lazy from mesosctl.apps.operations import base as marathon
lazy from mesosctl.cli.questions import add_cluster_name, confirm
lazy from mesosctl.operations.base import Outcome, Plan
lazy from mesosctl.operations.local import LocalOperation


def perform_on_marathon[P: marathon.MarathonPlan, E, R](
    operation: marathon.MarathonOperation[P, E, R],
    view: MarathonView[P, E, R],
    connection: ClusterConnection,
    *,
    dry_run: bool,
    yes: bool = False,
    quiet: bool = False,
) -> ExitCode:
    """Perform an operation on apps, jobs or secrets, and return the exit code. Raises MesosctlError.

    The cluster's name is printed first, unless `quiet` is set. Ctrl-C ends only the command: Marathon carries on with a
    deployment that it has accepted.
    """
    presenter = Presenter(view, dry_run=dry_run)

    def plan_and_apply() -> None:
        plan = operation.plan(connection)
        if plan.pending and operation.changes_marathon:
            connection.require_supported_marathon()

        # Show the plan even if it is refused.
        presenter.show_plan(plan, is_refused=plan.refusal is not None)
        if plan.refusal:
            raise plan.refusal

        # Apply even a plan that changes nothing, because the operation may still have to wait for an app to become
        # healthy.
        outcome = None
        if not dry_run:
            if plan.question and not yes:
                confirm(add_cluster_name(connection.name, plan.question))
            outcome = operation.apply(plan, connection, view.receive_event)

        presenter.show_result(plan, outcome)

    with presenter.reporting_errors():
        if not quiet:
            announce_cluster(connection)

        report = partial(echo, wrap=True, escape=True, err=True)
        marathon.retry_if_outdated(plan_and_apply, retries=operation.retries, report=report)
    return presenter.conclude()


def perform_locally[P: Plan, R: Outcome](
    operation: LocalOperation[P, R], view: View[P, R], *, yes: bool, dry_run: bool
) -> ExitCode:
    """Perform an operation that writes only to this machine, and return the exit code. Raises MesosctlError."""
    presenter = Presenter(view, dry_run=dry_run)
    with presenter.reporting_errors():
        done = operation.perform(dry_run=dry_run, show=presenter.show_plan, ask=None if yes else confirm)
        presenter.show_result(done.plan, done.outcome)
    return presenter.conclude()
