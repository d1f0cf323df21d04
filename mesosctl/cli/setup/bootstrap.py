"""The commands `bootstrap`, `plan` and `reset`.

`bootstrap` installs and configures the cluster that the inventory file declares. `plan` only shows what `bootstrap`
would change, and `reset` undoes the installation.
"""

from dataclasses import dataclass
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ReportView
from mesosctl.cli.common import (
    RunOptions,
    accept_option,
    bundle_option,
    change_options,
    diff_option,
    dry_run_option,
    inventory_option,
    run_options_with_stages,
)
from mesosctl.cli.host_trust import trust_new_hosts
from mesosctl.cli.output import versions
from mesosctl.cli.output.achievements import describe_installed_cluster
from mesosctl.cli.output.tasks_and_volumes import format_deleted_volumes, format_killed_tasks
from mesosctl.cli.questions import require_operator
from mesosctl.cli.screen import echo
from mesosctl.cli.session import STAGE_NAMES, Session
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.model import Cluster
from mesosctl.model.report import Report, Status
from mesosctl.operations.base import Outcome
from mesosctl.operations.setup.bootstrap import Bootstrap, BootstrapPlan
from mesosctl.operations.setup.reset import Reset, ResetPlan
from mesosctl.operations.upgrade.canary import Upgraded
from mesosctl.support.text import host_list, versions_text
from mesosctl.tasks.record.renaming import is_renaming_intended
from mesosctl.tasks.shared_files import advise_on_shared_files


@click.command(short_help="Install and configure the hosts as the inventory describes.")
@inventory_option
@change_options
@bundle_option
@accept_option
@click.option("--no-canary", is_flag=True, help="If the version changes, do not try the new version on one host first.")
@run_options_with_stages
def bootstrap(
    inventory: Path,
    dry_run: bool,
    yes: bool,
    diff: bool,
    bundle: Path | None,
    accepted: tuple[str, ...],
    no_canary: bool,
    options: RunOptions,
) -> ExitCode:
    """Install and configure the hosts as the inventory describes.

    Run it to set up a new cluster, and again whenever you have edited the inventory. It changes only what differs from
    the inventory, so you can interrupt it and run it again at any time.

    The command validates the inventory, asks you to confirm unknown SSH host keys, and runs the preflight checks on new
    hosts. It then shows what will change, and asks for confirmation.

    Start a new cluster afterwards with `mesosctl start-cluster`. In a running cluster, bootstrap starts new services
    itself, and adds or removes ZooKeeper servers one at a time.

    A new version of the bundled runtime or of a tarball is tried on one host of each role first (the canary), and
    `mesosctl rollback` can undo the change. For packages, only `mesosctl upgrade` offers that.

    With --yes, the command asks nothing and refuses unknown host keys, and a failed preflight check causes only a
    warning. For hosts without internet access, pass a file from `mesosctl bundle create` to --bundle.

    \b
    Examples:
      mesosctl bootstrap
      mesosctl bootstrap staging.yaml --limit a1,a2
    """
    session = Session(inventory, options, stages=STAGE_NAMES, bundle=bundle)

    # The operator must confirm the SSH key of each new host. With --yes or --dry-run nobody is asked, so the connection
    # to a new host will fail later.
    is_interactive = not (yes or dry_run)
    if is_interactive:
        # Fail now if nobody is at the terminal.
        require_operator()
        trust_new_hosts(session)

    operation = Bootstrap(
        "plan" if dry_run else "bootstrap",
        use_canary=not no_canary,
        preflight="refuse" if is_interactive else ("warn" if yes else None),
        offers_renaming=is_interactive and is_renaming_intended(session.cluster),
    )
    view = BootstrapView(session, yes=yes, diff=diff)
    return session.perform(operation, view, yes=yes, dry_run=dry_run, accepted=accepted)


@click.command(short_help="Show what bootstrap would change, without changing it.")
@inventory_option
@bundle_option
@accept_option
@run_options_with_stages
def plan(inventory: Path, bundle: Path | None, accepted: tuple[str, ...], options: RunOptions) -> ExitCode:
    """Show what bootstrap would change, without changing it.

    The command compares the hosts with the inventory, and shows changes to files as diffs.

    Exits with 0 if everything is up to date, with 2 if there is something to change, and with 1 if a host failed.

    \b
    Example:
      mesosctl plan staging.yaml
    """
    session = Session(inventory, options, stages=STAGE_NAMES, bundle=bundle)
    view = BootstrapView(session, yes=False, diff=True)
    return session.perform(Bootstrap("plan"), view, yes=False, dry_run=True, accepted=accepted)


