"""Base classes for the views of operations on hosts, such as `bootstrap`.

An operation first computes a plan (type `P`). Applying the plan gives an outcome (type `R`). The operation's *view*
prints the plan and the outcome, and decides the exit code. With `--output json` or `yaml`, the view provides a
*document* in that format, which is printed instead of the text. `view.py` describes all kinds of views.
"""

from dataclasses import dataclass, field

from mesosctl.cli.output import changes, plan_overview, summary
from mesosctl.cli.output.run_log import collect_stage_titles
from mesosctl.cli.screen import echo, screen
from mesosctl.cli.view import View
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster
from mesosctl.model.report import Report
from mesosctl.operations.base import Outcome, Plan
lazy from mesosctl.cli.session import Session

# A class would load a lazy import that its fields name directly.
type LazySession = Session


@dataclass
class ClusterView[P: Plan, R: Outcome](View[P, R]):
    """The view of an operation on a cluster's hosts. `session` is the command's access to that cluster.

    The session adds two fields to the view's document. `cluster` is the cluster's name, and `runs` has the reports of
    what happened on the hosts.
    """

    session: LazySession
    diff: bool = field(default=False, kw_only=True)
    """Whether --diff was given."""

    @property
    def cluster(self) -> Cluster:
        return self.session.cluster

    def show_changes(self, plan: Plan, *, diffs: bool) -> None:
        """Print the changes that the plan's dry run has found. Print nothing if there was no dry run."""
        # `screen.hidden_by` is set if JSON or YAML is printed instead of the text. In that case, do not even format the
        # text, because formatting is slow for many hosts.
        if not plan.report or screen.hidden_by:
            return

        titles = collect_stage_titles(step.stage for step in plan.steps)
        if diffs or self.session.options.verbose:
            lines = [
                *changes.format_changes(plan.report, titles, diffs=diffs),
                *plan_overview.format_effects(plan.report, titles, verbose=self.session.options.verbose),
            ]
        else:
            facts = plan.changes[0].context.facts if plan.changes else {}
            own_paths = {name: host_facts.ownership.paths for name, host_facts in facts.items()}
            lines = list(plan_overview.format_overview(plan.report, titles, own_paths))
        for line in lines:
            echo(line)


class ReportView[P: Plan, R: Outcome](ClusterView[P, R]):
    """The view of an operation whose result is one `Report`: what has changed or failed on each host.

    The summary, the document and the exit code all follow from that report. A subclass usually overrides only
    `show_advice`.
    """

    needs_operator = True

    def show_plan(self, plan: P, *, dry_run: bool) -> None:
        self.show_changes(plan, diffs=self.diff or dry_run)

    def show_notes(self, plan: P, *, dry_run: bool) -> None:
        """Print the hosts' notes on a plan that is about to be confirmed. A dry run has them in its summary."""
        if plan.pending and plan.report and not dry_run:
            summary.show_notes(plan.report, verbose=self.session.options.verbose)

    def show_result(self, plan: P, outcome: R | None) -> None:
        if self.diff and outcome:
            self.show_changes(Plan(steps=plan.steps, report=outcome.report), diffs=True)
        if report := get_final_report(plan, outcome):
            state = self.describe_new_state(plan, report) if outcome and not report.failed else ""
            summary.show_summary(report, self.session.options, with_text=self.has_summary(plan, outcome), state=state)
        self.show_advice(plan, outcome, self.exit_code(plan, outcome))

    def describe_new_state(self, plan: P, report: Report) -> str:
        """Return a sentence for the summary that says what the user has, now that all hosts have succeeded."""
        return ""

    def has_summary(self, plan: P, outcome: R | None) -> bool:
        """Return whether to print the report's summary as text. A JSON or YAML document always has the report."""
        return True

    def show_advice(self, plan: P, outcome: R | None, code: ExitCode) -> None:
        """Print what to do next."""

    def exit_code(self, plan: P, outcome: R | None) -> ExitCode:
        report = get_final_report(plan, outcome)
        return summary.choose_exit_code(report) if report else ExitCode.OK


def get_final_report(plan: Plan, outcome: Outcome | None) -> Report | None:
    """Return the report of the real run, or the dry run's report if the plan was not applied."""
    return outcome.report if outcome else plan.report
