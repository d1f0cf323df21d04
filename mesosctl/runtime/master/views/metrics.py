"""Computes the metrics that the master serves at `/metrics/snapshot`.

Dashboards and alerts rely on the names of the metrics, so the names are the same as in Apache Mesos (see its
docs/monitoring.md). `collect_metrics` is the entry point. Most of the other functions yield one group of metrics as
(name, value) pairs. Resources are "held" if they are in use by frameworks or currently offered to frameworks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import chain, islice
from operator import attrgetter
from urllib.parse import quote

from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.http.pieces import batches, map_in_turns, run_in_turn
from mesosctl.runtime.master.records import Framework, MasterTask
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.views.roles import sum_in_batches, sum_with_subroles
from mesosctl.runtime.protocol.offers import Offer, OperationState
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.runtime.resources import Resources

_state_of = attrgetter("state")
_BATCH_SIZE = 1000
"""How many tasks are counted in one step. Other requests can be served between steps."""
_SCALARS = ("cpus", "gpus", "mem", "disk")
_OPERATIONS = tuple(
    kind.lower() for kind in Offer.Operation.Type if kind.value not in ("UNKNOWN", "LAUNCH", "LAUNCH_GROUP")
)
"""The kinds of offer operations that have counters, such as "reserve". Launches are not among them."""
_OPERATION_STATES = tuple(
    state.lower().removeprefix("operation_")
    for state in OperationState
    if state.value not in ("OPERATION_UNSUPPORTED", "OPERATION_UNKNOWN")
)
_KNOWN_COUNTERS = (
    "dropped_messages",
    "event_queue_dispatches",
    "event_queue_http_requests",
    "event_queue_messages",
    "http_cache_hits",
    "recovery_slave_removals",
    "slave_registrations",
    "slave_removals",
    *(f"slave_removals/reason_{reason}" for reason in ("registered", "unhealthy", "unregistered")),
    "slave_reregistrations",
    *(
        f"slave_{what}_{step}"
        for what in ("shutdowns", "unreachable")
        for step in ("canceled", "completed", "scheduled")
    ),
    *(
        f"{validity}_{what}"
        for validity in ("valid", "invalid")
        for what in (
            "executor_to_framework_messages",
            "framework_to_executor_messages",
            "operation_status_update_acknowledgements",
            "operation_status_updates",
            "status_update_acknowledgements",
            "status_updates",
        )
    ),
    *(
        f"messages_{name}"
        for name in (
            "authenticate",
            "deactivate_framework",
            "exited_executor",
            "operation_status_update",
            "register_framework",
            "reregister_framework",
            "unregister_slave",
            "update_slave",
        )
    ),
    *(f"operations/{kind}/{state}" for kind in _OPERATIONS for state in _OPERATION_STATES),
    *(state.lower().replace("task_", "tasks_") for state in TERMINAL),
)
"""The counters that are reported even before anything has been counted, with a value of zero.

Some count things that only Apache Mesos has, such as event queues. Those counters always stay zero.
"""
_MESSAGE_NAME_BY_CALL = {
    Call.Type.ACKNOWLEDGE: "status_update_acknowledgement",
    Call.Type.ACKNOWLEDGE_OPERATION_STATUS: "operation_status_update_acknowledgement",
    Call.Type.DECLINE: "decline_offers",
    Call.Type.KILL: "kill_task",
    Call.Type.ACCEPT: "launch_tasks",
    Call.Type.MESSAGE: "framework_to_executor",
    Call.Type.RECONCILE: "reconcile_tasks",
    Call.Type.RECONCILE_OPERATIONS: "reconcile_operations",
    Call.Type.REQUEST: "resource_request",
    Call.Type.REVIVE: "revive_offers",
    Call.Type.SUPPRESS: "suppress_offers",
    Call.Type.TEARDOWN: "unregister_framework",
}
"""Each type of call, with its name in the `messages_…` metrics.

