"""`mesosctl secure`: turns on passwords and TLS, also in a cluster that runs.

A running cluster takes two bootstraps. With `secure: moving` its servers accept TLS and passwords beside what they
accepted before, and all clients begin to use them; with `secure: true` the servers refuse the rest. The inventory says
how far it is, so that an interrupted run goes on there.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import click

from mesosctl.cli import outcome, summary
from mesosctl.cli.app_connection import Site
from mesosctl.cli.apply import apply, need_terminal, show_changes
from mesosctl.cli.common import RunOptions, agree, dry_run_option, inventory_option, resumable, run_options, yes_option
from mesosctl.cli.keys import make_keys
from mesosctl.cli.remove import expect, use
from mesosctl.cli.services import login_lines
from mesosctl.cli.session import STAGE_NAMES, Session
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.inventory import edit
from mesosctl.inventory.load import read_bytes
from mesosctl.model import MOVING, Cluster
from mesosctl.model.state import ClusterState
from mesosctl.operations import workflow
from mesosctl.operations.backup import znodes
from mesosctl.resources.program import APPLY, PLAN
from mesosctl.security import vault
from mesosctl.settings.problem import InvalidInventory
from mesosctl.tasks.common import has_made_login, zookeeper_logins

AGAIN = "then run this again: it continues where it stopped"
EXPORT = "mesosctl state export FILE, to keep a copy of the new keys"
FRAMEWORKS = "framework-authentication"
"""The safety check that cannot know which frameworks have a credential by now."""


@click.command(short_help="Turn on passwords and TLS for the whole cluster, also while it runs.")
@outcome.documented("secure")
@inventory_option
@dry_run_option
@click.option("--rotate", is_flag=True, help="Replace the certificate authority, all certificates and passwords.")
@yes_option
@run_options
def secure(inventory: Path, dry_run: bool, rotate: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Turn on passwords and TLS for ZooKeeper, masters, agents and Marathon, also while the cluster runs.

    Writes `secure: true` into the inventory, makes certificates and passwords, and bootstraps the hosts. In a running
    cluster services restart one after the other, twice (ZooKeeper three times): first they accept encrypted and plain
    connections, then only encrypted ones with a password. Tasks keep running. Can be interrupted and run again. Shows
    the changes and asks first.

    With --rotate all services restart three times, one after the other: they accept the new passwords and certificates
    beside the old ones, use the new ones, and forget the old ones. Run it again if it was interrupted.
    """
    session = Session(inventory, options, stages=STAGE_NAMES)
    if len(session.limit.hosts) != len(session.cluster.hosts):
        raise RefusedError("a cluster is secured on all hosts at once", fix="leave out --limit")
    if not (yes or dry_run):
        need_terminal(session, "--yes, or --dry-run")
    new_keys = rotate or session.cluster.secure is not True or not vault.read(ClusterState(session.cluster.state_dir))
    outcome.note(cluster=session.cluster.name, new_keys=new_keys, runs=[])
    if session.cluster.secure is not True:
        outcome.note(change="secure")
        if rotate:
            click.echo(f"{session.cluster.name} is not secured yet: this secures it instead of rotating its keys.")
        _turn_on(session, inventory, dry_run=dry_run, yes=yes)
        if dry_run:
            return ExitCode.CHANGES_PENDING
    elif rotate:
        outcome.note(change="rotate", hosts_to_restart=[host.name for host in session.cluster.hosts])
        click.echo(f"Replaces the certificate authority, all certificates and passwords of {session.cluster.name}.")
        click.echo("Services restart one after the other, three times. Tasks keep running.")
        if dry_run:
            return ExitCode.CHANGES_PENDING
        agree("Rotate them?", yes)
        with resumable():
            _rotate(session, inventory)
    else:
        outcome.note(change="bootstrap")
        report = apply(
            session,
            workflow.steps_for(session.limit),
            action="secure",
            yes=yes,
            dry_run=dry_run,
            guarded=True,
            accepted=(FRAMEWORKS,),
        )
        outcome.note(**summary.document(report))
        if (code := session.finish(report)) is not ExitCode.OK:
            return code
    for line in login_lines(session.cluster):
        click.echo(line)
    click.echo(f"\nNext: {EXPORT if new_keys and not dry_run else 'mesosctl status'}")
    return ExitCode.OK


