"""Installs socat, with which the script `gitproxy` (see `git.py`) reaches git:// servers through the proxy."""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Packages, Resource
from mesosctl.tasks.common.proxy_url import list_package_manager_variables

TITLE = "socat"
READS_LOGIN_FILE_SINCE = {"debian": 11, "ubuntu": 22}
"""For each OS, the first major release that has socat 1.7.4."""
READS_LOGIN_FILE_SINCE_RHEL = 9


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


def may_be_old(facts: Facts) -> bool:
    """Whether the host's OS may have a socat before 1.7.4, which cannot read a proxy's credentials from a file."""
    release = facts.os_version.partition(".")[0]
    since = READS_LOGIN_FILE_SINCE_RHEL if facts.family == "redhat" else READS_LOGIN_FILE_SINCE.get(facts.os_id)
    return since is None or not release.isdigit() or int(release) < since
