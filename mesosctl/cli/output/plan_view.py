"""What every view of an operation on hosts, or on this machine's files, has in common."""

from __future__ import annotations

from typing import ClassVar, Generic

from mesosctl.cli.screen import Fields
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.operations.base import P, R
from mesosctl.operations.runner import Performed


class PlanView(Generic[P, R]):
    """How the plan and the outcome of an operation look. It contacts no host and asks nothing."""

    diff = False
    """Whether --diff was given."""
    needs_operator: ClassVar[bool] = False
    """Whether a run that could not ask its question fails before it contacts a host, rather than after the plan."""
    yes_option: ClassVar[str] = "--yes"

    def show_plan(self, plan: P, *, dry_run: bool) -> None:
        """Print what will be done, or would be."""

    def show_result(self, done: Performed[P, R]) -> None:
        """Print how the operation has ended. After a dry run with pending changes, the plan has said it all."""
        if done.outcome:
            self.show_outcome(done.plan, done.outcome)
        elif not done.plan.pending:
            self.show_nothing_to_do(done.plan)

    def show_outcome(self, plan: P, outcome: R) -> None:
        """Print what has been done."""

    def show_nothing_to_do(self, plan: P) -> None:
        """Print that everything is already as requested."""

    def exit_code(self, done: Performed[P, R]) -> ExitCode:
        return ExitCode.CHANGES_PENDING if done.plan.pending and not done.outcome else ExitCode.OK

    def document(self, plan: P | None, outcome: R | None) -> Fields:
        """Return the fields of a `documented` command. What the operation did not reach is None."""
        return {}

    def refused_plan(self, refusal: RefusedError) -> P | None:
        """Return the plan that a refusal carries. It is not shown, but programs get it."""
        return None
