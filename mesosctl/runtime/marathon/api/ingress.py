"""`/v2/ingress`: the routes that ingress hosts serve, and the problems of apps' labels.

Marathon decides who has a host name or a port, so all ingress hosts agree, and they never see a definition.
`?after=DIGEST` waits a few seconds for a different answer, and marks the caller as an ingress. `?id=` selects one app.
In return, each host posts what it serves to `/v2/ingress/reports`.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import time
from typing import Any

import msgspec
from aiohttp import web

from mesosctl.runtime.http.audit import describe
from mesosctl.runtime.marathon.api.context import Context, answer, body
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.rights import limited_login
from mesosctl.shared.marathon_model import Group, Pod, ValidationError, Violation, absolute
from mesosctl.shared.marathon_model.answers.serving import IngressReport, route_key
from mesosctl.shared.marathon_model.ingress import pod_problems

WAIT_SECONDS = 5.0
"""Less than a follower waits for the leader's answer."""
_RECHECK_SECONDS = 0.5
"""Readiness has no event, and a ready task must get traffic within a second."""
_PAUSE_SECONDS = 0.05
_EVENTS = frozenset(
    {"instance_changed_event", "instance_health_changed_event", "health_status_changed_event", "deployment_info"}
)


class IngressRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/ingress", self.list), web.post("/v2/ingress/reports", self.report)]

    async def list(self, request: web.Request) -> web.Response:
        login, after = limited_login(request), request.query.get("after")
        if after is None or (login and login.kind != "ingress"):
            return answer(request, self._document(absolute(request.query["id"]) if "id" in request.query else None))
        self._context.marathon.note_ingress()
        bus, end = self._context.bus, time.monotonic() + WAIT_SECONDS
        while True:
            subscription = bus.subscribe(_EVENTS, light=True, cut_off=lambda: None)
            try:
                began = time.monotonic()
                document = self._document()
                if document["digest"] != after or began >= end:
                    return answer(request, document if document["digest"] != after else {"digest": after})
                pause = max(_PAUSE_SECONDS, 4 * (time.monotonic() - began))  # a large cluster has many events
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_RECHECK_SECONDS):
                        await subscription.next()
            finally:
                bus.leave(subscription)
            await asyncio.sleep(pause)

    async def report(self, request: web.Request) -> web.Response:
        describe(request, changes=False)  # it comes every few seconds
        try:
            report = msgspec.convert(await body(request), IngressReport)
        except msgspec.ValidationError as error:
            raise ValidationError(Violation("/", str(error))) from None
        login = limited_login(request)
        if login and login.name.rpartition("@")[2] != report.host:
            raise ApiError(403, f"Login '{login.name}' may not report for {report.host}")
        self._context.marathon.serving.receive(report)
        return web.Response(status=204)

    def _document(self, only: str | None = None) -> dict[str, Any]:
        marathon = self._context.marathon
        table = marathon.routes
        routes, revisions, problems = [], {}, {}
        for id, spec in sorted(marathon.specs.items()):
            if only not in (None, id):
                continue
            if isinstance(spec, Pod):
                problems[id] = pod_problems(spec)
                continue
            owned = table.apps[id]
            problems[id] = owned.problems
            for requested in owned.exposure.routes:
                route, revisions[route_key(id, requested.index)] = table.live(owned, requested)
                routes.append(route)
        content = {
            "routes": routes,
            "revisions": revisions,
            "problems": {id: notes for id, notes in problems.items() if notes},
            "blank": marathon.root == Group(),
        }
        digest = hashlib.sha256(msgspec.json.encode(content)).hexdigest()[:32]
        return {**content, "digest": digest, "attached": marathon.has_ingress}
