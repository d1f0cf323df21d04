"""`mesosctl remove`: take a host out of the cluster for good.

The steps: move its tasks, let its ZooKeeper server leave the ensemble, undo everything on it, take it out of the
inventory, and tell the other hosts. Each can be repeated, so the command continues after an interruption.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

import click

from mesosctl.apps.drain_plan import Plan
from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.apply import apply
from mesosctl.cli.common import RunOptions, agree, dry_run_option, resumable, yes_option
from mesosctl.cli.drain import drain_of, note_moves, show_moves, timeout_option
from mesosctl.cli.keys import locked_out
from mesosctl.cli.session import STAGE_NAMES, Session, exit_code
from mesosctl.engine.limit import Limit
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.inventory import edit
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.state import ClusterState
from mesosctl.operations import reset, workflow
from mesosctl.private_files import state_folder
from mesosctl.report import Report
from mesosctl.resources.program import APPLY, PLAN, Mode
from mesosctl.text import plural

AGAIN = "then run this again"
Function = TypeVar("Function", bound=Callable[..., Any])


def departure_options(host: str) -> Callable[[Function], Function]:
    """The options of commands that take a host out; `host` is its name in their usage."""
    force = click.option(
        "--force", is_flag=True, help=f"{host} is lost for good: do not connect to it, and replace its tasks at once."
    )
    return lambda function: force(dry_run_option(yes_option(timeout_option(connection_options(function)))))


@click.command(short_help="Take a host out of the cluster for good.")
@outcome.documented("remove")
@click.argument("host")
@departure_options("HOST")
def remove(host: str, force: bool, dry_run: bool, yes: bool, timeout: float, site: Site) -> ExitCode:
    """Take HOST out of the cluster for good.

    Replacements of its tasks start first, as with `drain`. Its ZooKeeper server leaves the ensemble, and everything
    that mesosctl installed is removed, with all data and logs. Then the inventory no longer has the host. Lists all
    this and asks first. If it is interrupted, run it again.
    """
    if has_left_inventory(site, host):
        return resume_departure(site, host, "remove", yes=yes, dry_run=dry_run)
    departure = Departure(site, host, force=force)
    departure.look()
    departure.show()
    if dry_run:
        return ExitCode.CHANGES_PENDING
    agree(f"Remove {host}?", yes)
    with resumable():
        departure.go(timeout)
    click.echo(f"\n{host} is removed. Next: mesosctl status")
    return ExitCode.OK


class Departure:
    """A host that leaves the cluster."""

    def __init__(self, site: Site, name: str, inventory: bytes | None = None, *, force: bool = False) -> None:
        """`inventory` is the text that the file will have before the host leaves, if it is about to change. With
        `force` the host is lost for good and not contacted."""
        self._before, self._host = inventory_of(site, name)
        self._site, self._force = site, force
        self._path = self._before.path
        self._inventory = edit.without_host(self._path, name, inventory)
        if force:
            self._inventory = edit.with_lost_host(self._path, self._inventory, address_of(self._host))
        found = read_bytes(self._inventory, self._path).cluster
        assert found, "edit.without_host has checked it"
        self._after = found
        self._session = Session(self._path, RunOptions(), stages=STAGE_NAMES)
        self._moves: Plan | None = None
        self._volumes = 0

    def look(self, successor: str = "") -> None:
        """Find out what has to move, once a host named `successor` has joined.

        Raises RefusedError, before anything changes, if the host cannot leave.
        """
        name, session = self._host.name, self._session
        if not self._force:
            use(session, self._before, self._host)
            steps = reset.steps(session.limit, data=True, keep_access=frozenset())
            undo = Mode(write=False, revert=True)
            report = session.execute(steps, undo, action="remove", guarded=False, quiet=True)
            expect(report, f"if {name} is lost for good: --force")
            if self._host.has(Role.AGENT):
                self._look_at_agent(successor)
        note_departure(self._host, self._after, self._moves, force=self._force)
        use(session, self._after)
        session.execute(workflow.steps_for(session.limit), PLAN, action="remove", quiet=True)

    def _look_at_agent(self, successor: str) -> None:
        with self._session.run("remove") as run:
            run.gather()
        expect(run.report, AGAIN)
        found = run.facts.get(self._host.name)
        self._volumes = found.mesos.volumes if found else 0
        try:
            is_registered = self._site.master().find(self._host) is not None
        except MesosctlError:
            if found and found.mesos.tasks:
                raise  # they could be moved, once a master responds
            return
        if is_registered:
            self._moves = drain_of(self._site, self._before, self._host).plan(successor)

    def show(self) -> None:
        """Print what will happen."""
        name = self._host.name
        if self._moves:
            show_moves(self._moves)
        elif self._host.has(Role.AGENT) and not self._force:
            click.echo(f"  the agent of {name} is not registered: tasks that still run there are killed")
        if self._volumes:
            click.echo(f"  {plural(self._volumes, 'persistent volume')}: {click.style('deleted', fg='red')}")
        if self._host.has(Role.ZOOKEEPER):
            names = ", ".join(host.name for host in self._after.with_role(Role.ZOOKEEPER))
            click.echo(f"  ZooKeeper: {name} leaves; then the members are {names}")
        if self._force:
            click.echo(f"  {name} is not contacted; its tasks are replaced at once")
        else:
            click.echo(f"  {name}: everything that mesosctl installed is removed, with all data and logs")
        lost = "; its address is among the lost_hosts, which no other host answers" if self._force else ""
        click.echo(f"  {self._path.name}: {name} is deleted{lost}")

    def check_against(self, confirmed: Departure) -> None:
        """Raise MesosctlError if tasks would be killed that the confirmed plan did not list."""
        name = self._host.name
        if self._moves and confirmed._moves:
            self._moves.check_against(confirmed._moves, name, f"see the new plan: mesosctl remove {name}")

    def go(self, timeout: float) -> None:
        """Move its tasks, undo everything on it, and remove it from the inventory and from the other hosts' files."""
        if self._force:
            mark_gone(self._site, self._host)
        else:
            if self._moves:
                drain_of(self._site, self._before, self._host, timeout).run(self._moves, click.echo)
            else:
                _cancel_drain(self._site, self._host)
            self._leave_ensemble()
            self._undo()
        write_inventory(self._before, self._host.name, self._inventory)
        use(self._session, self._after)
        steps = workflow.steps_for(self._session.limit)
        expect(self._session.execute(steps, APPLY, action="remove"), AGAIN)
        departure_marker(self._before, self._host.name).unlink(missing_ok=True)

    def _leave_ensemble(self) -> None:
        if not self._host.has(Role.ZOOKEEPER):
            return
        idle = replace(self._host, roles=self._host.roles - {Role.ZOOKEEPER}, zookeeper_id=None)
        hosts = tuple(idle if host.name == idle.name else host for host in self._before.hosts)
        use(self._session, replace(self._before, hosts=hosts))
        expect(self._session.execute(workflow.ensemble_steps(), APPLY, action="remove"), AGAIN)

    def _undo(self) -> None:
        use(self._session, self._before, self._host)
        logins, kept = locked_out(self._session, "remove")
        if logins.interrupted:
            raise KeyboardInterrupt
        steps = reset.steps(self._session.limit, data=True, keep_access=kept)
        expect(self._session.execute(steps, Mode(write=True, revert=True), action="remove"), AGAIN)
        if kept:
            click.echo(f"{self._host.name}: the operator's key was kept, because there is no other way to log in")


