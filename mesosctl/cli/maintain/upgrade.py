"""`mesosctl upgrade` and `rollback`: another version of Mesos, ZooKeeper and Marathon on all hosts, and back."""

from __future__ import annotations

from pathlib import Path

import click

from mesosctl.cli.common import RunOptions, change_options, inventory_option, run_options
from mesosctl.cli.output import versions
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.model.report import Action, Status
from mesosctl.operations.upgrade import choice
from mesosctl.operations.upgrade.back import Rollback, RollbackPlan
from mesosctl.operations.upgrade.forward import Finalize, FinalizePlan, Upgrade, UpgradePlan
from mesosctl.support.text import host_list, versions_text

ROLL_BACK = "mesosctl rollback"
FINALIZE = "mesosctl upgrade --finalize"


@click.command(short_help="Upgrade Mesos, ZooKeeper and Marathon, starting with a canary.")
@inventory_option
@click.option(
    "--to",
    metavar="VERSION",
    multiple=True,
    help="Install this version of Mesos, or with zookeeper=VERSION of ZooKeeper, from the hosts' package sources "
    "instead of the newest one there. Fails if the inventory or this mesosctl requires a different version.",
)
@click.option(
    "--finalize", is_flag=True, help="Keep the new version and delete the previous one. Rollback is then impossible."
)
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
    """Upgrade Mesos, ZooKeeper and Marathon, starting with a canary.

    Installs the runtime of this mesosctl, the releases that the inventory specifies, and the newest packages of Mesos
    and ZooKeeper in the hosts' package sources. One host is upgraded first. If its services do not work afterwards, it
    is rolled back, and the other hosts are left unchanged. Services restart one at a time; tasks keep running. If
    it is interrupted, run it again. `mesosctl rollback` restores the previous version until you run
    `mesosctl upgrade --finalize`.
    """
    session = Session(inventory, options)
    if finalize:
        return _finalize(session, yes=yes, dry_run=dry_run)
    operation = Upgrade(choice.chosen(session.cluster, to))
    session.expect_question(answered=yes or dry_run)

    def show(plan: UpgradePlan) -> None:
        _show(session, plan, diffs=diff)
        if plan.pending and plan.report.failed and not dry_run and not options.for_programs:
            session.finish(plan.report)

    done = session.perform(operation, yes=yes, dry_run=dry_run, diff=diff, show=show)
    if not done.outcome:
        plan = done.plan
        code = session.finish(plan.report) if plan.report.failed or options.for_programs else ExitCode.CHANGES_PENDING
        return code if plan.pending or plan.report.failed else ExitCode.OK
    code = session.finish(done.outcome.report)
    if done.outcome.canary_failure:
        session.say(f"\n{versions.after_canary_failure(done.outcome.canary_failure, 'upgrade')}")
    elif code is ExitCode.OK:
        session.say(f"\nNext: {FINALIZE}, or {ROLL_BACK}")
    else:
        session.say(f"\nNext: run this again, or roll back: {ROLL_BACK}")
    return code


@click.command(short_help="Roll the cluster back to the version before the last upgrade.")
@inventory_option
@change_options
@run_options
def rollback(inventory: Path, dry_run: bool, diff: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Roll the cluster back to the version before the last upgrade.

    Restores the programs and their configuration as they were, and restarts the services one at a time. Data stay
    as they are, and tasks keep running. Possible until `mesosctl upgrade --finalize`. If it is interrupted, run it
    again.
    """
    session = Session(inventory, options)
    session.expect_question(answered=yes or dry_run)

    def show(plan: RollbackPlan) -> None:
        for line in versions.way_back(plan.before, plan.former):
            session.say(line)
        if agents := list(plan.former.without_trash):
            session.warn(
                f"{host_list(agents, 60)}: the previous version has no trash. Destroyed volumes will be deleted "
                "immediately, and those in the trash will not expire (mesosctl volume list)"
            )
        for loss in plan.losses:
            session.warn(loss)
        session.show_changes(plan, diffs=diff or dry_run)

    done = session.perform(Rollback(), yes=yes, dry_run=dry_run, diff=diff, show=show)
    code = session.finish(done.report)
    if done.plan.hosts and code in (ExitCode.OK, ExitCode.FAILED):
        session.say("\nGo back to the previous inventory and mesosctl too, or `bootstrap` will upgrade again.")
        session.say(f"\nNext: {'mesosctl status' if code is ExitCode.OK else f'run this again: {ROLL_BACK}'}")
    return code


def _finalize(session: Session, *, yes: bool, dry_run: bool) -> ExitCode:
    def show(plan: FinalizePlan) -> None:
        if plan.upgraded:
            for line in (
                *versions.present(session.cluster, plan.upgraded),
                "These versions will be kept, and rollback will no longer be possible.",
            ):
                session.say(line)
        session.show_changes(plan, diffs=dry_run)

    session.expect_question(answered=yes or dry_run)
    done = session.perform(Finalize(), yes=yes, dry_run=dry_run, show=show)
    # A host that did not answer may be the one that was upgraded.
    if not done.plan.upgraded and done.report and not done.report.failed:
        session.warn("there is no upgrade to finalize")
        return session.finish(done.report if session.options.for_programs else None)
    code = session.finish(done.report)
    if code is ExitCode.OK:
        session.say("\nNext: mesosctl plan, which shows what else this version of mesosctl would change")
    return code


def _show(session: Session, plan: UpgradePlan, *, diffs: bool) -> None:
    if not plan.canaries:
        if not plan.report.failed:
            present = {name: host.version or "no version" for name, host in plan.before.items()}
            session.say(f"All hosts are up to date: Mesos {versions_text(present)}")
        return
    for line in [*versions.forward(session.cluster, plan.report, plan.before, plan.packages)] or ["Configuration only"]:
        session.say(line)
    restarts: dict[str, list[str]] = {}
    for name, result in plan.report.results():
        if result.status is Status.PENDING and Action.RESTART in result.actions:
            restarts.setdefault(result.subject, []).append(name)
    for service, names in restarts.items():
        session.say(f"  {service} will restart on {host_list(names, 60)}")
    for note, names_concerned in plan.notes.items():
        session.say(f"{host_list(names_concerned, 60)}: {note}")
    if plan.finalizes_earlier:
        session.say(versions.FINALIZES_EARLIER)
    session.say(versions.canary_line(plan.canaries))
    if diffs:
        session.show_changes(plan, diffs=True)
