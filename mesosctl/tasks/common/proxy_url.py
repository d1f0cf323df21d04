"""Formats the inventory's HTTP proxy as tools expect it: as URLs and as environment variables.

The URLs include the proxy's user name and password, percent-encoded as in RFC 3986.
"""

import re
from typing import NamedTuple

from mesosctl.model import Cluster, Proxy, ProxyUrl
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.tasks.common import endpoint, no_proxy
from mesosctl.templates.filters import percent


class ProxyUrls(NamedTuple):
    """The URL of the proxy for each protocol. It is "" if the protocol has no proxy."""

    http: str
    https: str
    ftp: str


def make_urls(proxy: Proxy) -> ProxyUrls:
    return ProxyUrls(with_login(proxy, proxy.http), with_login(proxy, proxy.https), with_login(proxy, proxy.ftp))


def make_public_urls(proxy: Proxy) -> ProxyUrls:
    """Return the URLs for a file that every account can read. They have credentials only if everyone gets those."""
    if proxy.has_private_login:
        return ProxyUrls(str(proxy.http or ""), str(proxy.https or ""), str(proxy.ftp or ""))
    return make_urls(proxy)


def with_login(proxy: Proxy, url: ProxyUrl | None) -> str:
    """Return `url` with the proxy's user name and password in it, or "" if `url` is None."""
    if url is None or not proxy.username:
        return str(url or "")
    secret = f":{percent(proxy.password.reveal())}" if proxy.password else ""
    return f"{url.scheme}://{percent(proxy.username)}{secret}@{endpoint(url.host, url.port)}/"


def remove_login(url: str) -> str:
    return re.sub(r"//.*@", "//", url)


def extract_server(address: str) -> str:
    """Return the host and port of a proxy's address, without the scheme or anything that may be a password."""
    return address.rpartition("@")[2].rpartition("://")[2].rstrip("/")


def format_login(proxy: Proxy) -> str:
    """Return `user:password` without any encoding, or "" if the proxy needs no credentials."""
    if not proxy.username:
        return ""
    return f"{proxy.username}:{password(proxy)}"


def password(proxy: Proxy) -> str:
    return proxy.password.reveal() if proxy.password else ""


@once_per_cluster
def list_variables(cluster: Cluster) -> tuple[tuple[str, str], ...]:
    """Return (name, value) for `http_proxy`, `no_proxy` and the like, in lower case.

    The result is empty if the inventory has no proxy.
    """
    proxy = cluster.proxy
    if not proxy.configured:
        return ()
    addresses = {"http_proxy": proxy.http, "https_proxy": proxy.https, "ftp_proxy": proxy.ftp}
    proxies = [(name, with_login(proxy, url)) for name, url in addresses.items() if url]
    return (*proxies, ("no_proxy", no_proxy.format_for_environment(cluster)))


def list_package_manager_variables(cluster: Cluster) -> tuple[tuple[str, str], ...]:
    """Return the proxy variables for a package manager that mesosctl starts.

    Login shells get these variables from /etc/profile.d. Commands that run through ssh and sudo do not read that
    folder, so mesosctl must pass the variables explicitly. The result is empty if the inventory turns the proxy off for
    package managers (`proxy.tools.packages`).
    """
    return list_variables(cluster) if cluster.proxy.tools.packages else ()
