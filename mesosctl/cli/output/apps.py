"""`AppsView`, the base class that prints the plan, progress and result of every command that changes Marathon apps.

Such a command first makes a plan, and asks Marathon to check the planned change. The command then carries out the plan,
and sends events to the view. For example, while the command watches a deployment, it sends a `Snapshot` of the apps'
current state after each poll.

The view prints the plan and the events as text. For `--output json` or `yaml`, the view also collects them in a
dictionary, the "document".
"""

from collections.abc import Mapping

from mesosctl.apps.inspection.deployments import RunningDeployment
from mesosctl.apps.inspection.waiting import Snapshot
from mesosctl.apps.operations.events import (
    Advice,
    AppEvent,
    AppReport,
    AppsOutcome,
    CrashOutput,
    DeploymentSent,
    LeftRunning,
    ReleaseHasFailed,
    RollbackBegan,
    RollbackEnded,
    StillWaiting,
    WatchBegan,
    WatchEnded,
)
from mesosctl.apps.operations.plans import AppsPlan, DestructionLosses, SpecChange
from mesosctl.cli.output.app_access import format_access, format_access_warnings
from mesosctl.cli.output.app_progress import ProgressDisplay, show_excerpt
from mesosctl.cli.output.times import format_age
from mesosctl.cli.output.verdict import build_verdict_document, show_consequences, show_warnings
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.view import MarathonView
lazy from mesosctl.cli.output.tasks_and_volumes import (
    build_holdings_document,
    format_killed_tasks,
    format_released_volumes,
)


class AppsView[AnyPlan: AppsPlan](MarathonView[AnyPlan, AppEvent, AppsOutcome]):
    """The base class for the output of each command that changes apps.

    A subclass overrides `show_change` to print what the plan does to one app. It overrides `build_command_fields` and
    `build_app_fields` to add fields to the document.
    """

    def __init__(self, *, quiet: bool) -> None:
        super().__init__(quiet=quiet)
        self._progress: ProgressDisplay | None = None

    def show_changes(self, plan: AnyPlan, *, dry_run: bool) -> None:
        """Print each planned change, followed by its consequences."""
        for change in plan.changes:
            if self.show_change(plan, change, dry_run=dry_run):
                show_consequences(plan.verdict, change.id, dry_run=dry_run)

    def show_change(self, plan: AnyPlan, change: SpecChange, *, dry_run: bool) -> bool:
        """Print what will happen to one app. Return True if the caller should then print the change's consequences."""
        return False

    def build_command_fields(self, plan: AnyPlan) -> Fields:
        """Return the top-level fields that this command adds to the document."""
        return {}

    def build_app_fields(self, plan: AnyPlan, change: SpecChange) -> Fields:
        """Return the fields that this command adds to one app's entry in the document."""
        return {}

    def show_plan(self, plan: AnyPlan, *, dry_run: bool) -> None:
        """Print the planned changes, what they will destroy, and the warnings."""
        # If Marathon refuses the change, nothing will happen, so there is no plan to show. The command's error message
        # gives the reason. A warning about a file's text may explain it.
        if plan.verdict.refusals:
            for text in plan.warnings:
                echo(f"warning: {text}", escape=True, colour="yellow", err=True)
            return

        # Even with --quiet, show the changes in a dry run, and whenever the user will be asked to confirm them.
        if dry_run or plan.question or not self.quiet:
            self.show_changes(plan, dry_run=dry_run)
        if plan.losses:
            _show_losses(plan.losses)

        # `plan.accepted` has the codes of the errors that the user has overridden with `--accept`. These errors are
        # printed as warnings.
        show_warnings(plan.verdict, plan.accepted)
        replacements = [_describe_replaced_deployment(running, dry_run=dry_run) for running in plan.replaced]
        for text in (*plan.warnings, *replacements):
            echo(f"warning: {text}", escape=True, colour="yellow", err=True)

    def show_event(self, event: AppEvent) -> None:
        """Print an event of the running operation, or pass it to the progress display while a deployment is watched."""
        match event:
            case LeftRunning():
                # The command does not wait for the deployment, which continues in Marathon.
                self.show_unless_quiet(event.title)
            case WatchBegan():
                self._progress = ProgressDisplay(event.title, event.ids, quiet=self.quiet or not event.title)
            case Snapshot() if self._progress:
                self._progress.show(event)
            case StillWaiting() if self._progress:
                self._progress.show_waits(event.waits, event.hints)
            case CrashOutput() if self._progress:
                self._progress.add_crash_output(event.id, event.excerpt)
            case CrashOutput():
                show_excerpt(event.id, event.excerpt)
            case WatchEnded():
                self.close(succeeded=event.succeeded, is_interrupted=event.is_interrupted)
            case ReleaseHasFailed() if not self.quiet:
                # The reason is left to the error that ends the command, so that it is printed only once.
                subject = f"the release of {event.id}" if event.id else "the release"
                echo(f"✘ {subject} has failed", escape=True, colour="red", err=True)
            case AppReport():
                self._show_report(event)
            case Advice():
                echo(event.text, wrap=True, escape=True, err=True)

    def is_recorded(self, event: AppEvent) -> bool:
        """Return whether to keep an event in `self.events` for `document`. Those of each poll are too frequent."""
        return not isinstance(event, Snapshot | StillWaiting)

    def close(self, *, succeeded: bool = False, is_interrupted: bool = False) -> None:
        """Stop the progress display, if there is one."""
        if self._progress:
            self._progress.close(succeeded=succeeded, is_interrupted=is_interrupted)
            self._progress = None

    def document(self, plan: AnyPlan | None, outcome: AppsOutcome | None) -> Fields:
        """Return the JSON or YAML document: an entry for each app, built from the plan and the events so far.

        An entry lists which fields of the app's definition change. It leaves out their values, since those may be
        secrets.
        """
        if plan is None:
            return {"apps": []}

        apps: dict[str, Fields] = {
            change.id: {"id": change.id, "change": change.kind, "fields": list(change.fields), "deployment": None}
            | self.build_app_fields(plan, change)
            for change in plan.changes
        }

        document: Fields = {
            "apps": list(apps.values()),
            **self.build_command_fields(plan),
            **build_verdict_document(plan.verdict),
        }
        document["replaced_deployments"] = [running.id for running in plan.replaced]
        if plan.losses and plan.losses.holdings is not None:
            document |= build_holdings_document(plan.losses.holdings)

        # `apps` and `document["apps"]` share the same entries, so a change to an entry in `apps` also changes the
        # document.
        for event in self.events:
            _add_event_to_document(event, document, apps)
        return document

    def _show_report(self, report: AppReport) -> None:
        """Print an app's final state, its addresses and its warnings.

        A quiet command prints only the warnings, and only if something is wrong with the app.
        """
        warnings = [*(f"warning: {doubt}" for doubt in report.doubts), *format_access_warnings(report.access)]
        if report.port_mistake:
            warnings.append(f"note: {report.port_mistake}")
        if report.address_note:
            warnings.append(f"note: {report.address_note}")
        is_fine = report.works and not report.access.has_loss_warning

        if self.quiet:
            if not is_fine:
                for warning in warnings:
                    echo(f"{report.id}: {warning}", escape=True, err=True)
            return

        summary = f"{report.id} is {report.reached}" + (f": {report.state.summary}" if report.state else "")
        echo(f"✔ {summary}" if is_fine else f"! {summary}", escape=True, colour="green" if is_fine else "yellow")
        for line in (*report.addresses, *format_access(report.access)):
            echo(f"  {line}", escape=True)
        for warning in warnings:
            echo(f"  {warning}", wrap=True, escape=True, colour="yellow")


