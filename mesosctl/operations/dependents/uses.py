"""Tells whether an app, a pod or a job uses the cluster's DNS names or its ingress (the load balancer).

`before.py` needs this to warn of an operation that turns off or restricts one of them. The definition is parsed with
our model of Marathon, which cannot read every definition that another Marathon accepts. If a whole service is turned
off, an unreadable definition counts as one of its users, so that the operator decides.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from mesosctl.definitions.added_fields import ADDED_FIELDS
from mesosctl.operations.dependents.listing import Json
from mesosctl.shared.marathon_model import App, ModelError, RunSpec, parse_app, parse_pod
from mesosctl.shared.marathon_model.answers.serving import AppUrl
from mesosctl.shared.marathon_model.ingress import IngressFacts, IngressRoute, compute_exposure, has_labels
from mesosctl.shared.marathon_model.job import JobSpec, make_job_app
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.names import uses_names
from mesosctl.tasks.sections.ingress import Ingress


class Uses:
    """Answers what one definition uses: that of an app or a pod, or the `run` section of a job."""

    def __init__(self, id: str, definition: Json) -> None:
        self._spec = _parse_definition(id, definition)

    def needs_names(self) -> bool:
        """Whether it has a VIP or refers to one of the cluster's DNS names."""
        return self._spec is None or uses_names(self._spec)

    def has_ingress_labels(self) -> bool:
        """Whether its labels ask the ingress for a route. Labels that only opt out of the ingress do not count."""
        if self._spec is None:
            return True
        return isinstance(self._spec, App) and has_labels(self._spec) and bool(self._list_routes())

    def has_host_name_in(self, domains: Collection[str]) -> bool:
        """Whether one of its host names on the ingress is among `domains`, which may have wildcards."""
        if self._spec is None:
            return True
        for route in self._list_routes():
            for name in route.hosts:
                _, _, parent_domain = name.partition(".")
                if name in domains or f"*.{parent_domain}" in domains:
                    return True
        return False

    def would_lose_url(self, settings: Ingress, served: Iterable[AppUrl]) -> bool:
        """Whether an ingress with these settings would stop serving one of the URLs in `served`.

        The answer is False for an unreadable definition. Every `bootstrap` asks this question, and would otherwise
        always be refused. The check after the operation still covers such an app.
        """
        ingress = IngressFacts(public_groups=frozenset(settings.groups), service_ports=tuple(settings.ranges))
        routes = {route.index: route for route in self._list_routes()}
        for url in served:
            if route := routes.get(url.port_index):
                loses_port = not url.host_name and route.port and not ingress.allows(route.port)
                if loses_port or not ingress.serves(route):
                    return True
        return False

    def _list_routes(self) -> tuple[IngressRoute, ...]:
        """Return the routes that an app asks of the ingress, including those that are refused for a wrong label."""
        if not isinstance(self._spec, App):
            return ()
        exposed = compute_exposure(self._spec)
        return exposed.routes + exposed.refused


def _parse_definition(id: str, definition: Json) -> RunSpec | None:
    """Return the parsed app or pod, or None if the model cannot read it. A job is returned as an app."""
    try:
        # The ids of apps and pods are paths, so this is a job.
        if not id.startswith("/"):
            return make_job_app(read({"id": id, "run": definition}, JobSpec))
        # Drop the fields that Marathon adds to a definition, such as its version and tasks.
        written = {name: value for name, value in definition.items() if name not in ADDED_FIELDS} | {"id": id}
        return parse_pod(written) if "containers" in written else parse_app(written)
    except ModelError:
        return None
