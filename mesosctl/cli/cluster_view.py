"""The views of operations on a session's cluster."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from mesosctl.cli.output import changes, summary
from mesosctl.cli.output.plan_view import PlanView
from mesosctl.cli.output.run_log import titles_of
from mesosctl.cli.screen import echo, screen
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster
from mesosctl.operations.base import P, Plan, R
from mesosctl.operations.runner import Performed

if TYPE_CHECKING:
    from mesosctl.cli.session import Session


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
