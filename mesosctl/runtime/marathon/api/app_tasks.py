"""The handlers of `/v2/apps/{id}/tasks` in Marathon's REST API, which list and kill the tasks of an app.

An id of the form `/group/*` stands for all apps in that group and below it. `apps.py` registers the routes.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from aiohttp import web

from mesosctl.runtime.http.pieces import Later
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import Context, answer, deployed, flag, long_answer
from mesosctl.runtime.marathon.api.conventions import wants_text
from mesosctl.runtime.marathon.api.errors import ApiError, unknown_app, unknown_group, unknown_task
from mesosctl.runtime.marathon.api.tasks import table
from mesosctl.runtime.marathon.api.views import Json, task_view, tasks_of
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.shared.marathon_model import App, apps, find_group

Apps = list[App]
Instances = list[Instance]
Views = list[Json]


class AppTasks:
    def __init__(self, context: Context) -> None:
        self._context = context

    async def list(self, request: web.Request, id: str) -> web.Response:
        """Respond with the app's tasks: as JSON, or as a table if the client prefers plain text."""
        if wants_text(request):
            return await table(self._context.marathon, self._apps(id))

        def view() -> object:
            return {"tasks": Later(partial(task_view, self._context.marathon), self._of(id))}

        return await long_answer(self._context, request, view)

    async def kill_many(self, request: web.Request, id: str) -> web.Response:
        """Kill all tasks of the app, or with `?host=` only those on that host."""
        instances = self._of(id)
        if (host := request.query.get("host")) not in (None, "*"):
            instances = [instance for instance in instances if instance.agent and instance.agent.host == host]
        return await self._kill(request, instances, {"tasks": self._views(instances)})

    async def kill_one(self, request: web.Request, id: str, task_id: str) -> web.Response:
        """Kill one task of the app. `task_id` may also be the id of its instance."""
        matching = [
            instance
            for instance in self._of(id)
            if task_id in (instance.task_id, instance.id, instance.task and instance.task.id)
        ]
        if not matching:
            raise unknown_task(task_id)
        return await self._kill(request, matching, {"task": self._views(matching)[0]})

    async def _kill(self, request: web.Request, instances: Instances, killed_view: Json) -> web.Response:
        """Kill the instances, and respond with `killed_view` once the change is stored.

        With `?scale=true`, the app is scaled down, and the response describes that deployment instead. With
        `?wipe=true`, the reservations of the instances are removed too.
        """
        scale, wipe = flag(request, "scale"), flag(request, "wipe")
        if scale and wipe:
            raise ApiError(400, "You cannot use scale and wipe at the same time.")

        deployment = TreeAdmission(self._context, request).kill(instances, scale=scale, wipe=wipe)
        await self._context.writer.flush()
        return deployed(request, deployment) if deployment else answer(request, killed_view)

    def _apps(self, id: str) -> Apps:
        """Return the app with this id, or for `/group/*` all apps of the group. Raise a 404 error if it is unknown."""
        marathon = self._context.marathon
        if not id.endswith("/*"):
            if id not in marathon.apps:
                raise unknown_app(id)
            return [marathon.apps[id]]

        group = find_group(marathon.root, id[:-2] or "/")
        if group is None:
            raise unknown_group(id[:-2])
        return [app for _, app in sorted(apps(group).items())]

    def _of(self, id: str) -> Instances:
        return [instance for app in self._apps(id) for instance in tasks_of(self._context.marathon, app.id)]

    def _views(self, instances: Iterable[Instance]) -> Views:
        return [task_view(self._context.marathon, instance) for instance in instances]
