"""Defines `mesosctl user add`, `remove` and `list`, which manage the accounts of people and CI jobs.

An account is valid for Marathon, the masters and the web UI of a secured cluster. The help texts call an account a
"login". Its *level* (admin, deploy or read) decides what the account may do.
"""

from dataclasses import dataclass
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ClusterView, get_final_report
from mesosctl.cli.common import (
    RunOptions,
    dry_run_option,
    inventory_only_option,
    print_table,
    run_options_without,
    yes_option,
)
from mesosctl.cli.envelope import conclude, with_output_document
from mesosctl.cli.output.failures import format_failures
from mesosctl.cli.output.summary import choose_exit_code
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.session import Session
from mesosctl.clients import endpoints
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.report import Report
from mesosctl.model.users import LEVELS, Level, UserRecord
from mesosctl.operations.access.users import AddUser, RemoveUser, UserPlan
from mesosctl.operations.base import Outcome
from mesosctl.operations.known_users import fetch_current_users
from mesosctl.support import user_files
from mesosctl.support.text import host_list, shorten_to_minute
from mesosctl.tasks.marathon import browser_certificate
from mesosctl.transport.http.route import Routes, Way

host_options = run_options_without("limit", "timeout", "step_timeout", "output")
"""The options for connecting to the hosts, such as --parallel and --ask-password."""


@click.group(short_help="Manage the user accounts of people and CI jobs.")
def user() -> None:
    """Manage the user accounts of people and CI jobs.

    In a secured cluster, one account gives access to Marathon, the masters, the apps' logs and the web UIs. Adding or
    removing an account restarts no service.

    \b
    Examples:
      mesosctl user add alice --level admin
      mesosctl user list
    """


@user.command(short_help="Add a user, and print what they need to connect.")
@with_output_document("user add")
@click.argument("name")
@click.option("--level", type=click.Choice(LEVELS), required=True, help="What the user may do.")
@click.option(
    "--group",
    "groups",
    multiple=True,
    metavar="ID",
    help="A group of apps that a user of the level `deploy` may change. Repeatable.",
)
@click.option("--password-stdin", is_flag=True, help="Read the password from standard input instead of generating it.")
@click.option("--replace", is_flag=True, help="If the user already exists, give them a new password and these rights.")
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
    """Add a user, and print what they need to connect.

    --level sets the user's rights. The level `admin` may do everything. The level `deploy` may change the apps in the
    groups given with --group, but cannot become root on a host. The level `read` may only look, and does not see the
    values of environment variables.

    A generated password is shown only once, because only its hash is stored. Exits with 1 if the account could not be
    added on some host.

    \b
    Examples:
      mesosctl user add alice --level admin
      mesosctl user add ci --level deploy --group /shop
    """
    chosen_password = _read_password() if password_stdin else None
    operation = AddUser(name=name, level=level, groups=groups, given_password=chosen_password, may_replace=replace)
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    view = AddUserView(session, generated_password=None if password_stdin else operation.password)
    return session.perform(operation, view, yes=yes, dry_run=dry_run)


class UserView(ClusterView[UserPlan, Outcome]):
    """The base of the views for `user add` and `user remove`. It provides the exit code and the JSON or YAML output."""

    def exit_code(self, plan: UserPlan, outcome: Outcome | None) -> ExitCode:
        report = get_final_report(plan, outcome)
        return choose_exit_code(report) if report else ExitCode.CHANGES_PENDING

    def document(self, plan: UserPlan | None, outcome: Outcome | None) -> Fields:
        fields: Fields = {"user": _make_user_document(plan.user)} if plan else {}
        if outcome and outcome.report:
            fields["missing_on"] = sorted(outcome.report.failures)
        return fields


@dataclass
class AddUserView(UserView):
    """Prints the plan and the result of `user add`."""

    generated_password: str | None
    """The password to show to the operator, or None if the operator has supplied a password."""

    def show_plan(self, plan: UserPlan, *, dry_run: bool) -> None:
        name = plan.user.name
        if plan.question:
            rights = _describe_rights(plan.user)
            echo(f"{name} will get a new password and the level {rights}. The old one will stop working.")
        elif dry_run:
            echo(f"{name} will be added with the level {_describe_rights(plan.user)}.")

    def show_outcome(self, plan: UserPlan, outcome: Outcome) -> None:
        assert outcome.report
        name = plan.user.name
        echo(f"Added {name} with the level {_describe_rights(plan.user)}.")
        _show_connection_instructions(self.cluster, name, self.generated_password)
        if plan.user.level == "deploy" and not self.cluster.hardening.task_user:
            echo(f'\nApps run as root by default here, so the commands of {name} need "user": "nobody".')
        _show_failures(outcome.report, self.session.options, f"{name} cannot log in there yet", "mesosctl bootstrap")

    def document(self, plan: UserPlan | None, outcome: Outcome | None) -> Fields:
        fields = super().document(plan, outcome)
        if outcome:
            fields |= {
                "password": self.generated_password,
                "marathons": _list_marathon_urls(self.cluster),
                "masters": endpoints.list_master_urls(self.cluster),
                "ca": endpoints.get_ca_certificates(self.cluster),
            }
        return fields


