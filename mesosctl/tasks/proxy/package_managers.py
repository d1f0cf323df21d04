"""The proxy of apt, dnf and yum. The guide sets it for one repository; here it holds for all.

Formats: apt.conf(5), apt-transport-http(1) and dnf.conf(5).
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, File, FileReverted, Resource
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.templates import render

APT_CONF = "/etc/apt/apt.conf.d/90mesosctl-proxy"
DNF_CONF = {"dnf": "/etc/dnf/dnf.conf", "yum": "/etc/yum.conf"}


def resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    if facts.package_manager == "apt":
        return [_apt_file(cluster, facts)]
    if facts.package_manager in DNF_CONF:
        return [Block(path=DNF_CONF[facts.package_manager], name="proxy", content=dnf_conf(cluster))]
    return []


def _apt_file(cluster: Cluster, facts: Facts) -> Resource:
    content = apt_conf(cluster, facts.proxy_files.apt_hosts)
    if not content:
        return FileReverted(path=APT_CONF, notify=("apt-lists",))

    mode = "0600" if cluster.proxy.username else "0644"  # the URLs contain the login
    return File(path=APT_CONF, content=content, mode=mode, notify=("apt-lists",))


@once_per_cluster
def apt_conf(cluster: Cluster, source_hosts: tuple[str, ...] = ()) -> str:
    """Our file for apt, "" if it gets no proxy. `source_hosts` are the servers of a host's package sources."""
    proxy = cluster.proxy
    if not proxy.configured or not proxy.tools.packages:
        return ""
    return render(APT_CONF, proxy_url.urls(proxy), direct=no_proxy.for_apt(cluster, source_hosts))


@once_per_cluster
def dnf_conf(cluster: Cluster) -> str:
    """Our lines in dnf.conf or yum.conf, "" if they get no proxy."""
    proxy = cluster.proxy
    url = proxy.https or proxy.http
    if not url or not proxy.tools.packages:
        return ""
    return render(DNF_CONF["dnf"], address=str(url), username=proxy.username or "", password=proxy_url.password(proxy))
