"""Predicts on which agents Marathon could place an instance of an app or a pod.

`predict_fits` is the counterpart of Marathon's `offer_matching.py`, and a generated test compares the two. Commands use
the prediction before they stop or move instances, and to explain why an instance does not start. It considers
constraints, regions, scalar resources and host ports. It ignores Mesos roles, kinds of disks, maintenance windows, and
Marathon's policy for agents with GPUs.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from mesosctl.clients import requirements
from mesosctl.clients.answers import Spec
from mesosctl.clients.master import Agent
from mesosctl.clients.state import AppState
from mesosctl.shared.marathon_model import Constraint, allows

_RESOURCE_WORDS = {"cpus": "CPUs", "mem": "memory", "disk": "disk", "gpus": "GPUs"}
"""The word that messages use for each scalar resource."""
_ROUNDING = 0.0005
"""The tolerance for comparing amounts, because Mesos counts resources to three decimal places."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Room:
    """What an agent has left for further instances."""

    amounts: Mapping[str, float]
    ports: tuple[range, ...] | None
    """All of the agent's ports for tasks, or None if they are unknown."""
    taken_ports: frozenset[int] = frozenset()
    promised_ports: int = 0
    """How many further ports planned instances will take at random."""

    @classmethod
    def from_free(cls, agent: Agent) -> Room:
        return cls(amounts=agent.free, ports=agent.ports, taken_ports=agent.taken_ports)

    @classmethod
    def from_total(cls, agent: Agent) -> Room:
        """Return the room that the agent would have if it were empty."""
        return cls(amounts=agent.total, ports=agent.ports)

    def subtract_instance(self, app: AppState) -> Room:
        """Return what is left after an instance of the app has been placed here."""
        ports = requirements.list_host_ports(app)
        return replace(
            self.subtract_amounts(requirements.sum_resources_with_volumes(app)),
            taken_ports=self.taken_ports.union(filter(None, ports)),
            promised_ports=self.promised_ports + ports.count(0),
        )

    def subtract_amounts(self, amounts: Mapping[str, float]) -> Room:
        left = {name: self.amounts.get(name, 0) - amount for name, amount in amounts.items()}
        return replace(self, amounts={**self.amounts, **left})

    def list_lacking(self, amounts: Mapping[str, float], ports: Sequence[int]) -> list[str]:
        """Return a word such as "memory" for each of these needs that the room cannot meet."""
        lacking = [
            _RESOURCE_WORDS[name]
            for name, amount in amounts.items()
            if amount and amount > self.amounts.get(name, 0) + _ROUNDING
        ]
        if unavailable := [port for port in ports if port and not self._is_port_free(port)]:
            lacking.append(f"ports ({_join_ports(unavailable)})")
        elif ports and self.ports is not None:
            free_count = sum(map(len, self.ports)) - len(self.taken_ports) - self.promised_ports
            if len(ports) > free_count:
                lacking.append("ports")
        return lacking

    def _is_port_free(self, port: int) -> bool:
        is_offered = self.ports is None or any(port in ports for ports in self.ports)
        return is_offered and port not in self.taken_ports


@dataclass(frozen=True, slots=True, kw_only=True)
class Fit:
    """Whether one more instance of an app fits on an agent, and if not, why."""

    agent: Agent
    broken_rules: tuple[str, ...]
    """The app's rules that exclude the agent, such as `hostname UNIQUE`. Stopping other apps would not help."""
    lacking: tuple[str, ...]
    """The resources of which the agent has too little, such as `memory`."""

    @property
    def is_allowed(self) -> bool:
        return not self.broken_rules

    @property
    def fits(self) -> bool:
        return not self.broken_rules and not self.lacking


