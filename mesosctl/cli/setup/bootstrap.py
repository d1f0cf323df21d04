"""`mesosctl plan`, `bootstrap` and `reset`: all stages of the guide, shown, applied and undone."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import click

from mesosctl.cli.common import (
    RunOptions,
    accept_option,
    bundle_option,
    change_options,
    diff_option,
    dry_run_option,
    inventory_option,
    run_options,
)
from mesosctl.cli.output import summary, versions
from mesosctl.cli.output.tasks_and_volumes import deletion_lines, task_lines
from mesosctl.cli.session import STAGE_NAMES, Session
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.model.report import Action, Status
from mesosctl.operations.setup.bootstrap import Bootstrap, BootstrapPlan
from mesosctl.operations.setup.reset import Reset, ResetPlan
from mesosctl.support.text import host_list, versions_text


@click.command(short_help="Show what bootstrap would change, as diffs; changes nothing.")
@inventory_option
@bundle_option
@accept_option
@run_options
def plan(inventory: Path, bundle: Path | None, accepted: tuple[str, ...], options: RunOptions) -> ExitCode:
    """Show what bootstrap would change, as diffs; changes nothing.

    Exits with 0 if everything is up to date, with 2 if changes are pending, and with 1 if a host failed.
    """
    session = Session(inventory, options, stages=STAGE_NAMES, bundle=bundle)
    return _bootstrap(session, Bootstrap("plan"), yes=False, dry_run=True, diff=True, accepted=accepted)


@click.command(short_help="Install and configure all hosts as the inventory declares.")
@inventory_option
@change_options
@bundle_option
@accept_option
@click.option("--no-canary", is_flag=True, help="If the version changes, do not try it on a canary first.")
@run_options
def bootstrap(
    inventory: Path,
    dry_run: bool,
    yes: bool,
    diff: bool,
    bundle: Path | None,
    accepted: tuple[str, ...],
    no_canary: bool,
    options: RunOptions,
) -> ExitCode:
    """Install and configure all hosts as the inventory declares.

    Validates the inventory, asks you to confirm unknown host keys, runs the preflight checks on new hosts, shows what
    will change, and asks. With --yes it asks nothing, refuses unknown host keys, and leaves the preflight checks to
    `mesosctl check`.

    Can be interrupted and run again at any time: only what differs from the inventory is changed. In a running cluster,
    new services are started, and ZooKeeper servers join and leave one at a time.

    If this changes the version of Mesos or ZooKeeper, a canary goes first, and `mesosctl rollback` can undo it.

    Hosts without internet get packages, tarballs and Docker images from a --bundle; see `mesosctl bundle create`.
    """
    session = Session(inventory, options, stages=STAGE_NAMES, bundle=bundle)
    is_interactive = not (yes or dry_run)
    session.expect_question(answered=not is_interactive)
    if is_interactive:
        _trust_new_hosts(session)
    operation = Bootstrap("plan" if dry_run else "bootstrap", use_canary=not no_canary, preflight=is_interactive)
    return _bootstrap(session, operation, yes=yes, dry_run=dry_run, diff=diff, accepted=accepted)


def _trust_new_hosts(session: Session) -> None:
    """A key that has changed is never offered: the run refuses that host, and `hosts trust --replace` is the way."""
    from mesosctl.cli.output import fingerprints
    from mesosctl.operations.access.host_trust import hosts_without_keys, plan_trust

    hosts = hosts_without_keys(session.cluster, session.limit.hosts)
    if not hosts:
        return
    trust = plan_trust(session.cluster, hosts)
    if trust.unconfirmed:
        fingerprints.show(trust)
        fingerprints.confirm(trust)
        click.echo()
    trust.apply()
    session.reload()


def _bootstrap(
    session: Session, operation: Bootstrap, *, yes: bool, dry_run: bool, diff: bool, accepted: Sequence[str]
) -> ExitCode:
    def show(plan: BootstrapPlan) -> None:
        if dry_run or not yes:
            session.show_changes(plan, diffs=diff or dry_run)
        _show_versions(session, plan)
        if plan.report and plan.pending and not (dry_run or yes):
            summary.show_remarks(plan.report)

    done = session.perform(operation, yes=yes, dry_run=dry_run, diff=diff, accepted=accepted, show=show)
    code = session.finish(done.report)
    if not done.outcome:
        return code
    if failure := done.outcome.canary_failure:
        session.say(f"\n{versions.after_canary_failure(failure, 'bootstrap')}")
        session.say("If the inventory has a change that all hosts must make together, add --no-canary.")
    elif code is ExitCode.OK and done.outcome.report.count(Status.CHANGED):
        # Services that are enabled but not started belong to a cluster that does not run yet.
        is_idle = any(result.actions == {Action.ENABLE} for _, result in done.outcome.report.results())
        undo = "; mesosctl rollback restores the previous version" if done.plan.upgrade else ""
        session.say(f"\nNext: mesosctl {'start-cluster' if is_idle else 'status'}{undo}")
    return code


def _show_versions(session: Session, plan: BootstrapPlan) -> None:
    upgrade = plan.upgrade
    if not plan.report:
        return
    if not upgrade:
        if new := versions.new_zookeeper(session.cluster, plan.report):
            session.say(f"\nWill install ZooKeeper {versions_text(new)} on {host_list(new, 50)}")
        return
    say = session.warn if session.options.for_programs else session.say  # the document has no versions
    say("\nThis changes the version. The previous one will be kept for `mesosctl rollback`.")
    for line in versions.forward(session.cluster, plan.report, upgrade.before, {}):
        say(line)
    if upgrade.finalizes_earlier:
        say(versions.FINALIZES_EARLIER)
    if upgrade.why_no_canary:
        say(f"No canary: {upgrade.why_no_canary}. Services will still restart one at a time.")
    else:
        say(versions.canary_line(upgrade.canaries))


@click.command(short_help="Undo everything that mesosctl changed on the hosts.")
@inventory_option
@click.option("--data", is_flag=True, help="Also delete all data and logs of all services.")
@click.option(
    "--yes-really", "named", metavar="NAME", help="Do not ask for confirmation; NAME is the name of the cluster."
)
@dry_run_option
@diff_option
@accept_option
@run_options
def reset(
    inventory: Path,
    data: bool,
    named: str | None,
    dry_run: bool,
    diff: bool,
    accepted: tuple[str, ...],
    options: RunOptions,
) -> ExitCode:
    """Undo everything that mesosctl changed on the hosts.

    Stops the services that mesosctl started, removes what it installed, and restores files as they were before. Data
    and logs are kept unless --data is given. The operator's SSH key is removed last, and kept if there is no other way
    to log in.
    """
    session = Session(inventory, options, stages=STAGE_NAMES)
    cluster = session.cluster.name
    session.expect_question(answered=named is not None or dry_run, instead="--yes-really NAME, or --dry-run")
    if named not in (None, cluster):
        raise RefusedError(f"the cluster of {inventory} is {cluster}, not {named}; nothing was changed")

    def show(plan: ResetPlan) -> None:
        session.show_changes(plan, diffs=diff or dry_run)
        tasks = task_lines(task for agent in plan.holdings for task in agent.tasks)
        if lines := [*tasks, *(deletion_lines(plan.holdings) if data else ())]:
            click.echo("\n".join(["", "Tasks and persistent volumes", *lines]), err=options.for_programs)

    done = session.perform(
        Reset(data=data), yes=named is not None, dry_run=dry_run, diff=diff, accepted=accepted, show=show
    )
    return session.finish(done.report)
