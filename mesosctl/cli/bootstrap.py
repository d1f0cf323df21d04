"""`mesosctl plan`, `bootstrap` and `reset`: all stages of the guide, shown, applied and undone."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import click

from mesosctl.cli import versions
from mesosctl.cli.apply import apply, change_options, need_terminal, show_changes
from mesosctl.cli.common import (
    RunOptions,
    bundle_option,
    diff_option,
    dry_run_option,
    inventory_option,
    run_options,
)
from mesosctl.cli.keys import TO_BE_MADE, locked_out, make_keys
from mesosctl.cli.session import STAGE_NAMES, Session
from mesosctl.cli.summary import host_list, versions_text
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.operations import reset as engine
from mesosctl.operations import workflow
from mesosctl.report import Report, Status
from mesosctl.resources.program import Mode
from mesosctl.tasks.proxy import tools as proxy

accept_option = click.option(
    "--accept",
    "accepted",
    metavar="REFUSAL",
    multiple=True,
    help="Override a safety check by the id it printed. May lose data. Repeatable.",
)


@click.command(short_help="Show what bootstrap would change, as diffs; changes nothing.")
@inventory_option
@bundle_option
@accept_option
@run_options
def plan(inventory: Path, bundle: Path | None, accepted: tuple[str, ...], options: RunOptions) -> ExitCode:
    """Show what bootstrap would change, as diffs; changes nothing.

    Exits with 0 if everything is up to date, with 2 if changes are pending, and with 1 if a host failed.
    """
    return _plan(Session(inventory, options, stages=STAGE_NAMES, bundle=bundle), accepted)


def _plan(session: Session, accepted: Sequence[str]) -> ExitCode:
    if not session.cluster.keys.operator_public:
        session.use_keys(TO_BE_MADE)
    steps = workflow.steps_for(session.limit)
    _warn(session)
    report = session.execute(steps, Mode(write=False, diff=True), action="plan", accepted=accepted, quiet=True)
    if not session.options.for_programs:
        show_changes(report, steps, diffs=True)
        if new := versions.new_zookeeper(session.cluster, report):
            click.echo(f"\nInstalls ZooKeeper {versions_text(new)} on {host_list(new, 50)}")
    return session.finish(report)


@click.command(short_help="Install and configure all hosts as the inventory declares.")
@inventory_option
@change_options
@bundle_option
@accept_option
@run_options
def bootstrap(
    inventory: Path,
    dry_run: bool,
    yes: bool,
    diff: bool,
    bundle: Path | None,
    accepted: tuple[str, ...],
    options: RunOptions,
) -> ExitCode:
    """Install and configure all hosts as the inventory declares.

    Shows what will change and asks first, unless --yes is given. Can be interrupted and run again at any time: only
    what differs from the inventory is changed. In a running cluster, new services are started, and ZooKeeper servers
    join and leave one at a time.

    Hosts without internet get packages, tarballs and Docker images from a --bundle; see `mesosctl bundle create`.
    """
    session = Session(inventory, options, stages=STAGE_NAMES, bundle=bundle)
    if dry_run:
        return _plan(session, accepted)
    if not yes:
        need_terminal(session, "--yes, or --dry-run")
    _warn(session)
    make_keys(session)
    report = apply(
        session,
        workflow.steps_for(session.limit),
        action="bootstrap",
        preview="plan",
        yes=yes,
        diff=diff,
        guarded=True,
        accepted=accepted,
    )
    code = session.finish(report)
    if code is ExitCode.OK and report.count(Status.CHANGED) and not options.for_programs:
        click.echo(f"\nNext: mesosctl {'start-cluster' if _has_idle_services(report) else 'status'}")
    return code


@click.command(short_help="Undo everything that mesosctl changed on the hosts.")
@inventory_option
@click.option("--data", is_flag=True, help="Also delete all data and logs of all services.")
@click.option(
    "--yes-really", "named", metavar="NAME", help="Do not ask for confirmation; NAME is the name of the cluster."
)
@dry_run_option
@diff_option
@run_options
def reset(inventory: Path, data: bool, named: str | None, dry_run: bool, diff: bool, options: RunOptions) -> ExitCode:
    """Undo everything that mesosctl changed on the hosts.

    Stops the services that mesosctl started, removes what it installed, and restores files as they were before. Data
    and logs are kept unless --data is given. The operator's SSH key is removed last, and kept if there is no other way
    to log in.
    """
    session = Session(inventory, options, stages=STAGE_NAMES)
    cluster = session.cluster.name
    if named is None and not dry_run:
        need_terminal(session, "--yes-really NAME, or --dry-run")
    if named not in (None, cluster):
        raise RefusedError(f"the cluster of {inventory} is {cluster}, not {named}; nothing was changed")
    engine.refuse(session.cluster, session.limit)
    logins, kept = locked_out(session, "reset")
    if logins.interrupted:
        return session.finish(logins)
    report = apply(
        session,
        engine.steps(session.limit, data=data, keep_access=kept),
        action="reset",
        ask=lambda: _confirm_by_name(cluster, data),
        yes=named is not None,
        dry_run=dry_run,
        diff=diff,
        revert=True,
        guarded=True,
    )
    for name in sorted(kept):
        if not report.hosts[name].failure:
            report.hosts[name].notes.append("the operator's key was kept, because there is no other way to log in")
    return session.finish(report)


def _has_idle_services(report: Report) -> bool:
    """Whether the run enabled services without starting them, because the cluster does not run yet."""
    results = (result for host in report.hosts.values() for stage in host.stages for result in stage.results)
    return any(result.resource.startswith("service ") and result.message == "enable" for result in results)


def _warn(session: Session) -> None:
    """Print warnings about the cluster's proxy settings."""
    for warning in proxy.warnings(session.cluster):
        click.echo(f"warning: {warning}", err=True)


def _confirm_by_name(cluster: str, data: bool) -> None:
    what = "all this, and delete the data" if data else "all this"
    click.echo()
    if click.prompt(f"To undo {what}, type the name of the cluster", default="", show_default=False) != cluster:
        raise RefusedError(f"that is not {cluster}; nothing was changed")
