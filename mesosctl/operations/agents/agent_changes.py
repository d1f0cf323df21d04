"""Asks the Mesos master whether it is safe to change the configuration of running agents.

Two rules are checked. An agent may not be given fewer resources than its tasks and reservations hold. And if a change
would end the agent's tasks, `mesosctl drain` must first have moved the tasks to other agents. Each violation becomes a
refusal.

If no master answers, nothing is refused, because the command may be about to repair the masters. That is safe, because
other checks need no master, and have already refused changes that would lose tasks or volumes.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem, merge_problems
from mesosctl.tasks.mesos import agent_identity, offered
from mesosctl.tasks.mesos.agent_identity import DETECTED_RESOURCES, Changes, Fate, Reconfiguration
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.tasks.safety_checks.agents import IDENTITY, refuse_undrained_agent
lazy from mesosctl.clients.master import Agent, find_agent_of_host

RESOURCES_IN_USE = "agent-resources"
"""The id of the refusal for an agent that would get fewer resources than are in use."""


class ChangedAgent(NamedTuple):
    """An agent whose resources would change, or which must be drained before it gets the inventory's settings."""

    host: Host
    reconfiguration: Reconfiguration
    """What the change does to the agent's id and tasks, and why. The attribute `fate` names the effect."""
    amounts: dict[str, str]
    """The new amount of each resource that changes, by name.

    The amount is "" if the new flags no longer provide the resource.
    """
    is_stuck: bool = False
    """Whether the agent has tasks, of which none has started. The change may be its repair."""

    @property
    def must_be_drained(self) -> bool:
        """Whether the change cuts the agent off from its running tasks, so that they must be moved away first."""
        # With the fate DRAINED, the agent keeps its id, but its tasks could not reconnect. With RENEWED, it registers
        # as a new agent.
        return self.reconfiguration.fate in (Fate.DRAINED, Fate.RENEWED) and not self.is_stuck


def find_agent_refusals(context: ClusterReader) -> list[Problem]:
    """Return the refusals for all selected agents whose configuration changes.

    The list is empty if no master answers.
    """
    agent_hosts = (host for host in context.reached_hosts if host.has(Role.AGENT))
    changes = (find_agent_change(context.cluster, host, context.facts[host.name]) for host in agent_hosts)
    changed = [change for change in changes if change]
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

    This function is called when a command would reconfigure agents but skip their upgrade, because `--limit` selects
    only some stages of the installation. An agent that still runs an older version of Mesos may fail to start with the
    new configuration.
    """
    for host in context.limit.hosts:
        if (facts := context.facts.get(host.name)) and compare_agent_flags(context.cluster, host, facts).all:
            text = "the agent runs another release, which may not start with new resources, attributes or names"
            yield Problem(
                IDENTITY, (host.name,), text, "leave the stages out of --limit, so that the agent is upgraded too"
            )


def compare_agent_flags(cluster: Cluster, host: Host, facts: Facts) -> Changes:
    """Return how the inventory would change the resources, attributes and name of an agent that has run before.

    `agent.rejected` means that the agent exits at every start, because its installed flags conflict with its earlier
    registration. For such an agent no changes are reported, so that the operator can always change the flags back.
    """
    agent = facts.mesos.agent
    if not (host.has(Role.AGENT) and agent and agent.started) or agent.rejected:
        return Changes()
    return agent_identity.compare_flags(agent.flags, agent_flags(cluster, host, facts))


def find_agent_change(cluster: Cluster, host: Host, facts: Facts) -> ChangedAgent | None:
    """Return how an agent that has run before would change, or None if the master need not be asked about the change.

    The master must be asked if the amount of a resource changes, or if the agent must be drained.
    """
    if not (facts.mesos.agent and facts.mesos.agent.started):
        return None

    flags = agent_flags(cluster, host, facts)
    old_amounts = offered.parse_amounts(facts.mesos.agent.flags.get("resources", ""))
    new_amounts = offered.parse_amounts(flags.get("resources", ""))
    # The agent measures the `DETECTED_RESOURCES`, such as `mem`, by itself, unless its flags set them. A flag for one
    # role, such as `mem(db)`, is enough to turn off the detection of `mem`.
    declared_without_roles = {name.partition("(")[0] for name in new_amounts}
    still_detected = {name for name in DETECTED_RESOURCES if name not in declared_without_roles}

    # If the flags' amounts differ, compare every resource that the agent will no longer detect. For example, new flags
    # that set only `mem(db)` leave the agent without unreserved `mem`, so `mem` changes to "".
    names = (
        sorted({*old_amounts, *new_amounts, *DETECTED_RESOURCES} - still_detected) if old_amounts != new_amounts else []
    )
    changed_amounts: dict[str, str] = {}
    for name in names:
        if name not in old_amounts or old_amounts[name] != new_amounts.get(name):
            changed_amounts[name] = new_amounts.get(name, "")

    reconfiguration = agent_identity.plan_reconfiguration(cluster, host, facts, flags)
    is_stuck = bool(facts.mesos.tasks) and not facts.mesos.started_tasks
    change = ChangedAgent(host, reconfiguration, changed_amounts, is_stuck)
    return change if changed_amounts or change.must_be_drained else None


def find_change_problems(cluster: Cluster, change: ChangedAgent, agents: Sequence[Agent]) -> Iterator[Problem]:
    """Yield a problem if the agent must be drained but is not, and a problem for each resource that would be too small.

    `agents` is the master's list of agents. The changed agent is looked up there by its host, or by its former name if
    it is being renamed. Nothing is yielded if the agent is not found.
    """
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
