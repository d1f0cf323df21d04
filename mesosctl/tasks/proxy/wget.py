"""The guide's chapter "Wget Proxy": a block in the system's wgetrc, and in each user's.

wget2, which Fedora installs as wget, has a file of its own. Formats: "Wgetrc Commands" in wget's manual, and wget2(1).
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, Resource
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.proxy import users
from mesosctl.templates import render

WGETRC = "/etc/wgetrc"
WGET2RC = "/etc/wget2rc"


def resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    is_on = cluster.proxy.configured and cluster.proxy.tools.wget
    wgetrc = _wgetrc(cluster) if is_on else ""
    wget2rc = _wget2rc(cluster) if is_on else ""

    blocks: list[Resource] = [
        Block(path=WGETRC, name="proxy", content=wgetrc),
        Block(path=WGET2RC, name="proxy", content=wget2rc),
    ]
    for user in users.on_host(cluster, facts):
        path = f"{user.home}/.wgetrc"
        blocks.append(Block(path=path, name="proxy", content=wgetrc, mode="0600", owner=user.name, group=user.group))
    return blocks


@once_per_cluster
def _wgetrc(cluster: Cluster) -> str:
    return render(WGETRC, proxy_url.urls(cluster.proxy), no_proxy=no_proxy.for_environment(cluster))


@once_per_cluster
def _wget2rc(cluster: Cluster) -> str:
    proxy = cluster.proxy
    username, password = proxy.username or "", proxy_url.password(proxy)

    # wget2 takes the addresses from the variables of login shells, but not the login. It warns about a list of
    # exceptions in its file, so the file has the addresses only if those variables are switched off.
    if proxy.tools.profile:
        return render(WGET2RC, http="", https="", no_proxy="", username=username, password=password)

    return render(
        WGET2RC,
        http=str(proxy.http or ""),
        https=str(proxy.https or ""),
        no_proxy=no_proxy.for_environment(cluster),
        username=username,
        password=password,
    )
