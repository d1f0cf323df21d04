"""The handlers of `/v2/tasks` in Marathon's REST API, which list the tasks of all apps and kill tasks by id.

The list is available as JSON, and as a plain-text table that the scripts of load balancers read.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import partial

from aiohttp import web

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import (
    Endpoint,
    make_deployment_response,
    make_json_response,
    make_shared_response,
    read_json_body,
    read_query_flag,
)
from mesosctl.runtime.marathon.api.conventions import prefers_plain_text
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.views import list_visible_instances, render_task
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition, Instance
from mesosctl.shared.marathon_model import App, InvalidJson, PortMapping, Violation

_TASK_ID = re.compile(r".+[._][^._]+", re.DOTALL)
"""The form of a task's id.

A request to kill an unknown task is not refused if the id has this form, because the task may just have exited.
"""
_STATUSES = {
    "running": frozenset({Condition.RUNNING}),
    "staging": frozenset({Condition.PROVISIONED, Condition.STAGING}),
}
"""Maps each value of `?status=` to the conditions that it selects. A "condition" is the state of an instance."""


class Tasks(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/tasks", self.list), web.post("/v2/tasks/delete", self.kill)]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with all tasks, as a table if the client prefers plain text, and otherwise as JSON.

        Only the JSON is filtered by `?status=`.
        """
        marathon = self._context.marathon
        if prefers_plain_text(request):
            return await make_task_table_response(marathon, [app for _, app in sorted(marathon.apps.items())])

        statuses = [*request.query.getall("status", []), *request.query.getall("status[]", [])]
        conditions = frozenset[Condition]().union(*(_STATUSES.get(status, frozenset()) for status in statuses))

        def view() -> object:
            marathon = self._context.marathon
            instances = [
                instance
                for instance in list_visible_instances(marathon)
                if not statuses or instance.condition in conditions
            ]
            return {"tasks": LazyList(partial(render_task, marathon), instances)}

        return await make_shared_response(self._context, request, view)

    async def kill(self, request: web.Request) -> web.Response:
        """Kill the tasks whose `ids` are in the request's body, and respond with those tasks once the change is stored.

        With `?scale=true`, their apps are also scaled down, and the response describes the resulting deployment
        instead, unless `?embed=tasks` asks for the tasks. With `?wipe=true`, the reservations of the instances are
        removed too.
        """
        marathon = self._context.marathon
        scale, wipe = read_query_flag(request, "scale"), read_query_flag(request, "wipe")
        if scale and wipe:
            raise ApiError(400, "You cannot use scale and wipe at the same time.")

        request_json = await read_json_body(request)
        ids = request_json.get("ids") if isinstance(request_json, dict) else None
        if not isinstance(ids, list):
            raise InvalidJson(Violation("/ids", "error.path.missing" if ids is None else "error.expected.jsarray"))
        for index, id in enumerate(ids):
            if not isinstance(id, str):
                raise InvalidJson(Violation(f"/ids({index})", "error.expected.jsstring"))
            if not _TASK_ID.fullmatch(id):
                raise ApiError(400, f"Invalid task id {id}")

        # Several ids can lead to the same instance, which is killed only once.
        instances_by_id = {instance.id: instance for instance in map(marathon.find_instance, ids) if instance}
        instances = list(instances_by_id.values())
        rendered_tasks = [render_task(marathon, instance) for instance in instances if instance.task and instance.agent]
        # `TreeAdmission` checks that the caller may change these apps. It returns a deployment only with `scale`.
        deployment = TreeAdmission(self._context, request).kill(instances, scale=scale, wipe=wipe)
        await self._context.writer.flush()
        if deployment and "tasks" not in request.query.getall("embed", []):
            return make_deployment_response(request, deployment)
        return make_json_response(request, {"tasks": rendered_tasks})


async def make_task_table_response(marathon: Marathon, apps: Iterable[App]) -> web.Response:
    """Return a plain-text response with a line for each port of each app.

    A line has the app's id, the service port, and the `HOST:PORT` of every running task. An app without ports gets one
    line with the hosts of its tasks.
    """
    # The lines are encoded in pieces, so that other requests are served meanwhile.
    lines = await LazyList(partial(_format_app_lines, marathon), apps).encode_in_pieces(
        lambda entries: "".join(map(str, entries)).encode()
    )
    return web.Response(text=b"".join(lines).decode(), content_type="text/plain")


def _format_app_lines(marathon: Marathon, app: App) -> str:
    """Return one app's lines of the table, with tabs between the columns."""
    name = app.id.strip("/").replace("/", "_")
    running = [
        instance for instance in list_visible_instances(marathon, app.id) if instance.condition is Condition.RUNNING
    ]
    if not app.service_ports:
        hosts = "".join(f"{instance.agent.host} " for instance in running if instance.agent)
        return f"{name}\t \t{hosts}\n"

    lines = []
    for index, port in enumerate(app.service_ports):
        endpoints = "".join(f"{endpoint}\t" for instance in running if (endpoint := _find_endpoint(instance, index)))
        lines.append(f"{name}\t{port}\t{endpoints}\n")
    return "".join(lines)


def _find_endpoint(instance: Instance, index: int) -> str | None:
    """Return `HOST:PORT` for the task's port with this index, or None if the port has no address.

    For a port that is mapped to the host, the result has the agent's host name and the host port. Otherwise it has the
    container's own address and port.
    """
    task, agent = instance.task, instance.agent
    if task is None or agent is None or index >= len(task.ports):
        return None
    if (host_port := task.ports[index]) is not None:
        return format_host_and_port(agent.host, host_port)
    port = instance.app.ports[index]
    if isinstance(port, PortMapping) and task.addresses:
        return format_host_and_port(task.addresses[0], port.containerPort)
    return None
