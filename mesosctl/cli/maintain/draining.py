"""Options and output that are shared by the commands that drain an agent: `drain`, `remove`, `replace` and `patch`.

This module prints the plan for a drain as text, and converts the plan for JSON or YAML output.
"""

from collections.abc import Callable, Collection, Iterator
from typing import Any

import click

from mesosctl.apps.operations.drain_plan import Move, Moves
from mesosctl.cli.common import dry_run_option, mark_default_timeout, run_options_without, yes_option
from mesosctl.cli.connection import connection_options
from mesosctl.cli.screen import Fields, echo
from mesosctl.operations.agents.drain import TIMEOUT

host_options = run_options_without("limit", "timeout", "output")
"""The usual options for working on hosts, except --limit, --timeout and --output.

The commands that drain an agent either do not support these three options, or define them differently.
"""
keep_stopped_option = click.option(
    "--keep-stopped/--start-empty",
    default=None,
    help="Keep an instance that loses its volume stopped until it is restored, or start it with an empty volume. The "
    "default is --keep-stopped, except with --delete-volumes.",
)
timeout_option = click.option(
    "--timeout",
    type=click.FloatRange(min=1),
    default=TIMEOUT,
    callback=mark_default_timeout,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait each time for an app's new instances, for running jobs, or for a host to reboot.",
)


def departure_options[Function: Callable[..., Any]](host: str) -> Callable[[Function], Function]:
    """Return a decorator that adds the options of `remove` and `replace`.

    `host` is the placeholder for the leaving host in the command's help, such as `HOST` or `OLD`.
    """
    force = click.option(
        "--force",
        is_flag=True,
        help=f"Use this if {host} is lost for good. It is not contacted, its tasks are replaced immediately, and the "
        "data of its volumes are given up.",
    )
    delete_volumes = click.option(
        "--delete-volumes",
        is_flag=True,
        help=f"Delete the persistent volumes of {host} instead of moving or keeping them. Their apps start with "
        "empty ones.",
    )
    common = (dry_run_option, yes_option, timeout_option, host_options, connection_options)
    options = (force, keep_stopped_option, delete_volumes, *common)

    def decorate(function: Function) -> Function:
        for option in reversed(options):
            function = option(function)
        return function

    return decorate


def build_moves_document(plan: Moves | None) -> Fields:
    """Return the JSON fields that list the tasks to be moved or killed. The lists are empty if `plan` is None."""
    if not plan:
        return {"apps": [], "frameworks": [], "job_runs": []}
    return {
        "apps": list(map(_build_move_document, plan.moves)),
        "frameworks": plan.others,
        "job_runs": build_runs_document(plan),
    }


def _build_move_document(move: Move) -> Fields:
    return {
        "id": move.app,
        "instances": move.instances,
        "tasks": move.tasks,
        "killed": bool(move.killed),
        "reason": move.reason,
        "replaced": len(move.replaced),
        "waits": move.expected_wait,
    }


def build_runs_document(plan: Moves | None) -> list[dict[str, str]]:
    """Return the JSON entries for the job runs that are active on the agent."""
    return [run._asdict() for run in plan.runs] if plan else []


def show_moves(plan: Moves, except_for: Collection[str] = ()) -> None:
    """Print which tasks will be moved, and which will be killed.

    The apps in `except_for` are left out, because the caller prints its own lines about them.
    """
    killed = click.style("will be killed", fg="red")
    for move in plan.moves:
        if move.app in except_for:
            continue
        if move.replaced:
            echo(f"  {move.app}: {_describe_instance_count(len(move.replaced), move)} will be replaced elsewhere first")
        if move.killed:
            echo(f"  {move.app}: {_describe_instance_count(move.killed, move)} {killed}, because {move.reason}")
        if move.expected_wait:
            echo(f"    {click.style('the drain will have to wait', fg='yellow')}: {move.expected_wait}")

    for line in describe_losses(plan):
        echo(f"  {line}")
    if not (plan.moves or plan.others or plan.runs):
        echo(f"{plan.agent.hostname} has no tasks")


def _describe_instance_count(count: int, move: Move) -> str:
    total = max(move.instances, len(move.tasks))
    return "its only instance" if total == 1 else f"{count} of {total} instances"


def describe_losses(plan: Moves) -> Iterator[str]:
    """Yield a line for each thing that a drain cannot move: data outside volumes, job runs, other frameworks' tasks."""
    for finding in plan.discarded_data:
        yield f"{finding.id}: {click.style(finding.message, fg='red')}"

    killed = click.style("will be killed", fg="red")
    for run in plan.runs:
        yield f"{run.job}: the drain will wait for run {run.id}, which {killed} if it outlasts --timeout"
    for name in plan.others:
        yield f"{name}: its tasks {killed}, and that framework will decide how to replace them"
