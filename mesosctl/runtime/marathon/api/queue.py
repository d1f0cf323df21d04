"""The handlers of `/v2/queue` in Marathon's REST API, which show the launch queue.

The queue has an item for each app or pod with instances that wait to be launched. An item explains the wait: it gives
the reasons why resource offers from Mesos were declined, and the remaining backoff delay after failed tasks.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any

from aiohttp import web

from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.marathon.api.context import Endpoint, make_shared_response
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.rights import require_own
from mesosctl.runtime.marathon.core.structs import Condition, QueueItem, UnusedOffer
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Attribute, Resource
from mesosctl.shared.marathon_model import Pod, RunSpec, app_json, format_version, make_absolute, pod_json

Json = dict[str, Any]


class Queue(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/queue", self.list), web.delete("/v2/queue/{path:.+}", self.reset)]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with the queue. `?embed=lastUnusedOffers` and `?embed=diagnosis` add these fields to each item."""
        embed = request.query.getall("embed", [])

        def view() -> object:
            marathon = self._context.marathon

            def render_with_diagnosis(item: QueueItem) -> Json:
                # The diagnosis is sent only on request, because the client library marathon-python fails on unknown
                # fields.
                diagnosis = {"diagnosis": marathon.diagnose(item.app)} if "diagnosis" in embed else {}
                # The item's statistics can be older than its instances, if the app has waited before.
                waiting = (one for one in marathon.instances(item.app.id) if one.condition is Condition.SCHEDULED)
                since = max(item.since, min((instance.since for instance in waiting), default=0))
                return _render_item(item, since, with_offers="lastUnusedOffers" in embed) | diagnosis

            return {"queue": LazyList(render_with_diagnosis, marathon.queue())}

        return await make_shared_response(self._context, request, view)

    async def reset(self, request: web.Request) -> web.Response:
        """Handle `DELETE /v2/queue/{id}/delay`, which resets the backoff delay of an app in the queue."""
        id, slash, last_segment = request.match_info["path"].rpartition("/")
        if not slash or last_segment != "delay":
            raise web.HTTPNotFound

        id = make_absolute(id)
        require_own(request, [id])
        marathon = self._context.marathon
        if not any(item.app.id == id for item in marathon.queue()):
            raise ApiError(404, f"Application {id} not found in tasks queue.")

        marathon.reset_delay(id)
        return empty_response(204)


def _render_item(item: QueueItem, since: float, with_offers: bool) -> Json:
    """Return the JSON of one queue item: the app, the number of waiting instances, the delay, and the offers seen.

    `format_version` formats any time as ISO 8601. It has that name because Marathon's versions are timestamps.
    """
    delay_left = max(0.0, item.delayed_until - time.time())
    summary: Json = {
        "processedOffersCount": item.processed,
        "unusedOffersCount": item.unused,
        "rejectSummaryLastOffers": _render_reject_summary(item.reject_last_offers),
        "rejectSummaryLaunchAttempt": _render_reject_summary(item.reject_launch_attempt),
    }
    if item.last_unused_at is not None:
        summary["lastUnusedOfferAt"] = format_version(item.last_unused_at)
    if item.last_used_at is not None:
        summary["lastUsedOfferAt"] = format_version(item.last_used_at)

    view = {
        **_render_definition(item.app),
        "count": item.count,
        "delay": {"timeLeftSeconds": int(delay_left), "overdue": delay_left <= 0},
        "since": format_version(since),
        "processedOffersSummary": summary,
    }
    if with_offers:
        view["lastUnusedOffers"] = [_render_unused_offer(unused) for unused in item.last_unused_offers]
    return view


def _render_definition(spec: RunSpec) -> Json:
    return {"pod": pod_json(spec)} if isinstance(spec, Pod) else {"app": app_json(spec)}


def _render_reject_summary(summary: Mapping[str, tuple[int, int]]) -> list[Json]:
    return [
        {"reason": reason, "declined": declined, "processed": processed}
        for reason, (declined, processed) in summary.items()
    ]


def _render_unused_offer(unused: UnusedOffer) -> Json:
    offer: Offer = unused.offer
    return {
        "offer": {
            "id": offer.id.value,
            "hostname": offer.hostname,
            "agentId": offer.agent_id.value,
            "resources": [
                {**_render_resource_or_attribute(resource), "role": resource.role or "*"}
                for resource in offer.resources
            ],
            "attributes": [_render_resource_or_attribute(attribute) for attribute in offer.attributes],
        },
        "reason": list(unused.reasons),
        "timestamp": format_version(unused.at),
    }


def _render_resource_or_attribute(item: Resource | Attribute) -> Json:
    view: Json = {"name": item.name}
    if item.scalar:
        view["scalar"] = item.scalar.value
    if item.ranges:
        view["ranges"] = [{"begin": span.begin, "end": span.end} for span in item.ranges.range]
    if item.set:
        view["set"] = list(item.set.item)
    if isinstance(item, Attribute) and item.text:
        view["text"] = item.text.value
    return view
