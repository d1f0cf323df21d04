"""The commands `mesosctl start-cluster`, `stop-cluster` and `restart`, which control the cluster's services.

The work is done by operations in `mesosctl.operations`. A view (see `cli/view.py`) prints an operation's plan and
result. `ReportView` prints what has changed on each host, and the subclasses here add warnings and advice.
"""

from dataclasses import dataclass
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ReportView
from mesosctl.cli.common import (
    RunOptions,
    change_options,
    dry_run_option,
    ignored_yes_option,
    inventory_only_option,
    inventory_option,
    run_options,
    service_argument,
    yes_option,
)
from mesosctl.cli.output import status_table
from mesosctl.cli.screen import echo
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.inspection.doctor.container_starts import CANNOT_START
from mesosctl.inspection.logs import find_component
from mesosctl.inspection.status.status import wait_until_settled
from mesosctl.model.report import Report
from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.hosts.stop_and_restart import StopCluster, StopPlan, make_restart_operation
from mesosctl.operations.setup.start_cluster import StartCluster
from mesosctl.support.text import host_list

SETTLE_SECONDS_AFTER_FAILURE = 15
"""The status may never become good if a host has failed, so `start-cluster` waits for it only briefly."""


@click.command(short_help="Start the services of the cluster.")
@inventory_option
@dry_run_option
@run_options
@ignored_yes_option
def start_cluster(inventory: Path, dry_run: bool, options: RunOptions) -> ExitCode:
    """Start the services of the cluster.

    The command starts ZooKeeper, the masters, the agents and Marathon, in that order. It ends by printing the addresses
    of the web UIs, and how to log in. A service that is already running is restarted only if its configuration has
    changed.

    It waits until the cluster is ready: ZooKeeper has a quorum and a leader, one master is the leader, all agents are
    registered with that master, and the leading Marathon is connected to it. The first start also runs a test container
    on one agent.

    Exits with 1 if a service is not installed or does not become ready, or if Docker cannot start that container.

    \b
    Example:
      mesosctl start-cluster staging.yaml
    """
    session = Session(inventory, options, uses_proxy=False)
    view = StartView(session)
    code = session.perform(StartCluster(), view, yes=True, dry_run=dry_run)
    shows_status = options.output == "text"
    if view.failed_hosts and shows_status:
        status = wait_until_settled(session.status, timeout=SETTLE_SECONDS_AFTER_FAILURE)
        status_table.show_partly_started_cluster(session.cluster, status, view.failed_hosts)
    if dry_run or code is not ExitCode.OK:
        return code

    status = wait_until_settled(session.status)
    status_table.show_started_cluster(session.cluster, status, verbose=options.verbose)
    return ExitCode.OK if status.is_working else ExitCode.FAILED


class StartView(ReportView[Plan, Outcome]):
    """The view of `start-cluster`."""

    failed_hosts: tuple[str, ...] = ()
    """The hosts that have failed in a start of the whole cluster, if others have succeeded."""

    def show_advice(self, plan: Plan, outcome: Outcome | None, code: ExitCode) -> None:
        report = outcome.report if outcome and code is ExitCode.FAILED else None
        if report and self.session.context.selects_all_hosts and len(report.failures) < len(report.hosts):
            # The status cannot see that containers do not start, and would say that the cluster works.
            self.failed_hosts = tuple(name for name, fault in report.failures.items() if fault.cause != CANNOT_START)


@click.command(short_help="Stop the services of the cluster.")
@inventory_option
@dry_run_option
@yes_option
@run_options
def stop_cluster(inventory: Path, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Stop the services of the cluster.

    After you confirm, the command stops Marathon, the agents, the masters and ZooKeeper, in that order. It does so on
    all hosts, or on those that you select with --limit. The services stay enabled, so they start again when a host
    boots.

    Your apps' tasks keep running, however long the cluster is stopped. But their URLs, DNS names and virtual IP
    addresses (VIPs) stop working, and no task is started or replaced.

    Some tasks exit after a while without their agent: those on Apache Mesos, and those that an earlier release of
    mesosctl started. The command then prints how much time you have.

    \b
    Example:
      mesosctl stop-cluster staging.yaml
    """
    session = Session(inventory, options, uses_proxy=False)
    return session.perform(StopCluster(), StopView(session), yes=yes, dry_run=dry_run)


class StopView(ReportView[StopPlan, Outcome]):
    """The view of `stop-cluster`.

    The view prints the usual plan, and then what will stop working (`plan.outages`). Some clusters kill their tasks if
    the services stay stopped for too long. `plan.deadlines` has the warnings about that.
    """

    def describe_new_state(self, plan: StopPlan, report: Report) -> str:
        return f"The cluster's services are stopped on {host_list(report.hosts, 40)}."

    def show_plan(self, plan: StopPlan, *, dry_run: bool) -> None:
        super().show_plan(plan, dry_run=dry_run)
        if not plan.pending:
            return
        for outage in plan.outages:
            echo(outage, wrap=True)
        for deadline in plan.deadlines:
            echo(f"warning: {deadline}", wrap=True, err=True)


@click.command(short_help="Restart a cluster service on its hosts, without an outage.")
@service_argument
@inventory_only_option
@change_options
@run_options
def restart(service: str, inventory: Path, dry_run: bool, diff: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Restart a cluster service on its hosts, without an outage.

    SERVICE is a service or a role, such as mesos-master or marathon. It is restarted on all its hosts, or on those that
    you select with --limit. To restart one of your own apps, use `mesosctl app restart`.

    ZooKeeper servers, masters and Marathon servers restart one at a time, with the leader last. Of the agents, one
    restarts first, and the others follow in batches. Tasks keep running. Each service must be ready before the next one
    restarts, and the command stops at the first failure.

    The ingress, DNS names and VIPs keep serving, and their connections stay open.

    \b
    Examples:
      mesosctl restart marathon
      mesosctl restart agent --limit a1
    """
    component = find_component(service)
    session = Session(inventory, options, uses_proxy=False)
    operation = make_restart_operation(component, session.limit.hosts)
    return session.perform(operation, ServiceRestartView(session, dry_run, diff=diff), yes=yes, dry_run=dry_run)


@dataclass
class ServiceRestartView(ReportView[Plan, Outcome]):
    """The view of `restart`. Its output ends with a suggestion of the command to run next."""

    dry_run: bool

    def show_advice(self, plan: Plan, outcome: Outcome | None, code: ExitCode) -> None:
        if not self.dry_run and code is not ExitCode.INTERRUPTED:
            echo(f"\nNext: mesosctl {'status' if code is ExitCode.OK else 'doctor, then run this again'}", wrap=True)
