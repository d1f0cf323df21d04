"""Builds the JSON entries for agents in the master's `/state`, `/state-summary` and `/slaves` endpoints.

The keys are the same as in Apache Mesos.
"""

from __future__ import annotations

from mesosctl.runtime.master.records import NOTHING, RegisteredAgent
from mesosctl.runtime.master.views.frameworks import sum_offered_resources
from mesosctl.runtime.resources import Form, Resources, summarize_resources
from mesosctl.runtime.views import Json, attributes_view, reservations_view


def make_agent_view(agent: RegisteredAgent) -> Json:
    """Return an agent's entry in `/state`: its identity, a summary of its resources, and whether it is draining."""
    view: Json = {
        "id": agent.id,
        "hostname": agent.info.hostname,
        "port": agent.info.port,
        "attributes": attributes_view(agent.info.attributes),
        "pid": agent.pid,
        "registered_time": agent.registered,
    }
    if agent.reregistered:
        view["reregistered_time"] = agent.reregistered
    if agent.info.domain:
        view["domain"] = agent.info.domain

    view |= {
        "resources": summarize_resources(agent.total),
        "used_resources": summarize_resources(_sum_used_resources(agent)),
        "offered_resources": summarize_resources(sum_offered_resources(agent.offers.values())),
        "reserved_resources": reservations_view(agent.total),
        "unreserved_resources": summarize_resources(agent.total.select_unreserved()),
        "active": agent.active,
        # An agent has a `restriction` while an operator has deactivated or drained it.
        "deactivated": agent.restriction is not None,
        "version": agent.version,
        "capabilities": [capability.type for capability in agent.capabilities if capability.type],
    }

    if agent.drain:
        view["drain_info"] = agent.drain
    if agent.restriction and not agent.connected:
        # A deactivated agent is never `active`, so that field cannot show that it has disconnected too.
        view["disconnected"] = True
    if agent.drain_started:
        view["estimated_drain_start_time_seconds"] = agent.drain_started
    return view


def make_recovered_agent_view(agent: RegisteredAgent) -> Json:
    """Return the short entry for an agent in `State.recovered`."""
    shown_keys = ("domain", "id", "hostname", "port", "attributes")
    return {name: value for name, value in make_agent_view(agent).items() if name in shown_keys}


def make_full_agent_view(agent: RegisteredAgent) -> Json:
    """Return an agent's entry in `/slaves`: its entry in `/state`, plus its resources as complete Resource messages."""
    reservations = agent.total.reservations()
    return make_agent_view(agent) | {
        "reserved_resources_full": {
            role: reserved.to_messages(Form.ENDPOINT) for role, reserved in reservations.items()
        },
        "unreserved_resources_full": agent.total.select_unreserved().to_messages(Form.ENDPOINT),
        "used_resources_full": _sum_used_resources(agent).to_messages(Form.ENDPOINT),
        "offered_resources_full": sum_offered_resources(agent.offers.values()).to_messages(Form.ENDPOINT),
    }


def _sum_used_resources(agent: RegisteredAgent) -> Resources:
    return sum(agent.used.values(), NOTHING)