@dataclass
class BootstrapView(ReportView[BootstrapPlan, Upgraded]):
    """Prints the plan of `bootstrap` and the next step. The base class prints the summary and chooses the exit code."""

    yes: bool
    """Whether --yes was given."""

    def show_plan(self, plan: BootstrapPlan, *, dry_run: bool) -> None:
        # With --yes nobody would read the list of changes, so it is left out.
        if dry_run or not self.yes:
            super().show_plan(plan, dry_run=dry_run)
        _show_versions(self.cluster, plan)

        if not self.yes:
            self.show_notes(plan, dry_run=dry_run)

        # The plan warns that an unsecured cluster lets others run commands as root. The warning is printed
        # last, so that it appears directly above the request for confirmation.
        if plan.exposure_warning:
            echo(f"warning: {plan.exposure_warning}", wrap=True, err=True)

    def describe_new_state(self, plan: BootstrapPlan, report: Report) -> str:
        is_complete = not self.session.options.limit
        return describe_installed_cluster(self.cluster) if is_complete and report.count(Status.CHANGED) else ""

    def show_advice(self, plan: BootstrapPlan, outcome: Upgraded | None, code: ExitCode) -> None:
        """Print what the operator should do next.

        `outcome` is None if nothing was applied. Its type is called `Upgraded` because any bootstrap may change the
        version of Mesos or ZooKeeper. A new version is first tried on a few hosts, the canaries.
        """
        if failed := ", ".join(dict.fromkeys(problem.id for problem in plan.failed_checks)):
            echo(f"\nwarning: preflight checks have failed ({failed}); see: mesosctl check", wrap=True, err=True)

        if not outcome:
            if advice := advise_on_shared_files(plan.list_changes_to_installed_hosts()):
                echo(f"\nNote: {advice}", wrap=True)
            return

        if failure := outcome.canary_failure:
            echo(f"\n{versions.describe_canary_failure(failure, 'bootstrap')}", wrap=True)
            echo("If the inventory has a change that all hosts must make together, add --no-canary.", wrap=True)
        elif code is ExitCode.OK and (loss := plan.lost_data):
            echo(f"\n{loss.title}. Next: {loss.fix}", wrap=True)
        elif code is ExitCode.OK and outcome.report.count(Status.CHANGED):
            echo(f"\nNext: {_suggest_next_command(plan, outcome)}", wrap=True)


def _suggest_next_command(plan: BootstrapPlan, outcome: Upgraded) -> str:
    """Return the command to run after a bootstrap that has changed something."""
    command = "mesosctl start-cluster" if plan.leaves_services_stopped(outcome.report) else "mesosctl status"

    # If the run has changed more than versions (`other_changes`), a rollback may not work, so it is not suggested.
    can_roll_back = plan.upgrade and not plan.upgrade.other_changes
    return f"{command}; mesosctl rollback restores the previous version" if can_roll_back else command


def _show_versions(cluster: Cluster, plan: BootstrapPlan) -> None:
    """Print which versions the plan installs. For an upgrade, also print which hosts will try the new version first."""
    upgrade = plan.upgrade
    if not plan.report:
        return
    if not upgrade:
        if new := versions.find_new_zookeeper_versions(cluster, plan.report):
            echo(f"\nWill install ZooKeeper {versions_text(new)} on {host_list(new, 50)}", wrap=True)
        return

    # Normally `--output json` or `yaml` suppresses all text. That output does not mention versions, so `always=True`
    # prints these lines anyway.
    echo("\nThis changes the version. The previous one will be kept for `mesosctl rollback`.", wrap=True, always=True)
    for line in versions.format_upgrade_changes(cluster, plan.report, statuses=upgrade.before, packages={}):
        echo(line, wrap=True, always=True)
    # Hosts keep only one previous version, so a new upgrade makes the previous upgrade permanent.
    if upgrade.finalizes_earlier:
        echo(versions.FINALIZES_EARLIER, wrap=True, always=True)

    if upgrade.why_no_canary:
        echo(f"No canary: {upgrade.why_no_canary}. Services will still restart one at a time.", wrap=True, always=True)
    else:
        echo(versions.describe_canaries(upgrade.canaries), wrap=True, always=True)
    if upgrade.other_changes:
        echo(
            "The inventory's other changes can prevent a rollback. To be sure of one, upgrade without them first.",
            wrap=True,
            always=True,
        )


@click.command(short_help="Undo everything that mesosctl changed on the hosts.")
@inventory_option
@click.option("--data", is_flag=True, help="Also delete all data and logs of all services.")
@click.option(
    "--yes-really",
    "confirmed_name",
    metavar="NAME",
    help="Do not ask for confirmation. NAME must be the name of the cluster.",
)
@dry_run_option
@diff_option
@accept_option
@run_options_with_stages
def reset(
    inventory: Path,
    data: bool,
    confirmed_name: str | None,
    dry_run: bool,
    diff: bool,
    accepted: tuple[str, ...],
    options: RunOptions,
) -> ExitCode:
    """Undo everything that mesosctl changed on the hosts.

    The command stops the services that mesosctl started, removes what it installed, and restores the files that it
    changed.

    Data and logs are kept, together with the passwords and keys that are needed to read them. Pass --data to delete
    those too.

    The SSH key with which mesosctl logs in is removed last. It is kept if you have no other way to log in.

    \b
    Examples:
      mesosctl reset --dry-run
      mesosctl reset --data --yes-really staging
    """
    session = Session(inventory, options, stages=STAGE_NAMES)
    cluster = session.cluster.name
    if confirmed_name not in (None, cluster):
        raise RefusedError(f"the cluster of {inventory} is {cluster}, not {confirmed_name}; nothing was changed")

    view = ResetView(session, data, diff=diff)
    return session.perform(Reset(data=data), view, yes=confirmed_name is not None, dry_run=dry_run, accepted=accepted)


@dataclass
class ResetView(ReportView[ResetPlan, Outcome]):
    """Prints the plan of `reset`: the usual list of changes, and then the tasks and volumes that will be lost."""

    deletes_data: bool
    yes_option = "--yes-really NAME"

    def describe_new_state(self, plan: ResetPlan, report: Report) -> str:
        if self.session.limit.stages is not None or not report.count(Status.CHANGED):
            return ""
        data = "deleted" if self.deletes_data else "kept"
        return f"The cluster is uninstalled from {host_list(report.hosts, 40)}. Its data and logs there were {data}."

    def show_plan(self, plan: ResetPlan, *, dry_run: bool) -> None:
        super().show_plan(plan, dry_run=dry_run)
        self.show_notes(plan, dry_run=dry_run)

        lines = list(format_killed_tasks(task for agent in plan.holdings for task in agent.tasks))
        if self.deletes_data:
            lines += format_deleted_volumes(plan.holdings)
        if lines:
            echo("\n".join(["", "Tasks and persistent volumes", *lines]), always=True)