def departure_marker(cluster: Cluster, name: str) -> Path:
    return ClusterState(cluster.state_dir).departure_marker(name)


def write_inventory(cluster: Cluster, name: str, data: bytes) -> None:
    """Write the inventory, after a marker that lets the same command resume although the hosts have changed."""
    with state_folder(ClusterState(cluster.state_dir)):
        departure_marker(cluster, name).touch(mode=0o600)
    edit.write(cluster.path, data)


def has_left_inventory(site: Site, name: str) -> bool:
    """Whether a run has deleted this host from the inventory, and stopped before the other hosts knew it."""
    return bool(site.cluster and not site.cluster.has_host(name) and departure_marker(site.cluster, name).exists())


def resume_departure(site: Site, name: str, action: str, *, yes: bool, dry_run: bool) -> ExitCode:
    """Resume after `has_left_inventory`: apply the inventory to the other hosts."""
    assert site.cluster
    outcome.note(cluster=site.cluster.name, host=name)
    click.echo(f"{name} has left the inventory already; this updates the other hosts.")
    session = Session(site.cluster.path, RunOptions(), stages=STAGE_NAMES)
    with resumable():
        report = apply(
            session, workflow.steps_for(session.limit), action=action, yes=yes, dry_run=dry_run, guarded=True
        )
        expect(report, AGAIN)
    if dry_run:
        return exit_code(report)
    departure_marker(site.cluster, name).unlink(missing_ok=True)
    click.echo(f"\n{name} is removed. Next: mesosctl status")
    return ExitCode.OK


