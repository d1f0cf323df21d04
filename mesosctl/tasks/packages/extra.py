"""Installs the OS packages that the inventory lists under `packages`, for the cluster or for single hosts."""

import re

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Packages, Resource
from mesosctl.tasks.common.proxy_url import list_package_manager_variables

TITLE = "Packages of the inventory"
_REPOSITORY_PACKAGE = re.compile(r"(?<!lsb)-(release|repos?|repository|repositories)\b")


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    names = cluster.list_packages(host)
    if not names or not facts.package_manager:
        return []
    proxy = list_package_manager_variables(cluster)

    # A package manager resolves all names before it installs any, so a new repository needs an earlier transaction.
    repositories = list_repository_packages(cluster, host)
    others = tuple(name for name in names if name not in repositories)
    # Unlike dnf, apt reads a new repository only when it is told to.
    outdated = ("apt-lists",) if facts.package_manager == "apt" else ()
    transactions = [*(((name,), outdated) for name in repositories), (others, ())]
    return [
        Packages(names=transaction, manager=facts.package_manager, proxy=proxy, belongs_to_site=True, notify=notify)
        for transaction, notify in transactions
        if transaction
    ]


def list_repository_packages(cluster: Cluster, host: Host) -> list[str]:
    """Return the host's packages whose names show that they add a repository, such as `epel-release`."""
    return [name for name in cluster.list_packages(host) if _REPOSITORY_PACKAGE.search(name)]
