"""The handlers of `/v2/deployments` in Marathon's REST API, which list and cancel running deployments.

A deployment carries out one change of apps or pods. It is a sequence of steps, and each step consists of actions such
as starting, scaling or restarting an app.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from aiohttp import web

from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import Endpoint, make_deployment_response, make_shared_response
from mesosctl.runtime.marathon.api.views import render_readiness_result
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Progress, Step

Json = dict[str, Any]


class DeploymentRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v2/deployments", self.list),
            web.delete("/v2/deployments/{id}", self.cancel),
        ]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with all running deployments."""

        def view() -> object:
            marathon = self._context.marathon
            return LazyList(partial(_render_deployment, marathon), marathon.deployments)

        return await make_shared_response(self._context, request, view)

    async def cancel(self, request: web.Request) -> web.Response:
        """Cancel a deployment, and respond with the new deployment that reverts it.

        With `?force=true`, nothing is reverted, and the response is an empty 202.
        """
        # `TreeAdmission` checks the caller's rights. The response waits until the change is stored.
        deployment = TreeAdmission(self._context, request).cancel(request.match_info["id"])
        await self._context.writer.flush()
        return make_deployment_response(request, deployment) if deployment else empty_response(202)


def render_steps(steps: tuple[Step, ...]) -> list[Json]:
    return [{"actions": [action.json() for action in step.actions]} for step in steps]


def _render_deployment(marathon: Marathon, progress: Progress) -> Json:
    """Return the JSON of a running deployment: what it affects, its steps, and the actions of the current step.

    Each current action includes the results of the readiness checks of its app.
    """
    deployment = progress.deployment
    pod_ids = {action.app for step in deployment.steps for action in step.actions if action.pod}
    current_actions = deployment.steps[progress.step - 1].actions if progress.step else ()

    readiness_by_app: dict[str, list[Json]] = {}
    for result in progress.readiness:
        if instance := marathon.find_instance(result.task_id):
            readiness_by_app.setdefault(instance.app_id, []).append(render_readiness_result(result))

    return {
        "id": deployment.id,
        "version": deployment.version,
        "affectedApps": [id for id in deployment.affected if id not in pod_ids],
        "affectedPods": [id for id in deployment.affected if id in pod_ids],
        "steps": render_steps(deployment.steps),
        "currentActions": [
            {**action.json(), "readinessCheckResults": readiness_by_app.get(action.app, [])}
            for action in current_actions
        ],
        "currentStep": progress.step,
        "totalSteps": len(deployment.steps),
        **({"move": True} if marathon.is_move(deployment.id) else {}),
    }
