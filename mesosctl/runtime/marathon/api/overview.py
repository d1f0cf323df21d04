"""The handlers of `/v2/overview` in Marathon's REST API, which summarize the app or pod that `?id=` selects.

The overview says how the app is reached, which persistent volumes it has, and everything that is wrong with it. The
overview of the root group, `?id=/`, lists the disconnected agents instead.

Three kinds of information are costly to get, and therefore have separate paths. For `/v2/overview/usage`, the agents
spend a second measuring the resources that the instances use. For `/v2/overview/ports`, Marathon connects to the tasks
to see whether they listen on their ports. For `/v2/overview/listeners`, an agent looks up all the ports on which one
instance listens.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from aiohttp import hdrs, web

from mesosctl.runtime.marathon.api.balancers import warn_of_stale_balancers
from mesosctl.runtime.marathon.api.context import Context, Endpoint, make_json_response, read_query_flag, read_query_id
from mesosctl.runtime.marathon.api.disconnected_agents import find_disconnected_agents
from mesosctl.runtime.marathon.api.errors import ApiError, make_unknown_app_error
from mesosctl.runtime.marathon.api.image_warnings import list_image_warnings
from mesosctl.runtime.marathon.api.names import NameRoutes
from mesosctl.runtime.marathon.api.real_use import measure_instances
from mesosctl.runtime.marathon.api.task_listeners import fetch_task_listeners
from mesosctl.runtime.marathon.api.task_warnings import list_task_warnings
from mesosctl.runtime.marathon.core.history import list_task_places
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.reservation_fit import recorded_volumes
from mesosctl.shared.marathon_model import (
    Pod,
    RunSpec,
    parse_version,
    secret_sources,
)
from mesosctl.shared.marathon_model.answers import ports
from mesosctl.shared.marathon_model.answers.status import AppOverview, AppWarning, InstanceVolume, WarningCode
from mesosctl.shared.marathon_model.ingress import pod_problems
from mesosctl.shared.marathon_model.names import DOMAIN, VIP_DOMAIN, NamedApp


class OverviewRoutes(Endpoint):
    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._names = NameRoutes(context)

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v2/overview", self.show),
            web.get("/v2/overview/usage", self.usage),
            web.get(ports.PATH, self.ports),
            web.get(ports.LISTENERS_PATH, self.listeners),
        ]

    async def show(self, request: web.Request) -> web.Response:
        """Respond with the app's diagnosis (its status and the cause), DNS names, VIPs, volumes and warnings."""
        if request.query.get("id") == "/":
            return await self._show_cluster(request)

        marathon, spec = self._context.marathon, _get_requested_spec(self._context, request)
        dns = self._names.compute_app_names(spec.id)[spec.id] if marathon.has_names else NamedApp()

        warnings = (
            *_list_label_warnings(marathon, spec),
            *marathon.serving.find_warnings(spec),
            *warn_of_stale_balancers(marathon, spec),
            *(AppWarning(code=WarningCode.NAME, message=problem) for problem in dns.problems),
            *_warn_of_old_secrets(marathon, spec),
            *_warn_of_rolled_back_secrets(marathon, spec),
            *list_task_warnings(marathon, spec),
            *marathon.list_port_warnings(spec.id),
            *marathon.list_check_warnings(spec),
            *list_image_warnings(marathon, spec),
        )

        overview = AppOverview(
            diagnosis=marathon.diagnose(spec),
            names=tuple(f"{name}.{DOMAIN}" for name in dns.names),
            vips=tuple(f"{vip.name}.{VIP_DOMAIN}:{vip.port}" for vip in dns.vips),
            volumes=tuple(_list_volumes(marathon, spec)),
            warnings=tuple(dict.fromkeys(warnings)),
            earlier_builds=tuple(pin.configuration for pin in marathon.images.list_earlier_builds(spec)),
            differing_builds=tuple(marathon.images.list_differing(spec)),
        )
        return make_json_response(request, overview)

    async def _show_cluster(self, request: web.Request) -> web.Response:
        context, authorization = self._context, request.headers.get(hdrs.AUTHORIZATION)
        agents = (
            await find_disconnected_agents(context.marathon, context.master, authorization) if context.master else []
        )
        return make_json_response(request, {"disconnectedAgents": agents})

    async def ports(self, request: web.Request) -> web.Response:
        marathon, spec = self._context.marathon, _get_requested_spec(self._context, request)
        instances = marathon.list_availability(spec) if read_query_flag(request, "instances") else None
        return make_json_response(request, ports.PortList(marathon.ports.list_ports(spec), instances))

    async def listeners(self, request: web.Request) -> web.Response:
        """Respond with the TCP ports on which the instance `?instance=` listens, or with null if that is unknown."""
        context, spec = self._context, _get_requested_spec(self._context, request)
        places = (place for instance in context.marathon.instances(spec.id) for place in list_task_places(instance))
        place = next((place for place in places if place.instance == request.query.get("instance")), None)

        # The agents of Apache Mesos cannot tell.
        framework_id = context.archive.framework_id
        if place is None or context.master is None or framework_id is None or context.flags.apache_mesos:
            return make_json_response(request, ports.ListenerList())

        authorization = request.headers.get(hdrs.AUTHORIZATION)
        return make_json_response(
            request, await fetch_task_listeners(context.master, authorization, framework_id, place)
        )

    async def usage(self, request: web.Request) -> web.Response:
        """Respond with the CPU, memory and disk that each instance uses, as its agent measures them now."""
        context, spec = self._context, _get_requested_spec(self._context, request)
        if context.master is None or context.archive.framework_id is None:
            raise ApiError(503, "Marathon is not connected to a master, through which it asks the agents")

        task_locations = [
            location for instance in context.marathon.instances(spec.id) for location in list_task_places(instance)
        ]
        authorization = request.headers.get(hdrs.AUTHORIZATION)
        usage_by_instance = await measure_instances(
            context.master, authorization, context.archive.framework_id, task_locations
        )
        return make_json_response(request, {"instances": usage_by_instance})


