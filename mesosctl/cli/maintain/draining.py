"""What `drain`, `remove` and `replace` share: their options, and how they show a host that leaves."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import asdict
from typing import Any, TypeVar

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import dry_run_option, run_options_without, yes_option
from mesosctl.cli.connection import connection_options
from mesosctl.cli.output import versions
from mesosctl.cli.output.tasks_and_volumes import holdings_document, task_lines
from mesosctl.cli.output.volume_moves import volume_lines, volumes_document
from mesosctl.cli.session import Session, exit_code
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster, Role
from mesosctl.operations.access.agent_logins import Revoked, revoked_with
from mesosctl.operations.apps.drain_plan import Move, Moves
from mesosctl.operations.hosts.drain import TIMEOUT
from mesosctl.operations.hosts.remove import Departure, FinishDeparture, Update

Function = TypeVar("Function", bound=Callable[..., Any])

host_options = run_options_without("limit", "timeout", "output")
timeout_option = click.option(
    "--timeout",
    type=click.FloatRange(min=1),
    default=TIMEOUT,
    show_default=True,
    metavar="SECONDS",
    help="Time limit for each wait: for an app's replacements, for the runs of jobs, or for a host that reboots.",
)


def departure_options(host: str) -> Callable[[Function], Function]:
    """The options of commands that take a host out; `host` is its name in their usage."""
    force = click.option(
        "--force",
        is_flag=True,
        help=f"{host} is permanently lost: do not connect to it, replace its tasks immediately, and give up its "
        "volumes.",
    )
    delete_volumes = click.option(
        "--delete-volumes",
        is_flag=True,
        help=f"Delete the persistent volumes of {host} instead of moving them. Their apps start with empty ones.",
    )
    options = (force, delete_volumes, dry_run_option, yes_option, timeout_option, host_options, connection_options)

    def decorate(function: Function) -> Function:
        for option in reversed(options):
            function = option(function)
        return function

    return decorate


def note_moves(plan: Moves | None) -> None:
    """Add the tasks that will be moved or killed to the command's document. Without a plan, the lists are empty."""
    outcome.note(apps=[], frameworks=plan.others if plan else [], job_runs=runs_document(plan))
    for move in plan.moves if plan else ():
        item = outcome.add("apps", id=move.app, instances=move.instances, tasks=move.tasks, killed=bool(move.killed))
        item.update(reason=move.reason, replaced=len(move.replaced), waits=move.waits)


def runs_document(plan: Moves | None) -> list[dict[str, str]]:
    return [run._asdict() for run in plan.runs] if plan else []


def show_moves(plan: Moves, except_for: Collection[str] = ()) -> None:
    """Print what will move, and what will be killed. Other lines tell of the apps in `except_for`."""
    killed = click.style("will be killed", fg="red")
    for move in (move for move in plan.moves if move.app not in except_for):
        if move.replaced:
            click.echo(f"  {move.app}: {_share(len(move.replaced), move)} will be replaced elsewhere first")
        if move.killed:
            click.echo(f"  {move.app}: {_share(move.killed, move)} {killed}, because {move.reason}")
        if move.waits:
            click.echo(f"    {click.style('the drain will have to wait', fg='yellow')}: {move.waits}")
    for line in unmoved_lines(plan):
        click.echo(f"  {line}")
    if not (plan.moves or plan.others or plan.runs):
        click.echo(f"{plan.agent.hostname} has no tasks")


def _share(count: int, move: Move) -> str:
    return "its only instance" if move.instances == 1 else f"{count} of {move.instances} instances"


def unmoved_lines(plan: Moves) -> Iterator[str]:
    """What will happen to the tasks that belong to no app or pod."""
    killed = click.style("will be killed", fg="red")
    for run in plan.runs:
        yield f"{run.job}: the drain will wait for run {run.id}, which {killed} if it outlasts --timeout"
    for name in plan.others:
        yield f"{name}: its tasks {killed}, and that framework will decide how to replace them"


