"""The handlers of `/v2/apps` and the paths below it, which list, create, change, restart and delete apps.

The handlers for an app's tasks are in `app_tasks.py`.

In a GET request, an id that ends with `/*` means all apps of that group and of the groups below it. The query parameter
`embed` chooses optional parts of an app's JSON, such as its tasks.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from aiohttp import web

from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.app_tasks import AppTasks
from mesosctl.runtime.marathon.api.context import (
    Context,
    Endpoint,
    add_deployment_headers,
    make_deployment_response,
    make_json_response,
    make_response_in_pieces,
    make_shared_response,
    read_definition,
    read_query_flag,
    require_object,
    run_in_thread_if_large,
)
from mesosctl.runtime.marathon.api.errors import ApiError, make_unknown_app_error, make_unknown_group_error
from mesosctl.runtime.marathon.api.paths import make_routes_below
from mesosctl.runtime.marathon.api.selectors import parse_selector
from mesosctl.runtime.marathon.api.views import COUNTS, DEPLOYMENTS, LAST_FAILURE, TASKS, parse_embeds, render_app
from mesosctl.runtime.marathon.core.structs import Deployment
from mesosctl.shared.marathon_model import (
    App,
    InvalidJson,
    RunSpec,
    Violation,
    app_json,
    collect_apps,
    find_app,
    find_group,
)
from mesosctl.shared.marathon_model.edits import Edit, Presence, read_id
from mesosctl.shared.url_credentials import without_url_credentials

PATH = "/v2/apps"
_ALL = "*"


class Apps(Endpoint):
    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._tasks = AppTasks(context)

    def routes(self) -> list[web.RouteDef]:
        collection_handlers = {
            "GET": self.list,
            "POST": self.create,
            "PUT": self.replace_many,
            "PATCH": self.patch_many,
        }
        app_handlers = {"GET": self.show, "PUT": self.replace, "PATCH": self.patch, "DELETE": self.delete}

        # Each pattern matches the rest of the path, and the pattern's groups become the handler's arguments. A path can
        # be ambiguous: /shop/tasks may mean the app /shop/tasks, or the tasks of the app /shop. The router then calls
        # `exists` to find out which of the two apps exists.
        return make_routes_below(
            PATH,
            [
                ("/", collection_handlers),
                ("(/.+)/restart", {"POST": self.restart}),
                ("(/.+)/tasks", {"GET": self._tasks.list, "DELETE": self._tasks.kill_many}),
                ("(/.+)/tasks/([^/]+)", {"DELETE": self._tasks.kill_one}),
                ("(/.+)/versions", {"GET": self.versions}),
                ("(/.+)/versions/([^/]+)", {"GET": self.version}),
                ("(/.+)", app_handlers),
            ],
            exists=lambda id: id in self._context.marathon.apps,
        )

    # Reading.

    async def list(self, request: web.Request) -> web.Response:
        """Respond with all apps, or with those that match the filters `?cmd=`, `?id=` and `?label=`."""
        embed = parse_embeds(request.query.getall("embed", [])) | {COUNTS, DEPLOYMENTS}

        def view() -> object:
            selected = [app for _, app in sorted(self._context.marathon.apps.items())]
            if cmd := request.query.get("cmd"):
                selected = [
                    app for app in selected if app.cmd and cmd.lower() in without_url_credentials(app.cmd).lower()
                ]
            if id := request.query.get("id"):
                selected = [app for app in selected if id.lower() in app.id]
            if label := request.query.get("label"):
                matches_labels = parse_selector(label)
                selected = [app for app in selected if matches_labels(app.labels)]
            return {"apps": self._render_apps(selected, embed)}

        return await make_shared_response(self._context, request, view)

    async def show(self, request: web.Request, id: str) -> web.Response:
        """Respond with one app and its tasks, or for `/group/*` with all apps of the group."""
        embed = parse_embeds(request.query.getall("embed", []))
        if id.endswith(f"/{_ALL}"):
            embed |= {COUNTS, DEPLOYMENTS}

            def view() -> object:
                group_id = id.removesuffix(f"/{_ALL}")
                group = find_group(self._context.marathon.root, group_id or "/")
                if group is None:
                    raise make_unknown_group_error(group_id)
                return {_ALL: self._render_apps([app for _, app in sorted(collect_apps(group).items())], embed)}

            return await make_shared_response(self._context, request, view)

        embed |= {COUNTS, DEPLOYMENTS, TASKS, LAST_FAILURE}
        return await make_response_in_pieces(request, {"app": render_app(self._context, self._get_app(id), embed)})

    async def versions(self, request: web.Request, id: str) -> web.Response:
        """Respond with the list of the app's stored versions."""
        self._get_app(id)  # raises a 404 error for an unknown app
        return make_json_response(request, {"versions": self._context.archive.app_versions(id)})

    async def version(self, request: web.Request, id: str, version: str) -> web.Response:
        """Respond with the app's definition as it was in one version."""
        app = self._context.archive.app_at(id, version)
        if app is None:
            raise ApiError(404, f"App '{id}' does not exist in version '{version}'")
        return make_json_response(request, app_json(app))

    # Changing.

    async def create(self, request: web.Request) -> web.Response:
        """Create an app, and respond with it. The headers give its location and the id of its deployment."""
        definition = require_object(await read_definition(request, "app"))
        id = read_id(definition)
        deployment = await self._deploy(request, Edit("app", id, definition, Presence.NEW))

        app = find_app(deployment.target, id)
        assert app is not None
        app_body = render_app(self._context, app, {COUNTS, TASKS})
        app_body["deployments"] = [{"id": deployment.id}]
        response = await make_response_in_pieces(request, app_body, status=201)
        return add_deployment_headers(response, deployment, location=f"{PATH}{id}")

    async def replace(self, request: web.Request, id: str) -> web.Response:
        is_partial = read_query_flag(request, "partialUpdate", default=True)
        return await self._change_one(request, id, Presence.ANY, is_partial=is_partial)

    async def patch(self, request: web.Request, id: str) -> web.Response:
        return await self._change_one(request, id, Presence.EXISTING, is_partial=True)

    async def replace_many(self, request: web.Request) -> web.Response:
        is_partial = read_query_flag(request, "partialUpdate", default=True)
        return await self._change_many(request, Presence.ANY, is_partial=is_partial)

    async def patch_many(self, request: web.Request) -> web.Response:
        return await self._change_many(request, Presence.EXISTING, is_partial=True)

    async def restart(self, request: web.Request, id: str) -> web.Response:
        return make_deployment_response(request, await self._deploy(request, Edit("restart", id)))

    async def delete(self, request: web.Request, id: str) -> web.Response:
        self._get_app(id)  # raises a 404 error for an unknown app
        return make_deployment_response(request, await self._deploy(request, Edit("removal", id)))

    async def _change_one(self, request: web.Request, id: str, presence: Presence, *, is_partial: bool) -> web.Response:
        """Create or update the app with this id from the request's body. The status is 201 if the app is new.

        `presence` says whether the app must already exist. With `is_partial`, a field that the body leaves out keeps
        its current value.
        """
        definition = require_object(await read_definition(request, "app")) | {"id": id}
        is_new = id not in self._context.marathon.apps
        deployment = await self._deploy(request, Edit("app", read_id(definition), definition, presence, is_partial))
        if is_new:
            return make_deployment_response(request, deployment, status=201, location=f"{PATH}{id}")
        return make_deployment_response(request, deployment)

    async def _change_many(self, request: web.Request, presence: Presence, *, is_partial: bool) -> web.Response:
        """Create or update all apps in the request's body, a JSON array, in a single deployment."""
        definitions = await read_definition(request, "app")
        if not isinstance(definitions, list):
            raise InvalidJson(Violation("/", "error.expected.jsarray"))

        definitions = [require_object(definition, f"/({index})") for index, definition in enumerate(definitions)]
        for index, definition in enumerate(definitions):
            if not read_id(definition):
                raise InvalidJson(Violation(f"/({index})/id", "error.path.missing"))

        edits = [Edit("app", read_id(definition), definition, presence, is_partial) for definition in definitions]
        return make_deployment_response(request, await self._deploy(request, *edits))

    async def _deploy(self, request: web.Request, *edits: Edit) -> Deployment:
        """Deploy the edits, publish an `api_post_event` for each app that was written, and return the deployment."""
        deployment, written = await TreeAdmission(self._context, request).deploy(*edits)
        await publish_written_apps(self._context, request, written)
        return deployment

    def _render_apps(self, selected: Iterable[App], embed: Collection[str]) -> LazyList[App]:
        """Return the apps as a lazy list. Each app is rendered only while the response is encoded."""
        return LazyList(lambda app: render_app(self._context, app, embed), selected)

    def _get_app(self, id: str) -> App:
        app = self._context.marathon.apps.get(id)
        if app is None:
            raise make_unknown_app_error(id)
        return app


async def publish_written_apps(context: Context, request: web.Request, written: Iterable[RunSpec]) -> None:
    """Publish an `api_post_event` for each app that a request has written."""
    sender = {"clientIp": request.remote or "", "uri": request.path}
    definitions = await run_in_thread_if_large(
        request, lambda: [app_json(app) for app in written if isinstance(app, App)]
    )
    for definition in definitions:
        context.bus.publish_now("api_post_event", **sender, appDefinition=definition)
