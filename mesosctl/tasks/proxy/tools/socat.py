"""Installs socat, with which the script `gitproxy` (see `git.py`) reaches git:// servers through the proxy."""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Resource
from mesosctl.tasks.common.packages import make_packages

TITLE = "socat"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the socat package if git is configured for a proxy."""
    proxy = cluster.proxy
    git_uses_proxy = (proxy.http or proxy.https) and proxy.tools.git
    if not git_uses_proxy or not facts.package_manager:
        return []
    return [make_packages(cluster, facts, "socat", may_go_early=True)]
