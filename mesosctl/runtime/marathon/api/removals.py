"""The handler of `/v2/removals` in Marathon's REST API, which destroys many apps, pods and groups in one deployment.

Planning and storing a deployment takes time in proportion to the size of the tree. With a `DELETE` for each app, the
total would therefore grow with the square of their number.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

import msgspec
from aiohttp import web

from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.authentication import get_client_address
from mesosctl.runtime.marathon.api.context import (
    Endpoint,
    get_caller_name,
    make_deployment_response,
    read_struct,
)
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.rights import require_own
from mesosctl.shared.marathon_model import Pod, ValidationError, Violation, find_group, make_absolute
from mesosctl.shared.marathon_model.edits import Edit
from mesosctl.shared.marathon_model.group import find_spec


class _Removals(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The ids to remove. They are listed by kind, so that a request for an app can never destroy a whole group."""

    apps: tuple[str, ...] = ()
    pods: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()


class RemovalRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.post("/v2/removals", self.remove)]

    async def remove(self, request: web.Request) -> web.Response:
        """Destroy everything that the request's body lists. If any part is refused, nothing is destroyed."""
        targets = await _read_targets(request)

        # Check first that the caller owns the ids, so that a 404 reveals nothing about other users' groups.
        require_own(request, [id for _, id in targets])
        for kind, id in targets:
            if self._find_kind(id) != kind:
                raise ApiError(404, f"{kind.capitalize()} '{id}' does not exist")

        edits = [Edit("removal", id) for _, id in targets]
        log_removals = partial(self._log_removals, request, targets)
        deployment, _ = await TreeAdmission(self._context, request).deploy(*edits, on_commit=log_removals)

        for kind, id in targets:
            if kind == "pod":
                self._context.bus.publish_now("pod_deleted_event", clientIp=request.remote or "", uri=f"/v2/pods{id}")
        return make_deployment_response(request, deployment)

    def _find_kind(self, id: str) -> str | None:
        root = self._context.marathon.root
        if spec := find_spec(root, id):
            return "pod" if isinstance(spec, Pod) else "app"
        return "group" if find_group(root, id) else None

    def _log_removals(self, request: web.Request, targets: Iterable[tuple[str, str]]) -> None:
        """Write an audit line for each removal, because the request's own line has room for only a few ids."""
        login, address = get_caller_name(request), get_client_address(request)
        for kind, id in targets:
            self._context.audit.record(login, address, "DELETE", f"/v2/{kind}s{id}", "done")


async def _read_targets(request: web.Request) -> list[tuple[str, str]]:
    """Return the kind and the id of everything that the request's body lists, without duplicates."""
    removals = await read_struct(request, _Removals)

    ids_by_kind = {"app": removals.apps, "pod": removals.pods, "group": removals.groups}
    targets = list(dict.fromkeys((kind, id) for kind, ids in ids_by_kind.items() for id in ids))
    if not targets:
        raise ValidationError(Violation("/", "must list at least one app, pod or group"))

    for kind, id in targets:
        # An empty id, as from an unset variable, must not be taken for the root group.
        if id != make_absolute(id):
            raise ValidationError(Violation(f"/{kind}s", "must have only absolute ids, such as /shop/web"))
    return targets