def note_departure(host: Host, after: Cluster, moves: Plan | None, *, force: bool) -> None:
    """Put a host that leaves into the command's document. `after` is the cluster without it."""
    members = [member.name for member in after.with_role(Role.ZOOKEEPER)]
    outcome.note(cluster=after.name, host=host.name, roles=sorted(host.roles), force=force, zookeeper_members=members)
    note_moves(moves)


def inventory_of(site: Site, name: str) -> tuple[Cluster, Host]:
    """The cluster of the inventory, and its host of that name. Raises UsageError."""
    cluster = site.cluster
    if not cluster:
        raise UsageError("an inventory is needed", fix="give -i FILE instead of --marathon")
    if not cluster.has_host(name):
        known = ", ".join(host.name for host in cluster.hosts)
        raise UsageError(f"the inventory has no host {name}", fix=f"known: {known}")
    return cluster, cluster.host(name)


def address_of(host: Host) -> str:
    """The IP address of a host. Raises UsageError if its name cannot be resolved."""
    try:
        return str(socket.getaddrinfo(host.address, None)[0][4][0])
    except OSError:
        raise UsageError(f"{host.address} cannot be resolved", fix="write the IP address of the host first") from None


def use(session: Session, cluster: Cluster, *hosts: Host) -> None:
    """Continue with this state of the cluster, on these hosts or on all."""
    session.cluster = replace(cluster, keys=session.cluster.keys)
    session.limit = Limit(hosts=hosts or cluster.hosts, stages=None)
    session.__dict__.pop("transport", None)


def expect(report: Report, fix: str) -> None:
    """Raise MesosctlError if a host failed, and KeyboardInterrupt after Ctrl-C."""
    if report.interrupted:
        raise KeyboardInterrupt
    for name, host in report.hosts.items():
        if host.failure:
            advice = "\n  ".join(filter(None, (host.failure.fix, fix)))
            raise MesosctlError(f"{host.failure.cause}: {host.failure.message}", where=name, fix=advice)


def mark_gone(site: Site, host: Host) -> None:
    """Let the masters refuse the agent of a lost host, and the frameworks replace its tasks."""
    if host.has(Role.AGENT):
        known = site.master().mark_gone(host)
        click.echo(f"{host.name}: {'its tasks are replaced' if known else 'no master knows its agent'}")
        _cancel_drain(site, host)


def _cancel_drain(site: Site, host: Host) -> None:
    """Scale apps back if the agent was lost during a drain."""
    if site.cluster and (drain := drain_of(site, site.cluster, host)).is_unfinished:
        drain.undo()
