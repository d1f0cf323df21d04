"""Asks the Mesos master whether it is safe to change the configuration of running agents.

Two things are checked. An agent may not be given fewer resources than its tasks and reservations hold. And if a change
ends the agent's tasks, the agent must have been drained first. Each violation becomes a "refusal", a `Problem` that
stops the operation.

If no master answers, the run continues, because this run may be the one that repairs the masters. Other safety checks,
which need no master, have already refused changes that would lose tasks or volumes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem, merge_problems
from mesosctl.tasks.mesos import agent_identity, offered
from mesosctl.tasks.mesos.agent_identity import DETECTED_RESOURCES, Changes, Fate, Reconfiguration
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.tasks.safety_checks.agents import IDENTITY, refuse_undrained_agent

if TYPE_CHECKING:
    from mesosctl.clients.master import Agent

RESOURCES_IN_USE = "agent-resources"
"""The id of the refusal for an agent that would get fewer resources than are in use."""


class ChangedAgent(NamedTuple):
    """An agent whose resources or identity the inventory would change."""

    host: Host
    reconfiguration: Reconfiguration
    """What happens to the agent's id and tasks (its `fate`), and why."""
    amounts: dict[str, str]
    """The new amount of each resource that changes, by name. It is "" if the agent will no longer have the resource."""

    @property
    def must_be_drained(self) -> bool:
        """Whether the change cuts the agent off from its running tasks, so that they must be moved away first."""
        # A DRAINED agent keeps its id, but its tasks could not reconnect. A RENEWED one becomes a new agent.
        return self.reconfiguration.fate in (Fate.DRAINED, Fate.RENEWED)


def find_agent_refusals(context: ClusterReader) -> list[Problem]:
    """Return the refusals for all selected agents whose configuration changes, or none if no master answers."""
    reached_agents = (host for host in context.limit.hosts if host.has(Role.AGENT) and host.name in context.facts)
    changed = [
        change
        for host in reached_agents
        if (change := find_agent_change(context.cluster, host, context.facts[host.name]))
    ]
    if not changed:
        return []

    try:
        with context.apis() as apis:
            agents = apis.master().agents()
    except MesosctlError:
        return []
    return merge_problems(
        problem for change in changed for problem in find_change_problems(context.cluster, change, agents)
    )


def find_refusals_before_upgrade(context: ClusterReader) -> Iterator[Problem]:
    """Yield a refusal for each agent whose resources, attributes or name would change.

    This is for a run that reconfigures agents without upgrading them. An agent of an older release may fail to start
    after such a change.
    """
    for host in context.limit.hosts:
        if (facts := context.facts.get(host.name)) and compare_agent_flags(context.cluster, host, facts).all:
            text = "the agent has another release, which may not start with new resources, attributes or names"
            yield Problem(IDENTITY, (host.name,), text, "leave the stages out of --limit, so that it is upgraded too")


def compare_agent_flags(cluster: Cluster, host: Host, facts: Facts) -> Changes:
    """Return how the inventory would change the resources, attributes and name of an agent that has run before.

    The result is empty if the agent keeps exiting because its installed flags differ from those with which it
    registered. Changing those flags back is always safe.
    """
    agent = facts.mesos.agent
    if not (host.has(Role.AGENT) and agent and agent.started):
        return Changes()
    if agent.rejected:
        return Changes()
    return agent_identity.compare_flags(agent.flags, agent_flags(cluster, host, facts))


def find_agent_change(cluster: Cluster, host: Host, facts: Facts) -> ChangedAgent | None:
    """Return how a started agent would change, or None if the change is not one to ask the master about.

    The master must be asked if the amount of a resource changes, or if the agent must be drained.
    """
    if not (facts.mesos.agent and facts.mesos.agent.started):
        return None

    flags = agent_flags(cluster, host, facts)
    old_amounts = offered.parse_amounts(facts.mesos.agent.flags.get("resources", ""))
    new_amounts = offered.parse_amounts(flags.get("resources", ""))
    # A name may have a role, as in `mem(db)`. The agent detects the amounts of `DETECTED_RESOURCES` unless its flags
    # set them.
    declared = {name.partition("(")[0] for name in new_amounts}
    still_detected = {name for name in DETECTED_RESOURCES if name not in declared}

    # Resources that the agent detects by itself are not compared. But setting only `mem(db)` also turns off the
    # detection of unreserved memory, so that counts as a change of `mem`.
    names = (
        sorted({*old_amounts, *new_amounts, *DETECTED_RESOURCES} - still_detected) if old_amounts != new_amounts else []
    )
    amounts: dict[str, str] = {}
    for name in names:
        if name not in old_amounts or old_amounts[name] != new_amounts.get(name):
            amounts[name] = new_amounts.get(name, "")

    change = ChangedAgent(host, agent_identity.plan_reconfiguration(cluster, host, facts, flags), amounts)
    return change if amounts or change.must_be_drained else None


def find_change_problems(cluster: Cluster, change: ChangedAgent, agents: Sequence[Agent]) -> Iterator[Problem]:
    """Yield a problem if the agent should be drained but is not, and one for each resource that would become too small.

    `agents` is the master's list of agents. An agent that is not on it has no problems.
    """
    # Imported here, because most runs call no API.
    from mesosctl.clients.master import find_agent_of_host

    agents_with_former_name = (agent for agent in agents if agent.hostname == change.reconfiguration.former_name)
    if (agent := find_agent_of_host(change.host, agents) or next(agents_with_former_name, None)) is None:
        return

    # Even an idle agent could get a task at any moment, unless it is deactivated.
    if change.must_be_drained and agent.connected and not agent.deactivated:
        yield refuse_undrained_agent(cluster, change.host, change.reconfiguration)

    # The resources that tasks and reservations hold, as pairs of name and value.
    held = [offered.parse_resource_json(resource) for resource in agent.held]
    for name, amount in change.amounts.items():
        held_values = [value for held_name, value in held if held_name == name]
        if needed := agent_identity.describe_excess(held_values, amount):
            text = f"{name} would be reduced to {amount or 'nothing'}, but tasks and reservations there hold {needed}"
            fix = (
                "keep at least that, or free it first: `mesosctl drain HOST` moves the tasks, and "
                "`mesosctl volume list` shows the apps that keep a reservation there"
            )
            yield Problem(RESOURCES_IN_USE, (change.host.name,), text, fix)
