"""Tells whether an app, a pod or a job uses the cluster's DNS names or its ingress (the load balancer).

mesosctl uses the answers to warn before an operation turns off or restricts one of these two services.

The definition is parsed with mesosctl's own model of Marathon. That model cannot read every definition that another
implementation of Marathon accepts. If a service is about to be turned off, an unreadable definition is assumed to use
the service, so that the operator gets to decide.
"""

import sys
from collections.abc import Collection, Iterable, Mapping

from mesosctl.clients.added_fields import ADDED_FIELDS
from mesosctl.operations.dependents.listing import Json
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model import App, ModelError, RunSpec, parse_app, parse_pod
from mesosctl.shared.marathon_model.answers.serving import AppUrl
from mesosctl.shared.marathon_model.field_table import MARATHON_LIMITS
from mesosctl.shared.marathon_model.ingress import IngressFacts, IngressRoute, compute_exposure, has_labels
from mesosctl.shared.marathon_model.job import JobSpec, make_job_app
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.names import uses_names
from mesosctl.shared.marathon_model.validation_limits import find_excess
from mesosctl.tasks.ingress.name_certificates import covers
from mesosctl.tasks.sections.ingress import Ingress


class Uses:
    """Tells which services a definition uses. The definition is an app, a pod, or the `run` section of a job."""

    def __init__(self, id: str, definition: Json) -> None:
        self._spec = _parse_definition(id, definition)

    def needs_names(self) -> bool:
        """Whether the definition has a VIP or refers to one of the cluster's DNS names."""
        return self._spec is None or uses_names(self._spec)

    def has_ingress_labels(self) -> bool:
        """Whether the app's labels ask the ingress for a route. Labels that only opt out do not count."""
        if self._spec is None:
            return True
        return isinstance(self._spec, App) and has_labels(self._spec) and bool(self._list_routes())

    def has_host_name_in(self, domains: Collection[str]) -> bool:
        """Whether the app asks the ingress for a host name that matches one of the `domains`.

        A domain may have a wildcard, as in `*.example.com`.
        """
        if self._spec is None:
            return True
        return any(covers(domains, name) for route in self._list_routes() for name in route.hosts)

    def exceeds_limit(self, name: str, limits: Mapping[str, int]) -> bool:
        """Whether Marathon would refuse the definition as a new one, because of the limit `name`."""
        only_this = {limit.name: sys.maxsize for limit in MARATHON_LIMITS if limit.name != name}
        return bool(self._spec and find_excess(self._spec, ServerLimits(tuple({**limits, **only_this}.items()))))

    def would_lose_url(self, settings: Ingress, served: Iterable[AppUrl]) -> bool:
        """Whether an ingress with these settings would stop serving one of the URLs in `served`.

        Unlike the other methods, this method returns False for an unreadable definition. Every `mesosctl bootstrap`
        calls this method, so returning True would stop every bootstrap. If such an app does lose a URL, the check after
        the operation reports the loss.
        """
        ingress = IngressFacts(public_groups=frozenset(settings.groups), service_ports=tuple(settings.ranges))
        routes = {route.index: route for route in self._list_routes()}
        for url in served:
            if route := routes.get(url.port_index):
                # A URL without a host name is served at the app's service port.
                loses_port = not url.host_name and route.port and not ingress.allows_service_port(route.port)
                if loses_port or not ingress.serves(route):
                    return True
        return False

    def _list_routes(self) -> tuple[IngressRoute, ...]:
        """Return the routes that an app requests from the ingress, including routes with an invalid label."""
        if not isinstance(self._spec, App):
            return ()
        exposed = compute_exposure(self._spec)
        return exposed.routes + exposed.refused


def _parse_definition(id: str, definition: Json) -> RunSpec | None:
    """Return the parsed app or pod, or None if the model cannot read it. A job is returned as an app."""
    try:
        # Only the id of a job has no leading slash.
        if not id.startswith("/"):
            return make_job_app(read({"id": id, "run": definition}, JobSpec))
        # Drop the fields that Marathon adds to a definition, such as its version and tasks.
        written = {name: value for name, value in definition.items() if name not in ADDED_FIELDS} | {"id": id}
        return parse_pod(written) if "containers" in written else parse_app(written)
    except ModelError:
        return None
