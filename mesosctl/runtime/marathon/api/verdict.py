"""The handler of `/v2/verdict` in Marathon's REST API, which does a dry run of a change.

The client sends definitions of apps, pods, groups and jobs. They go through the same checks as a real change
(`admission.py` and `job_admission.py`), but nothing is stored. A `ChangeReview` collects what would change, and all
refusals and warnings. These make up the response, which is called the "verdict".

`mesosctl/shared/marathon_model/answers/verdict.py` defines the request and the response.
"""

from __future__ import annotations

import asyncio

import msgspec
from aiohttp import hdrs, web

from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.context import Context, make_json_response, read_json_body
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.forecast import forecast_lack_of_room
from mesosctl.runtime.marathon.api.image_warnings import warn_of_cached_image
from mesosctl.runtime.marathon.api.job_admission import JobAdmission
from mesosctl.runtime.marathon.api.task_warnings import predict_task_warnings, warn_of_short_grace
from mesosctl.shared.marathon_model import RunSpec, ValidationError, Violation
from mesosctl.shared.marathon_model.answers.verdict import PATH, Change, Code
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.edits import Presence, read_id, split_into_requests
from mesosctl.shared.marathon_model.group import find_spec, find_touched_specs
from mesosctl.shared.marathon_model.ingress import IngressFacts
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.single_instance import warn_of_lost_host, warn_of_second_copy

MAX_REQUESTS = 5000
"""The limit on the groups, pods and jobs in one dry run. Each costs as much as a real API request."""


class VerdictRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.post(PATH, self.dry_run)]

    async def dry_run(self, request: web.Request) -> web.Response:
        """Do a dry run of the change in the request's body, and respond with the verdict."""
        amend_audit_entry(request, is_change=False)  # the audit log records a dry run only if it is refused
        try:
            change = msgspec.convert(await read_json_body(request), Change)
        except msgspec.ValidationError as error:
            raise ApiError(400, "Invalid JSON", details=str(error)) from None
        if len(change.groups) + len(change.pods) + len(change.jobs) > MAX_REQUESTS:
            message = f"a dry run takes at most {MAX_REQUESTS} groups, pods and jobs"
            raise ValidationError(Violation("/", message, Code.OVER_LIMIT, "split the change"))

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

        To carry out the change, a client would send several API requests. These requests are simulated in order, and
        each starts from the tree of groups that the previous request has produced. Afterwards, the warnings that depend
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

        # Would data be written outside the persistent volumes?
        for id in sorted({*find_touched_specs(old_root, new_root), *restarted_ids}):
            if spec := find_spec(new_root, id):
                review.warnings += predict_task_warnings(self._context.marathon, spec)

        # Would restarted instances have enough time to save their data, and get the latest image?
        for spec in filter(None, (find_spec(new_root, id) for id in sorted(restarted_ids))):
            review.warnings += warn_of_short_grace(self._context.marathon, spec)
            review.warnings += warn_of_cached_image(self._context.marathon, find_spec(old_root, spec.id), spec)

        # What would the loss of a host do to an app that must run only once?
        for id in sorted({*find_touched_specs(old_root, new_root), *restarted_ids, *map(read_id, change.apps)}):
            if spec := find_spec(new_root, id):
                review.warnings += warn_of_lost_host(find_spec(old_root, id), spec)

        # Could a restart start a second copy of a task that still runs on an unreachable host?
        for id in sorted(restarted_ids):
            if (
                (spec := find_spec(new_root, id))
                and spec.instances
                and (hosts := self._find_hosts_of_unreplaced_tasks(id))
            ):
                review.warnings.append(warn_of_second_copy(id, hosts))

    def _find_hosts_of_unreplaced_tasks(self, app_id: str) -> set[str]:
        """Return the unreachable hosts on which the app has a task that Marathon will never replace by itself.

        Marathon waits for such a task forever, because the app's `unreachableStrategy` is "disabled". An instance with
        a volume is ignored: its next task starts on the same agent, so there can be no second copy.
        """
        marathon, hosts = self._context.marathon, set()
        for instance in marathon.instances(app_id):
            is_lost = instance.condition.unreachable or marathon.agents.is_absent(instance)
            is_never_replaced = is_lost and instance.app.unreachableStrategy == "disabled"
            if is_never_replaced and instance.agent and instance.reservation is None:
                hosts.add(instance.agent.host)
        return hosts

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


async def _yield_to_other_requests(request: web.Request) -> None:
    """Let the event loop serve other clients, as it would between real requests.

    Raise ApiError if the client has disconnected, so that the dry run is abandoned.
    """
    await asyncio.sleep(0)
    if request.transport is None:
        raise ApiError(400, "The client has closed the connection")
