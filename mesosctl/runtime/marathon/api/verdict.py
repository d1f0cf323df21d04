"""The handler of `/v2/verdict` in Marathon's REST API, which does a dry run of a change.

The client sends definitions of apps, pods, groups and jobs. They go through the same checks as a real change
(`admission.py` and `job_admission.py`), but nothing is stored. A `ChangeReview` collects what would change, and all
refusals and warnings. These make up the response, which is called the "verdict".

`mesosctl/shared/marathon_model/answers/verdict.py` defines the request and the response.
"""

from __future__ import annotations

import asyncio

from aiohttp import hdrs, web

from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import Endpoint, make_json_response, read_struct
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.forecast import forecast_lack_of_room
from mesosctl.runtime.marathon.api.image_warnings import warn_of_cached_image
from mesosctl.runtime.marathon.api.instance_mistakes import check_discarded_data, check_second_copy, check_volume_hosts
from mesosctl.runtime.marathon.api.job_admission import JobAdmission
from mesosctl.runtime.marathon.api.task_warnings import warn_of_short_grace
from mesosctl.shared.marathon_model import RunSpec, ValidationError, Violation
from mesosctl.shared.marathon_model.answers.verdict import PATH, Change, Code
from mesosctl.shared.marathon_model.consequences import ClusterServices, classify_change
from mesosctl.shared.marathon_model.edits import Presence, read_id, split_into_requests
from mesosctl.shared.marathon_model.group import find_spec, find_touched_specs
from mesosctl.shared.marathon_model.ingress import IngressFacts
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.single_instance import warn_of_lost_host

MAX_REQUESTS = 5000
"""The limit on the groups, pods and jobs in one change. Each costs as much as a real API request."""


class VerdictRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.post(PATH, self.dry_run)]

    async def dry_run(self, request: web.Request) -> web.Response:
        """Do a dry run of the change in the request's body, and respond with the verdict."""
        amend_audit_entry(request, is_change=False)  # the audit log records a dry run only if it is refused
        change = await read_change(request)
        review = ChangeReview(self._describe_cluster_services(), self._count_instances_with_volumes)
        await self._dry_run_tree_changes(request, change, review)

        jobs = JobAdmission(self._context, request)
        presence = Presence.NEW if change.create_only else Presence.ANY  # whether a job may already exist
        for raw in change.jobs:
            jobs.dry_run(raw, presence, review)
            await _yield_to_other_requests(request)
        return make_json_response(request, review.build_verdict())

    async def _dry_run_tree_changes(self, request: web.Request, change: Change, review: ChangeReview) -> None:
        """Do a dry run of the changes to apps, pods and groups, and record the outcome in `review`.

        The change is split into steps, of which the apps and pods together are one. They are simulated in order, and
        each starts from the tree of groups that the previous step has produced. Afterwards, the findings that depend
        on the cluster's current state are added.
        """
        admission = TreeAdmission(self._context, request, force=change.force)
        old_root = new_root = self._context.marathon.root
        restarted_ids: set[str] = set()

        for edits in split_into_requests(change):
            result = await admission.dry_run(new_root, edits, review)
            new_root = result.root
            restarted_ids.update(result.restarted)
            await _yield_to_other_requests(request)
        await asyncio.to_thread(review.compare, old_root, new_root, restarted_ids)

        # Would the new instances of restarted apps find room?
        if not review.refusals:
            specs = [spec for id in sorted(restarted_ids) if (spec := find_spec(new_root, id))]
            review.warnings += await forecast_lack_of_room(
                self._context, request.headers.get(hdrs.AUTHORIZATION), specs
            )

        for spec in filter(None, (find_spec(new_root, id) for id in sorted(restarted_ids))):
            self._review_restart(find_spec(old_root, spec.id), spec, review)

        submitted_ids = map(read_id, (*change.apps, *change.pods))
        for id in sorted({*find_touched_specs(old_root, new_root), *restarted_ids, *submitted_ids}):
            if spec := find_spec(new_root, id):
                self._review_placement(find_spec(old_root, id), spec, review)

    def _review_restart(self, before: RunSpec | None, after: RunSpec, review: ChangeReview) -> None:
        """Record what replacing the instances would do to their data, and whether they would get the latest image."""
        marathon = self._context.marathon
        # Scaling restarts instances only if it takes over an unfinished release, and that was decided earlier.
        if classify_change(before, after) != "scale":
            review.mistakes += check_discarded_data(marathon, after)
            review.mistakes += check_second_copy(marathon, after)
        review.warnings += warn_of_short_grace(marathon, after)
        review.warnings += warn_of_cached_image(marathon, before, after)

    def _review_placement(self, before: RunSpec | None, after: RunSpec, review: ChangeReview) -> None:
        """Record what the loss of a host would do, and the constraints that existing volumes keep from being met."""
        review.warnings += warn_of_lost_host(before, after)
        if before is None or not before.resident:
            return
        for constraint in after.constraints:
            findings = review.warnings if constraint in before.constraints else review.mistakes
            findings += check_volume_hosts(self._context.marathon, after, constraint)

    def _count_instances_with_volumes(self, spec: RunSpec) -> int:
        return sum(instance.reservation is not None for instance in self._context.marathon.instances(spec.id))

    def _describe_cluster_services(self) -> ClusterServices:
        """Return what the review must know about the cluster.

        The result has the settings of the ingress (the load balancer). It also says whether the cluster serves DNS
        names, and whether it runs Apache Mesos.
        """
        marathon = self._context.marathon
        # Until an ingress has reported its settings, the defaults are assumed.
        default_settings = IngressFacts() if marathon.has_ingress else None
        return ClusterServices(
            marathon.serving.get_ingress_settings() or default_settings,
            marathon.has_names,
            apache_mesos=self._context.flags.apache_mesos,
        )


async def read_change(request: web.Request) -> Change:
    """Return the change in the request's body. Raise ApiError if it is malformed, and ValidationError if too large."""
    change = await read_struct(request, Change)
    if len(change.groups) + len(change.pods) + len(change.jobs) > MAX_REQUESTS:
        message = f"a change has at most {MAX_REQUESTS} groups, pods and jobs"
        raise ValidationError(Violation("/", message, Code.OVER_LIMIT, "split the change"))
    return change


async def _yield_to_other_requests(request: web.Request) -> None:
    """Let the event loop serve other clients, as it would between real requests.

    Raise ApiError if the client has disconnected, so that the dry run is abandoned.
    """
    await asyncio.sleep(0)
    if request.transport is None:
        raise ApiError(400, "The client has closed the connection")
