"""Tracks what Marathon knows about the agents that run its instances.

`AgentWatch` copies each agent's current host name, fault domain and attributes into the instances on that agent. It
also notices when the host of an unreachable instance comes back as a new agent, and when an agent is absent.

After a master failover, the new master reports nothing about an agent's tasks until the agent registers again, or until
the master gives up on the agent ten minutes later. In between, the agent is *absent*. Its tasks may well be running, so
they are neither replaced nor taken out of the load balancer. But an app's status does not count them as running.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.effects import MarathonEffects
from mesosctl.runtime.marathon.core.host_sight import HostReachability
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.structs import Instance, TaskAgent
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.offers import Offer

ASK_SECONDS = 4.0
"""While the master has sent no status for some tasks, Marathon asks about them again at this interval."""
_ROUNDS_BEFORE_ABSENT = 2
"""An agent counts as absent only after more than this many repeated requests about its tasks.

Agents need some time to find the new leading master.
"""
_BATCH_SECONDS = 0.5
"""How long the master's descriptions of agents are collected before they are applied together.

Applying descriptions takes a pass over all instances. After a failover the master describes every agent, and a pass for
each would be too slow.
"""


class AgentWatch:
    """Follows the master's news about agents, and answers questions about the agent of an instance."""

    def __init__(
        self, clock: Clock, effects: MarathonEffects, instances: Instances, reachability: HostReachability
    ) -> None:
        self._clock = clock
        self._effects = effects
        self._instances = instances
        self._reachability = reachability
        """Tests whether a host is reachable, by connecting to the host's agent. It learns the agents' ports from
        here.
        """

        self._unanswered: dict[str, str | None] = {}
        """The tasks for which the current master has sent no status yet. Maps each task's id to its agent's id."""
        self._rounds = 0
        """How often the current master has been asked again about the unanswered tasks."""
        self._informed_at: float | None = None
        """The time since which Marathon's knowledge of the tasks has been current, or None while it is disconnected.

        This is the time of the subscription. It moves forward whenever a task in `_unanswered` gets its status.
        """
        self._timer: Timer | None = None
        self._pending_descriptions: dict[str, AgentInfo] = {}
        """The agent descriptions that wait to be applied to the instances, by agent id."""
        self._superseded_agent_ids: set[str] = set()
        """The ids of agents that have been superseded: their host now makes offers under a new agent id.

        Only unreachable agents that hold volumes are tracked.
        """

    def on_connected(self) -> None:
        """Start waiting for a status of every task, now that Marathon has subscribed to a master."""
        self.on_disconnected()
        self._unanswered = dict(self._instances.tasks())
        self._rounds = 0
        self._informed_at = self._clock.monotonic()
        if self._unanswered:
            self._timer = self._clock.after(ASK_SECONDS, self._ask_again)

    def on_disconnected(self) -> None:
        self._informed_at = None
        if self._timer:
            self._timer.cancel()

    def note_task_status(self, task_id: str) -> None:
        """Note that the master has sent a status for this task."""
        if task_id in self._unanswered:
            del self._unanswered[task_id]
            self._informed_at = self._clock.monotonic()

    def seconds_observable(self, instance: Instance) -> float:
        """Return for how many seconds, at least, Marathon has been able to receive status updates of the instance.

        The result is 0 while Marathon is disconnected. It is also 0 until the current master has sent a status for each
        of the instance's tasks.
        """
        if self._informed_at is None or any(task.id in self._unanswered for task in instance.tasks):
            return 0.0
        return self._clock.monotonic() - self._informed_at

    def is_absent(self, instance: Instance) -> bool:
        """Return whether the instance's agent has not registered with the current master."""
        return self._rounds > _ROUNDS_BEFORE_ABSENT and any(task.id in self._unanswered for task in instance.tasks)

    def on_offers(self, offers: Sequence[Offer]) -> None:
        """Record the agents' ports, and notice hosts that have come back as new agents, as after a reinstallation."""
        for offer in offers:
            if offer.url:
                self._reachability.note_port(offer.agent_id.value, offer.url.address.port)

        unreachable_agents = [instance.agent for instance in self._instances.stranded.values() if instance.agent]
        agent_ids_by_host = {offer.hostname: offer.agent_id.value for offer in offers} if unreachable_agents else {}

        superseded_ids: set[str] = set()
        for agent in unreachable_agents:
            # The host is known under another agent id if it has just made an offer with that id. Later offers may not
            # include the host, so an agent that was found to be superseded stays superseded.
            offers_under_new_id = agent_ids_by_host.get(agent.host, agent.id) != agent.id
            if offers_under_new_id or agent.id in self._superseded_agent_ids:
                superseded_ids.add(agent.id)
        self._superseded_agent_ids = superseded_ids

    def has_successor(self, instance: Instance) -> bool:
        """Return whether the instance's host has registered as a new agent.

        This is only tracked for unreachable instances with a volume.
        """
        return instance.agent is not None and instance.agent.id in self._superseded_agent_ids

    def on_agent_described(self, agent_id: str, info: AgentInfo) -> None:
        """Remember the master's description of an agent, and schedule an update of the instances on that agent."""
        if not self._pending_descriptions:
            self._clock.after(_BATCH_SECONDS, self._update_instances)
        self._pending_descriptions[agent_id] = info
        if info.port:
            self._reachability.note_port(agent_id, info.port)

    def _ask_again(self) -> None:
        """Ask the master again about the tasks that still exist and have no status, and schedule the next round."""
        self._unanswered = {
            task: agent for task, agent in self._unanswered.items() if self._instances.find_by_task(task)
        }
        if self._unanswered:
            self._rounds += 1
            self._effects.reconcile(list(self._unanswered.items()))
            self._timer = self._clock.after(ASK_SECONDS, self._ask_again)

    def _update_instances(self) -> None:
        """Apply the collected agent descriptions to all instances.

        While an instance's volumes are being moved, it also has a `spare`: a reservation on a second agent. That
        agent's description is applied too.
        """
        changed = []
        for instance in self._instances.all():
            agent = instance.agent and self._apply_description(instance.agent)
            spare = instance.spare and replace(instance.spare, agent=self._apply_description(instance.spare.agent))
            if (agent, spare) != (instance.agent, instance.spare):
                changed.append(replace(instance, agent=agent, spare=spare))

        self._pending_descriptions = {}
        if changed:
            self._instances.put_all(changed)

    def _apply_description(self, agent: TaskAgent) -> TaskAgent:
        """Return the agent with the host name, fault domain and attributes of its pending description, if any."""
        if (info := self._pending_descriptions.get(agent.id)) is None:
            return agent
        domain = info.domain.fault_domain if info.domain else None
        return replace(
            agent,
            host=info.hostname,
            region=domain.region.name if domain else None,
            zone=domain.zone.name if domain else None,
            attributes=info.attributes,
        )
