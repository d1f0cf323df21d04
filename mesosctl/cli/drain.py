"""`mesosctl drain` and `undrain`: take an agent out of the cluster, and back."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

import click

from mesosctl.apps import drain as apps
from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import agree, dry_run_option, yes_option
from mesosctl.engine import audit
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.state import ClusterState

timeout_option = click.option(
    "--timeout",
    type=click.FloatRange(min=1),
    default=600.0,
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

    Replacements start first, so each app keeps its number of instances. Lists what cannot move, and asks before it
    kills that. If it is interrupted, run it again. The agent stays drained until `mesosctl undrain`.
    """
    cluster, machine = _agent_host(site, host)
    with _audited(cluster, "drain", host, dry_run) as changed:
        master = site.master()
        found = apps.plan(master, site.marathon, cluster, machine)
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

        move_tasks(site, cluster, machine, found, timeout, tell)
        changed("agent drained")
    click.echo(f"{host} is drained. Next: reboot or repair it, then mesosctl undrain {host}")
    return ExitCode.OK


def move_tasks(
    site: Site, cluster: Cluster, host: Host, found: apps.Plan, timeout: float, tell: Callable[[str], None] = click.echo
) -> None:
    """Carry out a plan, and return once the agent has no tasks. Raises MesosctlError after `timeout` seconds."""
    master = site.master()
    apps.Drain(master, site.marathon, _notes(cluster, host.name), tell, timeout).run(found)
    end = time.monotonic() + timeout
    while master.agent(cluster, host).state != "DRAINED":
        if time.monotonic() > end:
            raise MesosctlError(f"{host.name} still has tasks", fix="run this again, or see the page of its agent")
        time.sleep(0.5)


@click.command(short_help="Let a drained agent run tasks again.")
@outcome.documented("undrain")
@click.argument("host")
@dry_run_option
@connection_options
def undrain(host: str, dry_run: bool, site: Site) -> ExitCode:
    """Let the agent of HOST run tasks again, also after a drain that was interrupted."""
    cluster, machine = _agent_host(site, host)
    with _audited(cluster, "undrain", host, dry_run) as changed:
        master = site.master()
        agent, notes = master.agent(cluster, machine), _notes(cluster, host)
        drained = agent.deactivated or notes.exists()
        outcome.note(was_drained=drained)
        if dry_run:
            click.echo(f"{host} would get tasks again" if drained else f"{host} is not drained")
            return ExitCode.CHANGES_PENDING if drained else ExitCode.OK
        apps.undo(master, site.marathon, agent, notes)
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


def _notes(cluster: Cluster, host: str) -> Path:
    return ClusterState(cluster.state_dir).folder / f"drain-{host}.json"


def note_moves(plan: apps.Plan | None) -> None:
    """Put into the command's document what moves, and what is killed. Without a plan that is nothing."""
    outcome.note(apps=[], frameworks=plan.others if plan else [])
    for move in plan.moves if plan else ():
        outcome.add(
            "apps", id=move.app, instances=move.instances, tasks=move.tasks, killed=bool(move.stuck), reason=move.stuck
        )


def show_moves(plan: apps.Plan) -> None:
    """Print what moves, and what is killed."""
    for move in plan.moves:
        what = f"{len(move.tasks)} of {move.instances}"
        if move.stuck:
            click.echo(f"  {move.app}  {what}: {click.style('killed', fg='red')}, because {move.stuck}")
        else:
            click.echo(f"  {move.app}  {what}: replaced elsewhere first")
    for name in plan.others:
        click.echo(f"  {name}: {click.style('killed', fg='red')}; this framework decides how to replace its tasks")
    if not plan.moves and not plan.others:
        click.echo(f"{plan.agent.hostname} runs no tasks")
