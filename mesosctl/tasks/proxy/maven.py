"""The guide's chapter "Maven Proxy": `<proxy>` elements in each user's settings.xml.

Maven has one file for all its settings, so `maven_settings` merges ours into what the user already has.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Directory, File, FileReverted, Resource
from mesosctl.tasks.common import User, no_proxy, proxy_url
from mesosctl.tasks.proxy import maven_settings, users
from mesosctl.templates import render


def resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    maven_users = users.on_host(cluster, facts)
    if not _is_on(cluster):
        return [FileReverted(path=_settings_path(user)) for user in maven_users]

    broken_files = unmergeable(cluster, facts)  # a safety check reports these
    desired: list[Resource] = []
    for user in maven_users:
        if _settings_path(user) not in broken_files:
            desired += _settings(cluster, facts, user)
    return desired


def unmergeable(cluster: Cluster, facts: Facts) -> dict[str, str]:
    """Paths of settings.xml files that cannot be merged into, each with the reason."""
    if not _is_on(cluster):
        return {}

    reasons = {}
    for user in users.on_host(cluster, facts):
        path = _settings_path(user)
        try:
            maven_settings.merge(facts.files.get(path, ""), "")
        except maven_settings.InvalidSettings as error:
            reasons[path] = error.what
    return reasons


def _is_on(cluster: Cluster) -> bool:
    return cluster.proxy.configured and cluster.proxy.tools.maven


def _settings_path(user: User) -> str:
    return f"{user.home}/.m2/settings.xml"


def _settings(cluster: Cluster, facts: Facts, user: User) -> list[Resource]:
    path = _settings_path(user)
    content = _with_our_proxies(cluster, facts.files.get(path, ""))
    return [
        Directory(path=f"{user.home}/.m2", owner=user.name, group=user.group),
        # Secret, because the user's own passwords and tokens can be in elements of any name, where no mask finds them.
        File(path=path, content=content, mode="0600", owner=user.name, group=user.group, secret=True),
    ]


@once_per_cluster  # most hosts have the same file, or none
def _with_our_proxies(cluster: Cluster, existing: str) -> str:
    proxy = cluster.proxy
    # For https, Maven falls back to the http proxy by itself.
    proxies = tuple((protocol, url) for protocol, url in (("http", proxy.http), ("https", proxy.https)) if url)

    elements = render(
        "/root/dot-m2/settings.xml",
        proxies=proxies,
        username=proxy.username or "",
        password=proxy_url.password(proxy),
        non_proxy_hosts=no_proxy.for_java(cluster),
    )
    return maven_settings.merge(existing, elements.rstrip("\n"))
