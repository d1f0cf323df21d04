"""The services that use the proxy, for commands that change nothing else. `bootstrap` reaches them in their stages.

Each function returns the files that hold a service's proxy, and its restart if it needs one. None installs or starts a
service.
"""

from __future__ import annotations

from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import File, Resource, Service
from mesosctl.tasks.ingress import service as ingress_service
from mesosctl.tasks.mesos import service as mesos_service
from mesosctl.tasks.monitoring import alertmanager as alertmanager_service
from mesosctl.tasks.sections.ingress import Ingress


def agent(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not (host.has(Role.AGENT) and _may_run(mesos_service.AGENT, facts)):
        return []
    return [mesos_service.agent(cluster, host, facts)]


def ingress(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """The ingress orders certificates through the proxy. Its settings name the certificates, so they come along."""
    if not (host.has(Role.INGRESS) and cluster.settings(Ingress).acme and ingress_service.SERVICE in facts.enabled):
        return []
    missing = ingress_service.certificates(cluster, host).keys() - facts.ownership.paths
    paths = {*missing, ingress_service.SETTINGS_FILE}
    declared = ingress_service.resources(cluster, host, facts)
    return [resource for resource in declared if isinstance(resource, File) and resource.path in paths]


def alertmanager(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Alertmanager calls webhooks through the proxy."""
    if not (alertmanager_service.runs_on(cluster, host) and alertmanager_service.SERVICE in facts.enabled):
        return []
    paths = (alertmanager_service.CONFIGURATION, alertmanager_service.MAIL_CA)
    desired: list[Resource] = []
    for resource in alertmanager_service.resources(cluster, host, facts):
        if isinstance(resource, File) and resource.path in paths:
            desired.append(resource)
        elif isinstance(resource, Service) and _may_run(resource.name, facts):
            desired.append(replace(resource, start=False))
    return desired


def _may_run(service: str, facts: Facts) -> bool:
    """Only systemd says what is running now."""
    return service in facts.running or service in facts.started
