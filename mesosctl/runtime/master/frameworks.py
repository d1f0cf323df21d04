"""Manages the Mesos master's frameworks: subscription, failover of schedulers, disconnection and removal.

A framework, such as Marathon, is a scheduler together with its tasks. The scheduler receives events on a *stream*, a
long-lived connection that appears here as an id. If the stream breaks, the master keeps the framework and its tasks
until the framework's failover timeout has passed. During that time, a scheduler may subscribe again. A removed
framework is kept in the list of *completed* frameworks. `core.Master` passes the schedulers' calls here.
"""

from __future__ import annotations

import logging

import msgspec

from mesosctl.runtime import agent_news, agent_protocol, probe_names
from mesosctl.runtime.master.actions import (
    CloseScheduler,
    FrameworkAdded,
    FrameworkRemoved,
    FrameworkUpdated,
    ToScheduler,
)
from mesosctl.runtime.master.allocator.constraints import compile_constraints
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.records import Framework, MasterTask, get_framework_roles
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.tasks import MasterTasks
from mesosctl.runtime.master.validation.frameworks import (
    has_unknown_role,
    validate_framework,
    validate_framework_update,
    validate_same_principal,
)
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.scheduler import Call, Event, OfferConstraints
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.shared.master_limits import FRAMEWORKS

log = logging.getLogger(__name__)

_HEARTBEAT = Event(type=Event.Type.HEARTBEAT)


