"""Proxy addresses in the form that tools expect: with percent-encoded credentials (RFC 3986), and as environment
variables."""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.model import Cluster, Proxy, ProxyUrl
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.tasks.common import endpoint, no_proxy
from mesosctl.templates.filters import percent


class ProxyUrls(NamedTuple):
    """The URL of the proxy for each protocol, with its login; "" for none."""

    http: str
    https: str
    ftp: str


def urls(proxy: Proxy) -> ProxyUrls:
    return ProxyUrls(with_login(proxy, proxy.http), with_login(proxy, proxy.https), with_login(proxy, proxy.ftp))


def with_login(proxy: Proxy, url: ProxyUrl | None) -> str:
    """The proxy's URL with user and password, "" if there is none."""
    if url is None or not proxy.username:
        return str(url or "")
    secret = f":{percent(proxy.password.reveal())}" if proxy.password else ""
    return f"{url.scheme}://{percent(proxy.username)}{secret}@{endpoint(url.host, url.port)}/"


def server(address: str) -> str:
    """A proxy's address without anything that may be a password."""
    return address.rpartition("@")[2].rpartition("://")[2].rstrip("/")


def login(proxy: Proxy) -> str:
    """`user:password` unencoded, "" if the proxy needs none."""
    if not proxy.username:
        return ""
    return f"{proxy.username}:{password(proxy)}"


def password(proxy: Proxy) -> str:
    return proxy.password.reveal() if proxy.password else ""


@once_per_cluster
def variables(cluster: Cluster) -> tuple[tuple[str, str], ...]:
    """The proxy as variables of the environment, in lower case; none without a proxy."""
    proxy = cluster.proxy
    if not proxy.configured:
        return ()
    addresses = {"http_proxy": proxy.http, "https_proxy": proxy.https, "ftp_proxy": proxy.ftp}
    proxies = [(name, with_login(proxy, url)) for name, url in addresses.items() if url]
    return (*proxies, ("no_proxy", no_proxy.for_environment(cluster)))


def environment(cluster: Cluster) -> tuple[tuple[str, str], ...]:
    """The variables for a package manager that mesosctl starts, because ssh and sudo do not read profile.d."""
    return variables(cluster) if cluster.proxy.tools.packages else ()
