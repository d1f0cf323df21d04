"""Installs socat, with which the script `gitproxy` (see `git.py`) reaches git:// servers through the proxy."""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Packages, Resource
from mesosctl.tasks.common.proxy_url import list_package_manager_variables

TITLE = "socat"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the socat package if git is configured for a proxy."""
    proxy = cluster.proxy
    git_uses_proxy = (proxy.http or proxy.https) and proxy.tools.git
    if not git_uses_proxy or not facts.package_manager:
        return []
    return [
        Packages(
            names=("socat",),
            manager=facts.package_manager,
            proxy=list_package_manager_variables(cluster),
            may_go_early=True,
        )
    ]
