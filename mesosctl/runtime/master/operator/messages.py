"""Converts the Mesos master's records of tasks, executors, agents and frameworks into messages of the operator API.

`reads.py` uses these messages for responses, and `subscribers.py` uses them for events.

Frameworks may use either format of reservations (see `Form`), but operators always get the refined format.
`to_messages()` writes only the refined format. `to_messages(Form.ENDPOINT)` adds the fields of the simple format.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

import msgspec

from mesosctl.runtime import views
from mesosctl.runtime.http.long_messages import make_lazy_list
from mesosctl.runtime.master.offers import build_offer_message
from mesosctl.runtime.master.records import Framework, MasterExecutor, MasterOffer, MasterTask, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.protocol import offers
from mesosctl.runtime.protocol import tasks as wire
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, FrameworkID, TimeInfo
from mesosctl.runtime.protocol.master import Response
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.resources import Form, Resources
from mesosctl.runtime.secret_values import redact_secrets


def build_task_message(task: MasterTask) -> wire.Task:
    return views.make_task_message(
        task.info,
        framework_id=FrameworkID(task.framework_id),
        executor_id=None if task.executor_id is None else ExecutorID(task.executor_id),
        state=task.state,
        resources=task.resources.to_messages() if _has_simple_format(task.info.resources) else task.info.resources,
        statuses=task.statuses,
        last_sent_status=task.last_sent_status,
    )


def build_executor_message(executor: MasterExecutor) -> Response.GetExecutors.Executor:
    """Return the message for an executor, with its secret values hidden."""
    info = redact_secrets(executor.info)
    if _has_simple_format(info.resources):
        info = msgspec.structs.replace(info, resources=executor.resources.to_messages())
    return Response.GetExecutors.Executor(executor_info=info, agent_id=AgentID(executor.agent_id))


def build_agent_message(agent: RegisteredAgent) -> Response.GetAgents.Agent:
    return Response.GetAgents.Agent(
        agent_info=agent.info,
        active=agent.active,
        deactivated=agent.restriction is not None,  # An operator has deactivated or drained the agent.
        version=agent.version,
        pid=agent.pid,
        registered_time=to_time_info(agent.registered),
        reregistered_time=to_time_info(agent.reregistered) if agent.reregistered else None,
        total_resources=agent.total.to_messages(Form.ENDPOINT),
        allocated_resources=_sum_resources(agent.used.values()),
        offered_resources=_sum_resources(offer.resources for offer in agent.offers.values()),
        capabilities=agent.capabilities,
        drain_info=agent.drain,
        estimated_drain_start_time=to_time_info(agent.drain_started) if agent.drain_started else None,
    )


def build_framework_message(framework: Framework, state: State) -> Response.GetFrameworks.Framework:
    """Return the full message for a framework, including its offers, inverse offers and resources."""
    outstanding_offers = framework.offers.values()
    return msgspec.structs.replace(
        build_short_framework_message(framework),
        unregistered_time=to_time_info(framework.unregistered) if framework.unregistered else None,
        offers=make_lazy_list(
            partial(_build_operator_offer, framework),
            [(offer, state.agents[offer.agent_id]) for offer in outstanding_offers],
        ),
        inverse_offers=tuple(
            inverse_offer.message
            for inverse_offer in state.inverse_offers.values()
            if inverse_offer.framework_id == framework.id
        ),
        allocated_resources=framework.used.to_messages(Form.ENDPOINT),
        offered_resources=_sum_resources(offer.resources for offer in outstanding_offers),
        offer_constraints=framework.offer_constraints,
    )


def _build_operator_offer(framework: Framework, offer_and_agent: tuple[MasterOffer, RegisteredAgent]) -> offers.Offer:
    """Return the message for an offer as operators see it.

    The message that the framework itself gets depends on the framework's capabilities. Operators always get the refined
    format of reservations, and the offer's role.
    """
    offer, agent = offer_and_agent
    return msgspec.structs.replace(
        build_offer_message(offer, framework, agent),
        resources=offer.resources.to_messages(),
        allocation_info=Resource.AllocationInfo(role=offer.role),
    )


def build_short_framework_message(framework: Framework) -> Response.GetFrameworks.Framework:
    """Return the short form of a framework's message, without offers and resources. Events use this form."""
    return Response.GetFrameworks.Framework(
        framework_info=framework.info,
        active=framework.active,
        connected=framework.connected,
        recovered=framework.recovered,
        registered_time=to_time_info(framework.registered),
        reregistered_time=to_time_info(framework.reregistered or framework.registered),
        unregistered_time=to_time_info(framework.unregistered),
    )


def _has_simple_format(resources: Iterable[Resource]) -> bool:
    """Check whether resources use the simple format for reservations, and so must be converted for operators."""
    return any(resource.role is not None for resource in resources)


def to_time_info(seconds: float) -> TimeInfo:
    return TimeInfo(nanoseconds=int(seconds * 1e9))


def _sum_resources(parts: Iterable[Resources]) -> tuple[Resource, ...]:
    return Resources.total(parts).to_messages(Form.ENDPOINT)
