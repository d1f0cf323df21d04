"""`mesosctl user add`, `remove` and `list`: logins for people and CI jobs."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import (
    RunOptions,
    dry_run_option,
    inventory_only_option,
    run_options_without,
    table,
    yes_option,
)
from mesosctl.cli.session import Session, exit_code
from mesosctl.clients import endpoints
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster, Role
from mesosctl.model.report import Report
from mesosctl.model.users import LEVELS, Level, UserRecord
from mesosctl.operations.access.users import AddUser, RemoveUser, UserPlan, current_users
from mesosctl.support.text import host_list

host_options = run_options_without("limit", "timeout", "step_timeout", "output")


@click.group(short_help="Add, remove and list the logins of people and CI jobs.")
def user() -> None:
    """Add, remove and list the logins of people and CI jobs.

    One login works for Marathon, the masters, logs and the pages of a secured cluster. No service restarts.
    """


@user.command(short_help="Add a login, and print what its owner needs to connect.")
@outcome.documented("user add")
@click.argument("name")
@click.option("--level", type=click.Choice(LEVELS), required=True, help="What the login may do.")
@click.option("--group", "groups", multiple=True, metavar="ID", help="A group that deploy may change; repeatable.")
@click.option("--password-stdin", is_flag=True, help="Read the password from standard input instead of generating it.")
@click.option("--replace", is_flag=True, help="Give an existing user a new password and these rights.")
@inventory_only_option
@dry_run_option
@yes_option
@host_options
def add(
    name: str,
    level: Level,
    groups: tuple[str, ...],
    password_stdin: bool,
    replace: bool,
    inventory: Path,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
) -> ExitCode:
    """Add a login, and print what its owner needs to connect.

    admin may do everything. deploy may change the apps of its groups, but cannot become root on a host. read has
    read-only access, without environment values. A generated password is shown once; only its hash is stored. Exits
    with 1 if a host did not get the login.
    """
    chosen = sys.stdin.read().rstrip("\r\n") if password_stdin else None
    operation = AddUser(name=name, level=level, groups=groups, chosen=chosen, may_replace=replace)
    session = Session(inventory, options)
    cluster = session.cluster

    def show(plan: UserPlan) -> None:
        outcome.note(cluster=cluster.name, user=_document(plan.user))
        if plan.question:
            click.echo(
                f"{name} will get a new password and the level {_rights(plan.user)}. The old one will stop working."
            )
        elif dry_run:
            click.echo(f"{name} will be added with the level {_rights(plan.user)}.")

    done = session.perform(operation, yes=yes, dry_run=dry_run, show=show)
    if not done.report:
        return ExitCode.CHANGES_PENDING
    click.echo(f"Added {name} with the level {_rights(done.plan.user)}.")
    _introduce(cluster, name, None if password_stdin else operation.password)
    if level == "deploy" and not cluster.hardening.task_user:
        click.echo(f'\nApps run as root by default here, so the commands of {name} need "user": "nobody".')
    return _finish(done.report, f"{name} cannot log in there yet", "mesosctl bootstrap")


@user.command(short_help="Remove a login, and close its connections.")
@outcome.documented("user remove")
@click.argument("name")
@inventory_only_option
@dry_run_option
@yes_option
@host_options
def remove(name: str, inventory: Path, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Remove a login, and close its connections. Its apps keep running.

    Exits with 1 if a host still accepts the login; run it again when that host is back.
    """
    session = Session(inventory, options)
    session.expect_question(answered=yes or dry_run)

    def show(plan: UserPlan) -> None:
        outcome.note(cluster=session.cluster.name, user=_document(plan.user))
        if dry_run or not yes:
            click.echo(f"{name}, with the level {_rights(plan.user)}, will no longer be able to log in.")

    report = session.perform(RemoveUser(name), yes=yes, dry_run=dry_run, show=show).report
    if not report:
        return ExitCode.CHANGES_PENDING
    if exit_code(report) is ExitCode.OK:
        click.echo(f"Removed {name}.")
    return _finish(report, f"{name} can still log in there", f"mesosctl user remove {name}")


@user.command("list")
@outcome.documented("user list")
@inventory_only_option
@host_options
def list_(inventory: Path, options: RunOptions) -> ExitCode:
    """List the users, including those added from other control machines."""
    session = Session(inventory, options)
    users = [account for account in current_users(session.context) if account.is_active]
    outcome.note(cluster=session.cluster.name, users=[_document(account) for account in users])
    if users:
        rows = (
            (account.name, account.level, " ".join(account.groups), account.changed[:16].replace("T", " "))
            for account in users
        )
        table([("NAME", "LEVEL", "GROUPS", "CHANGED (UTC)"), *rows])
    else:
        click.echo(f"{session.cluster.name} has no users. Add one: mesosctl user add NAME --level LEVEL")
    return ExitCode.OK


def _introduce(cluster: Cluster, name: str, password: str | None) -> None:
    """Print what a machine without inventory and SSH needs, as lines for a shell."""
    marathons = endpoints.urls(cluster) if cluster.with_role(Role.MARATHON) else []
    masters, authorities, file = endpoints.masters(cluster), endpoints.authorities(cluster), f"{cluster.name}-ca.pem"
    outcome.note(password=password, marathons=marathons, masters=masters, ca=authorities)
    warning = "The password will not be shown again. " if password else ""
    click.echo(f"{warning}On a laptop or in a CI job:\n")
    click.echo(f"cat >{file} <<'END'\n{authorities}END")
    click.echo(f'export MESOSCTL_CA_FILE="$PWD/{file}"')
    click.echo(f"export MESOSCTL_USER={name} MESOSCTL_PASSWORD={password or '…'}")
    if marathons:
        click.echo(f"export MESOSCTL_MARATHON={','.join(marathons)}")
        click.echo("mesosctl app list")
    click.echo(f"\nThe same login opens the pages: {' and '.join(marathons[:1] + masters[:1])}")


def _finish(report: Report, consequence: str, command: str) -> ExitCode:
    outcome.note(missing_on=sorted(report.failures))
    for name, failure in report.failures.items():
        click.echo(f"{name}: {failure.cause}: {failure.message}", err=True)
    if report.failures or report.interrupted:
        hosts = "some hosts" if report.interrupted else host_list(list(report.failures), 60)
        click.echo(f"The change has not reached {hosts}: {consequence}.\n  → to finish it, run: {command}", err=True)
    return exit_code(report)


def _rights(user: UserRecord) -> str:
    return f"{user.level} in {', '.join(user.groups)}" if user.groups else user.level


def _document(user: UserRecord) -> dict[str, object]:
    return {"name": user.name, "level": user.level, "groups": list(user.groups), "changed": user.changed}
