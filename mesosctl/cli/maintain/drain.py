"""The commands `mesosctl drain`, which moves all tasks off a Mesos agent, and `mesosctl undrain`, which ends a drain.

The work is done by the operations in `operations/agents/drain.py`. Each command has a view class (see `cli/view.py`).
The view prints the operation's plan and outcome, and its method `document` builds the JSON or YAML output.
`plan.pending` is true if the operation has anything to change.
"""

from dataclasses import dataclass

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.common import RunOptions, complete_host, dry_run_option, ignored_yes_option, yes_option
from mesosctl.cli.connection import connection_options, open_host_session
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.maintain.draining import build_moves_document, host_options, show_moves, timeout_option
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode
from mesosctl.operations.agents.drain import DrainAgent, DrainPlan, UndrainAgent, find_agent
from mesosctl.operations.base import Outcome, Plan


@click.command(short_help="Move all tasks off an agent, for example before maintenance.")
@with_output_document("drain")
@click.argument("host", shell_complete=complete_host)
@dry_run_option
@yes_option
@timeout_option
@host_options
@connection_options
def drain(
    host: str, dry_run: bool, yes: bool, timeout: float, options: RunOptions, connection: ClusterConnection
) -> ExitCode:
    """Move all tasks off an agent, for example before maintenance.

    The command first lists every task that it will kill. It starts replacements on other agents before it kills a task,
    so apps and pods keep their number of instances. Running jobs get --timeout seconds to finish.

    HOST gets no new tasks until you run `mesosctl undrain`. If the drain is interrupted, run it again.

    \b
    Example:
      mesosctl drain a1
    """
    session = open_host_session(connection, options, needs_ssh=False)
    operation = DrainAgent(find_agent(session.cluster, host), timeout)
    return session.perform(operation, DrainView(session, host), yes=yes, dry_run=dry_run)


@dataclass
class DrainView(ClusterView[DrainPlan, Outcome]):
    host: str

    def show_plan(self, plan: DrainPlan, *, dry_run: bool) -> None:
        if plan.pending:
            show_moves(plan.moves)

    def show_outcome(self, plan: DrainPlan, outcome: Outcome) -> None:
        echo(f"{self.host} is drained. Next: reboot or repair it, then mesosctl undrain {self.host}", wrap=True)

    def show_nothing_to_do(self, plan: DrainPlan) -> None:
        echo(f"{self.host} is already drained")

    def document(self, plan: DrainPlan | None, outcome: Outcome | None) -> Fields:
        if not plan:
            return {"host": self.host}
        return {
            "host": self.host,
            "was_drained": plan.moves.agent.state == "DRAINED",
            **build_moves_document(plan.moves),
        }


@click.command(short_help="Let a drained agent run tasks again.")
@with_output_document("undrain")
@click.argument("host", shell_complete=complete_host)
@dry_run_option
@host_options
@connection_options
@ignored_yes_option
def undrain(host: str, dry_run: bool, options: RunOptions, connection: ClusterConnection) -> ExitCode:
    """Let a drained agent run tasks again.

    This also works after a drain that was interrupted.

    \b
    Example:
      mesosctl undrain a1
    """
    session = open_host_session(connection, options, needs_ssh=False)
    operation = UndrainAgent(find_agent(session.cluster, host))
    return session.perform(operation, UndrainView(session, host), yes=True, dry_run=dry_run)


@dataclass
class UndrainView(ClusterView[Plan, Outcome]):
    host: str

    def show_plan(self, plan: Plan, *, dry_run: bool) -> None:
        if dry_run and plan.pending:
            echo(f"{self.host} would accept tasks again")

    def show_outcome(self, plan: Plan, outcome: Outcome) -> None:
        echo(
            f"{self.host} accepts tasks again; those that have moved stay where they are. Next: mesosctl status",
            wrap=True,
        )

    def show_nothing_to_do(self, plan: Plan) -> None:
        echo(f"{self.host} is not drained")

    def document(self, plan: Plan | None, outcome: Outcome | None) -> Fields:
        return {"host": self.host, "was_drained": plan.pending} if plan else {"host": self.host}
