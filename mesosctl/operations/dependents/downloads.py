"""Finds the downloads of apps that a change of the proxy sends another way. No server is contacted."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from urllib.parse import urlsplit

from mesosctl.inspection.proxy.proxy_present import (
    find_route,
    has_different_no_proxy,
    parse_no_proxy,
    parse_proxy_settings,
)
from mesosctl.model import Cluster
from mesosctl.operations.dependents.listing import Json
from mesosctl.tasks.common import no_proxy


def may_change_routes(cluster: Cluster, present_settings: Collection[str]) -> bool:
    """Return whether an agent gets another proxy or another no_proxy list."""
    return any(
        (present.http, present.https) != (cluster.proxy.http, cluster.proxy.https)
        or has_different_no_proxy(cluster, text)
        for text in present_settings
        if (present := parse_proxy_settings(text))
    )


def list_route_changes(cluster: Cluster, present_settings: Collection[str], definition: Json) -> Iterator[str]:
    """Yield `SERVER: OLD → NEW` for each download of an app, a pod or a job whose route changes on some agent.

    `present_settings` has each agent's `ProxyFiles.settings`.
    """
    if not cluster.proxy.tools.configures_agent:
        return  # the present settings may be those of other tools
    parts = (definition, *definition.get("containers", ()))
    for url in (item.get("uri", "") for part in parts for item in part.get("fetch") or part.get("artifacts") or ()):
        with suppress(ValueError):  # the fetcher cannot use such a URL either
            new = find_route(url, cluster.proxy, no_proxy.format_for_environment(cluster))
            old_routes = {
                find_route(url, parse_proxy_settings(text), parse_no_proxy(text)) for text in present_settings
            }
            yield from (f"{urlsplit(url).hostname}: {old} → {new}" for old in sorted(old_routes - {new}))
