"""The handlers of `/v2/ingress`, from which the ingress hosts learn which routes to serve.

If several apps ask for the same host name or port, Marathon decides which app gets it. So all ingress hosts agree, and
they never need to see an app's definition.

The response also lists the problems in the apps' labels. Each ingress host posts what it really serves to
`/v2/ingress/reports`.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import time
from typing import Any

import msgspec
from aiohttp import web

from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.marathon.api.balancers import read_polling_host, require_own_host
from mesosctl.runtime.marathon.api.context import Endpoint, make_json_response, read_json_body
from mesosctl.runtime.marathon.api.rights import get_non_admin_login
from mesosctl.shared.marathon_model import Group, Pod, ValidationError, Violation, make_absolute
from mesosctl.shared.marathon_model.answers.serving import IngressReport, route_key
from mesosctl.shared.marathon_model.ingress import pod_problems

WAIT_SECONDS = 5.0
"""How long a polling request waits for the routes to change.

The request may have been forwarded by a Marathon that is not the leader. This wait must be shorter than that Marathon's
timeout.
"""
_RECHECK_SECONDS = 0.5
"""How often the routes are recomputed without an event.

A task that becomes ready causes no event, yet it must get traffic within a second.
"""
_MIN_PAUSE_SECONDS = 0.05
_EVENTS = frozenset(
    {"instance_changed_event", "instance_health_changed_event", "health_status_changed_event", "deployment_info"}
)
"""The events after which the routes may have changed."""


class IngressRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/ingress", self.list), web.post("/v2/ingress/reports", self.report)]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with the routes and the problems of all apps, or with `?id=` of one app.

        An ingress host polls with `?after=DIGEST`, where DIGEST comes from the last response that it received. The
        handler then waits up to `WAIT_SECONDS` for a change. If nothing changes, the response contains only the digest.

        A polling request also tells Marathon that the cluster has an ingress. For users other than admins and ingress
        hosts, `after` is ignored.
        """
        login = get_non_admin_login(request)  # None for an admin
        after = request.query.get("after")
        if after is None or (login and login.kind != "ingress"):
            only_id = make_absolute(request.query["id"]) if "id" in request.query else None
            return make_json_response(request, self._build_routes_document(only_id))

        self._context.marathon.note_ingress(read_polling_host(request))
        bus, deadline = self._context.bus, time.monotonic() + WAIT_SECONDS
        while True:
            subscription = bus.subscribe(_EVENTS, light=True, cut_off=lambda: None)
            try:
                began = time.monotonic()
                document = self._build_routes_document()
                if document["digest"] != after:
                    return make_json_response(request, document)
                if began >= deadline:
                    return make_json_response(request, {"digest": after})

                # In a large cluster, events never stop and the document is slow to build. Pausing four times as long as
                # the build took keeps this loop from using more than a fifth of the CPU.
                pause = max(_MIN_PAUSE_SECONDS, 4 * (time.monotonic() - began))
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_RECHECK_SECONDS):
                        await subscription.next()
            finally:
                bus.unsubscribe(subscription)
            await asyncio.sleep(pause)

    async def report(self, request: web.Request) -> web.Response:
        """Receive an ingress host's report of what it serves. Only an admin may report for another host."""
        # A report comes every few seconds, so the audit log does not treat it as a change.
        amend_audit_entry(request, is_change=False)
        try:
            report = msgspec.convert(await read_json_body(request), IngressReport)
        except msgspec.ValidationError as error:
            raise ValidationError(Violation("/", str(error))) from None

        require_own_host(request, report.host)
        self._context.marathon.serving.receive(report)
        return web.Response(status=204)

    def _build_routes_document(self, only_id: str | None = None) -> dict[str, Any]:
        """Return the JSON with the routes and label problems of all apps and pods, or only of `only_id`.

        Besides `routes` and `problems`, the JSON has these keys:

        - `revisions`: the version of each route. Ingress hosts report back which versions they serve.
        - `blank`: whether Marathon has no state at all. Marathon may have lost its state while the apps still run.
          So an ingress host that sees `blank` keeps its old routes.
        - `notice`: the tasks that wait to be stopped, as a `StopNotice`.
        - `digest`: a hash of the keys above.
        - `attached`: whether an ingress is polling this Marathon.
        """
        marathon = self._context.marathon
        table = marathon.routes

        problems = {}
        for id, spec in sorted(marathon.specs.items()):
            if only_id in (None, id):
                problems[id] = pod_problems(spec) if isinstance(spec, Pod) else table.apps[id].problems

        live_routes = list(table.list_live_routes(only_id))
        content = {
            "routes": [route for route, _ in live_routes],
            "revisions": {route_key(route.app, route.index): revision for route, revision in live_routes},
            "problems": {id: notes for id, notes in problems.items() if notes},
            "blank": marathon.root == Group(),
            "notice": marathon.departures.notice,
        }
        digest = hashlib.sha256(msgspec.json.encode(content)).hexdigest()[:32]
        return {**content, "digest": digest, "attached": marathon.has_ingress}