Mesos names these metrics after the equivalent messages of its older protocol.
"""
_MESSAGE_SUMS = {
    "executor_to_framework": ("valid_executor_to_framework_messages", "invalid_executor_to_framework_messages"),
    "register_slave": ("slave_registrations",),
    "reregister_slave": ("slave_reregistrations",),
    "status_update": ("valid_status_updates", "invalid_status_updates"),
}
"""For each of these `messages_…` metrics, the counters that are added up to compute it."""
_OFFER_OUTCOMES = ("accepted", "declined", "rescinded", "sent")
_ACTIVE_STATES = tuple(state for state in TaskState if state not in TERMINAL and state is not TaskState.TASK_UNKNOWN)


async def collect_metrics(state: State) -> dict[str, float]:
    """Return the values of all the master's metrics by name.

    In a large cluster this is much work, which must not delay other requests. So `map_in_turns` and `run_in_turn` do
    the work in small steps, and other requests are served between the steps.
    """
    frameworks = tuple(state.frameworks.values())
    task_counts = {framework.id: Counter[TaskState]() for framework in frameworks}

    def count_states(batch: tuple[str, Sequence[MasterTask]]) -> None:
        framework_id, tasks = batch
        task_counts[framework_id].update(map(_state_of, tasks))

    await map_in_turns(count_states, _batch_active_tasks(frameworks))

    total = await sum_in_batches(agent.total for agent in state.agents.values())
    offered = await sum_in_batches(offer.resources for offer in state.offers.values())
    used = Resources.total(framework.used for framework in frameworks)
    held = used + offered

    def assemble_metrics() -> dict[str, float]:
        pairs = chain(
            _collect_cluster_gauges(state, task_counts.values()),
            _collect_event_counters(state),
            _collect_resource_metrics(total, used, held),
            _collect_role_metrics(state, total, held),
            _collect_internal_metrics(state),
        )
        metrics = {name: float(value) for name, value in pairs}
        for framework in frameworks:
            metrics |= _collect_framework_metrics(framework, task_counts[framework.id])
        return metrics

    return await run_in_turn(assemble_metrics)


def _batch_active_tasks(frameworks: Iterable[Framework]) -> Iterator[tuple[str, Sequence[MasterTask]]]:
    """Yield the frameworks' current and unreachable tasks in batches, as (framework id, tasks)."""
    for framework in frameworks:
        tasks = (*framework.tasks.values(), *framework.unreachable.values())
        yield from ((framework.id, batch) for batch in batches(tasks, _BATCH_SIZE))


def _collect_cluster_gauges(state: State, task_counts: Collection[Counter[TaskState]]) -> Iterator[tuple[str, float]]:
    """Yield whether this master leads, its uptime, and the current numbers of agents, frameworks, offers and tasks.

    `task_counts` has a counter for each framework, with the number of its tasks in each state.
    """
    agent_count, framework_count = len(state.agents), len(state.frameworks)
    connected = sum(agent.connected for agent in state.agents.values())
    subscribed = sum(framework.connected for framework in state.frameworks.values())

    yield "master/elected", state.elected is not None
    yield "master/uptime_secs", state.clock.monotonic() - state.running_since

    yield "master/slaves_active", connected
    yield "master/slaves_connected", connected
    yield "master/slaves_inactive", agent_count - connected
    yield "master/slaves_disconnected", agent_count - connected
    yield "master/slaves_unreachable", len(state.unreachable)

    yield "master/frameworks_active", subscribed
    yield "master/frameworks_connected", subscribed
    yield "master/frameworks_inactive", framework_count - subscribed
    yield "master/frameworks_disconnected", framework_count - subscribed

    yield "master/outstanding_offers", len(state.offers)
    for task_state in _ACTIVE_STATES:
        yield (
            f"master/{task_state.lower().replace('task_', 'tasks_')}",
            sum(counts[task_state] for counts in task_counts),
        )


def _collect_event_counters(state: State) -> Iterator[tuple[str, float]]:
    """Yield the master's event counters since it started, with the totals of offer operations and of messages."""
    for name in dict.fromkeys((*_KNOWN_COUNTERS, *state.counters)):
        yield f"master/{name}", state.counters[name]

    # Offer operations are counted by kind and state. Add them up by kind, by state, and overall.
    for kind in _OPERATIONS:
        yield (
            f"master/operations/{kind}/total",
            sum(state.counters[f"operations/{kind}/{operation_state}"] for operation_state in _OPERATION_STATES),
        )
    for operation_state in _OPERATION_STATES:
        yield (
            f"master/operations/{operation_state}",
            sum(state.counters[f"operations/{kind}/{operation_state}"] for kind in _OPERATIONS),
        )
    yield (
        "master/operations/total",
        sum(count for name, count in state.counters.items() if name.startswith("operations/")),
    )

    # The calls of schedulers are counted for each framework. Add them up over the current and the completed frameworks.
    calls = Counter[str | None]()
    for framework in chain(state.frameworks.values(), state.completed.values()):
        calls.update({kind: count for (category, kind), count in framework.counters.items() if category == "calls"})
    for call, name in _MESSAGE_NAME_BY_CALL.items():
        yield f"master/messages_{name}", calls[call]
    for name, counter_names in _MESSAGE_SUMS.items():
        yield f"master/messages_{name}", sum(state.counters[counter] for counter in counter_names)