def show_departure(plan: Departure, session: Session) -> None:
    """Print what will happen to a host that leaves, and put it into the command's document."""
    host, name = plan.host, plan.host.name
    outcome.note(cluster=session.cluster.name, host=name, roles=sorted(host.roles), force=plan.force)
    outcome.note(zookeeper_members=list(plan.zookeeper_members))
    _show_workloads(plan)
    if host.has(Role.ZOOKEEPER):
        click.echo(f"  ZooKeeper: {name} will leave; the members will be {', '.join(plan.zookeeper_members)}")
        if len(plan.zookeeper_members) == 2:
            click.echo("    two servers lose their quorum if either fails; add a third soon")
    if host.has(Role.INGRESS):
        click.echo(f"  {name} will no longer serve apps: take {host.address} out of their DNS records first")
    if plan.force:
        click.echo(f"  {name} will not be contacted; its tasks will be replaced immediately")
    else:
        click.echo(f"  {name}: everything that mesosctl installed will be removed, with all data and logs")
    _show_revocation(name, revoked_with(session.cluster, host))
    lost = ", and its address added to lost_hosts, so that the other hosts ignore it" if plan.force else ""
    click.echo(f"  {session.cluster.path.name}: {name} will be deleted{lost}")
    _show_upgrade(plan, session)


def _show_upgrade(plan: Update, session: Session) -> None:
    if not (upgrade := plan.upgrade):
        return
    say = session.warn if session.options.for_programs else session.say  # the document has no versions
    say("\nThis also changes the version of the cluster, without a canary and without a rollback.")
    for line in versions.forward(session.cluster, upgrade.dry_run, upgrade.before, {}):
        say(line)
    say("Services will restart one at a time. To have both, first run: mesosctl upgrade")


def _show_workloads(plan: Departure) -> None:
    host, name = plan.host, plan.host.name
    note_moves(plan.moves)
    if plan.moves:
        show_moves(plan.moves, except_for=plan.volumes.moved_apps)
    elif host.has(Role.AGENT) and not plan.force:
        click.echo(f"  the agent of {name} is not registered: any tasks still running there will be killed")
    elif host.has(Role.AGENT) and not plan.volumes.is_known:
        click.echo(f"  persistent volumes on {name} will be given up: their apps will start with empty ones elsewhere")
    outcome.note(**holdings_document(plan.holdings), **volumes_document(plan.volumes))
    for line in (*task_lines(plan.unplanned_tasks), *volume_lines(plan)):
        click.echo(line)


def _show_revocation(name: str, revoked: Revoked | None) -> None:
    outcome.note(revoked=asdict(revoked) if revoked else None)
    if not revoked:
        return
    if what := _revoked_items(revoked):
        click.echo(f"  {name}: {what} will be revoked")
    if revoked.needs_rotation:
        click.echo(f"  {name} held secrets that other hosts also use; they will stay valid until `secure --rotate`")


def show_departed(cluster: Cluster, name: str, result: str) -> None:
    """Print what ended with a host that `cluster` still had, the result, and what to do next."""
    revoked = revoked_with(cluster, cluster.host(name))
    if revoked and (what := _revoked_items(revoked)):
        click.echo(f"\n{name}: revoked {what}")
    click.echo(f"\n{result}. Next: {_next(name, revoked is not None and revoked.needs_rotation)}")


def _next(name: str, needs_rotation: bool) -> str:
    return (
        f"mesosctl secure --rotate, to revoke the other secrets that {name} held"
        if needs_rotation
        else "mesosctl status"
    )


def _revoked_items(revoked: Revoked) -> str:
    credential = [f"the credential {revoked.credential}"] if revoked.credential else []
    return " and ".join([*credential, *(["its certificate"] if revoked.certificate else [])])


def finish_departure(session: Session, name: str, action: str, *, yes: bool, dry_run: bool) -> ExitCode:
    outcome.note(cluster=session.cluster.name, host=name)
    click.echo(f"{name} has already left the inventory; this will update the other hosts.")

    def show(plan: Update) -> None:
        session.show_changes(plan, diffs=dry_run)
        _show_upgrade(plan, session)

    done = session.perform(FinishDeparture(action, name), yes=yes, dry_run=dry_run, show=show)
    if dry_run and done.report:
        return exit_code(done.report)
    vault = session.cluster.vault
    click.echo(f"\n{name} has been removed. Next: {_next(name, vault is not None and name in vault.exposed_to)}")
    return ExitCode.OK
