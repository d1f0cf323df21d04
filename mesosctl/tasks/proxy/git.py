"""The guide's chapter "Git Proxy": `http.proxy` for http(s):// remotes, and the script `gitproxy` for git:// ones.

Formats: git-config(1), and the address type PROXY of socat(1).
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, File, FileReverted, Resource
from mesosctl.support.text import bracketed
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.proxy import socat
from mesosctl.templates import render

GITCONFIG = "/etc/gitconfig"
GITPROXY = "/usr/bin/gitproxy"
GITPROXY_LOGIN = "/etc/gitproxy.auth"


def resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    return [_gitconfig(cluster), *_gitproxy(cluster, socat_may_be_old=socat.may_be_old(facts))]


@once_per_cluster
def _gitconfig(cluster: Cluster) -> Block:
    proxy = cluster.proxy
    url = proxy.https or proxy.http
    if not url or not proxy.tools.git:
        return Block(path=GITCONFIG, name="proxy", content="")

    direct = tuple(dict.fromkeys([*no_proxy.exact(cluster), *proxy.no_proxy.domains]))
    content = render(GITCONFIG, address=proxy_url.with_login(proxy, url), gitproxy=GITPROXY, direct=direct)
    return Block(path=GITCONFIG, name="proxy", content=content)


@once_per_cluster
def _gitproxy(cluster: Cluster, *, socat_may_be_old: bool) -> list[Resource]:
    """The script, and the file with the proxy's login."""
    proxy = cluster.proxy
    url = proxy.http or proxy.https
    if not url or not proxy.tools.git:
        return [FileReverted(path=GITPROXY), FileReverted(path=GITPROXY_LOGIN)]

    content = render(
        GITPROXY,
        host=bracketed(url.host),
        port=url.port,
        login_file=GITPROXY_LOGIN if proxy.username else "",
        hosts=no_proxy.exact(cluster),
        domains=proxy.no_proxy.domains,
        socat_may_be_old=socat_may_be_old,
    )
    script = File(path=GITPROXY, content=content, mode="0755")
    if not proxy.username:
        return [script, FileReverted(path=GITPROXY_LOGIN)]

    # socat sends the file as it is: a newline at its end would be part of the password. Like /etc/gitconfig, it has to
    # be readable by whoever calls git.
    return [script, File(path=GITPROXY_LOGIN, content=proxy_url.login(proxy), secret=True)]
