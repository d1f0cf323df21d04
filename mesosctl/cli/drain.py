"""`mesosctl drain` and `undrain`: take an agent out of the cluster, and back."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

import click

from mesosctl.apps.drain import Drain
from mesosctl.apps.drain_plan import Plan
from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import agree, dry_run_option, resumable, yes_option
from mesosctl.engine import audit
from mesosctl.errors import ExitCode, UsageError
from mesosctl.model import Cluster, Host, Role

TIMEOUT = 600.0
timeout_option = click.option(
    "--timeout",
    type=click.FloatRange(min=1),
    default=TIMEOUT,
    show_default=True,
    metavar="SECONDS",
    help="How long each app may take to start its replacements.",
)


@click.command(short_help="Move all tasks of an agent to other agents.")
@outcome.documented("drain")
@click.argument("host")
@dry_run_option
@yes_option
@timeout_option
@connection_options
def drain(host: str, dry_run: bool, yes: bool, timeout: float, site: Site) -> ExitCode:
    """Move all tasks of an agent to other agents, for instance to reboot its HOST.

    Replacements start first, so apps and pods keep their number of instances. Lists what cannot move, and asks before
    it kills that. If it is interrupted, run it again. The agent stays drained until `mesosctl undrain`.
    """
    cluster, machine = _agent_host(site, host)
    with _audited(cluster, "drain", host, dry_run) as changed:
        work = drain_of(site, cluster, machine, timeout)
        found = work.plan()
        outcome.note(was_drained=found.agent.state == "DRAINED")
        note_moves(found)
        if found.agent.state == "DRAINED" and not found.moves:
            click.echo(f"{host} is drained already")
            return ExitCode.OK
        show_moves(found)
        if dry_run:
            return ExitCode.CHANGES_PENDING
        agree(f"Drain {host}?", yes)

        def tell(change: str) -> None:
            changed(change)
            click.echo(change)

        with resumable():
            work.run(found, tell)
        changed("agent drained")
    click.echo(f"{host} is drained. Next: reboot or repair it, then mesosctl undrain {host}")
    return ExitCode.OK


def drain_of(site: Site, cluster: Cluster, host: Host, timeout: float = TIMEOUT) -> Drain:
    marathon = site.marathon if cluster.with_role(Role.MARATHON) else None
    return Drain(site.master(), marathon, cluster, host, timeout)


@click.command(short_help="Let a drained agent run tasks again.")
@outcome.documented("undrain")
@click.argument("host")
@dry_run_option
@connection_options
def undrain(host: str, dry_run: bool, site: Site) -> ExitCode:
    """Let the agent of HOST run tasks again, also after a drain that was interrupted."""
    cluster, machine = _agent_host(site, host)
    with _audited(cluster, "undrain", host, dry_run) as changed:
        work = drain_of(site, cluster, machine)
        drained = work.is_unfinished or site.master().agent(machine).deactivated
        outcome.note(was_drained=drained)
        if dry_run:
            click.echo(f"{host} would get tasks again" if drained else f"{host} is not drained")
            return ExitCode.CHANGES_PENDING if drained else ExitCode.OK
        work.undo()
        if drained:
            changed("agent reactivated")
    click.echo(f"{host} gets tasks again; those that have moved stay where they are. Next: mesosctl status")
    return ExitCode.OK


def _audited(cluster: Cluster, action: str, host: str, dry_run: bool) -> AbstractContextManager[Callable[[str], None]]:
    return nullcontext(lambda change: None) if dry_run else audit.recorded(cluster, action, host)


def _agent_host(site: Site, name: str) -> tuple[Cluster, Host]:
    cluster = site.cluster
    if not cluster:
        raise UsageError("an inventory is needed", fix="give -i FILE instead of --marathon")
    if not cluster.has_host(name) or not cluster.host(name).has(Role.AGENT):
        agents = ", ".join(host.name for host in cluster.with_role(Role.AGENT))
        raise UsageError(f"the inventory has no agent {name}", fix=f"known: {agents}")
    outcome.note(cluster=cluster.name, host=name)
    return cluster, cluster.host(name)


def note_moves(plan: Plan | None) -> None:
    """Put into the command's document what moves, and what is killed. Without a plan that is nothing."""
    outcome.note(apps=[], frameworks=plan.others if plan else [])
    for move in plan.moves if plan else ():
        item = outcome.add("apps", id=move.app, instances=move.instances, tasks=move.tasks, killed=bool(move.killed))
        item.update(reason=move.reason, replaced=len(move.replaced), waits=move.waits)


def show_moves(plan: Plan) -> None:
    """Print what moves, and what is killed."""
    killed = click.style("killed", fg="red")
    for move in plan.moves:
        if move.replaced:
            click.echo(f"  {move.app}  {len(move.replaced)} of {move.instances}: replaced elsewhere first")
        if move.killed:
            click.echo(f"  {move.app}  {move.killed} of {move.instances}: {killed}\n    {move.reason}")
        if move.waits:
            click.echo(f"    {click.style('has to wait', fg='yellow')}: {move.waits}")
    for name in plan.others:
        click.echo(f"  {name}: {killed}\n    this framework decides how to replace its tasks")
    if not plan.moves and not plan.others:
        click.echo(f"{plan.agent.hostname} runs no tasks")
