"""The handlers of `/v2/groups` in Marathon's REST API, which read and change groups.

In a GET request, the query parameter `embed` chooses what the JSON of a group includes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

from aiohttp import web

from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import (
    Endpoint,
    make_deployment_response,
    make_json_response,
    make_shared_response,
    read_definition,
    read_query_flag,
    require_object,
)
from mesosctl.runtime.marathon.api.deployments import render_steps
from mesosctl.runtime.marathon.api.errors import ApiError, make_unknown_group_error
from mesosctl.runtime.marathon.api.paths import make_routes_below
from mesosctl.runtime.marathon.api.pod_views import render_pod_status
from mesosctl.runtime.marathon.api.rights import require_own
from mesosctl.runtime.marathon.api.views import parse_embeds, render_app
from mesosctl.shared.marathon_model import (
    Group,
    InvalidJson,
    Pod,
    Violation,
    collect_apps,
    find_group,
    format_version,
    make_absolute,
)
from mesosctl.shared.marathon_model.edits import Edit, Presence
from mesosctl.shared.marathon_model.group import ROOT

PATH = "/v2/groups"
_DEFAULT_EMBEDS = ("group.groups", "group.apps", "group.pods")
_INITIAL_VERSION = format_version(0)
"""The version of the root group before the first change."""


class Groups(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        group_handlers = {"GET": self.show, "POST": self.create, "PUT": self.replace, "DELETE": self.delete}
        # Each pattern matches the rest of the path, and the captured parts become the handler's arguments. An empty id
        # means the root group. `first="group"` only affects the names of the routes, such as `/v2/groups/{group}`. The
        # handlers get that part as `id`.
        return make_routes_below(
            PATH,
            [
                ("(.*)/apps", {**group_handlers, "GET": self.apps}),
                ("(.*)/versions", {"GET": self.versions}),
                ("(.*)/versions/([^/]+)", {"GET": self.version}),
                ("(/.*)", group_handlers),
            ],
            first="group",
        )

    async def show(self, request: web.Request, id: str) -> web.Response:
        return await self._respond_with_group(request, lambda: self._get_group(id))

    async def apps(self, request: web.Request, id: str) -> web.Response:
        """Respond with the apps of a group and of the groups below it.

        If the group has a subgroup that is called `apps`, respond with that subgroup instead.
        """
        if find_group(self._context.marathon.root, f"{id}/apps") is not None:
            return await self.show(request, f"{id}/apps")

        embed = parse_embeds(request.query.getall("embed", []))

        def view() -> object:
            sorted_apps = [app for _, app in sorted(collect_apps(self._get_group(id or ROOT)).items())]
            return LazyList(lambda app: render_app(self._context, app, embed), sorted_apps)

        return await make_shared_response(self._context, request, view)

    async def versions(self, request: web.Request, id: str) -> web.Response:
        """Respond with the list of the group's stored versions."""
        self._get_group(id or ROOT)  # raises a 404 error for an unknown group
        return make_json_response(request, self._context.archive.group_versions(id or ROOT))

    async def version(self, request: web.Request, id: str, version: str) -> web.Response:
        """Respond with the group as it was in one version."""
        return await self._respond_with_group(request, lambda: self._get_group_version(id or ROOT, version))

    async def create(self, request: web.Request, id: str) -> web.Response:
        raw = require_object(await read_definition(request, "group"))
        edit = Edit("group", self._resolve_group_id(raw, id), raw, Presence.NEW)
        deployment, _ = await TreeAdmission(self._context, request).deploy(edit)
        return make_deployment_response(request, deployment, status=201, location=f"{PATH}{edit.id}")

    async def replace(self, request: web.Request, id: str) -> web.Response:
        """Create or update a group. With `?dryRun=true`, only respond with the steps that its deployment would have."""
        raw = require_object(await read_definition(request, "group"))
        admission = TreeAdmission(self._context, request)
        edit = Edit("group", self._resolve_group_id(raw, id), raw)
        if read_query_flag(request, "dryRun"):
            # Keep the audit log from recording a dry run as a change.
            amend_audit_entry(request, is_change=False)
            planned = await admission.plan(edit)
            return make_json_response(request, {"steps": render_steps(planned.steps)})

        deployment, _ = await admission.deploy(edit)
        return make_deployment_response(request, deployment)

    async def delete(self, request: web.Request, id: str) -> web.Response:
        # Check first that the caller owns the group, so that a 404 reveals nothing about other users' groups.
        require_own(request, [id])
        self._get_group(id)  # raises a 404 error for an unknown group
        deployment, _ = await TreeAdmission(self._context, request).deploy(Edit("removal", id))
        return make_deployment_response(request, deployment)

    def _resolve_group_id(self, definition: dict[str, Any], url_id: str) -> str:
        """Return the id of the group to create or change.

        An `id` in the definition takes precedence over `url_id`, the id in the URL. A relative `id` is resolved against
        `url_id`.
        """
        body_id = definition.get("id")
        if body_id is None:
            return url_id
        if not isinstance(body_id, str):
            raise InvalidJson(Violation("/id", "error.expected.jsstring"))
        return make_absolute(body_id, url_id)

    def _get_group_version(self, id: str, version: str) -> Group:
        group = self._context.archive.group_at(id, version)
        if group is None:
            raise ApiError(404, f"Group '{id}' does not exist in version '{version}'")
        return group

    def _get_group(self, id: str) -> Group:
        group = find_group(self._context.marathon.root, id)
        if group is None:
            raise make_unknown_group_error(id)
        return group

    async def _respond_with_group(self, request: web.Request, get_group: Callable[[], Group]) -> web.Response:
        """Respond with the group that `get_group` returns, including the parts that `?embed=` asks for."""
        group_embeds = request.query.getall("embed", []) or _DEFAULT_EMBEDS
        app_embeds = parse_embeds([name for name in group_embeds if name not in _DEFAULT_EMBEDS])
        return await make_shared_response(
            self._context, request, lambda: self._render_group(get_group(), group_embeds, app_embeds)
        )

    def _render_pod(self, pod: Pod) -> dict[str, Any]:
        return render_pod_status(self._context.marathon, pod, self._context.archive.failures.get(pod.id))

    def _render_group(self, group: Group, group_embeds: Collection[str], app_embeds: Collection[str]) -> dict[str, Any]:
        """Return the JSON of a group.

        `group_embeds` says whether the group's apps, pods and subgroups are included. `app_embeds` lists the optional
        parts to include in each app.
        """
        rendered: dict[str, Any] = {
            "id": group.id,
            "dependencies": list(group.dependencies),
            "version": group.version or _INITIAL_VERSION,
        }

        if "group.apps" in group_embeds or app_embeds:
            sorted_apps = [app for _, app in sorted(group.apps.items())]
            rendered["apps"] = LazyList(lambda app: render_app(self._context, app, app_embeds), sorted_apps)
        if "group.pods" in group_embeds:
            rendered["pods"] = LazyList(self._render_pod, [pod for _, pod in sorted(group.pods.items())])
        if "group.groups" in group_embeds:
            rendered["groups"] = [
                self._render_group(subgroup, group_embeds, app_embeds) for _, subgroup in sorted(group.groups.items())
            ]
        return rendered
