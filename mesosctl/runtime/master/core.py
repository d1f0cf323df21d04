"""The core of the Mesos master, a state machine: events come in as method calls, and actions go out through `emit`.

`Master` passes each call of a scheduler, operator or agent to the class that handles the call. `Master` does no I/O and
gets the time from a clock, so tests can simulate a whole cluster. `server.py` does the I/O.

A *stream* is the long-lived connection to a scheduler or an agent, and appears here only as an id. The server opens
streams, reports when they break, and closes them when an action says so. Before passing on a scheduler's call, the
server checks the call with `check_call` and `find_framework_for_call`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.master.accept_offers import OfferAcceptor
from mesosctl.runtime.master.actions import Emit, HostAnswer
from mesosctl.runtime.master.agent_reconciler import AgentReconciler
from mesosctl.runtime.master.agents import Agents
from mesosctl.runtime.master.allocator.hierarchical import Allocator
from mesosctl.runtime.master.draining import Draining
from mesosctl.runtime.master.frameworks import Frameworks
from mesosctl.runtime.master.inverse_offers import InverseOffers
from mesosctl.runtime.master.maintenance import Maintenance
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.operations import Operations
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.quota import Quotas
from mesosctl.runtime.master.rate_limits import Throttle
from mesosctl.runtime.master.reconciliation import MasterReconciliation
from mesosctl.runtime.master.records import Framework, RegisteredAgent
from mesosctl.runtime.master.registrar import RegistryChange, commit
from mesosctl.runtime.master.registry_gc import RegistryGc
from mesosctl.runtime.master.reservations import Reservations
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.tasks import MasterTasks
from mesosctl.runtime.master.validation.calls import validate_call
from mesosctl.runtime.master.weights import Weights
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.scheduler import Call

_Type = Call.Type


class Master:
    """Creates the parts of the master around one shared `State`, and routes each event to the right part."""

    def __init__(self, options: MasterOptions, clock: Clock, emit: Emit) -> None:
        self.state = State(options, clock, Allocator(clock, options.allocation), emit)
        self._throttle = Throttle(options.rate_limits, clock) if options.rate_limits else None

        self._offers = Offers(self.state)
        self._tasks = MasterTasks(self.state)
        self._frameworks = Frameworks(self.state, self._offers, self._tasks)
        self._reconciler = AgentReconciler(self.state, self._tasks, self._frameworks)
        self._agents = Agents(self.state, self._offers, self._tasks, self._reconciler)
        self.operations = Operations(self.state)
        self._acceptor = OfferAcceptor(self.state, self._offers, self._tasks, self.operations)
        self._reconciliation = MasterReconciliation(self.state)

        self.quotas = Quotas(self.state, self._offers)
        self.weights = Weights(self.state, self._offers)
        self.reservations = Reservations(self.state, self._offers)
        self.draining = Draining(self.state, self._offers, self._agents)
        self._registry_gc = RegistryGc(self.state, self._agents, self.draining)
        self.inverse_offers = InverseOffers(self.state)
        self.maintenance = Maintenance(self.state, self._offers, self.inverse_offers, self._agents.remove)

    def recover(self, registry: Mapping[str, bytes]) -> None:
        """Read what earlier masters have stored in the registry. Call this once, before `start`."""
        self.state.registrar.recover(registry)
        self.quotas.recover()
        self.weights.recover()
        self.maintenance.recover()
        self.draining.recover()
        self._agents.recover()
        self.state.allocator.restore_after_election(
            len(self.state.recovered), self.state.quotas.values(), self.state.weights
        )
        # The registrar, which reads and writes the registry, still holds a copy of all records. Every part has now read
        # its records, so free that memory by giving the registrar an empty registry.
        self.state.registrar.recover({})

    def start(self) -> None:
        """Start to make offers, and to wait for the agents in the registry to register again."""
        self.state.elected = self.state.clock.now()
        self._agents.start()
        self._registry_gc.start()
        self._offers.start()
        self.inverse_offers.start()

    def on_persisted(self) -> None:
        """Continue the work that was waiting for the last write to the registry, which is now durable."""
        self.state.registrar.on_persisted()

    # Schedulers.

    def subscribe(self, stream: str, call: Call, pid: str | None = None) -> None:
        """Handle a SUBSCRIBE call, which is answered on `stream`.

        `pid` is the scheduler's address if it uses the old libmesos driver instead of HTTP.
        """
        # `check_call` has made sure that the field is set.
        assert call.subscribe is not None
        self._frameworks.subscribe(stream, call.subscribe, pid)
        self.operations.resend_statuses(call.framework_id.value if call.framework_id else "")

    def delay(self, call: Call) -> float:
        """Return how many seconds a scheduler's call must wait because of rate limits.

        Raises Refusal (503) if too many calls are waiting already.
        """
        if self._throttle is None:
            return 0.0
        info = self.find_caller(call)
        return self._throttle.delay(info.principal if info else None)

    def find_caller(self, call: Call) -> FrameworkInfo | None:
        """Return the info of the framework that makes a call, or None if the framework is unknown."""
        if call.subscribe:
            return call.subscribe.framework_info
        framework = self.state.frameworks.get(call.framework_id.value if call.framework_id else "")
        return framework.info if framework else None

    def on_scheduler_aborted(self, framework: Framework) -> None:
        """Stop the offers to a framework whose scheduler has aborted its libmesos driver, until it subscribes again."""
        self._frameworks.abort(framework)

    def on_scheduler_disconnected(self, stream: str) -> None:
        self._frameworks.on_disconnected(stream)

    def find_framework_for_call(self, call: Call, stream: str | None) -> Framework:
        """Return the framework that makes a call other than SUBSCRIBE.

        `stream` is the request's Mesos-Stream-Id header. Raises Refusal (400, 403) unless the framework is currently
        subscribed on that stream.
        """
        framework = self.state.frameworks.get(call.framework_id.value if call.framework_id else "")
        if framework is None:
            raise Refusal(400, "Framework cannot be found")
        if not framework.connected:
            raise Refusal(403, "Framework is not subscribed")
        if stream is None:
            raise Refusal(400, "All non-subscribe calls should include the 'Mesos-Stream-Id' header")
        if stream != framework.stream:
            raise Refusal(
                400,
                f"The stream ID '{stream}' included in this request didn't match the stream ID currently"
                f" associated with framework ID {framework.id}",
            )
        return framework

    # Operators.

    def commit(self, change: RegistryChange, done: Callable[[], None] = lambda: None) -> None:
        """Write an operator's change to the registry. Once the write is durable, apply the change and call `done`."""
        commit(change, self.state.registrar, done)

    def set_whitelist(self, hostnames: Iterable[str] | None) -> None:
        """Offer only the agents with these host names, or all agents if `hostnames` is None."""
        self.state.allocator.set_whitelist(hostnames)
        self._offers.allocate_soon()

    def teardown(self, framework_id: str) -> None:
        """Remove a framework and kill its tasks, at an operator's request. Raises Refusal (400) if it is unknown."""
        framework = self.state.frameworks.get(framework_id)
        if framework is None:
            raise Refusal(400, "No framework found with specified ID")
        self._frameworks.remove(framework)
        self._offers.allocate_soon()

    def handle_call(self, framework: Framework, call: Call) -> int:
        """Handle a scheduler's call other than SUBSCRIBE, and return the HTTP status of the answer.

        Raises Refusal if the call is rejected or not implemented.
        """
        framework.counters["calls", call.type] += 1

        match call.type:
            case _Type.TEARDOWN:
                self._frameworks.remove(framework)
            case _Type.ACCEPT if call.accept:
                self._acceptor.accept(framework, call.accept)
            case _Type.DECLINE if call.decline:
                self._offers.decline(framework, call.decline)
            case _Type.ACCEPT_INVERSE_OFFERS if accepted := call.accept_inverse_offers:
                self.inverse_offers.answer(framework, accepted.inverse_offer_ids, accepted.filters, accept=True)
            case _Type.DECLINE_INVERSE_OFFERS if declined := call.decline_inverse_offers:
                self.inverse_offers.answer(framework, declined.inverse_offer_ids, declined.filters, accept=False)
            case _Type.REVIVE:
                self._frameworks.revive(framework, call.revive)
            case _Type.SUPPRESS:
                self._frameworks.suppress(framework, call.suppress)
            case _Type.KILL if call.kill:
                self._reconciliation.kill(framework, call.kill)
            case _Type.SHUTDOWN if call.shutdown:
                self._tasks.shutdown_executor(framework, call.shutdown)
            case _Type.ACKNOWLEDGE if call.acknowledge:
                self._tasks.acknowledge(framework, call.acknowledge)
                # A draining agent may have been waiting for this acknowledgement.
                self.draining.finish_drains()
            case _Type.RECONCILE if call.reconcile:
                self._reconciliation.reconcile(framework, call.reconcile)
            case _Type.RECONCILE_OPERATIONS if call.reconcile_operations:
                self.operations.reconcile(framework, call.reconcile_operations)
            case _Type.ACKNOWLEDGE_OPERATION_STATUS if call.acknowledge_operation_status:
                self.operations.acknowledge(framework, call.acknowledge_operation_status)
            case _Type.MESSAGE if call.message:
                self._tasks.forward_scheduler_message(framework, call.message)
            case _Type.REQUEST:
                # This call is only a hint, which Apache Mesos' allocator ignores too.
                pass
            case _Type.UPDATE_FRAMEWORK if call.update_framework:
                self._frameworks.update(framework, call.update_framework)
                return 200
            case _:
                raise Refusal(501, f"{call.type} is not implemented")
        return 202

    # Agents.

    def register_agent(self, stream: str, peer: str, message: agent_protocol.Register) -> None:
        """Handle the registration of an agent that connected from the address `peer`. It is answered on `stream`."""
        self._agents.register(stream, peer, message)

    def find_known_agent(self, agent_id: str) -> RegisteredAgent | None:
        """Find an agent that is registered, unreachable, or expected back after a failover."""
        return self._agents.find_known(agent_id)

    def on_agent_disconnected(self, stream: str) -> None:
        self._agents.on_disconnected(stream)

    def on_host_probed(self, agent_id: str, answer: HostAnswer) -> None:
        """Handle the result of a `ProbeHost` action, which tests whether an agent's host is running."""
        self._agents.hosts.on_probed(agent_id, answer)

    def handle_agent_message(self, stream: str, message: agent_protocol.FromAgent) -> None:
        """Handle any message from an agent other than its registration.

        Raises Refusal (400) if no agent is registered on that stream.
        """
        agent = self.state.agents_by_stream.get(stream)
        if agent is None:
            raise Refusal(400, "The agent is not registered on this stream")

        match message:
            case agent_protocol.StatusUpdate():
                self._tasks.on_status_update(agent, message)
            case agent_protocol.ExecutorExited():
                self._tasks.on_executor_exited(agent, message)
            case agent_protocol.ExecutorMessage():
                self._tasks.forward_executor_message(agent, message)
            case agent_protocol.History():
                self._reconciler.add_history(agent, message)
            case agent_protocol.Pong():
                self._agents.on_pong(agent, message.withheld)
                self.draining.finish_drains()
            case agent_protocol.Unregister():
                self.state.counters["messages_unregister_slave"] += 1
                self._agents.remove(agent, "the agent unregistered", "unregistered")
            case _:
                raise Refusal(400, "The agent is already registered")


def check_call(call: Call) -> None:
    """Raise Refusal (400) if a scheduler's call is malformed, for example if it lacks a required field."""
    if problem := validate_call(call):
        raise Refusal(400, f"Failed to validate scheduler::Call: {problem}")
