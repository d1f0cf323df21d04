"""Receives the balancers' confirmations that tasks may be stopped, and warns of balancers that have fallen behind."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from aiohttp import web

from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.marathon.api.context import Endpoint, read_json_body
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.rights import get_non_admin_login
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.shared.marathon_model import RunSpec, ValidationError, Violation
from mesosctl.shared.marathon_model.answers.balancers import BalancerKind, Confirmation, HostName
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode

_SUBJECTS = {BalancerKind.INGRESS: "the ingress", BalancerKind.NAMES: "its VIP"}


class ConfirmationRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [
            web.post("/v2/ingress/confirmations", self.confirm_ingress),
            web.post("/v2/names/confirmations", self.confirm_names),
        ]

    async def confirm_ingress(self, request: web.Request) -> web.Response:
        return await self._receive(request, BalancerKind.INGRESS)

    async def confirm_names(self, request: web.Request) -> web.Response:
        return await self._receive(request, BalancerKind.NAMES)

    async def _receive(self, request: web.Request, kind: BalancerKind) -> web.Response:
        # Every host confirms every kill, which would flood the audit log.
        amend_audit_entry(request, is_change=False)
        try:
            confirmation = msgspec.convert(await read_json_body(request), Confirmation)
        except msgspec.ValidationError as error:
            raise ValidationError(Violation("/", str(error))) from None

        require_own_host(request, confirmation.host)
        self._context.marathon.departures.receive(kind, confirmation)
        return web.Response(status=204)


def require_own_host(request: web.Request, host: str) -> None:
    if not _may_speak_for(request, host) and (login := get_non_admin_login(request)):
        raise ApiError(403, f"Login '{login.name}' may not report for {host}")


def read_polling_host(request: web.Request) -> str | None:
    """Return the `?host=` of a balancer's poll, or None if that balancer will not be able to confirm.

    A wrong name is no error, because the balancer must still get its routes.
    """
    try:
        host: str = msgspec.convert(request.query.get("host"), HostName)
    except msgspec.ValidationError:
        return None
    return host if _may_speak_for(request, host) else None


def warn_of_stale_balancers(marathon: Marathon, spec: RunSpec) -> Iterator[AppWarning]:
    """Yield a warning for each kind of balancer that, on a live host, routes only to the app's old tasks."""
    stale = marathon.find_stale_balancers(spec)
    for kind, subject in _SUBJECTS.items():
        if hosts := sorted(host for stale_kind, host in stale if stale_kind is kind):
            yield AppWarning(
                code=WarningCode.STALE_BALANCER,
                message=f"{subject} on {', '.join(hosts)} still routes only to the old tasks",
                fix=f"check that mesos-{kind} runs there and can reach Marathon: mesosctl doctor",
            )


def _may_speak_for(request: web.Request, host: str) -> bool:
    """Return whether the caller may report for a host. An ingress is `ingress@HOST`, but all agents share `names`."""
    login = get_non_admin_login(request)
    return not login or login.kind == "names" or login.name.rpartition("@")[2] == host
