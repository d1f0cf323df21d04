"""Answers the calls of the Mesos master's operator API that drain, deactivate or reactivate an agent, or mark it gone.

Each function checks the caller's permission, and has `master/draining.py` prepare the change.
"""

from __future__ import annotations

from collections.abc import Awaitable, Mapping
from functools import partial

from mesosctl.runtime.master.operator.context import Function, MasterContext
from mesosctl.runtime.protocol.basics import DurationInfo
from mesosctl.runtime.protocol.master import Call


def drain(context: MasterContext, call: Call) -> Awaitable[int]:
    """Stop offering an agent's resources, and kill the agent's tasks.

    If the call has a `max_grace_period`, no task gets longer than that to exit.
    """
    arguments = call.drain_agent
    assert arguments
    context.permit.require("drain_agents")

    max_grace = arguments.max_grace_period
    grace = None
    if max_grace:
        grace = DurationInfo(nanoseconds=(max_grace.seconds or 0) * 10**9 + (max_grace.nanos or 0))

    draining = context.master.draining
    return context.commit(lambda: draining.drain(arguments.agent_id.value, grace, mark_gone=arguments.mark_gone))


def deactivate(context: MasterContext, call: Call) -> Awaitable[int]:
    """Stop offering an agent's resources, but leave its tasks running."""
    arguments = call.deactivate_agent
    assert arguments
    context.permit.require("deactivate_agents")
    return context.commit(partial(context.master.draining.deactivate, arguments.agent_id.value))


def reactivate(context: MasterContext, call: Call) -> Awaitable[int]:
    """Offer the resources of a deactivated or drained agent again."""
    arguments = call.reactivate_agent
    assert arguments
    context.permit.require("reactivate_agents")
    return context.commit(partial(context.master.draining.reactivate, arguments.agent_id.value))


def mark_gone(context: MasterContext, call: Call) -> Awaitable[int]:
    """Remove an agent that will never come back, and report its tasks as gone."""
    arguments = call.mark_agent_gone
    assert arguments
    context.permit.require("mark_agents_gone")
    return context.commit(partial(context.master.draining.mark_gone, arguments.agent_id.value))


FUNCTIONS: Mapping[Call.Type, Function] = {
    Call.Type.DRAIN_AGENT: drain,
    Call.Type.DEACTIVATE_AGENT: deactivate,
    Call.Type.REACTIVATE_AGENT: reactivate,
    Call.Type.MARK_AGENT_GONE: mark_gone,
}
