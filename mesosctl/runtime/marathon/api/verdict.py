"""`/v2/verdict`: the dry run of a change. `marathon_model/answers/verdict.py` describes request and answer."""

from __future__ import annotations

import asyncio

import msgspec
from aiohttp import web

from mesosctl.marathon_model.answers.verdict import PATH, Change
from mesosctl.marathon_model.consequences import ClusterServices
from mesosctl.marathon_model.edits import Presence, requests_of
from mesosctl.marathon_model.ingress import IngressFacts
from mesosctl.marathon_model.review import ChangeReview
from mesosctl.runtime.http.audit import describe
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import Context, answer, body
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.job_admission import JobAdmission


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
        review = ChangeReview(self._services())
        await self._rehearse_tree(request, change, review)
        jobs, presence = JobAdmission(self._context, request), Presence.NEW if change.create_only else Presence.ANY
        for raw in change.jobs:
            jobs.rehearse(raw, presence, review)
            await asyncio.sleep(0)
        return answer(request, review.verdict())

    async def _rehearse_tree(self, request: web.Request, change: Change, review: ChangeReview) -> None:
        admission = TreeAdmission(self._context, request, force=change.force)
        old = new = self._context.marathon.root
        restarted: set[str] = set()
        for edits in requests_of(change):
            rehearsed = await admission.rehearse(new, edits, review)
            new = rehearsed.root
            restarted.update(rehearsed.restarted)
            await asyncio.sleep(0)  # others are answered in between, as they are between real requests
        await asyncio.to_thread(review.compare, old, new, restarted)

    def _services(self) -> ClusterServices:
        marathon = self._context.marathon
        unreported = IngressFacts() if marathon.has_ingress else None
        return ClusterServices(marathon.serving.facts() or unreported, marathon.has_names)
