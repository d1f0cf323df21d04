"""The checks of changed agents that need the master: what is in use on them, and whether they are drained.

The safety checks have already refused what would lose tasks or volumes, so a run continues if no master answers. It may
be the run that repairs them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem, merged
from mesosctl.tasks.mesos import agent_identity, offered
from mesosctl.tasks.mesos.agent_identity import DETECTED, Changes, Fate, Reconfiguration
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.tasks.safety_checks.agents import IDENTITY, not_drained

if TYPE_CHECKING:
    from mesosctl.clients.master import Agent

RESOURCES_IN_USE = "agent-resources"


class ChangedAgent(NamedTuple):
    host: Host
    reconfiguration: Reconfiguration
    amounts: dict[str, str]
    """The new amounts of the resources that change; "" for one that it will not have."""

    @property
    def must_be_drained(self) -> bool:
        return self.reconfiguration.fate in (Fate.DRAINED, Fate.RENEWED)


def refusals(context: ClusterReader) -> list[Problem]:
    surveyed = (host for host in context.limit.hosts if host.has(Role.AGENT) and host.name in context.facts)
    changed = [change for host in surveyed if (change := change_of(context.cluster, host, context.facts[host.name]))]
    if not changed:
        return []
    try:
        with context.apis() as apis:
            agents = apis.master().agents()
    except MesosctlError:
        return []
    return merged(problem for change in changed for problem in objections(context.cluster, change, agents))


def refusals_before_upgrade(context: ClusterReader) -> Iterator[Problem]:
    """For a run that configures agents but leaves them another release, which may not take the change."""
    for host in context.limit.hosts:
        if (facts := context.facts.get(host.name)) and differences(context.cluster, host, facts).all:
            text = "the agent has another release, which may not start with new resources, attributes or names"
            yield Problem(IDENTITY, (host.name,), text, "leave the stages out of --limit, so that it is upgraded too")


def differences(cluster: Cluster, host: Host, facts: Facts) -> Changes:
    """How the inventory would change an agent that has run. Flags that it has rejected can always be undone."""
    agent = facts.mesos.agent
    if not (host.has(Role.AGENT) and agent and agent.started) or agent.rejected:
        return Changes()
    return agent_identity.compare(agent.flags, agent_flags(cluster, host, facts))


def change_of(cluster: Cluster, host: Host, facts: Facts) -> ChangedAgent | None:
    """None if the master need not be asked about this agent."""
    if not (facts.mesos.agent and facts.mesos.agent.started):
        return None
    flags = agent_flags(cluster, host, facts)
    before, now = (offered.amounts(given.get("resources", "")) for given in (facts.mesos.agent.flags, flags))
    declared = {name.partition("(")[0] for name in now}
    detected = {name for name in DETECTED if name not in declared}
    # Setting only `mem(db)` also ends the detection of unreserved memory.
    names = sorted({*before, *now, *DETECTED} - detected) if before != now else []
    amounts = {name: now.get(name, "") for name in names if name not in before or before[name] != now.get(name)}
    change = ChangedAgent(host, agent_identity.reconfiguration(cluster, host, facts, flags), amounts)
    return change if amounts or change.must_be_drained else None


def objections(cluster: Cluster, change: ChangedAgent, agents: Sequence[Agent]) -> Iterator[Problem]:
    from mesosctl.clients.master import agent_of  # most runs ask no API

    formerly = (agent for agent in agents if agent.hostname == change.reconfiguration.former_name)
    if (agent := agent_of(change.host, agents) or next(formerly, None)) is None:
        return
    if change.must_be_drained and agent.connected and not agent.deactivated:  # it could get a task at any moment
        yield not_drained(cluster, change.host, change.reconfiguration)
    held = [offered.named_amount(resource) for resource in agent.held]
    for name, amount in change.amounts.items():
        if needed := agent_identity.excess([value for held_name, value in held if held_name == name], amount):
            text = f"{name} would be reduced to {amount or 'nothing'}, but tasks and reservations there hold {needed}"
            fix = (
                "keep at least that, or free it first: `mesosctl drain HOST` moves the tasks, and "
                "`mesosctl volume list` shows the apps that keep a reservation there"
            )
            yield Problem(RESOURCES_IN_USE, (change.host.name,), text, fix)