@user.command(short_help="Remove a user, and close their open connections.")
@with_output_document("user remove")
@click.argument("name")
@inventory_only_option
@dry_run_option
@yes_option
@host_options
def remove(name: str, inventory: Path, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Remove a user, and close their open connections.

    The apps that the user deployed keep running.

    Exits with 1 if some host still accepts the user. Run the command again when that host is back.

    \b
    Example:
      mesosctl user remove alice
    """
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    return session.perform(RemoveUser(name), RemoveUserView(session, yes), yes=yes, dry_run=dry_run)


@dataclass
class RemoveUserView(UserView):
    """Prints the plan and the result of `user remove`."""

    yes: bool
    """Whether --yes was given."""
    needs_operator = True

    def show_plan(self, plan: UserPlan, *, dry_run: bool) -> None:
        if dry_run or not self.yes:
            echo(f"{plan.user.name}, with the level {_describe_rights(plan.user)}, will no longer be able to log in.")

    def show_outcome(self, plan: UserPlan, outcome: Outcome) -> None:
        assert outcome.report
        name = plan.user.name
        if choose_exit_code(outcome.report) is ExitCode.OK:
            echo(f"Removed {name}.")
        _show_failures(
            outcome.report, self.session.options, f"{name} can still log in there", f"mesosctl user remove {name}"
        )


@user.command("list")
@with_output_document("user list")
@inventory_only_option
@host_options
def list_(inventory: Path, options: RunOptions) -> ExitCode:
    """List the users, including those added from other machines."""
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    users = [account for account in fetch_current_users(session.context) if account.is_active]

    if users:
        rows = (
            (account.name, account.level, " ".join(account.groups), shorten_to_minute(account.changed))
            for account in users
        )
        print_table([("NAME", "LEVEL", "GROUPS", "CHANGED (UTC)"), *rows], optional=("CHANGED (UTC)",))
    elif not session.cluster.can(Capability.USERS):
        echo(f"{session.cluster.name} has no users, which need the bundled runtime")
    else:
        echo(f"{session.cluster.name} has no users. Add one: mesosctl user add NAME --level LEVEL", wrap=True)

    return conclude(
        ExitCode.OK, lambda: {"cluster": session.cluster.name, "users": list(map(_make_user_document, users))}
    )


def _list_marathon_urls(cluster: Cluster) -> list[str]:
    return endpoints.list_marathon_urls(cluster) if cluster.with_role(Role.MARATHON) else []


def _show_connection_instructions(cluster: Cluster, name: str, password: str | None) -> None:
    """Print the shell commands that a new user runs to set up their own machine.

    The commands save the CA's certificate, and set environment variables for the user, the password and Marathon's
    address. That machine then needs neither the inventory nor SSH access. `password` is None if the password should not
    be shown.
    """
    marathons = _list_marathon_urls(cluster)
    masters = endpoints.list_master_urls(cluster)
    ca_certificates = endpoints.get_ca_certificates(cluster)
    ca_file = f"{cluster.name}-ca.pem"

    if url := browser_certificate.describe_url(cluster):
        echo(
            f"With your company's CA, open the web UI at {url}. In the lines below, use that URL as MESOSCTL_MARATHON, "
            "and your company's root certificate as MESOSCTL_CA_FILE.",
            wrap=True,
        )

    warning = "The password will not be shown again. " if password else ""
    echo(f"{warning}On a laptop or in a CI job:\n")
    echo(f"cat >{ca_file} <<'END'\n{ca_certificates}END")
    echo(f'export MESOSCTL_CA_FILE="$PWD/{ca_file}"')
    echo(f"export MESOSCTL_USER={name} MESOSCTL_PASSWORD={password or '…'}")
    if marathons:
        echo(f"export MESOSCTL_MARATHON={','.join(marathons)}")
        echo("mesosctl app list")

    echo(f"\nThe same user and password open the web UIs: {' and '.join(marathons[:1] + masters[:1])}")

    # If this machine reaches Marathon only through SSH, the URLs above may not work for the new user either.
    routes = Routes(cluster)
    if any(routes.find_way(host) is not Way.DIRECT for host in cluster.with_role(Role.MARATHON)):
        echo(
            "From outside the cluster's network, use the inventory and an SSH login instead of MESOSCTL_MARATHON. "
            "`mesosctl status` then shows the way to the pages.",
            wrap=True,
        )


def _show_failures(report: Report, options: RunOptions, consequence: str, command: str) -> None:
    """Print the hosts on which the change has failed.

    `consequence` is a phrase such as "alice cannot log in there yet". `command` is the command that finishes the
    change.
    """
    for line in format_failures(report.failures, verbose=options.verbose):
        echo(line, err=True)
    if report.failures or report.interrupted:
        hosts = "some hosts" if report.interrupted else host_list(list(report.failures), width=60)
        echo(
            f"The change has not reached {hosts}: {consequence}.\n  → to finish it, run: {command}", wrap=True, err=True
        )


def _describe_rights(user: UserRecord) -> str:
    return f"{user.level} in {', '.join(user.groups)}" if user.groups else user.level


def _make_user_document(user: UserRecord) -> dict[str, object]:
    return {"name": user.name, "level": user.level, "groups": list(user.groups), "changed": user.changed}


def _read_password() -> str:
    return user_files.read_text(user_files.STDIN, user_files.SECRET).rstrip("\n")
