"""The handler of `/v2/history` in Marathon's REST API, which lists recent events of apps and pods.

The events are changes, such as deployments, and incidents, such as a task that failed. `?id=/shop` selects an app, a
pod, or everything in a group; without it, the events of all apps and pods are listed. `?limit=N` keeps only the newest
N events. `?servers=true` adds the changes of Marathon's and the masters' leader.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from typing import Any

from aiohttp import web

from mesosctl.runtime.marathon.api.context import (
    Endpoint,
    make_json_response,
    read_query_flag,
    read_query_number,
)
from mesosctl.runtime.marathon.api.errors import make_unknown_app_error
from mesosctl.runtime.marathon.core.history import SERVERS
from mesosctl.runtime.marathon.core.structs import HistoryEvent
from mesosctl.shared.marathon_model import find_group, format_version, make_absolute

_DEFAULT_LIMIT = 200
_MAX_LIMIT = 1000


class HistoryRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/history", self.list)]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with the newest events of the selected apps and pods, ordered from the oldest to the newest."""
        marathon, id = self._context.marathon, make_absolute(request.query.get("id", "/"))
        limit = min(read_query_number(request, "limit", _DEFAULT_LIMIT), _MAX_LIMIT)

        # Select the app or pod `id` itself, and everything below `id` if it is a group.
        ids = [
            known_id
            for known_id in marathon.history.ids()
            if known_id == id or known_id.startswith(f"{id.rstrip('/')}/")
        ]
        if not ids and id not in marathon.specs and find_group(marathon.root, id) is None:
            raise make_unknown_app_error(id)

        def iter_events() -> Iterator[tuple[float, int, str, HistoryEvent]]:
            """Yield the events as tuples that sort by time.

            If two events of an app have the same time, `position` keeps them in their original order.
            """
            for app_id in ids:
                history = marathon.history.get_history(app_id)
                for position, event in enumerate((*history.changes[-limit:], *history.incidents)):
                    yield event.at, position, app_id, event
            if read_query_flag(request, "servers"):
                for position, event in enumerate(marathon.history.server_events):
                    yield event.at, position, SERVERS, event

        newest = heapq.nlargest(limit, iter_events())
        return make_json_response(
            request, {"events": [_render_event(app_id, event) for _, _, app_id, event in reversed(newest)]}
        )


def _render_event(app_id: str, event: HistoryEvent) -> dict[str, Any]:
    task = event.task
    return {
        "id": app_id,
        "time": format_version(event.at),
        "kind": event.kind,
        "message": event.message + (f" ({event.count} times)" if event.count > 1 else ""),
        "by": event.by,
        "version": event.version,
        "deployment": event.deployment,
        "fields": event.fields,
        "instance": task and task.instance,
        "taskId": task and task.task_id,
        "host": task and task.host,
        "exitStatus": event.exit_status,
        "count": event.count,
        "firstTime": format_version(event.first_at or event.at),
    }
