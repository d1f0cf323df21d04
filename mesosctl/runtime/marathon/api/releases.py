"""The handlers of `/v2/releases` in Marathon's REST API, which release apps, pods and groups together.

One deployment carries out the whole change. If the release fails, Marathon takes all of it back, including what it has
created (see `core/rollbacks.py`). So the outcome does not depend on the client.
"""

from __future__ import annotations

from itertools import chain

from aiohttp import web

from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.apps import publish_written_apps
from mesosctl.runtime.marathon.api.context import Endpoint, make_deployment_response, make_json_response
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.verdict import read_change
from mesosctl.shared.marathon_model import Pod, ValidationError, Violation
from mesosctl.shared.marathon_model.answers.release import PATH, ReleaseAnswer
from mesosctl.shared.marathon_model.answers.verdict import Change
from mesosctl.shared.marathon_model.edits import split_into_requests
from mesosctl.shared.marathon_model.group import find_spec


class ReleaseRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.post(PATH, self.create), web.get(PATH + "/{id}", self.show)]

    async def create(self, request: web.Request) -> web.Response:
        """Begin a release of the change in the request's body. If any part is refused, nothing changes."""
        change = await read_change(request)
        _require_reversible(change)

        admission = TreeAdmission(self._context, request, force=change.force, is_whole=True)
        deployment, written = await admission.deploy(*chain.from_iterable(split_into_requests(change)))

        await publish_written_apps(self._context, request, written)
        for pod in (spec for spec in written if isinstance(spec, Pod)):
            event = "pod_updated_event" if find_spec(deployment.original, pod.id) else "pod_created_event"
            self._context.bus.publish_now(event, clientIp=request.remote or "", uri=f"/v2/pods{pod.id}")
        return make_deployment_response(request, deployment)

    async def show(self, request: web.Request) -> web.Response:
        """Respond with the state of each app and pod that still belongs to a release, or that its rollback removed."""
        marathon, id = self._context.marathon, request.match_info["id"]
        releases = {app_id: marathon.release_records.get(app_id).release for app_id in marathon.history.ids()}
        members = {app_id: release.to_status() for app_id, release in releases.items() if release and release.id == id}
        if not members:
            raise ApiError(404, f"Release '{id}' does not exist, or all its apps have changed since")
        return make_json_response(request, ReleaseAnswer(members))


def _require_reversible(change: Change) -> None:
    """Raise ValidationError if the change has a part that no rollback could take back."""
    parts = {"removals": change.removals, "jobs": change.jobs}
    violations = [
        Violation(f"/{name}", "cannot be part of a release", fix="send them once the release has succeeded")
        for name, part in parts.items()
        if part
    ]
    violations += (
        Violation(f"/groups({index})", "may have only id and dependencies", fix="list its members in apps and pods")
        for index, group in enumerate(change.groups)
        if group.keys() - {"id", "dependencies"}
    )
    if violations:
        raise ValidationError(*violations)
