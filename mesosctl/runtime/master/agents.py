"""Manages the Mesos master's agents: registers them, pings them, marks them unreachable and removes them.

`core.Master` passes the agents' messages here. An *admission* is an accepted registration. A *departure* means that an
agent is removed or marked unreachable.

Each agent that the master knows is in one of four collections of `State`:

    recovered      Agents that are in the registry, but have not registered since this master became the leader.
    agents         Registered agents. While its stream is broken, an agent keeps its tasks, but is not offered.
    unreachable    Agents that missed their pings, did not come back after a failover, or whose host does not answer.
                   They may return with their tasks.
    gone           Agents that an operator has declared lost forever. Their ids are refused.

Invariants:

- An admission or a departure is written to the registry before frameworks are told. So the next leader never
  contradicts what frameworks have heard.
- The master keeps working during such a write. Meanwhile the stream may break, the agent may register again, or an
  operator may mark the agent gone. `_streams_being_admitted`, `_agents_being_admitted` and `_departing` track the
  writes in progress. After the write, `_admit` repeats the checks whose result may have changed.
- At most one registered agent has a given address and port.
- An agent stops all its tasks if its registration is refused. So for a temporary problem, the master only closes the
  stream, and the agent tries again.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial

import msgspec

from mesosctl.runtime import agent_news, agent_protocol
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.master.actions import Abort, AgentAdded, AgentRemoved, CloseAgent, ToAgent
from mesosctl.runtime.master.agent_reconciler import AgentReconciler
from mesosctl.runtime.master.agent_records import AgentRecords
from mesosctl.runtime.master.host_watch import HostWatch
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.rate_limits import RateLimiter
from mesosctl.runtime.master.records import Framework, MasterTask, RegisteredAgent, UnreachableAgent
from mesosctl.runtime.master.registrar import Done
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.tasks import MasterTasks
from mesosctl.runtime.master.volume_ledger import collect_volume_ids
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, TimeInfo
from mesosctl.runtime.protocol.scheduler import Event
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.resources import Resources, ResourcesError, apply_checkpointed, enlarge_to_cover

log = logging.getLogger(__name__)

_Reason = TaskStatus.Reason


class Agents:
    """Moves agents between the four collections of `State`, and informs the frameworks and the allocator."""

    def __init__(self, state: State, offers: Offers, tasks: MasterTasks, reconciler: AgentReconciler) -> None:
        self._state = state
        self._offers = offers
        self._tasks = tasks
        self._reconciler = reconciler
        self._records = AgentRecords(state.registrar)

        self._removal_limiter = RateLimiter(state.clock, state.options.agent_removal_interval)
        """Limits how fast agents are marked unreachable."""
        self.hosts = HostWatch(state, self._on_host_lost, self._update_stored_record)

        self._agents_being_admitted: set[str] = set()
        """Agents whose admission is being written to the registry."""
        self._streams_being_admitted: set[str] = set()
        """The ids of the streams whose agent's admission is being written. A stream is removed when it breaks."""
        self._departing: set[str] = set()
        """Agents that are being removed or marked unreachable."""

    def recover(self) -> None:
        """Read the agents from the registry, and enter each as `recovered` or `unreachable`."""
        for agent, unreachable_since in self._records.recover():
            if agent.id in self._state.gone:
                continue
            if unreachable_since is None:
                self._state.recovered[agent.id] = agent
            else:
                self._state.unreachable[agent.id] = UnreachableAgent(
                    agent, TimeInfo(nanoseconds=int(unreachable_since * 1e9))
                )

    def start(self) -> None:
        """Start waiting for the recovered agents, now that this master leads.

        The agents have `agent_reregister_timeout` to register again.
        """
        self.hosts.start()
        expected = len(self._state.recovered)
        if expected:
            self._state.clock.after(
                self._state.options.agent_reregister_timeout, lambda: self._give_up_recovered(expected)
            )

    def _give_up_recovered(self, expected: int) -> None:
        """Mark the agents that did not come back after a failover as unreachable.

        If too many agents are missing, stop the master instead. `expected` is the number of agents that this master
        began to wait for.
        """
        missing = [*self._state.recovered.values()]
        limit = self._state.options.recovery_agent_removal_limit
        # If so many agents are missing, the fault probably lies with this master or its network. Marking the agents
        # unreachable would make frameworks replace tasks that still run.
        if len(missing) > limit * expected:
            self._state.emit(
                Abort(
                    f"{len(missing)} of {expected} agents did not come back after the failover, more than"
                    f" recovery_agent_removal_limit ({limit:.0%}) allows"
                )
            )
            return
        for agent in missing:
            self._removal_limiter.acquire(partial(self._give_up_on_agent, agent))

    def register(self, stream: str, peer: str, message: agent_protocol.Register) -> None:
        """Handle the registration of a new or returning agent that connected on `stream` from the address `peer`.

        If the registration passes the checks, the agent's record is written to the registry. `_admit` completes the
        registration once that write is durable.
        """
        ip = message.ip or peer
        agent_id = message.agent.id.value if message.agent.id else ""
        if self._state.options.require_agent_domain and message.agent.domain is None:
            self._refuse(stream, "The master requires that agents have a domain")
            return

        try:
            reported = collect_volume_ids(Resources.from_messages(message.checkpointed))
            registered_agent = self._state.agents.get(agent_id)
            if registered_agent and registered_agent.volumes.shows_other_disk(reported, registered_agent.total):
                log.warning("Agent %s reports other volumes than it had; its disk has been replaced", registered_agent)
            elif registered_agent:
                message = _with_reservations(message, registered_agent)
            total = apply_checkpointed(message.agent.resources, message.checkpointed)
        except ResourcesError as error:
            self._refuse(stream, str(error))
            return

        if (message.agent.hostname.lower(), ip) in self._state.down:
            self._refuse(stream, "Machine is `DOWN`")
            return
        if agent_id in self._state.gone:
            self._refuse(stream, f"Agent {agent_id} has been marked gone")
            return
        if agent_id in self._departing:
            # The agent will try again after its removal is complete.
            self._state.emit(CloseAgent(stream))
            return
        if registered_agent and message.order < registered_agent.order:
            # `order` increases with each registration of an agent. This message is out of date: the agent has
            # registered again since it was sent. An agent with an older disk has a lower number too, and is admitted
            # once it counts as unreachable.
            self._state.emit(CloseAgent(stream))
            return

        agent = self._build_record(message, agent_id, ip, total, self.find_known(agent_id))
        if problem := self._records.find_storage_problem(agent):
            self._refuse(stream, problem)
            return

        self._streams_being_admitted.add(stream)
        self._agents_being_admitted.add(agent.id)

        # An operator may have deactivated a host's agent for maintenance, and the host may then return as a new agent
        # without an id. The new agent must be deactivated too. The callbacks in `arriving` copy the deactivation from
        # the old agent. They run before the admission is written, so that a failover in between cannot leave the new
        # agent open to tasks.
        if not agent_id:
            for prepare in self._state.arriving:
                prepare(agent)
        self._records.store(agent, unreachable=None, done=partial(self._admit, stream, agent, message, reported))

    def _build_record(
        self,
        message: agent_protocol.Register,
        agent_id: str,
        ip: str,
        total: Resources,
        previous: RegisteredAgent | None,
    ) -> RegisteredAgent:
        """Build the master's record of a registering agent.

        `agent_id` is empty at the first registration. `previous` is the record from an earlier registration, or None.
        """
        assigned_id = agent_id or self._state.new_agent_id()
        agent = RegisteredAgent(
            id=assigned_id,
            info=msgspec.structs.replace(message.agent, id=AgentID(assigned_id)),
            ip=ip,
            version=message.version,
            total=total,
            registered=previous.registered if previous else self._state.clock.now(),
            order=message.order,
            reregistered=self._state.clock.now() if agent_id else 0.0,
            checkpointed=message.checkpointed,
            capabilities=message.capabilities,
        )

        if previous:
            agent.acknowledged = previous.acknowledged
            agent.answers_probes = previous.answers_probes and previous.pid == agent.pid
        return agent

    def _admit(
        self, stream: str, agent: RegisteredAgent, message: agent_protocol.Register, volume_ids: set[str]
    ) -> None:
        """Complete a registration, now that the agent's record is durable in the registry.

        Replace any earlier registration, send the agent a confirmation, and update the master's records from the tasks
        that the agent reports. Then begin to offer the agent's resources and to ping the agent. `volume_ids`
        are the volumes that the agent itself has reported.

        The registration is dropped if, during the write, the agent has registered again or `_is_excluded` has become
        true.
        """
        self._agents_being_admitted.discard(agent.id)
        is_stream_open = stream in self._streams_being_admitted
        self._streams_being_admitted.discard(stream)

        existing = self._state.agents.get(agent.id)
        is_superseded = existing is not None and agent.order < existing.order
        if is_superseded or self._is_excluded(agent):
            if is_stream_open:
                self._state.emit(CloseAgent(stream))
            return

        agent_at_same_address = self._state.agents_by_pid.get(agent.pid)
        # Two agents cannot listen on one port, so the other agent has exited. Remove it now, so that its tasks need not
        # wait for a ping timeout.
        if agent_at_same_address is not None and agent_at_same_address.id != agent.id:
            self.remove(agent_at_same_address, "a new agent registered at the same address", "registered")

        self.hosts.on_admitted(agent, has_restarted=not message.was_registered)
        was_unreachable = self._state.unreachable.pop(agent.id, None) is not None
        self._state.recovered.pop(agent.id, None)
        if not agent.reregistered:
            self._give_up_predecessors(agent)

        # If the agent is still registered, update its existing record, which holds its tasks.
        if existing is not None:
            self._clear_previous_registration(existing)
            existing.update_from_registration(agent)
            agent = existing
        agent.volumes.note_registration(volume_ids)
        self._state.agents[agent.id] = agent
        self._state.counters["slave_reregistrations" if agent.reregistered else "slave_registrations"] += 1
        self._state.connect(agent, stream)

        log.info("Agent %s is %s", agent, "back" if agent.reregistered else "registered")
        if existing is None:
            self._state.changed(AgentAdded(agent))
        self._state.send_to_agent(
            agent,
            agent_protocol.Registered(
                AgentID(agent.id),
                self._state.options.info,
                self._state.options.agent_ping_timeout,
                cluster_size=len(self._state.agents) + len(self._state.recovered),
            ),
        )
        if existing is not None:
            # `checkpointed` holds the agent's reservations and volumes. Their last change may have been lost with the
            # previous stream, so send them again.
            self._state.send_to_agent(agent, agent_protocol.Checkpoint(agent.checkpointed))
        if agent.reregistered:
            self._send_agent_news(agent)

        # Record the agent's tasks before adding the agent to the allocator. Otherwise the allocator would offer the
        # resources that these tasks are using.
        self._reconciler.reconcile(agent, message, was_unreachable=was_unreachable)
        self._state.allocator.add_agent(agent.id, agent.info, agent.total, dict(agent.used))
        self._state.allocator.withhold(agent.id, message.withheld)
        for callback in self._state.admitted:
            callback(agent)
        self._offers.allocate_soon(agent.id)

        agent.missed_pings, agent.ponged = 0, True
        self._ping(agent)

        # If the stream broke during the write, `on_disconnected` found no agent to deactivate. Call it again now.
        if not is_stream_open:
            self.on_disconnected(stream)

    def _send_agent_news(self, agent: RegisteredAgent) -> None:
        """Send the agent's current host name, zone and attributes to the frameworks that have asked for such news."""
        for framework in self._state.frameworks.values():
            if agent_news.is_requested_by(framework.info):
                self._state.send(framework, agent_news.make_news_event(agent.info))

    def _give_up_predecessors(self, agent: RegisteredAgent) -> None:
        """After a failover, stop waiting for any recovered agent that has the same address as this new agent."""
        for predecessor in [other for other in self._state.recovered.values() if other.pid == agent.pid]:
            self._give_up_on_agent(predecessor)

    def _is_excluded(self, agent: RegisteredAgent) -> bool:
        """Return whether the agent is marked gone, is departing, or is on a machine that is down for maintenance."""
        return agent.id in self._state.gone or agent.id in self._departing or agent.machine in self._state.down

    def find_known(self, agent_id: str) -> RegisteredAgent | None:
        """Find an agent that is registered, unreachable, or expected back after a failover."""
        unreachable = self._state.unreachable.get(agent_id)
        return (
            self._state.agents.get(agent_id)
            or self._state.recovered.get(agent_id)
            or (unreachable.agent if unreachable else None)
        )

    def on_disconnected(self, stream: str) -> None:
        """Stop offering the resources of an agent whose stream broke, until the agent reconnects.

        A broken stream does not make the agent unreachable. Missed pings do that later.
        """
        self._streams_being_admitted.discard(stream)
        agent = self._state.agents_by_stream.get(stream)
        if agent is None:
            return
        log.warning("Agent %s is disconnected", agent)
        self._state.disconnect(agent)
        self.hosts.on_disconnected(agent)
        self._rescind_offers(agent)
        self._state.allocator.deactivate_agent(agent.id)

    def on_pong(self, agent: RegisteredAgent, withheld: agent_protocol.Withheld) -> None:
        """Handle an agent's answer to a ping, which also lists the disks and ports that must not be offered for now."""
        agent.missed_pings, agent.ponged = 0, True
        self.hosts.on_heard(agent)
        if withheld != self._state.allocator.withheld(agent.id):
            self._state.allocator.withhold(agent.id, withheld)
            # Rescind the offers even if a disk or port has only become available again. The allocator makes no offer
            # that consists of a disk or a port alone. So the CPUs and memory must be taken back, to be offered again
            # together with the disk or port.
            self._rescind_offers(agent)
            self._offers.allocate_soon(agent.id)

    def remove(self, agent: RegisteredAgent, cause: str, reason: str = "") -> None:
        """Remove an agent and its tasks for good.

        `cause` is the text for the log and the tasks' statuses. `reason`, such as "registered" or "unregistered",
        selects the metric that counts the removal.
        """
        if reason:
            self._state.counters[f"slave_removals/reason_{reason}"] += 1
        self._begin_departure(agent, partial(self._records.drop, agent.id), partial(self._finish_removal, agent, cause))

    def _finish_removal(self, agent: RegisteredAgent, cause: str, task_state: TaskState = TaskState.TASK_LOST) -> None:
        """Report each task of a removed agent as `task_state`, and forget the tasks and the agent."""
        log.warning("Removing agent %s with %d tasks: %s", agent, len(agent.tasks), cause)
        self._state.counters["slave_removals"] += 1
        for task in [*agent.tasks.values()]:
            framework = self._state.frameworks[task.framework_id]
            self._report_task_lost(framework, task, task_state, f"Agent {agent.info.hostname} removed: {cause}")
            self._tasks.mark_completed(task)
        self._drop_registered_agent(agent)

    def mark_gone(self, agent_id: str, since: float) -> None:
        """Remove an agent, registered or not, because an operator has declared that the agent will never return.

        The agent's tasks, including unreachable tasks, are reported as TASK_GONE_BY_OPERATOR.
        """
        cause = "Agent has been marked gone"
        if agent := self._state.agents.get(agent_id):
            self._state.send_to_agent(agent, agent_protocol.Refused(cause))
            # The caller has already stored that the agent is gone, so there is no write to wait for.
            finish = partial(self._finish_removal, agent, cause, TaskState.TASK_GONE_BY_OPERATOR)
            self._begin_departure(agent, write=lambda done: done(), finish=finish)

        self._records.drop(agent_id)
        self._state.recovered.pop(agent_id, None)
        self._state.unreachable.pop(agent_id, None)

        for framework in self._state.frameworks.values():
            for task in [task for task in framework.unreachable.values() if task.agent_id == agent_id]:
                reason = _Reason.REASON_AGENT_REMOVED_BY_OPERATOR
                status = self._state.make_status(
                    framework, task.id, agent_id, TaskState.TASK_GONE_BY_OPERATOR, reason, cause
                )
                self._state.send_status_update(framework, status)
                task.state, task.last_sent_status = status.state, status
                task.statuses += (status,)
                del framework.unreachable[task.id]
                framework.complete(task)

        self._state.gone[agent_id] = since

    def mark_unreachable(self, agent: RegisteredAgent) -> None:
        """Mark an agent that does not answer as unreachable. It may still come back with its tasks."""
        since = self._state.clock.now()
        self._begin_departure(
            agent,
            write=partial(self._records.store, agent, since),
            finish=partial(self._finish_marking_unreachable, agent, since),
        )

    def _finish_marking_unreachable(self, agent: RegisteredAgent, since: float) -> None:
        """Report the agent's tasks as TASK_UNREACHABLE, and move the agent to `State.unreachable`."""
        log.warning("Agent %s is not responding: marking it unreachable, with %d tasks", agent, len(agent.tasks))
        time = TimeInfo(nanoseconds=int(since * 1e9))
        for counter in ("slave_removals", "slave_removals/reason_unhealthy", "slave_unreachable_completed"):
            self._state.counters[counter] += 1

        for task in [*agent.tasks.values()]:
            framework = self._state.frameworks[task.framework_id]
            self._report_task_lost(framework, task, TaskState.TASK_UNREACHABLE, "health check timed out", time)
            framework.mark_task_unreachable(task)

        self._state.unreachable[agent.id] = UnreachableAgent(agent, time)
        self._drop_registered_agent(agent)

    def _give_up_on_agent(self, agent: RegisteredAgent) -> None:
        """Mark an agent as unreachable because it did not register again after a failover."""
        # The agent may have come back while this call waited for the rate limiter.
        if self._state.recovered.get(agent.id) is not agent or agent.id in self._departing:
            return
        since = self._state.clock.now()

        def on_stored() -> None:
            self._departing.discard(agent.id)
            if self._state.recovered.pop(agent.id, None):
                log.warning("Agent %s did not come back after the failover: marking it unreachable", agent)
                self._state.counters["recovery_slave_removals"] += 1
                self._state.unreachable[agent.id] = UnreachableAgent(agent, TimeInfo(nanoseconds=int(since * 1e9)))
                self._announce_failure(agent)

        self._departing.add(agent.id)
        self._records.store(agent, since, on_stored)

    def forget(self, agent_id: str) -> None:
        """Forget an unreachable agent, unless it is registering again at this moment."""
        # During an admission, the deletion would be written after the new record, and would leave a registered agent
        # without a record.
        if agent_id not in self._agents_being_admitted:
            self._records.drop(agent_id, lambda: self._state.unreachable.pop(agent_id, None))

    def _ping(self, agent: RegisteredAgent) -> None:
        """Count the last ping as missed unless it was answered, and send the next ping."""
        if not agent.ponged:
            agent.missed_pings += 1
            # `==` makes sure that the agent is queued only once to be marked unreachable. Pings continue during that
            # wait, so that an answer can still save the agent.
            if agent.missed_pings == self._state.options.max_agent_ping_timeouts:
                self._state.counters["slave_unreachable_scheduled"] += 1
                self._removal_limiter.acquire(partial(self._mark_unreachable_if_silent, agent))
        if agent.id in self._departing or self._state.agents.get(agent.id) is not agent:
            return
        agent.ponged = False
        self._state.send_to_agent(agent, agent_protocol.Ping())
        agent.ping = self._state.clock.after(self._state.options.agent_ping_timeout, lambda: self._ping(agent))

    def _on_host_lost(self, agent: RegisteredAgent) -> None:
        """Queue an agent to be marked unreachable at once, because its host does not answer probes."""
        if agent.id in self._state.recovered:
            self._removal_limiter.acquire(partial(self._give_up_on_agent, agent))
        else:
            self._state.counters["slave_unreachable_scheduled"] += 1
            self._removal_limiter.acquire(partial(self._mark_unreachable_if_silent, agent))

    def _update_stored_record(self, agent: RegisteredAgent) -> None:
        """Store an agent's record again, but only if the agent is still registered.

        The result of a probe can arrive after the agent has left, or while its admission or departure is being written.
        Storing the record then would bring back a deleted record, or overwrite a newer one.
        """
        is_being_written = agent.id in self._departing or agent.id in self._agents_being_admitted
        if self._state.agents.get(agent.id) is agent and not is_being_written:
            self._records.store(agent, unreachable=None, done=lambda: None)

    def _mark_unreachable_if_silent(self, agent: RegisteredAgent) -> None:
        """Mark an agent unreachable, unless it has answered while this call waited for the rate limiter."""
        is_registered = self._state.agents.get(agent.id) is agent and agent.id not in self._departing
        has_missed_pings = agent.missed_pings >= self._state.options.max_agent_ping_timeouts
        if is_registered and (has_missed_pings or self.hosts.is_lost(agent)):
            self.mark_unreachable(agent)
        else:
            self._state.counters["slave_unreachable_canceled"] += 1

    def _refuse(self, stream: str, reason: str) -> None:
        """Refuse a registration and close the stream. The agent then stops all its tasks."""
        log.warning("Refusing an agent: %s", reason)
        self._state.emit(ToAgent(stream, agent_protocol.Refused(reason)))
        self._state.emit(CloseAgent(stream))

    # Reregistration.

    def _clear_previous_registration(self, agent: RegisteredAgent) -> None:
        """Clear what is left of the previous registration of an agent."""
        if agent.ping:
            agent.ping.cancel()
        self._close_stream(agent)
        del self._state.agents_by_pid[agent.pid]
        self._rescind_offers(agent)
        self._state.allocator.remove_agent(agent.id)

    # Removal.

    def _begin_departure(self, agent: RegisteredAgent, write: Callable[[Done], object], finish: Done) -> None:
        """Disconnect an agent, call `write` to store the departure, and call `finish` once the departure is stored.

        `write` gets a callback, and must call it when the write is durable.
        """
        if agent.id in self._departing:
            return

        def on_stored() -> None:
            self._departing.discard(agent.id)
            self._state.allocator.remove_agent(agent.id)
            finish()
            if (since := self._state.gone.get(agent.id)) is not None:
                # An operator marked the agent gone during the write.
                self.mark_gone(agent.id, since)

        if agent.ping:
            agent.ping.cancel()
        self._departing.add(agent.id)
        self._close_stream(agent)
        self._state.allocator.deactivate_agent(agent.id)
        del self._state.agents_by_pid[agent.pid]

        write(on_stored)

    def _report_task_lost(
        self, framework: Framework, task: MasterTask, state: TaskState, message: str, since: TimeInfo | None = None
    ) -> None:
        """Tell a framework that one of its tasks was lost together with the task's agent."""
        if task.last_sent_state in TERMINAL:
            # The framework already knows that the task has ended, even if it has not acknowledged that.
            return

        by_operator = state is TaskState.TASK_GONE_BY_OPERATOR
        reason = _Reason.REASON_AGENT_REMOVED_BY_OPERATOR if by_operator else _Reason.REASON_AGENT_REMOVED
        status = msgspec.structs.replace(
            self._state.make_status(framework, task.id, task.agent_id, state, reason, message),
            executor_id=None if task.executor_id is None else ExecutorID(task.executor_id),
            unreachable_time=since,
        )
        self._state.send_status_update(framework, status)
        self._tasks.record_status(task, status, status, recover=False)

    def _drop_registered_agent(self, agent: RegisteredAgent) -> None:
        """Forget a departed agent's executors, offers and tasks, and announce the departure to operators and
        frameworks.
        """
        for executor in [*agent.executors.values()]:
            self._tasks.remove_executor(executor, recover=False)
        self._rescind_offers(agent)
        del self._state.agents[agent.id]
        agent.tasks.clear()
        agent.used.clear()
        self._state.changed(AgentRemoved(agent))
        self._announce_failure(agent)

    def _announce_failure(self, agent: RegisteredAgent) -> None:
        """Send every framework the FAILURE event for an agent."""
        for framework in self._state.frameworks.values():
            failure = Event.Failure(agent_id=AgentID(agent.id))
            self._state.send(framework, Event(type=Event.Type.FAILURE, failure=failure))

    def _close_stream(self, agent: RegisteredAgent) -> None:
        if agent.stream is not None:
            self._state.emit(CloseAgent(agent.stream))
            self._state.disconnect(agent)

    def _rescind_offers(self, agent: RegisteredAgent) -> None:
        for offer in [*agent.offers.values()]:
            self._offers.rescind(offer)


def _with_reservations(message: agent_protocol.Register, known: RegisteredAgent) -> agent_protocol.Register:
    """Return the registration with the reservations and volumes that the master has on record for the agent.

    The master's list replaces the agent's list, because the latest changes may not have reached the agent before its
    connection broke. The agent may also have come back with too few resources to hold these reservations. The master
    then pretends that the agent has enough, because refusing the agent would stop all its tasks. Raise ResourcesError
    if the resources are invalid.
    """
    info = message.agent
    declared = Resources.from_messages(info.resources)
    enlarged = enlarge_to_cover(declared, Resources.from_messages(known.checkpointed))
    if enlarged != declared:
        info = msgspec.structs.replace(info, resources=enlarged.to_messages())
    return msgspec.structs.replace(message, agent=info, checkpointed=known.checkpointed)
