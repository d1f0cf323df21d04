"""The commands `mesosctl nodes` and `mesosctl tasks`, which list the agents and the tasks of a cluster as tables.

For CPUs, memory and disk (`RESOURCES`), both tables compare the amount that is allocated to tasks with the amount that
is really in use. The data comes from `apps/inspection/overview.py`; this module formats it.

The help text of `nodes` mentions Clusterd, which is a fork of Apache Mesos.
"""

from collections.abc import Sequence
from dataclasses import asdict

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.overview import (
    RESOURCES,
    AgentOverview,
    TaskListing,
    TaskOverview,
    list_nodes,
    list_tasks,
)
from mesosctl.cli.common import output_option, print_table
from mesosctl.cli.connection import complete_id, connection_options
from mesosctl.cli.screen import echo, render
from mesosctl.shared.durations import format_duration
from mesosctl.transport.http import server_time

UNKNOWN = "?"


@click.command(short_help="List the agents, and how much of their capacity is in use.")
@click.option(
    "-s",
    "--sort",
    type=click.Choice(["host", "state", "tasks", *RESOURCES]),
    default="host",
    show_default=True,
    help="The column to sort by. Resources are sorted by measured usage, with the highest first.",
)
@output_option
@connection_options
def nodes(sort: str, output: str, connection: ClusterConnection) -> None:
    """List the agents, and how much of their capacity is in use.

    Agents are the hosts that run your apps. Each row shows an agent's state and its number of tasks. CPUS, MEM and DISK
    show how much is reserved for tasks, out of the agent's total. USED is the measured usage of the whole host, or ? if
    the agent does not answer.

    On Apache Mesos and Clusterd, USED covers only the CPU and memory that the agent's tasks use.
    """
    render(
        list_nodes(connection, sort),
        output,
        text=_show_nodes,
        document=lambda listed: {"nodes": list(map(asdict, listed))},
    )


def _show_nodes(listed: Sequence[AgentOverview]) -> None:
    if listed:
        heading = ("HOST", "STATE", "TASKS", "CPUS", "USED", "MEM", "USED", "DISK", "USED")
        # The first `USED` to be hidden is the last one, which belongs to the disk.
        print_table([heading, *map(_node_row, listed)], optional=("USED", "DISK", "USED", "USED"))
    else:
        echo("No agent is registered")


@click.command(short_help="List the tasks, with the CPU and memory that they use.")
@click.argument("ids", metavar="[APP]...", nargs=-1, shell_complete=complete_id)
@click.option(
    "--app",
    "apps",
    metavar="ID",
    multiple=True,
    help="List only the tasks of this app, pod or group, like the argument APP.",
)
@click.option("--host", "hosts", metavar="NAME", multiple=True, help="List only the tasks on this host. Repeatable.")
@click.option("--framework", metavar="NAME", help="List only the tasks of this framework, such as marathon.")
@click.option(
    "-s",
    "--sort",
    type=click.Choice(["app", "host", "state", "age", *RESOURCES]),
    default="app",
    show_default=True,
    help="The column to sort by. Resources are sorted by measured usage, with the highest first.",
)
@output_option
@connection_options
def tasks(
    ids: tuple[str, ...],
    apps: tuple[str, ...],
    hosts: tuple[str, ...],
    framework: str | None,
    sort: str,
    output: str,
    connection: ClusterConnection,
) -> None:
    """List the tasks, with the CPU and memory that they use.

    A task is one instance of an app, one run of a job, or any other process that Mesos runs for a framework (a
    scheduler such as Marathon). With APP, only the tasks of those apps, pods or groups are listed.

    CPUS, MEM and DISK show the measured usage and the reserved amount. A ? means that the usage was not measured. The
    column DISK appears only if a task has disk space.

    \b
    Examples:
      mesosctl tasks
      mesosctl tasks web --host a1
    """
    listing = list_tasks(connection, apps=(*ids, *apps), hosts=hosts, framework=framework, sort=sort)
    if error := listing.marathon_error:
        reason = ": ".join(filter(None, (error.where, error.what)))
        echo(f"mesosctl: Marathon's own health checks are left out: {reason}", escape=True, err=True)
    render(listing, output, text=_show_tasks, document=lambda listed: {"tasks": list(map(asdict, listed.tasks))})


def _show_tasks(listing: TaskListing) -> None:
    if not listing.tasks:
        echo("No task matches" if listing.is_filtered else "There are no tasks", escape=True)
        return

    heading = ("APP", "TASK", "HOST", "STATE", "HEALTH", "AGE", "CPUS", "MEM", "DISK")
    rows = [heading, *map(_task_row, listing.tasks)]
    has_disk = any(task.disk.allocated or task.disk.used for task in listing.tasks)
    print_table([row if has_disk else row[:-1] for row in rows], optional=("DISK", "AGE", "TASK", "HEALTH"))


def _node_row(node: AgentOverview) -> tuple[str, ...]:
    """Return an agent's row: host, state, number of tasks, and for each resource its allocation and its real use."""
    # Mark an agent that the inventory does not list. `in_inventory` is None if there is no inventory to compare with.
    # A drain begins by deactivating the agent. The table uses the word of `status`, and JSON keeps that of Mesos.
    state = "draining" if node.state == "deactivated" else node.state
    if node.in_inventory is False:
        state += ",unlisted"
    cells = [node.host, state, str(node.tasks)]
    for name in RESOURCES:
        amount = getattr(node, name)
        if amount.total is None:
            cells += ["-", UNKNOWN]
        else:
            share = f" {amount.allocated_percent:.0f}%" if amount.total else ""
            used = UNKNOWN if amount.used_percent is None else f"{amount.used_percent:.0f}%"
            cells += [_format_fraction(name, amount.allocated, amount.total) + share, used]
    return tuple(cells)


def _task_row(task: TaskOverview) -> tuple[str, ...]:
    """Return a task's row. For a task that belongs to no app, the first cell has the framework's name in
    parentheses.
    """
    health = "-" if task.healthy is None else "healthy" if task.healthy else "unhealthy"
    age = format_duration(server_time.now() - task.started) if task.started else "-"
    amounts = {name: getattr(task, name) for name in RESOURCES}
    use = (
        _format_fraction(name, amount.used, amount.allocated) if amount.allocated or amount.used else "-"
        for name, amount in amounts.items()
    )
    return (task.app or f"({task.framework})", task.short, task.host, task.state, health, age, *use)


def _format_fraction(resource: str, part: float | None, whole: float) -> str:
    """Return `part/whole` with one unit for both numbers.

    Examples are `0.25/2` for CPUs, and `96/512M` or `1.5/16G` for memory and disk, whose amounts are given in
    megabytes. If `part` is None, it is shown as `?`.
    """
    # Choose the unit, with its size in megabytes (1 for CPUs) and the number of decimals to show.
    largest = max(whole, part or 0)
    if resource == "cpus":
        unit, size, digits = "", 1, 2
    elif largest >= 2**20:
        unit, size, digits = "T", 2**20, 1
    elif largest >= 2**10:
        unit, size, digits = "G", 2**10, 1
    else:
        is_small = (part or 0) < 10
        unit, size, digits = "M", 1, (1 if is_small else 0)

    def format_amount(amount: float | None) -> str:
        return UNKNOWN if amount is None else f"{round(amount / size, digits):g}"

    return f"{format_amount(part)}/{format_amount(whole)}{unit}"
