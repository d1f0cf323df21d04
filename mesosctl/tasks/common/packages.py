"""Declares the OS packages that a component needs."""

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.resources.types import Packages
from mesosctl.tasks.common.proxy_url import list_package_manager_variables


def make_packages(
    cluster: Cluster, facts: Facts, *names: str, may_go_early: bool = False, notify: tuple[str, ...] = ()
) -> Packages:
    """Return the resource that installs packages with the host's package manager, through the cluster's proxy."""
    proxy = list_package_manager_variables(cluster)
    return Packages(names=names, manager=facts.package_manager, proxy=proxy, may_go_early=may_go_early, notify=notify)
