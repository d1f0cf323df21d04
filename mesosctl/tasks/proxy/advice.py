"""Warnings and notes about the inventory's proxy settings, which `mesosctl check`, `render` and `proxy set` print.

mesosctl configures the proxy in several programs, such as wget, git and Docker. `TOOLS` describes these programs, and
`cluster.proxy.tools` has the inventory's on/off switch for each program.
"""

from urllib.parse import urlsplit

from mesosctl.model import Cluster
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy.configuration import TOOLS


def list_warnings(cluster: Cluster) -> list[str]:
    """Return a sentence for each likely mistake in the proxy's settings."""
    proxy = cluster.proxy
    if not proxy.configured:
        return []

    messages = no_proxy.list_warnings(cluster)
    if proxy.http and not proxy.https:
        messages.append("proxy.https is not set, so Docker will reach registries without the proxy; set it too")

    tls_proxies = [url for url in (proxy.http, proxy.https, proxy.ftp) if url and url.scheme == "https"]
    active_tools = [tool for tool in TOOLS if tool.is_switched_on(cluster)]
    plain_only = [tool.title or tool.switch for tool in active_tools if not tool.supports_tls_proxy]
    if tls_proxies and plain_only:
        messages.append(
            f"{' and '.join(plain_only)} cannot speak TLS to a proxy ({tls_proxies[0]}): most proxies are reached "
            "with http://"
        )

    for tool in active_tools:
        messages += tool.find_warnings(cluster)
    return messages


def list_proxied_mirrors(cluster: Cluster) -> list[str]:
    """Return the URLs of the Docker mirrors that are reached through the proxy."""
    proxy = cluster.proxy
    if not proxy.tools.docker:
        return []

    mirrors = []
    for mirror in cluster.docker.mirrors:
        url = urlsplit(mirror)
        proxy_for_scheme = proxy.https if url.scheme == "https" else proxy.http
        if proxy_for_scheme and not no_proxy.covers(cluster, url.hostname or ""):
            mirrors.append(mirror)
    return mirrors


def mirror_notes(cluster: Cluster) -> dict[str, str]:
    """Return a note for each Docker mirror that is reached through the proxy, by the mirror's URL.

    A mirror often has an internal address, and the proxy may refuse to connect to internal addresses.
    """
    return {
        mirror: f"Docker reaches the mirror {mirror} through the proxy; if it is internal, add "
        f"{urlsplit(mirror).hostname} to no_proxy"
        for mirror in list_proxied_mirrors(cluster)
    }