def will(dry_run: bool) -> str:
    """Return the word "will", or "would" in a dry run, for use in a sentence of the plan."""
    return "would" if dry_run else "will"


def _show_losses(losses: DestructionLosses) -> None:
    """Print the tasks and persistent volumes that are lost when apps are destroyed."""
    if losses.holdings is None:
        for id in losses.with_volumes:
            echo(
                f"  {id}: its persistent volumes will be destroyed, or moved to the trash if the cluster has one; "
                "listing them needs an inventory (-i FILE)",
                escape=True,
            )
        return

    tasks = (task for agent in losses.holdings for task in agent.tasks)
    for line in (*format_killed_tasks(tasks), *format_released_volumes(losses.holdings)):
        echo(line)


def _describe_replaced_deployment(deployment: RunningDeployment, *, dry_run: bool) -> str:
    """Return the warning that the planned change will replace a deployment that is still in progress."""
    # A deployment's version is the time at which it began.
    begun = f"begun {format_age(deployment.version) or 'some time'} ago" + (
        f" by {deployment.by}" if deployment.by else ""
    )
    return f"this {will(dry_run)} replace the deployment {deployment.id} of {', '.join(deployment.affected)}, {begun}"


def _add_event_to_document(event: AppEvent, document: Fields, apps: Mapping[str, Fields]) -> None:
    """Update the document with what an event reports. `apps` has the document's entry for each app, by id."""
    match event:
        case DeploymentSent():
            for id in event.ids:
                apps[id]["deployment"] = event.deployment
        case ReleaseHasFailed() if event.id:
            apps[event.id]["failure"] = event.reason
        case RollbackBegan():
            for id, result in event.results.items():
                apps[id]["rollback"] = result
            document["secrets"] = [{"name": secret.name, "rollback": secret.fate} for secret in event.secrets]
        case RollbackEnded():
            document["rolled_back"] = event.is_complete
            for report in event.reports:
                apps[report.id].update(_build_state_fields(report))
        case AppReport() if event.state:
            urls = [{"url": url.url, "state": url.state, "reason": url.reason} for url in event.access.urls]
            apps[event.id].update(_build_state_fields(event), urls=urls, works=event.works)


def _build_state_fields(report: AppReport) -> Fields:
    if not (app := report.state):
        return {}
    return {
        "instances": app.desired_instances,
        "running": app.running,
        "healthy": app.healthy,
        "addresses": list(report.addresses),
    }
