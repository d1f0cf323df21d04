"""`mesosctl upgrade` and `rollback`: another version of Mesos, ZooKeeper and Marathon on all hosts, and back."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click

from mesosctl.cli import summary, versions
from mesosctl.cli.apply import apply, change_options, need_terminal, show_changes
from mesosctl.cli.common import RunOptions, confirm, inventory_option, run_options
from mesosctl.cli.session import Session, exit_code
from mesosctl.cli.summary import host_list, versions_text
from mesosctl.engine.limit import Limit
from mesosctl.engine.run import Run
from mesosctl.engine.step import Step
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.inspection import status
from mesosctl.model import Cluster, Host
from mesosctl.operations import upgrade as engine
from mesosctl.operations.package_versions import Versions, look, wanted
from mesosctl.report import HostFailure, Report, Status
from mesosctl.resources.program import APPLY, Mode
from mesosctl.tasks.mesos.releases import outdated
from mesosctl.tasks.status import HostStatus

SETTLE = 180
"""Seconds until the services of an upgraded host do the same work as before. Leaders may change meanwhile."""
ROLL_BACK = "mesosctl rollback"
FINALIZE = "mesosctl upgrade --finalize"


@click.command(short_help="Upgrade Mesos, ZooKeeper and Marathon, one host first.")
@inventory_option
@click.option(
    "--to",
    metavar="VERSION",
    multiple=True,
    help="Install this version of Mesos, or with zookeeper=VERSION of ZooKeeper, from the hosts' package sources "
    "instead of the newest one there. Stops if the inventory or this mesosctl names another.",
)
@click.option("--finalize", is_flag=True, help="Keep the new version: delete what a rollback needs.")
@change_options
@run_options
def upgrade(
    inventory: Path,
    to: tuple[str, ...],
    finalize: bool,
    dry_run: bool,
    diff: bool,
    yes: bool,
    options: RunOptions,
) -> ExitCode:
    """Upgrade Mesos, ZooKeeper and Marathon, one host first.

    Installs the runtime of this mesosctl, the releases that the inventory names, and the newest packages of Mesos and
    ZooKeeper in the hosts' package sources. One host is upgraded first. If its services do not work afterwards, it gets
    the former version back, and the other hosts keep it. Services restart one after the other; tasks keep running. If
    it is interrupted, run it again. `mesosctl rollback` restores the former version until you run
    `mesosctl upgrade --finalize`.
    """
    session = Session(inventory, options)
    if finalize:
        return _finalize(session, yes=yes, dry_run=dry_run)
    chosen = versions.chosen(session.cluster, to)
    if not (yes or dry_run):
        need_terminal(session, "--yes, or --dry-run")
    before = _look(session, chosen)
    steps = engine.upgrade_steps(before.packages)
    plan = session.execute(steps, Mode(write=False, diff=diff or dry_run), action="upgrade", quiet=True)
    notes = versions.notes(before.packages)
    for note, names in notes.items():
        for name in names:
            plan.hosts[name].notes.append(note)
    due = _due(plan)
    if due and not plan.interrupted and any(host.former_version for host in before.found.values()):
        engine.refuse_unfinalized(_look_back(session)[1], due)
    first = engine.canaries([host for host in session.limit.hosts if host.name in due], before.found)
    if not options.for_programs:
        _show(session.cluster, plan, steps, before, first, notes, diffs=diff)
    if dry_run or plan.interrupted or not due:
        code = session.finish(plan) if plan.failed or options.for_programs else exit_code(plan)
        return code if due or plan.failed else ExitCode.OK
    if plan.failed:
        session.finish(plan)
    if not yes:
        confirm(f"Upgrade {session.cluster.name}?")
    report = _on(session, first, steps, "upgrade")
    if report.interrupted:
        return session.finish(report)
    _judge(session, report, before, first)
    if report.failed:
        return _give_back(session, report, before, first)
    if len(first) < len(session.limit.hosts):
        report = with_canaries(session.execute(steps, APPLY, action="upgrade"), report)
    if exit_code(report) is ExitCode.OK:
        with session.run("upgrade") as run:
            engine.mark_complete(run)
    code = session.finish(report)
    if not options.for_programs:
        again = f"run this again, or return to the former version: {ROLL_BACK}"
        click.echo(f"\nNext: {f'{FINALIZE}, or {ROLL_BACK}' if code is ExitCode.OK else again}")
    return code


@click.command(short_help="Return to the version from before the last upgrade.")
@inventory_option
@change_options
@run_options
def rollback(inventory: Path, dry_run: bool, diff: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Return to the version from before the last upgrade.

    Restores the programs and their configuration as they were, and restarts the services one after the other. Data stay
    as they are, and tasks keep running. Possible until `mesosctl upgrade --finalize`. If it is interrupted, run it
    again.
    """
    session = Session(inventory, options)
    if not (yes or dry_run):
        need_terminal(session, "--yes, or --dry-run")
    before, former = _look_back(session)
    if not former.releases:
        if before.report.failed:  # a host that did not answer may be the one that was upgraded
            return session.finish(before.report)
        raise RefusedError(
            "there is no upgrade to roll back",
            fix="it was finalized, or made with `bootstrap`; to go back, run `bootstrap` of the former mesosctl",
        )
    engine.refuse_rollback(former)
    hosts = [host for host in session.limit.hosts if host.name in former.releases or host.name not in before.found]
    session.limit = Limit(hosts=tuple(hosts), stages=None)
    steps = engine.rollback_steps(engine.meant_to_run(list(before.found.values())), former.packages)
    if not options.for_programs:
        for line in versions.way_back(before.found, former):
            click.echo(line)
    report = apply(
        session,
        steps,
        action="rollback",
        ask=f"Roll back {session.cluster.name}?",
        yes=yes,
        dry_run=dry_run,
        diff=diff,
    )
    code = session.finish(report)
    if code in (ExitCode.OK, ExitCode.FAILED) and not options.for_programs:
        click.echo("\nGo back to the former inventory and mesosctl too, or `bootstrap` upgrades again.")
        click.echo(f"\nNext: {'mesosctl status' if code is ExitCode.OK else f'run this again: {ROLL_BACK}'}")
    return code


