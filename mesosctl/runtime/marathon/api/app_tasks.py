"""The handlers of `/v2/apps/{id}/tasks` in Marathon's REST API, which list and kill the tasks of an app.

An id of the form `/group/*` stands for all apps in that group and below it. `apps.py` registers the routes.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from aiohttp import web

from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import (
    Context,
    make_deployment_response,
    make_json_response,
    make_shared_response,
    read_query_flag,
)
from mesosctl.runtime.marathon.api.conventions import prefers_plain_text
from mesosctl.runtime.marathon.api.errors import (
    ApiError,
    make_unknown_app_error,
    make_unknown_group_error,
    make_unknown_task_error,
)
from mesosctl.runtime.marathon.api.tasks import make_task_table_response
from mesosctl.runtime.marathon.api.views import Json, list_visible_instances, render_task
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.shared.marathon_model import App, collect_apps, find_group

# The class `AppTasks` has a method named `list`, which hides the builtin. Its annotations use these aliases.
Apps = list[App]
Instances = list[Instance]
Views = list[Json]


class AppTasks:
    def __init__(self, context: Context) -> None:
        self._context = context

    async def list(self, request: web.Request, id: str) -> web.Response:
        """Respond with the app's tasks: as JSON, or as a table if the client prefers plain text."""
        if prefers_plain_text(request):
            return await make_task_table_response(self._context.marathon, self._select_apps(id))

        def view() -> object:
            return {"tasks": LazyList(partial(render_task, self._context.marathon), self._select_instances(id))}

        return await make_shared_response(self._context, request, view)

    async def kill_many(self, request: web.Request, id: str) -> web.Response:
        """Kill all tasks of the app, or with `?host=` only those on that host."""
        instances = self._select_instances(id)
        if (host := request.query.get("host")) not in (None, "*"):
            instances = [instance for instance in instances if instance.agent and instance.agent.host == host]
        return await self._kill(request, instances, {"tasks": self._render_tasks(instances)})

    async def kill_one(self, request: web.Request, id: str, task_id: str) -> web.Response:
        """Kill one task of the app. `task_id` may also be the id of its instance."""
        matching = [
            instance
            for instance in self._select_instances(id)
            if task_id in (instance.task_id, instance.id, instance.task and instance.task.id)
        ]
        if not matching:
            raise make_unknown_task_error(task_id)
        return await self._kill(request, matching, {"task": self._render_tasks(matching)[0]})

    async def _kill(self, request: web.Request, instances: Instances, killed_tasks_json: Json) -> web.Response:
        """Kill the instances, and respond with `killed_tasks_json` once the change is stored.

        With `?scale=true`, the app is also scaled down, and the response describes the resulting deployment instead.
        With `?wipe=true`, the reservations of the instances are removed too.
        """
        scale, wipe = read_query_flag(request, "scale"), read_query_flag(request, "wipe")
        if scale and wipe:
            raise ApiError(400, "You cannot use scale and wipe at the same time.")

        # `TreeAdmission` checks that the caller may change these apps.
        deployment = TreeAdmission(self._context, request).kill(instances, scale=scale, wipe=wipe)
        await self._context.writer.flush()
        return (
            make_deployment_response(request, deployment)
            if deployment
            else make_json_response(request, killed_tasks_json)
        )

    def _select_apps(self, id: str) -> Apps:
        """Return the app with this id, or for `/group/*` all apps of the group. Raise a 404 error for an unknown id."""
        marathon = self._context.marathon
        if not id.endswith("/*"):
            if id not in marathon.apps:
                raise make_unknown_app_error(id)
            return [marathon.apps[id]]

        group_id = id.removesuffix("/*")
        group = find_group(marathon.root, group_id or "/")
        if group is None:
            raise make_unknown_group_error(group_id)
        return [app for _, app in sorted(collect_apps(group).items())]

    def _select_instances(self, id: str) -> Instances:
        return [
            instance
            for app in self._select_apps(id)
            for instance in list_visible_instances(self._context.marathon, app.id)
        ]

    def _render_tasks(self, instances: Iterable[Instance]) -> Views:
        return [render_task(self._context.marathon, instance) for instance in instances]
