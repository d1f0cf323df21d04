"""Installs the OS packages that the inventory lists under `packages`, for the cluster or for single hosts."""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Packages, Resource
from mesosctl.tasks.common.proxy_url import list_package_manager_variables

TITLE = "Packages of the inventory"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    names = cluster.list_packages(host)
    if not names or not facts.package_manager:
        return []
    proxy = list_package_manager_variables(cluster)
    return [Packages(names=names, manager=facts.package_manager, proxy=proxy, belongs_to_site=True)]
