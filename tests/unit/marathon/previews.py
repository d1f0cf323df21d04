"""Dry runs of changes to apps."""

from __future__ import annotations

from typing import Any

from mesosctl.shared.marathon_model import Setup
from mesosctl.shared.marathon_model.answers.verdict import Change, Verdict
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.ingress import IngressFacts
from mesosctl.shared.marathon_model.preview import preview_change

Json = dict[str, Any]
INGRESS = IngressFacts(has_https=True, service_ports=((10000, 19999),), is_reported=True)
SERVICES = ClusterServices(INGRESS, has_names=True)
LABELS = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "web.example.com"}


def web(container: Json | None = None, **fields: object) -> Json:
    """A served app with an image. A field that is None is left out."""
    image = {"type": "DOCKER", "docker": {"image": "nginx"}, "portMappings": [{"containerPort": 80}]}
    whole = {"id": "/shop/web", "networks": [{"mode": "container/bridge"}], "labels": LABELS} | fields
    whole["container"] = image | (container or {})
    return {name: value for name, value in whole.items() if value is not None}


def previewed(definition: Json, *stored: Json, services: ClusterServices = SERVICES) -> Verdict:
    change = Change(pods=(definition,)) if "containers" in definition else Change(apps=(definition,))
    return preview_change(change, stored, Setup(secrets=True), services)