class Frameworks:
    """Adds, updates and removes frameworks in the master's state, and keeps the allocator and the agents informed."""

    def __init__(self, state: State, offers: Offers, tasks: MasterTasks) -> None:
        self._state = state
        self._offers = offers
        self._tasks = tasks

    def subscribe(self, stream: str, call: Call.Subscribe, pid: str | None = None) -> None:
        """Subscribe a scheduler on `stream`, for a new framework or in place of a framework's previous scheduler.

        If the call is invalid or not allowed, the scheduler gets an ERROR event and its stream is closed. `pid` is the
        scheduler's address if it uses the old libmesos driver instead of HTTP.
        """
        info = call.framework_info
        problem = validate_framework(info, call.suppressed_roles, self._state.options)
        problem = problem or self._find_constraints_problem(call) or self._find_roles_problem(info)

        existing = self._state.frameworks.get(info.id.value) if info.id else None
        if problem is None and info.id and info.id.value in self._state.completed:
            problem = "Framework has been removed"
        # A framework must keep its principal. But a framework that had no principal may gain a principal when it
        # subscribes again.
        if problem is None and existing and existing.info.principal:
            problem = validate_same_principal(existing.info, info)
        if problem is None and existing is None:
            problem = self._find_limit_problem()

        if problem is not None:
            log.warning(
                "Refusing framework %s (%s): %s", info.id.value if info.id else "without id", info.name, problem
            )
            self._close_with_error(stream, problem)
        elif existing:
            self._resubscribe(existing, stream, call, pid)
        else:
            self._subscribe_new(stream, call, pid)

    def abort(self, framework: Framework) -> None:
        """Make no more offers to a framework until it subscribes again. Its tasks continue."""
        framework.aborted = True
        self._state.allocator.deactivate_framework(framework.id)
        self._withdraw_offers(framework)

    def on_disconnected(self, stream: str) -> None:
        """Stop the offers to a framework whose stream broke.

        The framework is removed unless a scheduler subscribes again within the failover timeout.
        """
        framework = next(
            (candidate for candidate in self._state.frameworks.values() if candidate.stream == stream), None
        )
        if framework is None:
            return

        log.info(
            "Framework %s (%s) is disconnected; it has %g s to reconnect",
            framework.id,
            framework.info.name,
            framework.info.failover_timeout,
        )
        self._detach_stream(framework)
        self._state.allocator.deactivate_framework(framework.id)
        self._withdraw_offers(framework)
        framework.failover = self._state.clock.after(framework.info.failover_timeout, lambda: self.remove(framework))

    def remove(self, framework: Framework) -> None:
        """Remove a framework for good: kill its tasks, disconnect its scheduler, and list it as completed."""
        log.info("Removing framework %s (%s) with %d tasks", framework.id, framework.info.name, len(framework.tasks))
        self._withdraw_offers(framework)
        for agent in self._state.agents.values():
            self._state.send_to_agent(agent, agent_protocol.ShutdownFramework(framework.framework_id))

        # Record the tasks as killed now, without waiting for the agents to confirm it.
        for task in [*framework.tasks.values()]:
            self._record_task_killed(framework, task)
        for executor in [*framework.executors.values()]:
            self._tasks.remove_executor(executor)

        for task in [*framework.unreachable.values()]:
            status = self._make_killed_status(framework, task)
            task.state = status.state
            # The status counts as sent to the framework.
            task.last_sent_status = status
            task.statuses += (status,)
            framework.complete(task)
        framework.unreachable.clear()

        stream = framework.stream
        self._detach_stream(framework)
        if stream is not None:
            self._state.emit(CloseScheduler(stream))

        framework.unregistered = self._state.clock.now()
        self._state.allocator.remove_framework(framework.id)
        del self._state.frameworks[framework.id]
        self._add_to_completed(framework)
        self._state.changed(FrameworkRemoved(framework))

    def recover(self, info: FrameworkInfo) -> Framework:
        """Add a framework that this master does not know, but that an agent has reported.

        This happens after a failover to a new master. The framework gets no offers until its scheduler subscribes
        again.
        """
        framework = self._create_framework(info)
        framework.recovered = True
        self._state.frameworks[framework.id] = framework
        self._state.allocator.add_framework(framework.id, info, active=False)
        self._state.changed(FrameworkAdded(framework))
        return framework

    def recover_completed(self, info: FrameworkInfo) -> None:
        """List a framework as completed, because an agent reports that an earlier master removed it."""
        framework_id = info.id.value if info.id else ""
        if framework_id not in self._state.frameworks and framework_id not in self._state.completed:
            framework = self._create_framework(info)
            framework.unregistered = self._state.clock.now()
            self._add_to_completed(framework)

    def revive(self, framework: Framework, call: Call.Revive | None) -> None:
        """Handle REVIVE: resume offers for the given roles, or for all of the framework's roles if none is given.

        A call with a role that the framework does not have is ignored.
        """
        roles = call.roles if call else ()
        if not has_unknown_role(framework, roles):
            framework.suppressed -= set(roles or framework.roles)
            self._state.allocator.revive(framework.id, roles)
            self._offers.held.on_revived(framework)
            self._offers.allocate_soon()

    def suppress(self, framework: Framework, call: Call.Suppress | None) -> None:
        """Handle SUPPRESS: stop offers for the given roles, or for all of the framework's roles if none is given.

        A call with a role that the framework does not have is ignored.
        """
        roles = call.roles if call else ()
        if not has_unknown_role(framework, roles):
            framework.suppressed |= set(roles or framework.roles)
            self._state.allocator.suppress(framework.id, roles)

    def update(self, framework: Framework, call: Call.UpdateFramework) -> None:
        """Handle UPDATE_FRAMEWORK. Raises Refusal if the info is invalid, or changes a field that cannot change."""
        info = call.framework_info
        problem = validate_framework(info, call.suppressed_roles, self._state.options)
        if problem is not None:
            raise Refusal(400, f"Supplied FrameworkInfo is not valid: {problem}")
        problem = validate_framework_update(framework.info, info) or self._find_constraints_problem(call)
        if problem is not None:
            raise Refusal(400, problem)
        if problem := self._find_roles_problem(info):
            raise Refusal(403, problem)

        self._apply_update(framework, info, call)
        self._state.changed(FrameworkUpdated(framework))
        self._offers.allocate_soon()

    def _subscribe_new(self, stream: str, call: Call.Subscribe, pid: str | None) -> None:
        """Add a framework that this master does not know, and confirm its subscription.

        A framework without an id is given a new id.
        """
        info = call.framework_info
        if info.id is None or not info.id.value:
            info = msgspec.structs.replace(info, id=FrameworkID(self._state.new_framework_id()))
        framework = self._create_framework(info)
        framework.suppressed = set(call.suppressed_roles)
        framework.offer_constraints = call.offer_constraints or OfferConstraints()
        self._state.frameworks[framework.id] = framework

        constraints = compile_constraints(call.offer_constraints, self._state.options.regex_size)
        self._state.allocator.add_framework(
            framework.id, info, suppressed=call.suppressed_roles, constraints=constraints
        )

        self._confirm_subscription(framework, stream, pid)
        self._state.changed(FrameworkAdded(framework))

    def _resubscribe(self, framework: Framework, stream: str, call: Call.Subscribe, pid: str | None) -> None:
        """Connect a known framework to a new scheduler, and disconnect the previous scheduler if it is still there."""
        if framework.stream is not None:
            previous_stream = framework.stream
            log.info("Another scheduler is taking over framework %s (%s)", framework.id, framework.info.name)
            self._detach_stream(framework)
            self._close_with_error(previous_stream, "Framework failed over")

        # A new scheduler cannot change the framework's `user` and `checkpoint`, because agents rely on these fields.
        info = msgspec.structs.replace(
            call.framework_info, user=framework.info.user, checkpoint=framework.info.checkpoint
        )
        self._withdraw_offers(framework)
        self._apply_update(framework, info, call)

        # Deactivate the framework for a moment, because that drops the offer filters that its previous scheduler has
        # set.
        self._state.allocator.deactivate_framework(framework.id)
        self._state.allocator.activate_framework(framework.id)
        framework.recovered = False
        framework.reregistered = self._state.clock.now()
        self._confirm_subscription(framework, stream, pid)
        self._state.changed(FrameworkUpdated(framework))

    def _find_limit_problem(self) -> str | None:
        """Return an error message if one more framework would exceed the master's limit, or else None."""
        limits = self._state.options.limits
        count = len(self._state.frameworks) + 1
        if count <= limits.get_value(FRAMEWORKS):
            return None
        return f"With this framework the master {limits.describe_excess(FRAMEWORKS, count)}"

    def _find_roles_problem(self, info: FrameworkInfo) -> str | None:
        """Return an error message if the access control lists forbid one of the framework's roles, or else None."""
        permit, roles = self._state.make_permit(info), get_framework_roles(info)
        if all(permit.allows("register_frameworks", role) for role in roles):
            return None
        return f"Not authorized to use roles '{{ {', '.join(sorted(roles))} }}'"

    def _find_constraints_problem(self, call: Call.Subscribe | Call.UpdateFramework) -> str | None:
        """Return why the call's offer constraints are invalid, or None.

        The constraints may name only the framework's own roles.
        """
        constraints_by_role = call.offer_constraints.role_constraints if call.offer_constraints else {}
        for role in constraints_by_role:
            if role not in get_framework_roles(call.framework_info):
                return (
                    f"Offer constraints specify `role_constraints` for a role '{role}'"
                    " that is not contained in the set of roles"
                )

        try:
            compile_constraints(call.offer_constraints, self._state.options.regex_size)
        except ValueError as error:
            return f"Offer constraints are not valid: {error}"
        return None

    def _apply_update(
        self, framework: Framework, info: FrameworkInfo, call: Call.Subscribe | Call.UpdateFramework
    ) -> None:
        """Store a framework's new info, suppressed roles and offer constraints. Tell the allocator and the agents."""
        framework.info = info
        framework.suppressed = set(call.suppressed_roles)
        framework.offer_constraints = call.offer_constraints or OfferConstraints()
        constraints = compile_constraints(call.offer_constraints, self._state.options.regex_size)
        self._state.allocator.update_framework(
            framework.id, info, suppressed=call.suppressed_roles, constraints=constraints
        )
        for agent in self._state.agents_of(framework):
            self._state.send_to_agent(agent, agent_protocol.UpdateFramework(info))

    def _confirm_subscription(self, framework: Framework, stream: str, pid: str | None) -> None:
        """Attach a framework to its new stream, send SUBSCRIBED, and start its heartbeats and offers."""
        if framework.failover:
            framework.failover.cancel()
            framework.failover = None
        framework.stream = stream
        framework.pid = pid
        framework.aborted = False
        self._offers.held.on_subscribed(framework)
        log.info("Framework %s (%s) is subscribed", framework.id, framework.info.name)
        framework.counters["calls", Call.Type.SUBSCRIBE] += 1

        subscribed = Event.Subscribed(
            framework_id=framework.framework_id,
            heartbeat_interval_seconds=self._state.options.heartbeat_interval,
            master_info=self._state.options.info,
        )
        self._state.send(framework, Event(type=Event.Type.SUBSCRIBED, subscribed=subscribed))
        self._send_heartbeat(framework)

        # An agent that registers again may have a new host name or zone. A framework can ask for news of such changes.
        # It may have missed some news while it was disconnected, so send the news for every agent that has registered
        # again.
        if agent_news.is_requested_by(framework.info):
            for agent in self._state.agents.values():
                if agent.reregistered:
                    self._state.send(framework, agent_news.make_news_event(agent.info))
        self._offers.allocate_soon()

    def _send_heartbeat(self, framework: Framework) -> None:
        """Send a heartbeat to the scheduler, and schedule the next one."""
        self._state.send(framework, _HEARTBEAT)
        framework.heartbeat = self._state.clock.after(
            self._state.options.heartbeat_interval, lambda: self._send_heartbeat(framework)
        )

    def _detach_stream(self, framework: Framework) -> None:
        """Forget a framework's stream, without closing it, and cancel its heartbeat and failover timers."""
        framework.stream = None
        for timer in (framework.heartbeat, framework.failover):
            if timer:
                timer.cancel()
        framework.heartbeat = framework.failover = None

    def _close_with_error(self, stream: str, message: str) -> None:
        self._state.emit(ToScheduler(stream, Event(type=Event.Type.ERROR, error=Event.Error(message=message))))
        self._state.emit(CloseScheduler(stream))

    def _withdraw_offers(self, framework: Framework) -> None:
        """Withdraw a framework's offers. Its scheduler is no longer listening, and so is not told."""
        for offer in [*framework.offers.values()]:
            self._offers.held.on_unanswered(offer)
            self._offers.give_back(offer)

    def _record_task_killed(self, framework: Framework, task: MasterTask) -> None:
        """Record that a task of a removed framework was killed, unless it has ended already, and forget the task."""
        if not task.ended:
            status = self._make_killed_status(framework, task)
            self._tasks.record_status(task, status, status)
        self._tasks.mark_completed(task)

    def _make_killed_status(self, framework: Framework, task: MasterTask) -> TaskStatus:
        """Return the TASK_KILLED status for a task whose framework is being removed."""
        return self._state.make_status(
            framework,
            task.id,
            task.agent_id,
            TaskState.TASK_KILLED,
            TaskStatus.Reason.REASON_FRAMEWORK_REMOVED,
            f"Framework {framework.id} removed",
        )

    def _create_framework(self, info: FrameworkInfo) -> Framework:
        """Create the record of a framework, including the completed tasks that agents have already reported for it."""
        options = self._state.options
        now = self._state.clock.now()
        framework = Framework(
            info,
            registered=now,
            max_completed=options.max_completed_tasks_per_framework,
            max_unreachable=options.max_unreachable_tasks_per_framework,
        )
        framework.add_completed_tasks(self._state.histories.pop(framework.id, ()))
        return framework

    def _add_to_completed(self, framework: Framework) -> None:
        """Add a framework to the list of completed frameworks, and drop the oldest if there are too many."""
        # The commands `mesosctl doctor` and `mesosctl verify` each register a test framework, and may run every few
        # minutes. Keep only the latest test framework, so that test frameworks do not push the users' frameworks out of
        # the list.
        if framework.info.name == probe_names.FRAMEWORK:
            earlier_ids = [
                completed.id
                for completed in self._state.completed.values()
                if completed.info.name == framework.info.name
            ]
            for earlier_id in earlier_ids:
                del self._state.completed[earlier_id]

        self._state.completed[framework.id] = framework
        while len(self._state.completed) > self._state.options.max_completed_frameworks:
            oldest_id = next(iter(self._state.completed))
            del self._state.completed[oldest_id]