def _get_requested_spec(context: Context, request: web.Request) -> RunSpec:
    """Return the app or pod of `?id=`. Raise ValidationError if the id is missing, and ApiError if it is unknown."""
    id = read_query_id(request)
    if id not in context.marathon.specs:
        raise make_unknown_app_error(id)
    return context.marathon.specs[id]


def _list_label_warnings(marathon: Marathon, spec: RunSpec) -> list[AppWarning]:
    """Return a warning for each problem in the labels that configure the ingress.

    There are no warnings if the cluster has no ingress. The labels may then be meant for another load balancer, which
    has different rules.
    """
    if not marathon.has_ingress:
        return []

    if isinstance(spec, Pod):
        messages = pod_problems(spec)
    else:
        exposure = marathon.routes.apps[spec.id].exposure
        # A problem with `blocks_port` prevents a port from being served. If that port's route is in `exposure.refused`,
        # the user already sees the problem in the status of the route's URL. A warning would only repeat it.
        refused_port_indexes = {route.index for route in exposure.refused}
        messages = [
            str(problem)
            for problem in exposure.label_problems
            if not (problem.blocks_port and problem.port_index in refused_port_indexes)
        ]
    return [AppWarning(code=WarningCode.INGRESS_LABEL, message=message) for message in messages]


def _warn_of_old_secrets(marathon: Marathon, spec: RunSpec) -> Iterator[AppWarning]:
    """Yield a warning for each secret that has changed since some of the running instances were launched."""
    instance_counts: Counter[str] = Counter()
    for instance in marathon.instances(spec.id):
        # Skip an instance that is being killed, because its old secrets no longer matter.
        if instance.task and not marathon.is_leaving(instance):
            instance_counts.update(marathon.secrets.list_outdated_names(instance.app, instance.task.staged_at))

    release = marathon.diagnose(spec).release if instance_counts else None
    for name, count in sorted(instance_counts.items()):
        subject = "1 instance still runs" if count == 1 else f"{count} instances still run"
        message = f"{subject} with the old value of the secret {name}"
        secret, fix = marathon.secrets.sealed[name], "restart it to use the new value"
        if release and release.failed_app == spec.id and secret.changed <= parse_version(release.version):
            message += ", and a release with the new value has failed"
            fix = f"if that value is wrong, run: mesosctl secret rollback {name}; otherwise {fix}"
        yield AppWarning(code=WarningCode.OLD_SECRET, message=message, fix=fix)


def _warn_of_rolled_back_secrets(marathon: Marathon, spec: RunSpec) -> Iterator[AppWarning]:
    """Yield a warning for each of the app's secrets that was rolled back to an earlier value.

    The person who set the newer value may not know about the rollback, and may already have revoked the earlier value.
    """
    for _, name in secret_sources(spec):
        if (stored_secret := marathon.secrets.sealed.get(name)) and stored_secret.is_rollback:
            message = f"the secret {name} was rolled back to an earlier value"
            fix = f"set the value that it should have, even if that is the same: mesosctl secret set {name}"
            yield AppWarning(code=WarningCode.SECRET_ROLLED_BACK, message=message, fix=fix)


def _list_volumes(marathon: Marathon, spec: RunSpec) -> Iterator[InstanceVolume]:
    for instance in marathon.instances(spec.id):
        if not (instance.reservation and instance.agent):
            continue
        for volume in recorded_volumes(instance):
            size, host = volume.size, instance.agent.host
            yield InstanceVolume(id=volume.id, path=volume.path, size=size, host=host, in_use=instance.task is not None)
