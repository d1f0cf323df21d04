"""The handler of `/v2/diagnoses` in Marathon's REST API, which reports the status of each app and pod, and the cause.

`?status=failing&status=waiting` and `?id=` filter the list. `?troubled=true` selects all statuses that indicate a
problem, so that an older client also gets the statuses that it does not know yet.

With `?troubled=true`, the response has two more lists. Their entries stay stuck until an operator acts:

- Held apps. A command such as a restore keeps their instances stopped.
- Blocked jobs. Their schedule starts no new run, because the previous run is on an unreachable agent.
"""

from __future__ import annotations

from aiohttp import web

from mesosctl.runtime.marathon.api.context import Endpoint, make_json_response, read_query_flag
from mesosctl.runtime.marathon.core.standstills import find_blocked_jobs, find_held_apps
from mesosctl.shared.marathon_model import ValidationError, Violation, make_absolute
from mesosctl.shared.marathon_model.answers.diagnosis import PROBLEM_STATUSES, AppStatus, DiagnosesAnswer
from mesosctl.shared.marathon_model.answers.troubles import TroublesAnswer


class Diagnoses(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/diagnoses", self.list)]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with the diagnoses that match the query, which the module's docstring describes."""
        statuses = set(request.query.getall("status", ()))
        if read_query_flag(request, "troubled"):
            statuses.update(PROBLEM_STATUSES)
        statuses = statuses or set(AppStatus)
        if not statuses <= set(AppStatus):
            raise ValidationError(Violation("/status", f"must be one of {', '.join(AppStatus)}"))

        marathon = self._context.marathon
        requested_ids = set(map(make_absolute, request.query.getall("id", ())))
        ids = requested_ids or marathon.specs.keys()
        diagnoses = [marathon.diagnose(marathon.specs[id]) for id in sorted(ids) if id in marathon.specs]
        matching = tuple(diagnosis for diagnosis in diagnoses if diagnosis.status in statuses)
        if not read_query_flag(request, "troubled"):
            return make_json_response(request, DiagnosesAnswer(matching, marathon.has_master))

        held_apps = tuple(find_held_apps(diagnoses, marathon.instances))
        blocked_jobs = tuple(find_blocked_jobs(marathon.jobs))
        return make_json_response(request, TroublesAnswer(matching, marathon.has_master, held_apps, blocked_jobs))
