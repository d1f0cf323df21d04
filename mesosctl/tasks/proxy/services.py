"""Applies a changed proxy to the services that use it: the Mesos agent, the ingress and Alertmanager.

`mesosctl proxy set` and `proxy unset` use this module, because they must change only the proxy settings. `bootstrap`
configures these services completely, and so does not need the module.

No function installs a service, or starts a stopped service.
"""

from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import File, Resource, Service
from mesosctl.tasks.ingress import service as ingress_service
from mesosctl.tasks.mesos import service as mesos_service
from mesosctl.tasks.monitoring import alertmanager as alertmanager_service
from mesosctl.tasks.sections.ingress import Ingress


def agent_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resource for the agent's service. It restarts the agent if the proxy variables have changed."""
    if not (host.has(Role.AGENT) and _may_be_running(mesos_service.AGENT, facts)):
        return []
    return [mesos_service.agent_service(cluster, host, facts)]


def ingress_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the settings file of the ingress, if the ingress orders ACME certificates.

    The ingress reaches the ACME server through the proxy. Its settings file also refers to certificate files, so any
    certificate file that the host does not have yet is returned too.
    """
    if not (host.has(Role.INGRESS) and cluster.settings(Ingress).acme and ingress_service.SERVICE in facts.enabled):
        return []

    missing = ingress_service.build_certificate_files(cluster, host).keys() - facts.ownership.paths
    paths = {*missing, ingress_service.SETTINGS_FILE}
    declared = ingress_service.resources(cluster, host, facts)
    return [resource for resource in declared if isinstance(resource, File) and resource.path in paths]


def alertmanager_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the configuration and the service of Alertmanager, which calls webhooks through the proxy."""
    if not (alertmanager_service.runs_on(cluster, host) and alertmanager_service.SERVICE in facts.enabled):
        return []

    paths = (alertmanager_service.CONFIGURATION, alertmanager_service.MAIL_CA)
    desired: list[Resource] = []
    for resource in alertmanager_service.resources(cluster, host, facts):
        if isinstance(resource, File) and resource.path in paths:
            desired.append(resource)
        elif isinstance(resource, Service) and _may_be_running(resource.name, facts):
            desired.append(replace(resource, start=False))
    return desired


def _may_be_running(service: str, facts: Facts) -> bool:
    """Return whether a service may be running.

    `facts.running` is known only on hosts with systemd. So a service also counts as running if mesosctl has ever
    started it.
    """
    return service in facts.running or service in facts.started
