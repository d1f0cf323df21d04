"""Runs an operation on Marathon for a command: shows its plan, asks, applies it, and fills in the document."""

from __future__ import annotations

from mesosctl.cli import outcome as envelope
from mesosctl.cli.connection import announce, confirm_change
from mesosctl.cli.output.operation import OperationView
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
    """For a command that is `outcome.documented`. With `quiet` the cluster is not named. Raises MesosctlError."""
    plan: P | None = None
    events: list[E] = []
    outcome: R | None = None

    def emit(event: E) -> None:
        if view.is_recorded(event):
            events.append(event)
        view.show_event(event)

    try:
        if not quiet:
            announce(connection)
        plan = operation.plan(connection)
        view.show_plan(plan, dry_run=dry_run or plan.refusal is not None)
        if plan.refusal:
            raise plan.refusal
        if dry_run:
            return ExitCode.CHANGES_PENDING if plan.pending else ExitCode.OK
        if plan.question:
            confirm_change(connection, plan.question, yes)
        outcome = operation.apply(plan, connection, emit)
        view.show_outcome(outcome)
        return ExitCode.OK
    finally:
        view.close()
        envelope.note(**view.document(plan, events, outcome))
