"""Runs an operation on Marathon for a command: shows its plan, asks, applies it, and prints the document."""

from __future__ import annotations

from contextlib import closing

from mesosctl.cli.connection import announce
from mesosctl.cli.envelope import conclude, reporting_errors
from mesosctl.cli.output.operation import OperationView
from mesosctl.cli.questions import about, confirm
from mesosctl.cli.screen import Fields
from mesosctl.errors import ExitCode
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.operations.apps.base import E, MarathonOperation, P, R


def perform(
    operation: MarathonOperation[P, E, R],
    view: OperationView[P, E, R],
    connection: ClusterConnection,
    *,
    dry_run: bool,
    yes: bool = False,
    quiet: bool = False,
) -> ExitCode:
    """For a command that is `documented`. With `quiet` the cluster is not named. Raises MesosctlError."""
    plan: P | None = None
    events: list[E] = []
    outcome: R | None = None

    def emit(event: E) -> None:
        if view.is_recorded(event):
            events.append(event)
        view.show_event(event)

    def fields() -> Fields:
        return dict(view.document(plan, events, outcome))

    with reporting_errors(fields), closing(view):
        if not quiet:
            announce(connection)
        plan = operation.plan(connection)
        view.show_plan(plan, dry_run=dry_run or plan.refusal is not None)
        if plan.refusal:
            raise plan.refusal
        if dry_run:
            code = ExitCode.CHANGES_PENDING if plan.pending else ExitCode.OK
        else:
            if plan.question and not yes:
                confirm(about(connection.name, plan.question))
            outcome = operation.apply(plan, connection, emit)
            view.show_outcome(outcome)
            code = view.exit_code(outcome)
    return conclude(code, fields)
