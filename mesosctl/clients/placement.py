"""Where Marathon could place an instance, as far as constraints and the master's totals tell."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from mesosctl.clients import requirements
from mesosctl.clients.answers import Spec
from mesosctl.clients.master import Agent
from mesosctl.clients.state import AppState
from mesosctl.shared.marathon_model import Constraint, allows

RESOURCE_WORDS = {"cpus": "CPUs", "mem": "memory", "disk": "disk", "gpus": "GPUs"}
ROUNDING = 0.0005
"""Mesos counts resources to three decimal places."""


def allowed_agents(
    app: AppState, candidates: Sequence[Agent], placed: Sequence[Agent]
) -> tuple[Sequence[Agent], list[str]]:
    """The candidates that may run one more instance, and the constraints that rule out the others."""
    allowed, rules = candidates, []
    for constraint in requirements.constraints(app.spec):
        values = [agent.value_of(constraint.fieldName) for agent in placed]
        left = [agent for agent in allowed if _allows(constraint, agent.value_of(constraint.fieldName), values)]
        if len(left) < len(allowed):
            rules.append(" ".join(filter(None, (constraint.fieldName, constraint.operator, constraint.value))))
        allowed = left
    return allowed, rules


def _allows(constraint: Constraint, here: str | None, values: Sequence[str | None]) -> bool:
    try:
        return allows(constraint, here, values)
    except (re.error, ValueError):
        return True  # Apache's Marathon accepts Java's regular expressions; waiting is safer than killing


def allowed_hostnames(definition: Spec, hostnames: Iterable[str]) -> list[str]:
    """The agents among these that the constraints on the hostname leave for a first instance."""
    constraints = list(constraints_on_hostname(definition))
    return [name for name in hostnames if all(_allows(constraint, name, []) for constraint in constraints)]


def matches(definition: Spec, agent: Agent) -> bool:
    """Whether the constraints allow a first instance on this agent."""
    return all(
        _allows(constraint, agent.value_of(constraint.fieldName), [])
        for constraint in requirements.constraints(definition)
    )


def constraints_on_hostname(definition: Spec) -> Iterator[Constraint]:
    return (
        constraint
        for constraint in requirements.constraints(definition)
        if constraint.fieldName in ("hostname", "@hostname")
    )


def lacking(needs: Mapping[str, float], free: Mapping[str, float]) -> list[str]:
    return [RESOURCE_WORDS[name] for name, amount in needs.items() if amount > free.get(name, 0) + ROUNDING]


def is_crowded_out(app: AppState, agents: Sequence[Agent]) -> bool:
    """Whether a further instance would fit on an agent that it may run on, if it were not for the tasks there."""
    needs = requirements.reservation(app)
    placed = [agent for instance in app.active for agent in agents if instance.is_on(agent)]
    allowed, _ = allowed_agents(app, [agent for agent in agents if agent.connected], placed)
    large_enough = [agent for agent in allowed if not lacking(needs, agent.total)]
    return bool(large_enough) and all(lacking(needs, agent.free) for agent in large_enough)