def predict_fits(
    app: AppState,
    agents: Iterable[Agent],
    placed: Sequence[Agent] = (),
    get_room: Callable[[Agent], Room] = Room.from_free,
) -> list[Fit]:
    """Predict for each of the `agents` whether Marathon could place one more instance of the app there.

    `placed` has the agent of each existing instance. `get_room` returns what an agent has left. The caller must leave
    out the agents that get no tasks at all, because they are down or drained.
    """
    amounts, ports = requirements.sum_resources_with_volumes(app), requirements.list_host_ports(app)
    fixed_ports = [port for port in ports if port]
    occupied_ids = {agent.id for agent in placed}
    constraints = requirements.read_constraints(app.spec)
    placed_values = {
        rule.fieldName: Counter(agent.value_of(rule.fieldName) for agent in placed) for rule in constraints
    }
    may_leave_region = "@region" in placed_values
    # Without a constraint on the region, the existing instances show which region is the masters'.
    assumed_region = next((region for agent in placed if (region := agent.value_of("@region"))), None)

    fits = []
    for agent in agents:
        broken_rules = [
            " ".join(filter(None, (rule.fieldName, rule.operator, rule.value)))
            for rule in constraints
            if not _allows(rule, agent.value_of(rule.fieldName), placed_values[rule.fieldName])
        ]
        home_region = assumed_region if agent.master_region is None else agent.master_region
        if home_region and not may_leave_region and agent.value_of("@region") not in (None, home_region):
            broken_rules.append(f"the masters' region {home_region}")
        # A fixed port acts like `hostname UNIQUE`.
        if fixed_ports and agent.id in occupied_ids:
            broken_rules.append(f"fixed host port {_join_ports(fixed_ports)}")

        lacking = get_room(agent).list_lacking(amounts, ports)
        fits.append(Fit(agent=agent, broken_rules=tuple(broken_rules), lacking=tuple(lacking)))
    return fits


def describe_broken_rules(fits: Iterable[Fit]) -> str:
    """Return the rules that exclude these agents, as a list for a message. Each agent contributes its first."""
    return ", ".join(dict.fromkeys(fit.broken_rules[0] for fit in fits if fit.broken_rules))


def describe_shortage(fits: Iterable[Fit]) -> str:
    """Return what the allowed agent that comes closest to fitting lacks, such as "CPUs and memory"."""
    closest = min((fit for fit in fits if fit.is_allowed), key=lambda fit: len(fit.lacking))
    return " and ".join(closest.lacking)


def list_placed_agents(app: AppState, agents: Sequence[Agent]) -> list[Agent]:
    """Return the agent of each of the app's active instances."""
    return [agent for instance in app.active for agent in agents if instance.is_on(agent)]


def _join_ports(ports: Iterable[int]) -> str:
    return ", ".join(map(str, ports))


def _allows(constraint: Constraint, agent_value: str | None, placed_values: Collection[str | None]) -> bool:
    """Check whether a constraint allows one more instance on an agent.

    `agent_value` is that agent's value of the constrained field, such as its host name. `placed_values` are the values
    of that field on the agents of the existing instances.
    """
    try:
        return allows(constraint, agent_value, placed_values)
    except re.error, ValueError:
        # Apache Marathon accepts Java regular expressions that Python cannot evaluate. In that case, assume that the
        # agent is allowed. A caller that moves an instance will then wait for a replacement. The opposite assumption
        # would make the caller kill the instance without a replacement, which is worse.
        return True


def allowed_hostnames(definition: Spec, hostnames: Iterable[str]) -> list[str]:
    """Return the host names that satisfy the app's `hostname` constraints, assuming that it has no instances yet."""
    constraints = [
        rule for rule in requirements.read_constraints(definition) if rule.fieldName in ("hostname", "@hostname")
    ]
    return [name for name in hostnames if all(_allows(constraint, name, []) for constraint in constraints)]


def satisfies_constraints(definition: Spec, agent: Agent) -> bool:
    """Check whether this agent satisfies all of the app's constraints, assuming that the app has no instances yet."""
    return all(
        _allows(constraint, agent.value_of(constraint.fieldName), [])
        for constraint in requirements.read_constraints(definition)
    )


def is_crowded_out(app: AppState, agents: Sequence[Agent]) -> bool:
    """Check whether other tasks are the only reason why one more instance does not fit.

    This is the case if some allowed agents are large enough for the instance, but none of those agents has enough free
    resources.
    """
    placed = list_placed_agents(app, agents)
    connected = [agent for agent in agents if agent.connected]
    large_enough = [fit.agent for fit in predict_fits(app, connected, placed, Room.from_total) if fit.fits]
    return bool(large_enough) and not any(fit.fits for fit in predict_fits(app, large_enough, placed))
