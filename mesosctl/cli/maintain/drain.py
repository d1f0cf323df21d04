"""`mesosctl drain` and `undrain`: take an agent out of the cluster, and back."""

from __future__ import annotations

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import RunOptions, dry_run_option, yes_option
from mesosctl.cli.connection import connection_options, host_session
from mesosctl.cli.maintain.draining import host_options, note_moves, show_moves, timeout_option
from mesosctl.errors import ExitCode
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.operations.hosts.drain import DrainAgent, DrainPlan, UndrainAgent, agent_named


@click.command(short_help="Move all tasks of an agent to other agents.")
@outcome.documented("drain")
@click.argument("host")
@dry_run_option
@yes_option
@timeout_option
@host_options
@connection_options
def drain(
    host: str, dry_run: bool, yes: bool, timeout: float, options: RunOptions, connection: ClusterConnection
) -> ExitCode:
    """Move all tasks of an agent to other agents, for instance to reboot its HOST.

    Replacements start first, so apps and pods keep their number of instances. Runs of jobs get --timeout to finish.
    The plan lists every task that will be killed. If the drain is interrupted, run it again. The agent stays drained
    until `mesosctl undrain`.
    """

    def show(plan: DrainPlan) -> None:
        outcome.note(was_drained=plan.moves.agent.state == "DRAINED")
        note_moves(plan.moves)
        if plan.pending:
            show_moves(plan.moves)

    session = host_session(connection, options, needs_ssh=False)
    operation = DrainAgent(agent_named(session.cluster, host), timeout)
    outcome.note(cluster=session.cluster.name, host=host)
    if not session.perform(operation, yes=yes, dry_run=dry_run, show=show).plan.pending:
        click.echo(f"{host} is already drained")
    elif dry_run:
        return ExitCode.CHANGES_PENDING
    else:
        click.echo(f"{host} is drained. Next: reboot or repair it, then mesosctl undrain {host}")
    return ExitCode.OK


@click.command(short_help="Let a drained agent run tasks again.")
@outcome.documented("undrain")
@click.argument("host")
@dry_run_option
@host_options
@connection_options
def undrain(host: str, dry_run: bool, options: RunOptions, connection: ClusterConnection) -> ExitCode:
    """Let the agent of HOST run tasks again, also after a drain that was interrupted."""
    session = host_session(connection, options, needs_ssh=False)
    operation = UndrainAgent(agent_named(session.cluster, host))
    outcome.note(cluster=session.cluster.name, host=host)
    done = session.perform(
        operation, yes=True, dry_run=dry_run, show=lambda plan: outcome.note(was_drained=plan.pending)
    )
    if not done.plan.pending:
        click.echo(f"{host} is not drained")
    elif dry_run:
        click.echo(f"{host} would accept tasks again")
        return ExitCode.CHANGES_PENDING
    else:
        click.echo(f"{host} accepts tasks again; those that have moved stay where they are. Next: mesosctl status")
    return ExitCode.OK
