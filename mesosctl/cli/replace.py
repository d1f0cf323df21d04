"""`mesosctl replace`: another host takes the place of one that fails or is lost."""

from __future__ import annotations

import click

from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site
from mesosctl.cli.common import RunOptions, agree, resumable
from mesosctl.cli.remove import (
    AGAIN,
    Departure,
    address_of,
    departure_marker,
    departure_options,
    expect,
    has_left_inventory,
    inventory_of,
    mark_gone,
    note_departure,
    resume_departure,
    use,
    write_inventory,
)
from mesosctl.cli.session import STAGE_NAMES, Session
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.inventory import edit
from mesosctl.inventory.initial import targets
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations import workflow
from mesosctl.resources.program import APPLY, PLAN
from mesosctl.transport.host_key_scan import HostKeyScan, State, scan, store


@click.command(short_help="Let a new host take the place of another one.")
@outcome.documented("replace")
@click.argument("old")
@click.argument("new", metavar="NEW=ADDRESS")
@departure_options("OLD")
def replace(old: str, new: str, force: bool, dry_run: bool, yes: bool, timeout: float, site: Site) -> ExitCode:
    """Let a new host, NEW, take the place of OLD, with the same roles and settings.

    NEW joins first, and then OLD is removed as with `remove`. With --force OLD is not contacted: its ZooKeeper server
    loses its vote, NEW joins with an id of its own, and no host answers OLD if it returns. Lists all this and asks.
    If it is interrupted, run it again.
    """
    if has_left_inventory(site, old):
        return resume_departure(site, old, "replace", yes=yes, dry_run=dry_run)
    cluster, gone = inventory_of(site, old)
    name, address = _new_host(new, cluster, old)
    if not cluster.has_host(name):
        inventory = edit.with_successor(cluster.path, old, name, address, keep=not force)
    else:  # an interrupted run has added it
        inventory = edit.without_host(cluster.path, old) if force else edit.read(cluster.path)
    if force:
        inventory = edit.with_lost_host(cluster.path, inventory, address_of(gone))
    planned = read_bytes(inventory, cluster.path).cluster
    assert planned, "edit.with_successor has checked it"
    session = Session(cluster.path, RunOptions(), stages=STAGE_NAMES)
    use(session, planned)
    shown = _host_keys(planned, planned.host(name))
    keys = [finding.key.fingerprint for finding in shown if finding.key]
    outcome.note(
        new={"host": name, "address": address, "zookeeper_id": planned.host(name).zookeeper_id, "host_keys": keys}
    )
    session.execute(workflow.steps_for(session.limit), PLAN, action="replace", quiet=True)
    departure = None if force else Departure(site, old, inventory)
    click.echo(f"  {name} ({address}) gets the settings of {old}: {', '.join(sorted(gone.roles))}")
    for finding in shown:
        click.echo(f"  {name} is trusted by its SSH host key {finding.key.fingerprint if finding.key else ''}")
    if gone.has(Role.ZOOKEEPER):
        click.echo(f"  ZooKeeper: {name} joins as server {planned.host(name).zookeeper_id}")
    if departure:
        departure.look(successor=name)
        departure.show()
    else:
        note_departure(gone, planned, None, force=True)
        click.echo(f"  {old} is not contacted; its tasks are replaced at once")
        click.echo(f"  {cluster.path.name}: {old} is among the lost_hosts, which no other host answers")
    if dry_run:
        return ExitCode.CHANGES_PENDING
    agree(f"Replace {old} by {name}?", yes)
    with resumable():
        store(planned, shown)
        if force:
            mark_gone(site, gone)
        write_inventory(cluster, old, inventory)
        session = Session(cluster.path, RunOptions(), stages=STAGE_NAMES)
        expect(session.execute(workflow.steps_for(session.limit), APPLY, action="replace"), AGAIN)
        if confirmed := departure:
            site.reread()
            departure = Departure(site, old)
            departure.look()
            departure.check_against(confirmed)
            departure.go(timeout)
    departure_marker(cluster, old).unlink(missing_ok=True)
    click.echo(f"\n{name} has replaced {old}. Next: mesosctl status")
    return ExitCode.OK


def _new_host(text: str, cluster: Cluster, old: str) -> tuple[str, str]:
    """Name and address. Raises UsageError."""
    [target] = targets([text])
    if (target.user, target.port) != ("root", 22):
        raise UsageError("the new host is logged in to as the old one is", fix="give NAME=ADDRESS only")
    taken = [
        (host.name, host.address)
        for host in cluster.hosts
        if target.name == host.name or target.address == host.address
    ]
    was_added = (
        taken == [(target.name, target.address)] and target.name != old and departure_marker(cluster, old).exists()
    )
    if taken and not was_added:
        fix = f"name a new host; to do without one: mesosctl remove {old}"
        raise UsageError(f"the inventory has {target.name} or its address already", fix=fix)
    return target.name, target.address


def _host_keys(cluster: Cluster, host: Host) -> list[HostKeyScan]:
    """The SSH host keys that are not known yet. Raises MesosctlError if the host does not answer, or its key differs
    from the known one."""
    findings = scan(cluster, [host])
    for finding in findings:
        if finding.problem:
            raise finding.problem
        if finding.state is State.CHANGED:
            fix = "if that is right, remove the former key from known_hosts"
            raise MesosctlError("its SSH host key has changed", where=finding.host, fix=fix)
    return [finding for finding in findings if finding.state is State.UNKNOWN]
