"""The guide's chapter "Proxy": the variables of login shells. sudo is told to keep them (sudoers(5), env_keep)."""

from __future__ import annotations

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.common import no_proxy, proxy_url, runtime_programs
from mesosctl.templates import render

PROFILE = "/etc/profile.d/proxy.sh"
SUDOERS = "/etc/sudoers.d/mesosctl-proxy"


def profile(cluster: Cluster, host: Host) -> Resource:
    # The agent's launcher reads this file too, and tasks inherit the variables.
    readers = (runtime_programs.AGENT.service,) if host.has(Role.AGENT) else ()

    if not cluster.proxy.configured or not cluster.proxy.tools.profile:
        return FileReverted(path=PROFILE, notify=readers)
    return File(path=PROFILE, content=_profile_text(cluster), notify=readers)


def sudoers(cluster: Cluster) -> Resource:
    if not cluster.proxy.configured or not cluster.proxy.tools.sudo:
        return FileReverted(path=SUDOERS)
    return File(path=SUDOERS, content=render(SUDOERS), mode="0440")


@once_per_cluster
def _profile_text(cluster: Cluster) -> str:
    return render(PROFILE, proxy_url.urls(cluster.proxy), no_proxy=no_proxy.for_environment(cluster))