def _finalize(session: Session, *, yes: bool, dry_run: bool) -> ExitCode:
    if not (yes or dry_run):
        need_terminal(session, "--yes, or --dry-run")
    before = _look(session)
    former = {name: found.former_version for name, found in before.found.items() if found.former_version}
    if not former:
        report = replace(before.report, action="finalize")
        if report.failed:  # a host that did not answer may be the one that was upgraded
            return session.finish(report)
        click.echo("there is no upgrade to finalize", err=True)
        if session.options.for_programs:
            summary.show(report, session.options)
        return ExitCode.OK
    if not session.options.for_programs:
        for line in versions.present(list(before.found.values())):
            click.echo(line)
        click.echo("These stay; a rollback is impossible afterwards.")
    report = apply(
        session,
        engine.finalize_steps(),
        action="finalize",
        ask=f"Finalize the upgrade of {session.cluster.name}?",
        yes=yes,
        dry_run=dry_run,
    )
    code = session.finish(report)
    if code is ExitCode.OK and not session.options.for_programs:
        click.echo("\nNext: mesosctl plan, which shows what else this version of mesosctl would change")
    return code


@dataclass(frozen=True, slots=True)
class VersionsFound:
    """The hosts before an upgrade or a rollback."""

    found: Mapping[str, HostStatus]
    """Those that responded, by name."""
    packages: Versions
    """What an upgrade changes of OS packages."""
    report: Report
    """The run that asked the hosts."""

    @property
    def versions(self) -> dict[str, str]:
        return {name: host.version or "no version" for name, host in self.found.items()}


def _look(session: Session, chosen: Mapping[str, str] | None = None) -> VersionsFound:
    """Ask the hosts. With the versions that are `chosen`, RefusedError says what speaks against an upgrade."""
    packages: Versions = {}
    with session.run("upgrade") as run:
        if chosen is not None:
            run.gather()
            engine.refuse_upgrade(run.cluster, run.facts)
            if not session.source:  # a bundle has the packages that are missing, and no newer ones
                packages = look(run, wanted(run, chosen))
            versions.refuse(packages, chosen)
        found = status.gather(run)
    return _versions_found(run, found, packages)


def _look_back(session: Session) -> tuple[VersionsFound, engine.Former]:
    """Ask the hosts how they are, and what they have kept of the version before the upgrade."""
    with session.run("rollback") as run:
        former = engine.former(run)
        found = status.gather(run)
    return _versions_found(run, found, {}), former


def _versions_found(run: Run, found: status.ClusterStatus, packages: Versions) -> VersionsFound:
    if run.report.interrupted:
        raise KeyboardInterrupt
    return VersionsFound({host.host: host for host in found.hosts if run.is_alive(host.host)}, packages, run.report)


