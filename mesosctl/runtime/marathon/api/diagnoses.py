"""`/v2/diagnoses`: the status of each app and pod, and its cause. `?status=failing&status=waiting` selects."""

from __future__ import annotations

from aiohttp import web

from mesosctl.marathon_model import ValidationError, Violation
from mesosctl.runtime.marathon.api.context import Context, answer
from mesosctl.runtime.marathon.core.diagnosis import AppStatus


class Diagnoses:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/diagnoses", self.list)]

    async def list(self, request: web.Request) -> web.Response:
        selected = set(request.query.getall("status", AppStatus))
        if not selected <= set(AppStatus):
            raise ValidationError(Violation("/status", f"must be one of {', '.join(AppStatus)}"))
        diagnoses = [each for each in self._context.marathon.diagnoses() if each.status in selected]
        return answer(request, {"diagnoses": diagnoses})
