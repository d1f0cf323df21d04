"""Takes a view through an operation on hosts or on this machine: plan, result, exit code and document."""

from __future__ import annotations

from collections.abc import Callable

from mesosctl.cli.envelope import conclude, reporting_errors
from mesosctl.cli.output.plan_view import PlanView
from mesosctl.cli.questions import confirm
from mesosctl.cli.screen import Fields
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.operations.base import P, R
from mesosctl.operations.local import LocalOperation
from mesosctl.operations.runner import Performed


def present(
    view: PlanView[P, R],
    perform: Callable[[Callable[[P], None]], Performed[P, R]],
    *,
    dry_run: bool,
    shared_fields: Callable[[], Fields] = dict,
) -> ExitCode:
    """Call `perform` with a function that shows its plan. The document says how far it came, however it ends."""
    plan: P | None = None
    outcome: R | None = None

    def show(planned: P) -> None:
        nonlocal plan
        plan = planned
        view.show_plan(planned, dry_run=dry_run)

    def fields() -> Fields:
        return view.document(plan, outcome) | shared_fields()

    with reporting_errors(fields):
        try:
            done = perform(show)
        except RefusedError as refusal:
            plan = view.refused_plan(refusal) or plan
            raise
        outcome = done.outcome
        view.show_result(done)
    return conclude(view.exit_code(done), fields)


def perform_locally(operation: LocalOperation[P, R], view: PlanView[P, R], *, yes: bool, dry_run: bool) -> ExitCode:
    """Perform an operation that writes only to this machine. Raises MesosctlError."""
    ask = None if yes else confirm
    return present(view, lambda show: operation.perform(dry_run=dry_run, show=show, ask=ask), dry_run=dry_run)