def _collect_resource_metrics(total: Resources, used: Resources, held: Resources) -> Iterator[tuple[str, float]]:
    """Yield how much of each resource the cluster has, and how much of it is in use.

    `held` is what frameworks use plus what they are currently offered.
    """
    for name in _SCALARS:
        # Non-revocable resources have plain names such as `cpus_total`. Revocable resources have names such as
        # `cpus_revocable_total`.
        for suffix, in_cluster, in_use in (
            ("", total.filter(lambda kind: not kind.revocable), used.filter(lambda kind: not kind.revocable)),
            ("_revocable", total.revocable(), used.revocable()),
        ):
            total_amount, used_amount = in_cluster.scalar(name), in_use.scalar(name)
            yield f"master/{name}{suffix}_total", total_amount
            yield f"master/{name}{suffix}_used", used_amount
            yield f"master/{name}{suffix}_percent", used_amount / total_amount if total_amount else 0.0

    held_amounts = held.quantities().to_floats()
    for name, amount in total.quantities().to_floats().items():
        yield f"allocator/mesos/resources/{name}/total", amount
        yield f"allocator/mesos/resources/{name}/offered_or_allocated", held_amounts.get(name, 0.0)


def _collect_role_metrics(state: State, total: Resources, held: Resources) -> Iterator[tuple[str, float]]:
    """Yield each role's dominant share, and each quota together with the amount that the role holds.

    For each resource, a role and its subroles hold some fraction of the cluster's total. The largest of these fractions
    is the role's dominant share.
    """
    amounts = total.quantities()
    by_role = held.allocations()
    for role in dict.fromkeys(role for framework in state.frameworks.values() for role in framework.roles):
        held_amounts = sum_with_subroles(by_role, role).quantities()
        shares = [held_amounts.get(name, 0) / amount for name, amount in amounts.items()]
        yield f"allocator/mesos/roles/{role}/shares/dominant", max(shares, default=0.0)

    for role, quota in state.quotas.items():
        role_holds = sum_with_subroles(by_role, role).quantities().to_floats()
        for kind, scalars in (("guarantee", quota.guarantees), ("limit", quota.limits)):
            for name, scalar in scalars.items():
                yield f"allocator/mesos/quota/roles/{role}/resources/{name}/{kind}", scalar.value
                yield (
                    f"allocator/mesos/quota/roles/{role}/resources/{name}/offered_or_allocated",
                    role_holds.get(name, 0.0),
                )


def _collect_internal_metrics(state: State) -> Iterator[tuple[str, float]]:
    """Yield the queue lengths, timings and other metrics of the allocator and of the registrar, which stores state."""
    timings = state.timings
    yield "allocator/event_queue_dispatches", 0  # there is no queue
    yield "allocator/mesos/event_queue_dispatches", 0
    yield "allocator/mesos/allocation_runs", timings.allocation.count
    yield from timings.allocation.metrics("allocator/mesos/allocation_run_ms")
    yield from timings.allocation_latency.metrics("allocator/mesos/allocation_run_latency_ms")
    for role, filter_count in state.allocator.count_filters().items():
        yield f"allocator/mesos/offer_filters/roles/{role}/active", filter_count

    yield "registrar/log/recovered", state.elected is not None
    yield "registrar/queued_operations", state.registrar.queued
    yield "registrar/registry_size_bytes", state.registrar.size_bytes
    yield from timings.store.metrics("registrar/state_store_ms")
    yield from islice(timings.fetch.metrics("registrar/state_fetch_ms"), 1)  # only the latest value, no statistics


def _collect_framework_metrics(framework: Framework, task_counts: Counter[TaskState]) -> dict[str, float]:
    """Return one framework's metrics: its calls, events, offers, operations, tasks and suppressed roles.

    `task_counts` has the number of the framework's current and unreachable tasks in each state.
    """
    prefix = f"master/frameworks/{quote(framework.info.name, safe='')}/{framework.id}"
    counters = framework.counters
    metrics: dict[str, float] = {f"{prefix}/subscribed": float(framework.connected)}

    for category, kinds in (("calls", Call.Type), ("events", Event.Type)):
        known = [kind for kind in kinds if kind.value != "UNKNOWN"]
        metrics[f"{prefix}/{category}"] = float(sum(counters[category, kind] for kind in known))
        metrics |= {f"{prefix}/{category}/{kind.lower()}": float(counters[category, kind]) for kind in known}
    metrics |= {f"{prefix}/offers/{outcome}": float(counters["offers", outcome]) for outcome in _OFFER_OUTCOMES}

    launches = ("launch", "launch_group")
    metrics[f"{prefix}/operations"] = float(
        sum(count for (category, _), count in counters.items() if category == "operations")
    )
    metrics |= {
        f"{prefix}/operations/{operation}": float(counters["operations", operation.upper()])
        for operation in (*launches, *_OPERATIONS)
    }

    metrics |= {
        f"{prefix}/tasks/active/{task_state.lower()}": float(task_counts[task_state])
        for task_state in (*_ACTIVE_STATES, TaskState.TASK_UNKNOWN)
    }
    for role in framework.roles:
        metrics[f"{prefix}/roles/{role}/suppressed"] = float(role in framework.suppressed)
    for task_state in TERMINAL:
        metrics[f"{prefix}/tasks/terminal/{task_state.lower()}"] = float(counters["terminal", task_state])
    return metrics
