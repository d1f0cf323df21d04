"""The commands `mesosctl framework list`, `credentials` and `remove`."""

import shlex
from collections.abc import Sequence
from dataclasses import asdict
from typing import Never

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.frameworks import (
    FrameworkOverview,
    build_variables,
    describe_amounts,
    describe_use,
    list_frameworks,
)
from mesosctl.apps.operations.framework_removal import FrameworkRemovalPlan, RemoveFramework
from mesosctl.cli.aliases import GroupWithAliases
from mesosctl.cli.common import dry_run_option, output_option, print_table, yes_option
from mesosctl.cli.connection import connection_options
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.cli.screen import Fields, echo, render
from mesosctl.cli.view import MarathonView
from mesosctl.errors import ExitCode
from mesosctl.support.text import plural

MAX_LISTED_TASKS = 20


@click.group(cls=GroupWithAliases, short_help="List, connect and remove frameworks, such as Spark.")
def framework() -> None:
    """List, connect and remove frameworks, such as Spark.

    A framework is a program that runs tasks on the agents. Marathon is one. To add another, declare it under
    `frameworks` in the inventory, and run `mesosctl bootstrap`. See `mesosctl explain docs/framework.md`.
    """


@framework.command("list", short_help="List the frameworks, with their use and their limits.")
@output_option
@connection_options
def list_(output: str, connection: ClusterConnection) -> None:
    """List the frameworks, with their use and their limits.

    USE is what a framework's tasks and executors have reserved. LIMIT is the quota of its role, which all frameworks in
    that role share. HELD OFFERS are the resources that it was offered, and has neither taken nor declined yet.

    A framework of the inventory whose scheduler has not connected is listed as unregistered.
    """
    render(
        list_frameworks(connection),
        output,
        text=_show_frameworks,
        document=lambda rows: {"frameworks": list(map(asdict, rows))},
    )


def _show_frameworks(rows: Sequence[FrameworkOverview]) -> None:
    if rows:
        heading = ("NAME", "STATE", "ROLE", "TASKS", "USE", "LIMIT", "HELD OFFERS", "ID")
        print_table([heading, *map(_format_row, rows)], optional=("ID", "ROLE"))
    else:
        echo("No framework is registered")


def _format_row(row: FrameworkOverview) -> tuple[str, ...]:
    limits = (
        describe_amounts(limit.limit) + ("" if [limit.role] == list(row.roles) else f" ({limit.role})")
        for limit in row.limits
    )
    used, offered = (describe_use(amounts) if any(amounts.values()) else "-" for amounts in (row.used, row.offered))
    roles = ",".join(row.roles) or "-"
    return row.name, row.state, roles, str(row.tasks), used, "; ".join(limits) or "-", offered, row.id or "-"


@framework.command(short_help="Print what a scheduler needs to connect, as shell variables.")
@click.argument("name")
@connection_options
def credentials(name: str, connection: ClusterConnection) -> None:
    """Print what a scheduler needs to connect, as shell variables.

    NAME is a framework of the inventory. Its secret works once `mesosctl bootstrap` has applied the entry.

    \b
    MESOS_MASTER       the masters' zk:// address
    MESOS_MASTER_URLS  the masters' URLs, separated by commas
    MESOS_PRINCIPAL    the name to log in with
    MESOS_SECRET       its password
    MESOS_ROLE         the role to register with
    MESOS_USER         the Unix account for its tasks
    MESOS_CA_FILE      the file with the cluster's CA certificate

    \b
    Example:
      eval "$(mesosctl framework credentials spark)"
    """
    for variable, value in build_variables(connection, name).items():
        echo(f"export {variable}={shlex.quote(value)}")


@framework.command(short_help="Remove a framework, and kill its tasks.")
@with_output_document("framework remove")
@click.argument("name")
@dry_run_option
@yes_option
@connection_options
def remove(name: str, dry_run: bool, yes: bool, connection: ClusterConnection) -> ExitCode:
    """Remove a framework, and kill its tasks.

    NAME is the framework's name, principal or id. The command lists the tasks, and asks before it kills them. Marathon
    cannot be removed.

    The framework's reservations, volumes and credential are kept, so its scheduler can register as a new framework. To
    prevent that, delete it from the inventory, and run `mesosctl bootstrap`.

    \b
    Example:
      mesosctl framework remove spark
    """
    operation, view = RemoveFramework(reference=name), _RemovalView(connection)
    return perform_on_marathon(operation, view, connection, dry_run=dry_run, yes=yes)


class _RemovalView(MarathonView[FrameworkRemovalPlan, Never, str]):
    def __init__(self, connection: ClusterConnection) -> None:
        super().__init__()
        self._connection = connection

    def show_plan(self, plan: FrameworkRemovalPlan, *, dry_run: bool) -> None:
        tasks = _list_tasks(plan)
        will = "would" if dry_run else "will"
        loss = f", and {plural(len(tasks), 'task')} {will} be killed:" if tasks else ". It has no tasks."
        echo(f"The framework {plan.framework.name} ({plan.framework.id}) {will} be removed{loss}", escape=True)
        for task in tasks[:MAX_LISTED_TASKS]:
            echo(f"  {task['id']} ({task['name']}) on {task['host']}", escape=True)
        if len(tasks) > MAX_LISTED_TASKS:
            echo(f"  and {len(tasks) - MAX_LISTED_TASKS} more, which `--dry-run --output json` lists")

    def show_outcome(self, plan: FrameworkRemovalPlan, outcome: str) -> None:
        echo(f"Removed the framework {plan.framework.name}.", escape=True)

    def document(self, plan: FrameworkRemovalPlan | None, outcome: str | None) -> Fields:
        if not plan:
            return {}
        removed = {"name": plan.framework.name, "id": plan.framework.id, "ending_tasks": _list_tasks(plan)}
        return {"cluster": self._connection.name, **removed}


def _list_tasks(plan: FrameworkRemovalPlan) -> list[dict[str, str]]:
    return [
        {"id": task.id, "name": task.name, "host": plan.hostnames.get(task.agent_id, task.agent_id)}
        for task in plan.framework.tasks
    ]
