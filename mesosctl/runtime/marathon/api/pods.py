"""The handlers of `/v2/pods` and the paths below it, which list, create, replace and delete pods.

Unlike an app, a pod cannot be updated in part: a request always has the whole definition. In a path, a subresource
follows the pod's id after `::`, as in `/v2/pods/shop/web::status`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from aiohttp import web

from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import (
    Endpoint,
    add_deployment_headers,
    make_json_response,
    make_response_in_pieces,
    make_shared_response,
    read_definition,
    read_json_body,
    read_query_flag,
)
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.paths import make_routes_below
from mesosctl.runtime.marathon.api.pod_views import PATH, render_killed_instance, render_pod_status
from mesosctl.runtime.marathon.core.structs import Deployment, Instance
from mesosctl.shared.marathon_model import (
    InvalidJson,
    Pod,
    ValidationError,
    Violation,
    collect_pods,
    find_pod,
    pod_json,
)
from mesosctl.shared.marathon_model.edits import Edit, Presence, read_id

Json = dict[str, Any]


class Pods(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return make_routes_below(
            PATH,
            [
                ("/", {"GET": self.list, "POST": self.create}),
                ("/::status", {"GET": self.status_of_all}),
                ("(/.+?)/?::status", {"GET": self.status}),
                ("(/.+?)/?::versions", {"GET": self.versions}),
                ("(/.+?)/?::versions/([^/]+)", {"GET": self.version}),
                ("(/.+?)/?::instances", {"DELETE": self.kill_many}),
                ("(/.+?)/?::instances/([^/]+)", {"DELETE": self.kill_one}),
                ("(/.+)", {"GET": self.show, "PUT": self.replace, "DELETE": self.delete}),
            ],
        )

    # Reading.

    async def list(self, request: web.Request) -> web.Response:
        return await make_shared_response(self._context, request, lambda: LazyList(pod_json, self._list_pods()))

    async def show(self, request: web.Request, id: str) -> web.Response:
        return make_json_response(request, pod_json(self._get_pod(id)))

    async def status_of_all(self, request: web.Request) -> web.Response:
        return await make_shared_response(
            self._context, request, lambda: LazyList(self._render_status, self._list_pods())
        )

    async def status(self, request: web.Request, id: str) -> web.Response:
        return await make_response_in_pieces(request, self._render_status(self._get_pod(id)))

    async def versions(self, request: web.Request, id: str) -> web.Response:
        self._get_pod(id)  # raises a 404 error for an unknown pod
        return make_json_response(request, self._context.archive.pod_versions(id))

    async def version(self, request: web.Request, id: str, version: str) -> web.Response:
        pod = self._context.archive.pod_at(id, version)
        if pod is None:
            raise ApiError(404, f"Pod '{id}' does not exist in version '{version}'")
        return make_json_response(request, pod_json(pod))

    # Changing.

    async def create(self, request: web.Request) -> web.Response:
        raw = await read_definition(request, "pod")
        edit = Edit("pod", read_id(raw), raw, Presence.NEW)
        deployment = await self._deploy(request, edit, "pod_created_event")
        return self._respond_with_pod(request, deployment, edit.id, status=201)

    async def replace(self, request: web.Request, id: str) -> web.Response:
        """Replace the definition of an existing pod. If the body has an id, it must equal the id in the URL."""
        raw = await read_definition(request, "pod")
        raw_with_id = {"id": id} | raw if isinstance(raw, dict) else raw
        if read_id(raw_with_id) not in (id, ""):
            raise ValidationError(Violation("/id", f"must be {id}, as in the URL"))

        deployment = await self._deploy(request, Edit("pod", id, raw_with_id, Presence.EXISTING), "pod_updated_event")
        return self._respond_with_pod(request, deployment, id, status=200)

    async def delete(self, request: web.Request, id: str) -> web.Response:
        self._get_pod(id)  # raises a 404 error for an unknown pod
        deployment = await self._deploy(request, Edit("removal", id), "pod_deleted_event")
        return add_deployment_headers(empty_response(202), deployment, f"/v2/deployments/{deployment.id}")

    async def kill_many(self, request: web.Request, id: str) -> web.Response:
        """Kill the pod's instances whose ids are in the request's body, a JSON array."""
        ids = await read_json_body(request)
        if not isinstance(ids, list):
            raise InvalidJson(Violation("/", "error.expected.jsarray"))
        for index, instance_id in enumerate(ids):
            if not isinstance(instance_id, str):
                raise InvalidJson(Violation(f"/({index})", "error.expected.jsstring"))

        instances = [self._get_instance(id, requested_id) for requested_id in ids]
        return make_json_response(request, await self._kill(request, instances))

    async def kill_one(self, request: web.Request, id: str, instance_id: str) -> web.Response:
        (killed,) = await self._kill(request, [self._get_instance(id, instance_id)])
        return make_json_response(request, killed)

    async def _deploy(self, request: web.Request, edit: Edit, event: str) -> Deployment:
        """Deploy the edit, publish an event of the type `event`, and return the deployment.

        `TreeAdmission` first checks that the change to the tree of apps, pods and groups is valid and allowed.
        """
        deployment, _ = await TreeAdmission(self._context, request).deploy(edit)
        self._context.bus.publish_now(event, clientIp=request.remote or "", uri=request.path)
        return deployment

    async def _kill(self, request: web.Request, instances: Sequence[Instance]) -> Sequence[Json]:
        """Kill the instances, wait until the kill is stored, and return their JSON as it was before the kill."""
        marathon = self._context.marathon
        views = [render_killed_instance(marathon, instance) for instance in instances]
        TreeAdmission(self._context, request).kill(instances, wipe=read_query_flag(request, "wipe"))
        await self._context.writer.flush()
        return views

    def _respond_with_pod(self, request: web.Request, deployment: Deployment, id: str, status: int) -> web.Response:
        """Respond with the pod's definition as it will be after the deployment. A header gives the deployment's id."""
        pod = find_pod(deployment.target, id)
        assert pod is not None
        location = f"{PATH}{id}" if status == 201 else None
        return add_deployment_headers(make_json_response(request, pod_json(pod), status), deployment, location)

    def _list_pods(self) -> Sequence[Pod]:
        return [pod for _, pod in sorted(collect_pods(self._context.marathon.root).items())]

    def _get_pod(self, id: str) -> Pod:
        pod = find_pod(self._context.marathon.root, id)
        if pod is None:
            raise ApiError(404, f"Pod '{id}' does not exist")
        return pod

    def _get_instance(self, id: str, instance_id: str) -> Instance:
        """Return an instance of the pod `id`. Raise a 404 error if the pod or the instance does not exist."""
        self._get_pod(id)
        instance = next(
            (candidate for candidate in self._context.marathon.instances(id) if candidate.id == instance_id), None
        )
        if instance is None:
            raise ApiError(404, f"Instance '{instance_id}' does not exist")
        return instance

    def _render_status(self, pod: Pod) -> Json:
        return render_pod_status(self._context.marathon, pod, self._context.archive.failures.get(pod.id))
