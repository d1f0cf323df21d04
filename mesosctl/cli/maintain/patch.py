"""The commands `mesosctl patch` and `mesosctl reboot`, which update and reboot hosts while the apps keep running.

Both commands run the operation in `operations/patch/`, and `PatchView` prints the operation's plan and outcome. The
plan has one `Turn` for each host, which describes the work on that host. `turn.needs` lists the host's pending updates,
and tells whether the host needs a reboot. Before a reboot, the host's agent is *drained*: its tasks move to other
agents, as described by `turn.moves`.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.common import RunOptions, accept_option, dry_run_option, run_options_without, yes_option
from mesosctl.cli.connection import connection_options, open_host_session
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.maintain.draining import build_runs_document, describe_losses, timeout_option
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster, Role
from mesosctl.operations.patch.needs import ON_REQUEST
from mesosctl.operations.patch.operation import Patch, Patched, PatchPlan
from mesosctl.operations.patch.planning import Turn, is_more_than_agent
from mesosctl.support.text import host_list, list_some, plural


def _add_shared_options(function: Callable[..., Any]) -> Any:
    """Decorate a command with the options that `patch` and `reboot` have in common."""
    on_hosts = run_options_without("timeout", "output")
    spread_option = click.option(
        "--spread/--no-spread",
        default=None,
        help="At the end, spread the apps again whose instances were all left on one host. By default, mesosctl asks, "
        "or only warns if you give --yes.",
    )
    function = spread_option(timeout_option(on_hosts(connection_options(function))))
    return dry_run_option(yes_option(accept_option(function)))


@click.command(short_help="Install OS updates and reboot, while apps keep running.")
@with_output_document("patch")
@_add_shared_options
def patch(timeout: float, spread: bool | None, **options: Any) -> ExitCode:
    """Install OS updates and reboot, while apps keep running.

    One host is updated first, as a test. The hosts of ZooKeeper, the masters, Marathon and the ingress follow one at a
    time, with the leaders last. The agents then follow in batches of up to a tenth of all agents, and of at most
    --parallel hosts.

    A host is rebooted only if it needs to be. An agent is drained before its reboot, and runs tasks again afterwards.

    The command stops at the first failure. Run it again to continue. It does not change the versions of Mesos and
    ZooKeeper; use `mesosctl upgrade` for that.

    \b
    Examples:
      mesosctl patch --dry-run
      mesosctl patch --limit agent
    """
    return _perform_patch(Patch(with_updates=True, timeout=timeout, spreads=spread), **options)


@click.command(short_help="Reboot hosts in a safe order, while apps keep running.")
@with_output_document("reboot")
@_add_shared_options
def reboot(timeout: float, spread: bool | None, **options: Any) -> ExitCode:
    """Reboot hosts in a safe order, while apps keep running.

    The command reboots all hosts, or those that you select with --limit. It works like `mesosctl patch`, but installs
    no updates. Each agent is drained first.

    If the command is interrupted, run it again. It skips the hosts that it has already rebooted.

    \b
    Examples:
      mesosctl reboot --limit a1,a2
      mesosctl reboot --yes --spread
    """
    return _perform_patch(Patch(with_updates=False, timeout=timeout, spreads=spread), **options)


def _perform_patch(
    operation: Patch,
    *,
    dry_run: bool,
    yes: bool,
    accepted: tuple[str, ...],
    options: RunOptions,
    connection: ClusterConnection,
) -> ExitCode:
    """Connect to the cluster and run the operation, with the values of the shared options."""
    if yes and operation.spreads is None:
        operation.spreads = False  # --yes promises that no question is asked
    session = open_host_session(connection, options, uses_proxy=operation.with_updates)
    view = PatchView(session, operation.action)
    return session.perform(operation, view, yes=yes, dry_run=dry_run, accepted=accepted)


@dataclass
class PatchView(ClusterView[PatchPlan, Patched]):
    """The view of `patch` and `reboot`. `action` is the name of the command."""

    action: str
    needs_operator = True

    def show_plan(self, plan: PatchPlan, *, dry_run: bool) -> None:
        if plan.turns:
            echo("\n".join(_describe_plan(plan, self.cluster)))

    def show_outcome(self, plan: PatchPlan, outcome: Patched) -> None:
        updated = sum(bool(turn.needs.updates) for turn in plan.turns)
        parts = [f"updated {plural(updated, 'host')}"] if updated else []
        rebooted = host_list(outcome.rebooted, width=60)
        parts.append(f"rebooted {rebooted}" if rebooted else "no reboot was needed")
        if outcome.spread:
            parts.append(f"spread {list_some(outcome.spread, 'apps')}")
        echo(f"\n{self.action} {self.cluster.name}: {'; '.join(parts)}")

        if outcome.on_one_host:
            echo(
                f"warning: the failure of one host would stop {list_some(outcome.on_one_host, 'apps')}\n"
                "  → `mesosctl app restart APP` spreads an app again. Next time, add --spread",
                wrap=True,
                err=True,
            )

    def show_nothing_to_do(self, plan: PatchPlan) -> None:
        echo(f"{self.action} {self.cluster.name}: all hosts are up to date, and none needs a reboot")

    def document(self, plan: PatchPlan | None, outcome: Patched | None) -> Fields:
        hosts = [_build_turn_document(turn) for turn in plan.turns] if plan else []
        return {
            "hosts": hosts,
            "rebooted": outcome.rebooted if outcome else [],
            "spread": outcome.spread if outcome else [],
            "on_one_host": outcome.on_one_host if outcome else [],
        }


def _build_turn_document(turn: Turn) -> Fields:
    return {
        "host": turn.host.name,
        "updates": turn.needs.updates,
        "reboot": turn.needs.reboot,
        # The apps with instances that cannot move to another host, and will therefore be down during the reboot.
        "down": turn.apps_losing_pinned_instances,
        "job_runs": build_runs_document(turn.moves),
    }


def _describe_plan(plan: PatchPlan, cluster: Cluster) -> Iterator[str]:
    """Yield the lines of the plan: the hosts in order, each with its work and the effects on users.

    The first host is marked as the canary, because the other hosts are handled only if the first one succeeds.
    """
    if plan.is_resumed:
        yield "This will continue a run that was interrupted."

    yield "The hosts will be handled in this order, unless the leaders change:"
    for turn in plan.turns:
        is_canary = turn is plan.turns[0] and len(plan.turns) > 1 and not plan.is_resumed
        mark = " (canary)" if is_canary else ""
        yield f"  {click.style(turn.host.name, bold=True)}{mark}: {_describe_work(turn)}"
        yield from (f"    {line}" for line in _describe_effects(turn, cluster))

    # The first host is handled alone, and so is each server (a host with any role other than agent). The remaining
    # agents are handled in batches.
    plain_agents = sum(not is_more_than_agent(turn.host) for turn in plan.turns[1:])
    size = min(plan.batch_size, plain_agents)
    if size > 1:
        yield f"Up to {size} agents will be handled at a time, if the others have room for their tasks."


def _describe_work(turn: Turn) -> str:
    """Describe what will be done on a host.

    The host may get updates, a reboot, or both. If it needs neither, an interrupted run has left its agent drained, and
    the agent only has to be returned to service.
    """
    needs = turn.needs
    if not needs.updates:
        reason = "" if needs.reboot == ON_REQUEST else f" ({needs.reboot})"
        return f"reboot{reason}" if needs.reboot else "return its agent to service"

    updates = f"{plural(len(needs.updates), 'update')} ({list_some(needs.updates, 'packages')})"
    return f"{updates}, then a reboot" + ("" if needs.reboot else " if needed")


def _describe_effects(turn: Turn, cluster: Cluster) -> Iterator[str]:
    """Yield a line for each app, task or service that will be affected while the host reboots."""
    down = click.style("will be down", fg="red")
    if turn.moves:
        for move in turn.moves.moves:
            if move.killed:
                share = f": {move.killed} of {move.instances} instances" if move.killed < move.instances else ""
                yield f"{move.app}{share} {down} during the reboot, because {move.reason}"
        yield from describe_losses(turn.moves)
    elif turn.host.has(Role.AGENT):
        yield "its agent is not registered, so any tasks there cannot be moved first"

    if turn.host.has(Role.INGRESS) and len(cluster.with_role(Role.INGRESS)) == 1:
        yield f"the ingress {down} during the reboot, because its ports will close and no other host has that role"
    elif turn.host.has(Role.INGRESS) and (turn.needs.reboot or turn.needs.updates):
        yield "its ingress ports will close during the reboot, so clients must use another ingress host"

    # A role keeps working during a reboot only if it has at least this many hosts.
    for role, min_host_count in ((Role.ZOOKEEPER, 3), (Role.MASTER, 2), (Role.MARATHON, 2)):
        if turn.host.has(role) and len(cluster.with_role(role)) < min_host_count:
            yield f"the role {role} has no redundancy: during the reboot, no task will be started or replaced"
            break
