"""Predicts on which agents Marathon could place an instance of an app or a pod.

Commands use the prediction before they stop or move instances, and to explain why an instance does not start. The
prediction considers only two things: the app's placement constraints, and the scalar resources that the Mesos master
reports for each agent.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from mesosctl.clients import requirements
from mesosctl.clients.answers import Spec
from mesosctl.clients.master import Agent
from mesosctl.clients.state import AppState
from mesosctl.shared.marathon_model import Constraint, allows

RESOURCE_WORDS = {"cpus": "CPUs", "mem": "memory", "disk": "disk", "gpus": "GPUs"}
"""The word that messages use for each scalar resource."""
ROUNDING = 0.0005
"""The tolerance for comparing amounts, because Mesos counts resources to three decimal places."""


def allowed_agents(
    app: AppState, candidates: Sequence[Agent], placed: Sequence[Agent]
) -> tuple[Sequence[Agent], list[str]]:
    """Apply the app's constraints to the `candidates` for one more instance.

    Return the agents that remain, and the text of each constraint that has ruled out an agent. An example of such a
    text is `hostname UNIQUE`. `placed` has the agent of each existing instance.
    """
    allowed = candidates
    limiting_constraints: list[str] = []
    for constraint in requirements.read_constraints(app.spec):
        placed_values = [agent.value_of(constraint.fieldName) for agent in placed]
        remaining = [
            agent for agent in allowed if _allows(constraint, agent.value_of(constraint.fieldName), placed_values)
        ]
        if len(remaining) < len(allowed):
            limiting_constraints.append(
                " ".join(filter(None, (constraint.fieldName, constraint.operator, constraint.value)))
            )
        allowed = remaining
    return allowed, limiting_constraints


def _allows(constraint: Constraint, agent_value: str | None, placed_values: Sequence[str | None]) -> bool:
    """Check whether a constraint allows one more instance on an agent.

    `agent_value` is that agent's value of the constrained field, such as its host name. `placed_values` are the values
    of that field on the agents of the existing instances.
    """
    try:
        return allows(constraint, agent_value, placed_values)
    except (re.error, ValueError):
        # Apache Marathon accepts Java regular expressions that Python cannot evaluate. In that case, assume that the
        # agent is allowed. A caller that moves an instance will then wait for a replacement. The opposite assumption
        # would make the caller kill the instance without a replacement, which is worse.
        return True


def allowed_hostnames(definition: Spec, hostnames: Iterable[str]) -> list[str]:
    """Return the host names that satisfy the app's `hostname` constraints, assuming that it has no instances yet."""
    constraints = list(constraints_on_hostname(definition))
    return [name for name in hostnames if all(_allows(constraint, name, []) for constraint in constraints)]


def satisfies_constraints(definition: Spec, agent: Agent) -> bool:
    """Check whether this agent satisfies all of the app's constraints, assuming that the app has no instances yet."""
    return all(
        _allows(constraint, agent.value_of(constraint.fieldName), [])
        for constraint in requirements.read_constraints(definition)
    )


def constraints_on_hostname(definition: Spec) -> Iterator[Constraint]:
    return (
        constraint
        for constraint in requirements.read_constraints(definition)
        if constraint.fieldName in ("hostname", "@hostname")
    )


def list_lacking_resources(needs: Mapping[str, float], free: Mapping[str, float]) -> list[str]:
    """Return a word such as "memory" for each resource whose `free` amount is less than what `needs` asks for."""
    return [RESOURCE_WORDS[name] for name, amount in needs.items() if amount > free.get(name, 0) + ROUNDING]


def is_crowded_out(app: AppState, agents: Sequence[Agent]) -> bool:
    """Check whether other tasks are the only reason why one more instance does not fit.

    This is the case if some allowed agents are large enough for the instance, but none of those agents has enough free
    resources.
    """
    needs = requirements.sum_resources_with_volumes(app)
    placed = [agent for instance in app.active for agent in agents if instance.is_on(agent)]
    allowed, _ = allowed_agents(app, [agent for agent in agents if agent.connected], placed)
    large_enough = [agent for agent in allowed if not list_lacking_resources(needs, agent.total)]
    return bool(large_enough) and all(list_lacking_resources(needs, agent.free) for agent in large_enough)