def _turn_on(session: Session, inventory: Path, *, dry_run: bool, yes: bool) -> None:
    """Raises MesosctlError if a host failed, or something speaks against it."""
    with session.run("secure") as run:
        run.gather()
    expect(run.report, AGAIN)
    is_running = any(its.mesos.master and its.mesos.master.started for its in run.facts.values())
    if is_running and session.cluster.distribution != "bundled":
        raise RefusedError(
            "tasks of Apache Mesos that were started without TLS would end",
            fix="write `secure: true` into the inventory and run `mesosctl bootstrap`, which names them; or turn on "
            "passwords alone, with mesos.authentication",
        )
    first = MOVING if is_running else True
    steps = workflow.steps_for(session.limit)
    use(session, _planned(session, inventory, edit.with_secure(inventory, first)))
    report = session.execute(steps, PLAN, action="secure", quiet=True)
    expect(report, AGAIN)
    show_changes(report, steps, diffs=dry_run)
    click.echo(f"\n{inventory.name}: secure: true")
    if is_running:
        click.echo("Services restart one after the other, twice (ZooKeeper up to three times).\nTasks keep running.")
    if dry_run:
        return
    agree(f"Secure the cluster {session.cluster.name}?", yes)
    with resumable():
        _bootstrap(session, inventory, first)
        if is_running:
            _require_credentials(inventory)
            _bootstrap(session, inventory, True)


def _rotate(session: Session, inventory: Path) -> None:
    """Go through the steps of a rotation, from where an interrupted one stopped."""
    stored = vault.read(ClusterState(session.cluster.state_dir))
    if not (stored and stored.rotating):
        stored = vault.advance(session.cluster)
    while True:
        _bootstrap(session, inventory, True)
        _give_data(session.cluster)
        if len(stored.generations) == 1:
            break
        stored = vault.advance(session.cluster)
    vault.finish(session.cluster)


def _give_data(cluster: Cluster) -> None:
    """Let the data of Mesos and Marathon in ZooKeeper belong to all passwords of this step, and to no other."""
    if has_made_login(cluster):
        with znodes.connected(cluster) as zookeeper:
            zookeeper.give((cluster.mesos.zk_path, cluster.marathon.zk_path), zookeeper_logins(cluster))


def _planned(session: Session, inventory: Path, data: bytes) -> Cluster:
    """The cluster of a changed inventory, with the passwords for SSH that the session has asked for."""
    loaded = read_bytes(data, inventory)
    if loaded.cluster is None:
        raise InvalidInventory(inventory, loaded.problems)
    hosts = tuple(replace(host, ssh=session.cluster.host(host.name).ssh) for host in loaded.cluster.hosts)
    return replace(loaded.cluster, hosts=hosts)


def _bootstrap(session: Session, inventory: Path, value: bool | str) -> None:
    """Write this value of `secure` into the inventory, and bring all hosts to it."""
    data = edit.with_secure(inventory, value)
    planned = _planned(session, inventory, data)
    edit.write(inventory, data)
    use(session, planned)
    make_keys(session)
    steps = workflow.steps_for(session.limit)
    expect(session.execute(steps, APPLY, action="secure", accepted=(FRAMEWORKS,)), AGAIN)


def _require_credentials(inventory: Path) -> None:
    """Raise RefusedError if a framework could not come back to masters that ask for a credential."""
    site = Site(inventory=str(inventory), via_ssh=True)
    try:
        if names := site.master().strangers():
            raise RefusedError(
                f"these frameworks have no credential, and could not reconnect: {', '.join(names)}",
                fix="give each one of mesos.authentication.credentials (docs/security.md), then run this again. Until "
                "then the cluster accepts requests without a password",
            )
    finally:
        site.close()
