"""What every view of an operation on hosts, or on this machine's files, has in common."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar, Generic

from mesosctl.cli.output import Fields, changes, echo, screen, summary
from mesosctl.cli.output.run_log import titles_of
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.model import Cluster
from mesosctl.operations.base import P, Plan, R
from mesosctl.operations.runner import Performed

if TYPE_CHECKING:
    from mesosctl.cli.session import Session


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


@dataclass
class ClusterView(PlanView[P, R]):
    """The view of an operation on a session's cluster. The session adds the fields `cluster` and `runs`."""

    session: Session
    diff: bool = field(default=False, kw_only=True)

    @property
    def cluster(self) -> Cluster:
        return self.session.cluster

    def show_changes(self, plan: Plan, *, diffs: bool) -> None:
        """Print the changes in the report of a plan, if it has one."""
        if not plan.report or screen.hidden_by:  # it takes time to format the changes of many hosts
            return
        titles = titles_of(step.stage for step in plan.steps)
        if diffs or self.session.options.verbose:
            lines = changes.lines(plan.report, titles, diffs=diffs)
        else:
            lines = changes.overview(plan.report, titles)
        for line in lines:
            echo(line)


class ReportView(ClusterView[P, R]):
    """The view of an operation that one report describes: it gives the summary, the document and the exit code."""

    needs_operator = True

    def show_plan(self, plan: P, *, dry_run: bool) -> None:
        self.show_changes(plan, diffs=self.diff or dry_run)

    def show_result(self, done: Performed[P, R]) -> None:
        if self.diff and done.outcome:
            self.show_changes(Plan(steps=done.plan.steps, report=done.outcome.report), diffs=True)
        if done.report:
            summary.show(done.report, self.session.options, with_text=self.has_summary(done))
        self.show_advice(done, self.exit_code(done))

    def has_summary(self, done: Performed[P, R]) -> bool:
        """Whether people get the summary of the report. Programs always get the report."""
        return True

    def show_advice(self, done: Performed[P, R], code: ExitCode) -> None:
        """Print what to do next."""

    def exit_code(self, done: Performed[P, R]) -> ExitCode:
        return summary.exit_code(done.report) if done.report else ExitCode.OK