def _due(plan: Report) -> set[str]:
    """The hosts where an upgrade changes something besides keeping the present files and removing old releases."""
    aside = outdated().name
    return {
        name
        for name, host in plan.hosts.items()
        for stage in host.stages
        if stage.stage != engine.KEEP.name
        and any(result.status is Status.PENDING and result.resource != aside for result in stage.results)
    }


def _show(
    cluster: Cluster,
    plan: Report,
    steps: Sequence[Step],
    before: VersionsFound,
    first: Sequence[Host],
    notes: Mapping[str, Sequence[str]],
    *,
    diffs: bool,
) -> None:
    if not first:
        if not plan.failed:
            click.echo(f"All hosts are up to date: Mesos {versions_text(before.versions)}")
        return
    for line in [*versions.forward(cluster, plan, before.found, before.packages)] or ["Configuration only"]:
        click.echo(line)
    restarts: dict[str, list[str]] = {}
    for name, host in plan.hosts.items():
        for result in (result for stage in host.stages for result in stage.results):
            if result.status is Status.PENDING and "restart" in result.message.split():
                restarts.setdefault(result.resource.removeprefix("service "), []).append(name)
    for service, names in restarts.items():
        click.echo(f"  {service} restarts on {host_list(names, 60)}")
    hosts = host_list([host.name for host in first], 60)
    for note, concerned in notes.items():
        click.echo(f"{host_list(concerned, 60)}: {note}")
    click.echo(f"First {hosts}. If a service does not work there afterwards, the former version returns.")
    if diffs:
        show_changes(plan, steps, diffs=True)


def _on(session: Session, hosts: Sequence[Host], steps: Sequence[Step], action: str, *, guarded: bool = True) -> Report:
    """Take only these hosts through the steps."""
    everywhere = session.limit
    session.limit = Limit(hosts=tuple(hosts), stages=None)
    try:
        return session.execute(steps, APPLY, action=action, guarded=guarded)
    finally:
        session.limit = everywhere


def with_canaries(report: Report, first: Report) -> Report:
    """The report of all hosts, with the changes of those that went first: by now they had nothing left to change."""
    idle = {name for name, host in report.hosts.items() if not host.failure and not host.count(Status.CHANGED)}
    hosts = report.hosts | {name: host for name, host in first.hosts.items() if name in idle}
    return replace(report, hosts=hosts, seconds=first.seconds + report.seconds)


def _judge(session: Session, report: Report, before: VersionsFound, first: Sequence[Host]) -> None:
    """Add to the report which hosts have services that did their work before the upgrade, and no longer do."""
    end = time.monotonic() + SETTLE
    while not report.failed:
        after = _look(session).found
        idle = {
            host.name: engine.not_working(before.found[host.name], after.get(host.name) or HostStatus(host=host.name))
            for host in first
        }
        if not any(idle.values()):
            return
        if time.monotonic() > end:
            for name, services in idle.items():
                if services:
                    message = f"{', '.join(services)} did not return to work after the upgrade"
                    report.hosts[name].failure = HostFailure(cause="upgrade", message=message)
        time.sleep(1)


def _give_back(session: Session, report: Report, before: VersionsFound, first: Sequence[Host]) -> ExitCode:
    """The first hosts have failed: restore their former version."""
    names = host_list([host.name for host in first], 60)
    if not session.options.for_programs:
        click.echo(f"\nThe upgrade of {names} failed; the former version returns")
    _, former = _look_back(session)
    steps = engine.rollback_steps(engine.meant_to_run(list(before.found.values())), former.packages)
    restored = _on(session, first, steps, "rollback", guarded=False)
    for host in report.hosts.values():
        if host.failure:  # the causes say what to do after a `bootstrap`
            host.failure = replace(host.failure, fix=host.failure.fix.replace("mesosctl bootstrap", "mesosctl upgrade"))
    code = session.finish(report)
    if not session.options.for_programs:
        if restored.failed:
            click.echo(f"\n{names} could not be restored. Next: {ROLL_BACK}")
        elif ahead := sorted(former.releases.keys() - {host.name for host in first}):
            click.echo(
                f"\n{names} runs the former version again; {host_list(ahead, 60)} began to upgrade earlier. Next: "
                f"{ROLL_BACK}, or fix the cause above and run mesosctl upgrade again"
            )
        else:
            click.echo(
                f"\n{names} runs the former version again; the other hosts kept it. Next: fix the cause above, and "
                "run mesosctl upgrade again"
            )
    return code
