"""Answers the calls of the Mesos master's operator API that read or change the quota and the weights of roles.

Most functions in `FUNCTIONS` unpack their call and pass it to a helper. Endpoints that predate the operator API, such
as `/quota`, use the same helpers (see `older.py`). This module checks the caller's permission, and leaves the work to
`master/quota.py` and `master/weights.py`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Mapping
from functools import partial

from mesosctl.runtime.master.operator.context import Function, MasterContext
from mesosctl.runtime.protocol.master import Call, Response
from mesosctl.runtime.protocol.quota import QuotaConfig, QuotaInfo, QuotaRequest, QuotaStatus
from mesosctl.runtime.protocol.resources import WeightInfo


def get_quota(context: MasterContext, call: Call) -> Response:
    return Response(type=Response.Type.GET_QUOTA, get_quota=Response.GetQuota(visible_quotas(context)))


def visible_quotas(context: MasterContext) -> QuotaStatus:
    """Return the quota of the roles that the caller may see."""
    status = context.master.quotas.status()

    def is_visible(quota: QuotaInfo | QuotaConfig) -> bool:
        return context.permit.allows("get_quotas", quota.role)

    return QuotaStatus(infos=tuple(filter(is_visible, status.infos)), configs=tuple(filter(is_visible, status.configs)))


def update_quota(context: MasterContext, call: Call) -> Awaitable[int]:
    update = call.update_quota or Call.UpdateQuota()
    context.permit.require("update_quotas", [config.role for config in update.quota_configs])
    return context.commit(lambda: context.master.quotas.update(update.quota_configs, force=bool(update.force)))


def set_quota(context: MasterContext, call: Call) -> Awaitable[int]:
    assert call.set_quota
    return set_role_quota(context, call.set_quota.quota_request)


def set_role_quota(context: MasterContext, request: QuotaRequest) -> Awaitable[int]:
    context.permit.require("update_quotas", [request.role or ""])
    return context.commit(partial(context.master.quotas.set, request))


def remove_quota(context: MasterContext, call: Call) -> Awaitable[int]:
    assert call.remove_quota
    return remove_role_quota(context, call.remove_quota.role)


def remove_role_quota(context: MasterContext, role: str, path: str | None = None) -> Awaitable[int]:
    """Remove the quota of a role. For `DELETE /quota/ROLE`, `path` is the URL's path, which error messages quote."""
    context.permit.require("update_quotas", [role])
    return context.commit(partial(context.master.quotas.remove, role, path))


def get_weights(context: MasterContext, call: Call) -> Response:
    """Answer GET_WEIGHTS. If there are no weights to show, the response leaves out its field `get_weights`."""
    infos = visible_weights(context)
    return Response(type=Response.Type.GET_WEIGHTS, get_weights=Response.GetWeights(infos) if infos else None)


def visible_weights(context: MasterContext) -> tuple[WeightInfo, ...]:
    return tuple(info for info in context.master.weights.infos() if context.permit.allows("view_roles", info.role))


def update_weights(context: MasterContext, call: Call) -> Awaitable[int]:
    return set_role_weights(context, (call.update_weights or Call.UpdateWeights()).weight_infos)


def set_role_weights(context: MasterContext, infos: tuple[WeightInfo, ...]) -> Awaitable[int]:
    context.permit.require("update_weights", [info.role for info in infos])
    return context.commit(partial(context.master.weights.prepare_update, infos))


FUNCTIONS: Mapping[Call.Type, Function] = {
    Call.Type.GET_QUOTA: get_quota,
    Call.Type.UPDATE_QUOTA: update_quota,
    Call.Type.SET_QUOTA: set_quota,
    Call.Type.REMOVE_QUOTA: remove_quota,
    Call.Type.GET_WEIGHTS: get_weights,
    Call.Type.UPDATE_WEIGHTS: update_weights,
}
