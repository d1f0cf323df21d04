"""`mesosctl backup` and `restore`: the state of a whole cluster in one file, and back."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from mesosctl.cli import outcome
from mesosctl.cli.backup_file import check_target, file_options, opened, save, show
from mesosctl.cli.common import RunOptions, agree, ask_login_option, ask_sudo_option, inventory_only_option
from mesosctl.errors import ExitCode, MesosctlError, RefusedError
from mesosctl.model import Cluster, Role
from mesosctl.tasks.refusal import some
from mesosctl.text import plural

if TYPE_CHECKING:
    from mesosctl.cli.session import Session
    from mesosctl.engine.step import Step
    from mesosctl.facts import Facts
    from mesosctl.operations.backup.contents import Contents, Data
    from mesosctl.operations.backup.trees import Lost
    from mesosctl.operations.backup.znodes import ZooKeeper

LOST_APPS, LOST_SETTINGS = "lost-apps", "lost-settings"
STOPPED = ("marathon", "mesos-agent", "mesos-master")
"""Services that stop for a restore."""
BEFORE_MARATHON = ("zookeeper", "masters", "agents")
"""Stages of `start-cluster`."""
DECISIVE = {Role.ZOOKEEPER, Role.MASTER, Role.MARATHON}
"""Roles of hosts without which nothing is restored."""
NOT_STOPPED = (
    "Nothing was restored: a Marathon that still runs would write its own state. Run this again, or go back with\n"
    "mesosctl start-cluster. Remove a host that is gone for good from the inventory first."
)
UNFINISHED = "The restore is not finished, and Marathon stays stopped until it is. Run the same command again."


@click.command(short_help="Save the cluster's data, keys and inventory in one encrypted file.")
@outcome.documented("backup")
@inventory_only_option
@file_options
@ask_login_option
@ask_sudo_option
def backup(
    file: Path, inventory: Path, passphrase: str | None, dry_run: bool, yes: bool, ask_login: bool, ask_sudo: bool
) -> ExitCode:
    """Save the cluster's data, keys and inventory in one encrypted FILE.

    It holds Marathon's apps, the masters' settings and all other data in ZooKeeper, as they are at one moment, and
    everything of `mesosctl state export`. Changes nothing on the hosts, and does not stop anything. Data of tasks, such
    as persistent volumes, is not in it.
    """
    from mesosctl.cli.session import Session
    from mesosctl.inventory.load import read
    from mesosctl.operations.backup import controller, trees, znodes

    session = Session(inventory, RunOptions(ask_login=ask_login, ask_sudo=ask_sudo))
    check_target(file)  # before the hosts are asked
    with znodes.connected(session.cluster) as zookeeper:
        data = trees.read(zookeeper, session.cluster)
    if trees.interrupted(data) is not None:
        raise RefusedError("a restore of this cluster was interrupted", fix="finish it first: mesosctl restore FILE")
    loaded = read(inventory)
    try:
        found = controller.collect(inventory, loaded, session.cluster, data)
    except OSError as error:
        raise MesosctlError(f"cannot be read: {error.strerror}", where=error.filename) from None
    held = [*_held(data), *controller.summary(found, inventory, loaded)]
    after = "Next: keep a copy elsewhere, and its passphrase in another place"
    return save(file, found, held, passphrase=passphrase, dry_run=dry_run, yes=yes, after=after)


@click.command(short_help="Put the apps and settings of a backup into a cluster.")
@outcome.documented("restore")
@inventory_only_option
@click.option(
    "--accept",
    type=click.Choice([LOST_APPS, LOST_SETTINGS]),
    multiple=True,
    help="Replace apps, or settings of the masters, that the backup does not have.",
)
@file_options
@ask_login_option
@ask_sudo_option
def restore(
    file: Path,
    inventory: Path,
    accept: tuple[str, ...],
    passphrase: str | None,
    dry_run: bool,
    yes: bool,
    ask_login: bool,
    ask_sudo: bool,
) -> ExitCode:
    """Put the apps and settings of the backup FILE into a cluster, and wait until the apps run.

    The cluster may be a new one with other hosts; ZooKeeper must run. Marathon, masters and agents are restarted. Tasks
    of the backup that still run are kept, all others are started again. Refused if the cluster has apps or settings
    that would be lost. If it is interrupted, run it again.

    Keys and the inventory come back with `mesosctl state import FILE`.
    """
    from mesosctl.cli.session import Session
    from mesosctl.operations.backup import trees, znodes

    found = opened(file, passphrase)
    if found.data is None:
        raise RefusedError(
            "this is an export of a control machine, without data of the cluster",
            where=str(file),
            fix=f"take it over with: mesosctl state import {file}",
        )
    session = Session(inventory, RunOptions(ask_login=ask_login, ask_sudo=ask_sudo))
    outcome.note(cluster=session.cluster.name)
    _check_distribution(session, found.data)
    with session.run("restore") as run:
        run.gather()
    if run.report.interrupted:
        raise KeyboardInterrupt
    check_hosts(session.cluster, run.facts)
    with znodes.connected(session.cluster) as zookeeper:
        present = trees.read(zookeeper, session.cluster)
    others = trees.interrupted(present)
    lost = trees.lost(present, found.data)
    outcome.note(
        resumed=others is not None,
        lost={"apps": list(lost.apps), "settings": list(lost.settings)},
        tasks=dict(trees.tasks(found.data)),
        empty_volumes=list(trees.without_volumes(found.data, present)) if trees.agents(present) else [],
    )
    if others is None:
        others = trees.missing(found.data, present)
        check_lost(lost, accept, found.when)
    else:
        click.echo("Continues a restore that was interrupted.")
    show(
        f"From {file}, made on {found.when} by {found.by}, into {session.cluster.name}:", _plan(found, present, others)
    )
    if dry_run:
        return ExitCode.CHANGES_PENDING
    agree(f"Restore this into {session.cluster.name}?", yes)
    return _restore(session, found.data, others)


def _restore(session: Session, data: Data, others: list[str]) -> ExitCode:
    """Put the data back: masters first, because only they know the agents, and so the tasks of the backup that may
    still run.

    Agents are restarted as well: if ZooKeeper lost its data, its servers refuse the connections of older clients.
    """
    from mesosctl.operations import services
    from mesosctl.operations.backup import trees

    cluster = session.cluster
    stop = [step for step in services.stop_steps() if step.stage.name in STOPPED]
    if code := _run(session, stop, NOT_STOPPED):
        return code
    click.echo("Writing the masters' state")
    with _writing(session) as zookeeper:
        trees.write_masters(zookeeper, cluster, data, others)
    first = [step for step in services.start_steps() if step.stage.name in BEFORE_MARATHON]
    if code := _run(session, first, UNFINISHED):
        return code
    click.echo("Writing Marathon's state")
    with _writing(session) as zookeeper:
        empty = trees.write_marathon(zookeeper, cluster, data)
    outcome.note(empty_volumes=list(empty))
    if empty:
        click.echo(f"{some(empty, 'in all')}: starts with an empty volume, as its agent is not here")
    rest = [step for step in services.start_steps() if step.stage.name not in BEFORE_MARATHON]
    if code := _run(session, rest, "Everything is restored, but not all services run. Next: mesosctl start-cluster"):
        return code
    _wait(session, trees.tasks(data))
    click.echo(f"Restored {plural(len(trees.apps(data)), 'app')}. Next: mesosctl app list, mesosctl verify")
    return ExitCode.OK


@contextmanager
def _writing(session: Session) -> Iterator[ZooKeeper]:
    """Use ZooKeeper while the hosts are locked. If this fails early, the error says what to do."""
    from mesosctl.operations.backup import znodes

    try:
        with session.run("restore", writes=True) as run:
            run.gather()
            with znodes.connected(session.cluster) as zookeeper:
                yield zookeeper
        if run.report.interrupted:
            raise KeyboardInterrupt
    except BaseException:
        click.echo(f"\n{UNFINISHED}", err=True)
        raise


def _run(session: Session, steps: Sequence[Step], otherwise: str) -> ExitCode:
    """Start or stop services. If that fails on a host with a master or Marathon, the error shows why, and `otherwise`.
    Agents that are down are only named."""
    from mesosctl.resources.program import APPLY

    report = session.execute(steps, APPLY, action="restore", guarded=False)
    failed = [name for name, host in report.hosts.items() if host.failure]
    if not report.interrupted and not any(session.cluster.host(name).roles & DECISIVE for name in failed):
        if failed:
            click.echo(f"Goes on without {some(failed, 'hosts')}, which only run agents", err=True)
        return ExitCode.OK
    code = session.finish(report)
    click.echo(f"\n{otherwise}", err=True)
    return code


def _wait(session: Session, wanted: Mapping[str, int]) -> None:
    """Wait until the apps have as many running tasks as `wanted`, which are those at the time of the backup."""
    from mesosctl.apps import endpoints
    from mesosctl.apps.client import MarathonClient
    from mesosctl.apps.restored import await_tasks
    from mesosctl.transport.http import HttpServer
    from mesosctl.transport.ssh import Forwarder

    cluster = session.cluster
    forwarder = Forwarder(cluster, cluster.with_role(Role.MARATHON)[0])
    login, authorities = endpoints.login(cluster), endpoints.authorities(cluster)
    servers = [
        HttpServer(url, login=login, authorities=authorities, dial=forwarder.dial) for url in endpoints.urls(cluster)
    ]
    marathon = MarathonClient(servers)
    try:
        await_tasks(marathon, wanted, click.echo)
    finally:
        forwarder.close()


def _check_distribution(session: Session, data: Data) -> None:
    """Raises RefusedError if this Marathon could not read the backup."""
    from mesosctl.operations.backup import trees

    bundled = session.cluster.distribution == "bundled"
    if trees.apps(data) and bundled != (trees.REGISTRY in data.marathon):
        names = ("the bundled runtime", "Apache Marathon")
        raise RefusedError(
            f"the backup is of a cluster with {names[bundled]}, and this one has {names[not bundled]}",
            fix="restore it into a cluster with the same distribution",
        )


def check_hosts(cluster: Cluster, facts: Mapping[str, Facts]) -> None:
    """Raises MesosctlError for what would otherwise show only after the services have been stopped."""
    from mesosctl.tasks.safety_checks import zookeeper_state

    if silent := [host.name for host in cluster.hosts if host.roles & DECISIVE and host.name not in facts]:
        raise MesosctlError(
            f"{some(silent, 'hosts')} cannot be reached; nothing was changed",
            fix="mesosctl doctor shows why. Give up a host that is lost for good: mesosctl remove HOST --force",
        )
    if any(refusal.id == "zookeeper-login" for refusal in zookeeper_state.refusals(cluster, facts)):
        raise MesosctlError(
            "the masters or Marathon log in to ZooKeeper with other credentials than this machine; nothing was changed",
            fix="correct zookeeper.credentials; with `secure: true`, import the current state: mesosctl state import",
        )


def check_lost(lost: Lost, accepted: tuple[str, ...], when: str) -> None:
    """Raises RefusedError unless the operator accepted everything that would be lost."""
    reasons = []
    for id, names in ((LOST_APPS, lost.apps), (LOST_SETTINGS, lost.settings)):
        if names and id not in accepted:
            reasons.append(f"  - {some(names, 'in all')}\n    to do it anyway: --accept {id}")
    if reasons:
        head = f"refused, nothing was changed. These would be lost, as the backup of {when} lacks them or has others:"
        raise RefusedError(
            "\n".join([head, *reasons]),
            fix="keep them with a backup of this cluster: mesosctl backup OTHER-FILE",
        )


def _held(data: Data) -> Iterator[str]:
    """Describe the cluster's data in a backup, a line each."""
    from mesosctl.operations.backup import trees

    apps, settings = list(trees.apps(data)), list(trees.settings(data))
    yield f"{plural(len(apps), 'app')}: {some(sorted(apps), 'in all')}" if apps else "no apps"
    if settings:
        yield f"settings of the masters: {some(settings, 'in all')}"
    if others := trees.names(data):
        yield f"other data in ZooKeeper: {some(others, 'in all')}"
    if data.foreign:
        yield f"not {some(data.foreign, 'in all')} in ZooKeeper, which belongs to another login"


def _plan(found: Contents, present: Data, others: list[str]) -> Iterator[str]:
    from mesosctl.operations.backup import trees

    assert found.data
    yield from _held(found.data)
    if kept := [name for name in trees.names(found.data) if name not in others]:
        yield f"of these {some(kept, 'in all')} exist already and stay as they are"
    if lost := trees.lost(present, found.data):
        yield click.style(f"replaces {some((*lost.apps, *lost.settings), 'in all')}", fg="red")
    yield f"{trees.tasks(found.data).total()} tasks ran; those that still run on agents of this cluster are kept"
    if trees.agents(present) and (empty := trees.without_volumes(found.data, present)):
        yield click.style(
            f"{some(empty, 'in all')}: starts with an empty volume, as its agent is not here", fg="yellow"
        )
    yield "Marathon, masters and agents are restarted; tasks keep running"
