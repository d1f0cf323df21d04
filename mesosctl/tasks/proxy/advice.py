"""Warnings and notes about the inventory's proxy settings, which `mesosctl check`, `render` and `proxy set` print.

mesosctl configures the proxy in several programs, such as wget, git and Docker. `TOOLS` describes these programs, and
`cluster.proxy.tools` has the inventory's on/off switch for each program.
"""

from collections.abc import Iterator, Mapping
from urllib.parse import urlsplit

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.proxy.overrides import edits


def list_warnings(cluster: Cluster) -> list[str]:
    """Return a sentence for each likely mistake in the proxy's settings."""
    proxy, tools = cluster.proxy, cluster.proxy.tools
    if not proxy.configured:
        return []

    messages = no_proxy.list_warnings(cluster)
    if proxy.http and not proxy.https:
        messages.append("proxy.https is not set, so Docker will reach registries without the proxy; set it too")

    tls_proxies = [url for url in (proxy.http, proxy.https, proxy.ftp) if url and url.scheme == "https"]
    if tls_proxies and (tools.wget or tools.git):
        messages.append(
            f"wget and git:// cannot speak TLS to a proxy ({tls_proxies[0]}): most proxies are reached with http://"
        )

    for tool in TOOLS:
        if tool.is_switched_on(cluster):
            messages += tool.find_warnings(cluster)
    return messages


def list_login_notes(cluster: Cluster, facts: Mapping[str, Facts] | None = None) -> list[str]:
    """Return a note that lists where every user can read the proxy's credentials, or [] if there is no such place.

    With the hosts' `facts`, the note includes the site's own files that get the new proxy.
    """
    if not cluster.proxy.configured or not cluster.proxy.username:
        return []

    files = [
        tool.files_exposing_credentials
        for tool in TOOLS
        if tool.files_exposing_credentials and tool.is_switched_on(cluster)
    ]
    files += sorted(set(_list_edited_places(cluster, facts or {})))
    if not files:
        return []
    return [f"every user of the hosts can read the proxy's credentials in {', '.join(files)}"]


def _list_edited_places(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[str]:
    """Yield the site's files that get the credentials, except those in root's home."""
    for host in cluster.hosts:
        for file in facts[host.name].proxy_overrides.files if host.name in facts else ():
            note = edits.plan_edit(cluster, host, file, may_disable=True).note
            has_credentials = note and any("@" in value.written for value in note.values)
            if has_credentials and not file.path.startswith("/root/"):
                yield file.path
                if "systemd" in file.kinds:
                    yield "`systemctl show-environment`"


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
