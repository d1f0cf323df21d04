"""`/v2/verdict`: the dry run of a change. `marathon_model/answers/verdict.py` describes request and answer."""

from __future__ import annotations

import asyncio

import msgspec
from aiohttp import hdrs, web

from mesosctl.runtime.http.audit import describe
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import Context, answer, body
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.forecast import lack_of_room
from mesosctl.runtime.marathon.api.job_admission import JobAdmission
from mesosctl.runtime.marathon.api.task_warnings import foreseen_warnings
from mesosctl.shared.marathon_model import RunSpec, ValidationError, Violation
from mesosctl.shared.marathon_model.answers.verdict import PATH, Change, Code
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.edits import Presence, id_of, requests_of
from mesosctl.shared.marathon_model.group import find_spec, touched
from mesosctl.shared.marathon_model.ingress import IngressFacts
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.single_instance import warn_of_lost_host, warn_of_second_copy

MOST_REQUESTS = 5000
"""Groups, pods and jobs in one dry run. Each is as much work as a real request."""


class VerdictRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.post(PATH, self.judge)]

    async def judge(self, request: web.Request) -> web.Response:
        describe(request, changes=False)
        try:
            change = msgspec.convert(await body(request), Change)
        except msgspec.ValidationError as error:
            raise ApiError(400, "Invalid JSON", details=str(error)) from None
        if len(change.groups) + len(change.pods) + len(change.jobs) > MOST_REQUESTS:
            message = f"a dry run takes at most {MOST_REQUESTS} groups, pods and jobs"
            raise ValidationError(Violation("/", message, Code.OVER_LIMIT, "split the change"))
        review = ChangeReview(self._services(), self._instances_with_volumes)
        await self._rehearse_tree(request, change, review)
        jobs, presence = JobAdmission(self._context, request), Presence.NEW if change.create_only else Presence.ANY
        for raw in change.jobs:
            jobs.rehearse(raw, presence, review)
            await _pause(request)
        return answer(request, review.verdict())

    async def _rehearse_tree(self, request: web.Request, change: Change, review: ChangeReview) -> None:
        admission = TreeAdmission(self._context, request, force=change.force)
        old = new = self._context.marathon.root
        restarted: set[str] = set()
        for edits in requests_of(change):
            rehearsed = await admission.rehearse(new, edits, review)
            new = rehearsed.root
            restarted.update(rehearsed.restarted)
            await _pause(request)
        await asyncio.to_thread(review.compare, old, new, restarted)
        if not review.refusals:
            specs = [spec for id in sorted(restarted) if (spec := find_spec(new, id))]
            review.warnings += await lack_of_room(self._context, request.headers.get(hdrs.AUTHORIZATION), specs)
        for id in sorted({*touched(old, new), *restarted}):
            if spec := find_spec(new, id):
                review.warnings += foreseen_warnings(self._context.marathon, spec)
        for id in sorted({*touched(old, new), *restarted, *map(id_of, change.apps)}):
            if spec := find_spec(new, id):
                review.warnings += warn_of_lost_host(find_spec(old, id), spec)
        for id in sorted(restarted):
            if (spec := find_spec(new, id)) and spec.instances and (hosts := self._awaited_hosts(id)):
                review.warnings.append(warn_of_second_copy(id, hosts))

    def _awaited_hosts(self, app_id: str) -> set[str]:
        """Return the unreachable hosts whose tasks Marathon would never replace by itself.

        An instance with a volume is left out, because its next task starts on the same agent.
        """
        marathon, hosts = self._context.marathon, set()
        for instance in marathon.instances(app_id):
            is_lost = instance.condition.unreachable or marathon.agents.is_absent(instance)
            is_awaited = is_lost and instance.app.unreachableStrategy == "disabled"
            if is_awaited and instance.agent and instance.reservation is None:
                hosts.add(instance.agent.host)
        return hosts

    def _instances_with_volumes(self, spec: RunSpec) -> int:
        return sum(instance.reservation is not None for instance in self._context.marathon.instances(spec.id))

    def _services(self) -> ClusterServices:
        marathon = self._context.marathon
        unreported = IngressFacts() if marathon.has_ingress else None
        return ClusterServices(
            marathon.serving.facts() or unreported,
            marathon.has_names,
            apache_mesos=self._context.flags.apache_mesos,
        )


async def _pause(request: web.Request) -> None:
    """Let others be answered, as they are between real requests, and give up if nobody waits for the verdict."""
    await asyncio.sleep(0)
    if request.transport is None:
        raise ApiError(400, "The client has closed the connection")
