"""Builds the JSON entries for frameworks and their offers in the master's `/state` and similar endpoints.

The keys are the same as in Apache Mesos.
"""

from __future__ import annotations

from collections.abc import Iterable

from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.master.records import Capability, Framework, MasterOffer
from mesosctl.runtime.master.views.tasks import make_executor_view, make_task_view
from mesosctl.runtime.resources import Resources, summarize_resources
from mesosctl.runtime.views import Json


def make_framework_summary(framework: Framework) -> Json:
    """Return a framework's entry in `/state-summary`, except for the counts of tasks, which the caller adds."""
    info = framework.info
    view: Json = {
        "id": framework.id,
        "name": info.name,
        "used_resources": summarize_resources(framework.used),
        "offered_resources": summarize_resources(sum_offered_resources(framework.offers.values())),
        "capabilities": [capability.type for capability in info.capabilities if capability.type],
        "hostname": info.hostname or "",
        "webui_url": info.webui_url or "",
        "active": framework.active,
        "connected": framework.connected,
        "recovered": framework.recovered,
    }

    if info.principal is not None:
        view["principal"] = info.principal
    # Only frameworks that connect through libmesos' driver, instead of the HTTP API, have a `pid`.
    if framework.pid is not None:
        view["pid"] = framework.pid
    return view


def make_framework_view(framework: Framework) -> Json:
    """Return a framework's entry in `/state`: its summary, plus its settings, tasks, offers and executors."""
    info = framework.info
    view = make_framework_summary(framework)
    view |= {
        "user": info.user,
        "failover_timeout": info.failover_timeout,
        "checkpoint": info.checkpoint,
        "registered_time": framework.registered,
        "unregistered_time": framework.unregistered,
        "resources": summarize_resources(framework.used + sum_offered_resources(framework.offers.values())),
    }

    if framework.reregistered:
        view["reregistered_time"] = framework.reregistered
    if framework.has_capability(Capability.MULTI_ROLE):
        view["roles"] = framework.roles
    else:
        view["role"] = framework.roles[0]

    view |= {
        "tasks": LazyList(make_task_view, framework.tasks.values()),
        "unreachable_tasks": LazyList(make_task_view, framework.unreachable.values()),
        "completed_tasks": LazyList(make_task_view, framework.completed),
        "offers": LazyList(_make_offer_view, framework.offers.values()),
        "executors": LazyList(make_executor_view, framework.executors.values()),
        "offer_constraints": framework.offer_constraints,
    }
    if info.labels:
        view["labels"] = info.labels.labels
    return view


def sum_offered_resources(offers: Iterable[MasterOffer]) -> Resources:
    return Resources.total(offer.resources for offer in offers)


def _make_offer_view(offer: MasterOffer) -> Json:
    return {
        "id": offer.id,
        "framework_id": offer.framework_id,
        "allocation_info": {"role": offer.role},
        "slave_id": offer.agent_id,
        "resources": summarize_resources(offer.resources),
    }
