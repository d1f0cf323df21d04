"""Prints the output of `mesosctl job apply` and `mesosctl job destroy`.

The method `document` builds the data for `--output json` or `yaml`. In a dry run, it lists the planned changes.
Otherwise it lists the events, so the list is correct even if the command has failed halfway.
"""

from collections.abc import Sequence

from mesosctl.apps.operations.job_groups import GroupJobs
from mesosctl.apps.operations.jobs import JobApplied, JobChange, JobRemoval, JobRemovalPlan, JobsPlan
from mesosctl.cli.output.diffs import show_diff
from mesosctl.cli.output.verdict import build_findings_document, show_warnings
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.view import MarathonView
from mesosctl.support.text import plural
lazy from mesosctl.cli.output.job_runs import format_local_time

_PLANNED_WORDS = {"create": "would be created", "update": "would be updated", "none": "is unchanged"}
"""The words for each kind of change in a dry run."""
_DONE_WORDS = {"create": "created", "update": "updated", "none": "is unchanged"}
"""The words for each kind of change after it has been made."""


class ApplyJobsView(MarathonView[JobsPlan, JobApplied, Sequence[JobChange]]):
    """Prints whether each job was created, updated or unchanged. A dry run also prints the diff of its definition."""

    def __init__(self, *, quiet: bool) -> None:
        super().__init__(quiet=quiet)
        self._dry_run = False

    def show_plan(self, plan: JobsPlan, *, dry_run: bool) -> None:
        self._dry_run = dry_run
        for warning in plan.warnings:
            echo(f"warning: {warning}", escape=True, err=True)
        show_warnings(plan.verdict, plan.accepted)
        for change in plan.changes:
            if dry_run:
                show_diff(change.diff)
                echo(f"{change.id} {_PLANNED_WORDS[change.kind]}", escape=True)

    def show_event(self, event: JobApplied) -> None:
        if self.quiet:
            return
        line = f"{event.change.id} {_DONE_WORDS[event.change.kind]}"
        echo(f"{line}; next run: {format_local_time(event.next_run_at)}" if event.next_run_at else line, escape=True)

    def document(self, plan: JobsPlan | None, outcome: Sequence[JobChange] | None) -> Fields:
        if plan is None:
            return {}
        return {"jobs": self.list_changes(plan), "findings": build_findings_document(plan.verdict)}

    def list_changes(self, plan: JobsPlan | None) -> list[Fields]:
        """Return the items for the document's field `jobs`."""
        changes = plan.changes if plan and self._dry_run else [event.change for event in self.events]
        return [{"id": change.id, "change": change.kind} for change in changes]


class DestroyJobsView(MarathonView[JobRemovalPlan, JobRemoval, Sequence[JobRemoval]]):
    """Prints each job that is destroyed, and how many of its runs are stopped."""

    def __init__(self, *, quiet: bool) -> None:
        super().__init__(quiet=quiet)
        self._planned: Sequence[JobRemoval] = ()
        """The removals that a dry run has planned. It is empty in a real run."""

    def show_plan(self, plan: JobRemovalPlan, *, dry_run: bool) -> None:
        self._planned = plan.removals if dry_run else ()
        for removal in self._planned:
            _show_removal(removal, "would be destroyed")

    def show_event(self, event: JobRemoval) -> None:
        if not self.quiet:
            _show_removal(event, "destroyed")

    def document(self, plan: JobRemovalPlan | None, outcome: Sequence[JobRemoval] | None) -> Fields:
        return {"jobs": [{"id": removal.id, "change": "destroy"} for removal in self._planned or self.events]}


class GroupJobsReport:
    """Prints what `app destroy --group` or `app apply --prune` does with the jobs in its groups."""

    def __init__(self, *, quiet: bool) -> None:
        self._quiet = quiet
        self._removals: list[JobRemoval] = []
        """The removals that have happened, or in a dry run those that are planned."""

    def show_plan(self, jobs: GroupJobs, *, dry_run: bool) -> None:
        """Print the jobs that will be destroyed, or warn of those that remain."""
        self._removals = list(jobs.removals) if dry_run else []
        for removal in jobs.removals:
            _show_removal(removal, f"{'would' if dry_run else 'will'} be destroyed", prefix="the job ")
        if ids := jobs.remaining_ids:
            subject = f"the job {ids[0]} remains" if len(ids) == 1 else f"the jobs {', '.join(ids)} remain"
            text = f"warning: {subject}, and can still run; add --with-jobs to destroy jobs too"
            echo(text, wrap=True, escape=True, colour="yellow", err=True)

    def show_event(self, event: object) -> None:
        if isinstance(event, JobRemoval):
            self._removals.append(event)
            if not self._quiet:
                echo(f"✔ the job {event.id} is destroyed", escape=True, colour="green")

    def list_changes(self) -> list[Fields]:
        """Return the items for the document's field `jobs`."""
        return [{"id": removal.id, "change": "destroy"} for removal in self._removals]


def _show_removal(removal: JobRemoval, verb: str, prefix: str = "") -> None:
    line = f"{prefix}{removal.id} {verb}"
    echo(f"{line}, and {plural(removal.active_runs, 'run')} stopped" if removal.active_runs else line, escape=True)
