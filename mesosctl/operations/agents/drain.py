"""The operations behind `mesosctl drain`, which takes an agent out of service, and `undrain`, which reverses that.

Draining deactivates a Mesos agent, so that it gets no new tasks, and moves its tasks to other agents. The class `Drain`
in `mesosctl.apps.operations.drain` does that work. This module wraps the class in operations, and has helpers for other
operations that need to drain a host.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from mesosctl.apps.operations import drain_plan
from mesosctl.apps.operations.drain import Drain
from mesosctl.clients.master import is_agent_of_host
from mesosctl.errors import UsageError
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.base import Impact, Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader, ClusterWriter

TIMEOUT = 600.0
"""How many seconds each app may take to start its replacement tasks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainPlan(Plan):
    moves: drain_plan.Moves
    """The agent, and how the tasks of each app on the agent will be moved."""


@dataclass
class DrainAgent(Operation[DrainPlan, Outcome]):
    """Moves all tasks off one agent, and keeps new tasks from starting there."""

    host: Host
    timeout: float = TIMEOUT
    action = "drain"

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return [self.host]

    def plan(self, context: ClusterReader) -> DrainPlan:
        with open_drain(context, self.host) as drain:
            planned = drain.plan()
        pending = planned.agent.state != "DRAINED" or bool(planned.moves)
        return DrainPlan(pending=pending, question=f"Drain {self.host.name}?", moves=planned)

    def impact(self, plan: DrainPlan, context: ClusterReader) -> Impact:
        """Return the apps that will lose tasks without a replacement.

        The returned apps are left out when mesosctl checks, after the operation, that the cluster's apps still work.
        """
        return Impact(interrupted=plan.moves.killed)

    def apply(self, plan: DrainPlan, context: ClusterWriter) -> Outcome:
        move_tasks(context, self.host, plan.moves, self.timeout)
        return Outcome()


@dataclass
class UndrainAgent(Operation[Plan, Outcome]):
    """Lets a drained or partly drained agent get tasks again."""

    host: Host
    action = "undrain"

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return [self.host]

    def plan(self, context: ClusterReader) -> Plan:
        with open_drain(context, self.host) as drain, context.apis() as apis:
            is_drained = drain.is_unfinished or apis.master().agent(self.host).deactivated
        return Plan(pending=is_drained)

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        with open_drain(context, self.host) as drain:
            drain.undo()
        context.record_change("agent reactivated", self.host.name)
        return Outcome()


def find_agent(cluster: Cluster, name: str) -> Host:
    """Return the inventory's host with this name. Raises UsageError if there is none, or if it is not an agent."""
    if not cluster.has_host(name) or not cluster.host(name).has(Role.AGENT):
        agents = ", ".join(host.name for host in cluster.with_role(Role.AGENT))
        raise UsageError(f"the inventory has no agent {name}", fix=f"known: {agents}")
    return cluster.host(name)


def find_drained_hosts(context: ClusterReader) -> dict[str, str]:
    """Return the deactivated agents, as a mapping from the hostname in Mesos to the name in the inventory."""
    with context.apis() as apis:
        drained = [agent for agent in apis.master().agents() if agent.deactivated]
    return {
        agent.hostname: host.name
        for agent in drained
        for host in context.cluster.hosts
        if is_agent_of_host(agent, host)
    }


@contextmanager
def open_drain(
    context: ClusterReader, host: Host, timeout: float = TIMEOUT, *, waits_for_room: bool = True
) -> Iterator[Drain]:
    """Connect to the master and to Marathon, and provide a `Drain` for this host.

    `waits_for_room` applies when no other agent has enough free resources for a task. If `waits_for_room` is true, the
    drain waits for resources. Otherwise the task is killed.
    """
    with context.apis() as apis:
        marathon = apis.marathon if context.cluster.with_role(Role.MARATHON) else None
        yield Drain(apis.master(), marathon, context.cluster, host, timeout, waits_for_room=waits_for_room)


def move_tasks(
    context: ClusterWriter, host: Host, confirmed: drain_plan.Moves, timeout: float, *, waits_for_room: bool = True
) -> None:
    """Carry out the moves that the operator has confirmed. Each change is printed, and recorded for the audit log."""

    def report_change(change: str) -> None:
        context.record_change(change, host.name)
        context.events.say(change)

    with open_drain(context, host, timeout, waits_for_room=waits_for_room) as drain:
        drain.run(confirmed, report_change)
    context.record_change("agent drained", host.name)
