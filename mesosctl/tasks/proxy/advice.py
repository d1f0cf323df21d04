"""What the operator should know about the proxy's settings. `check`, `render` and `proxy set` show it."""

from __future__ import annotations

from urllib.parse import unquote, urlsplit

from mesosctl.model import Cluster
from mesosctl.tasks.common import no_proxy, proxy_url


def warnings(cluster: Cluster) -> list[str]:
    """Likely mistakes in the proxy's settings, one sentence each."""
    proxy, tools = cluster.proxy, cluster.proxy.tools
    if not proxy.configured:
        return []

    messages = no_proxy.warnings(cluster)
    if proxy.http and not proxy.https:
        messages.append("proxy.https is not set, so Docker will reach registries without the proxy; set it too")

    tls_proxies = [url for url in (proxy.http, proxy.https, proxy.ftp) if url and url.scheme == "https"]
    if tls_proxies and (tools.wget or tools.git):
        messages.append(
            f"wget and git:// cannot speak TLS to a proxy ({tls_proxies[0]}): most proxies are reached with http://"
        )

    if tools.git:
        messages += _git_login_warnings(proxy_url.login(proxy))
    return messages


def _git_login_warnings(login: str) -> list[str]:
    messages = []
    if not login.isascii():
        messages.append("socat 1.7 garbles credentials with non-ASCII characters, so the proxy will refuse git://")

    # git decodes the login, and libcurl before 8.8 decodes it again. No encoding suits both the old and the new ones.
    looks_encoded = unquote(login) != login
    if looks_encoded:
        messages.append(
            "git with libcurl before 8.8 misreads a login that has % before two hex digits, so the proxy will refuse "
            "it; choose another password"
        )
    return messages


def login_notes(cluster: Cluster) -> list[str]:
    """Who can read the proxy's login."""
    proxy, tools = cluster.proxy, cluster.proxy.tools
    if not proxy.configured or not proxy.username:
        return []

    world_readable = {
        "profile.d": tools.profile,
        "/etc/wgetrc, /etc/wget2rc": tools.wget,
        "/etc/gitconfig": tools.git,
        "dnf.conf (RHEL family)": tools.packages,
    }
    written = [name for name, is_on in world_readable.items() if is_on]
    if not written:
        return []
    return [f"every user of the hosts can read the proxy's credentials in {', '.join(written)}"]


def mirror_notes(cluster: Cluster) -> dict[str, str]:
    """A note for each of Docker's mirrors that is reached through the proxy, which may refuse internal addresses."""
    proxy = cluster.proxy
    if not proxy.tools.docker:
        return {}

    notes = {}
    for mirror in cluster.docker.mirrors:
        url = urlsplit(mirror)
        proxy_for_scheme = proxy.https if url.scheme == "https" else proxy.http
        if proxy_for_scheme and not no_proxy.covers(cluster, url.hostname or ""):
            notes[mirror] = (
                f"Docker reaches the mirror {mirror} through the proxy; if it is internal, add {url.hostname} to "
                "no_proxy"
            )
    return notes
