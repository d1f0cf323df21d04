"""Keeps what Marathon knows about the agents of its instances up to date: their description, and their absence.

After a failover, a master says nothing about the tasks of an agent until that is back, or is given up ten minutes
later. Such an agent is *absent*. Its tasks may well be running, so they are neither replaced nor taken out of the
ingress, but the diagnosis does not count them.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.effects import MarathonEffects
from mesosctl.runtime.marathon.core.host_sight import HostSight
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.structs import Instance, TaskAgent
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.offers import Offer

ASK_SECONDS = 4.0
_PATIENT_ROUNDS = 2
"""Agents need a moment to find a new leader, so this many repeated questions go unanswered before one is absent."""
_BATCH_SECONDS = 0.5
"""All agents are described after a failover, and each batch takes a look at all instances."""


class AgentWatch:
    def __init__(self, clock: Clock, effects: MarathonEffects, instances: Instances, sight: HostSight) -> None:
        self._clock = clock
        self._effects = effects
        self._instances = instances
        self._sight = sight
        self._unanswered: dict[str, str | None] = {}
        """The tasks of which this master has said nothing yet, with their agents' ids."""
        self._rounds = 0
        self._informed_at: float | None = None
        """When this master last told of a task for the first time. None without a master."""
        self._timer: Timer | None = None
        self._described: dict[str, AgentInfo] = {}
        self._succeeded: set[str] = set()
        """The ids of unreachable agents with volumes whose hosts have made an offer under another id."""

    def connected(self) -> None:
        """Marathon has subscribed, and asks about all its tasks."""
        self.disconnected()
        self._unanswered, self._rounds = dict(self._instances.tasks()), 0
        self._informed_at = self._clock.monotonic()
        if self._unanswered:
            self._timer = self._clock.after(ASK_SECONDS, self._ask_again)

    def disconnected(self) -> None:
        self._informed_at = None
        if self._timer:
            self._timer.cancel()

    def heard_of(self, task_id: str) -> None:
        if task_id in self._unanswered:
            del self._unanswered[task_id]
            self._informed_at = self._clock.monotonic()

    def seconds_in_sight(self, instance: Instance) -> float:
        """For how long, at least, news of the instance's tasks could have reached this Marathon."""
        if self._informed_at is None or any(task.id in self._unanswered for task in instance.tasks):
            return 0.0
        return self._clock.monotonic() - self._informed_at

    def is_absent(self, instance: Instance) -> bool:
        """Whether the instance's agent has not registered with the present master."""
        return self._rounds > _PATIENT_ROUNDS and any(task.id in self._unanswered for task in instance.tasks)

    def offered(self, offers: Sequence[Offer]) -> None:
        """Note the ports of agents, and the hosts that are back as new agents, as after a reinstallation."""
        for offer in offers:
            if offer.url:
                self._sight.note_port(offer.agent_id.value, offer.url.address.port)

        awaited = [instance.agent for instance in self._instances.stranded.values() if instance.agent]
        ids = {offer.hostname: offer.agent_id.value for offer in offers} if awaited else {}
        self._succeeded = {
            agent.id for agent in awaited if agent.id in self._succeeded or ids.get(agent.host, agent.id) != agent.id
        }

    def has_successor(self, instance: Instance) -> bool:
        """Whether the host of an unreachable instance with a volume has registered as a new agent."""
        return instance.agent is not None and instance.agent.id in self._succeeded

    def described(self, agent_id: str, info: AgentInfo) -> None:
        """The master has described an agent, which may have changed."""
        if not self._described:
            self._clock.after(_BATCH_SECONDS, self._update_instances)
        self._described[agent_id] = info
        if info.port:
            self._sight.note_port(agent_id, info.port)

    def _ask_again(self) -> None:
        self._unanswered = {task: agent for task, agent in self._unanswered.items() if self._instances.of_task(task)}
        if self._unanswered:
            self._rounds += 1
            self._effects.reconcile(list(self._unanswered.items()))
            self._timer = self._clock.after(ASK_SECONDS, self._ask_again)

    def _update_instances(self) -> None:
        changed = []
        for instance in self._instances.all():
            agent = instance.agent and self._current(instance.agent)
            spare = instance.spare and replace(instance.spare, agent=self._current(instance.spare.agent))
            if (agent, spare) != (instance.agent, instance.spare):
                changed.append(replace(instance, agent=agent, spare=spare))
        self._described = {}
        if changed:
            self._instances.put_all(changed)

    def _current(self, agent: TaskAgent) -> TaskAgent:
        if (info := self._described.get(agent.id)) is None:
            return agent
        domain = info.domain.fault_domain if info.domain else None
        return replace(
            agent,
            host=info.hostname,
            region=domain.region.name if domain else None,
            zone=domain.zone.name if domain else None,
            attributes=info.attributes,
        )
