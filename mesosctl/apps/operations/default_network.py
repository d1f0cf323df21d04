"""Gives the bridge network to an app whose container has port mappings, but whose file names no network.

Marathon would put such an app on the host's network and drop the mappings. Its HTTP API has to stay that way, so
mesosctl adds the network before it sends the definition.
"""

from collections.abc import Collection
from typing import NamedTuple

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.shared.marathon_model.answers.verdict import Code
lazy from mesosctl.apps.inspection.diff import list_differences


class NetworkChoice(NamedTuple):
    app: Spec
    warnings: tuple[str, ...] = ()


def add_default_network(
    app: Spec, stored: Spec | None, accepted: Collection[str], *, creates_only: bool = False
) -> NetworkChoice:
    """Return the whole definition `app`, with the bridge if its port mappings need one.

    `stored` is Marathon's present definition, if there is one. The app stays on the host's network if the user has
    `accepted` that fields are dropped, or if it already runs there and the command leaves it unchanged.
    """
    if not _has_mappings_without_network(app) or Code.DROPPED_FIELD in accepted:
        return NetworkChoice(app)

    bridged = {**app, "networks": [{"mode": "container/bridge"}]}
    if stored is None or not _uses_host_network(stored):
        return NetworkChoice(bridged)
    if creates_only or not list_differences(specs.build_replacement(stored, app), stored, replaces_definition=True):
        return NetworkChoice(app)

    warning = (
        f"{stored['id']} moves from the host's network to the bridge, because it has portMappings; "
        "to keep the host's network, remove them"
    )
    return NetworkChoice(bridged, (warning,))


def _has_mappings_without_network(app: Spec) -> bool:
    """Return whether an app maps ports of an image, and chooses no network in the present or in an older notation."""
    container = app.get("container")
    docker = container.get("docker") if isinstance(container, dict) else None
    if not isinstance(container, dict) or not isinstance(docker, dict):
        return False
    has_network = app.get("networks") or app.get("ipAddress") is not None or docker.get("network")
    return bool(container.get("portMappings") or docker.get("portMappings")) and not has_network


def _uses_host_network(stored: Spec) -> bool:
    return all(network.get("mode") == "host" for network in stored.get("networks") or ())
