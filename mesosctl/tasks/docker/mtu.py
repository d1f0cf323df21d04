"""Decides which MTU the containers on Docker's default bridge need.

Docker gives containers an MTU of 1500, whatever the host's own network allows. Many clouds and VPNs allow less, and
drop larger packets silently. Small requests from a container then work, but downloads hang.
"""

from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.network import parse_ipv4
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Resource
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.docker import daemon_json, daemon_state
from mesosctl.tasks.docker.bridge import BRIDGE_DEVICE

DOCKER_DEFAULT_MTU = 1500


class Uplink(NamedTuple):
    """A network interface through which the host's containers reach other machines."""

    mtu: int
    device: str


def find_narrow_uplink(cluster: Cluster, facts: Facts) -> Uplink | None:
    """Return the uplink with the lowest MTU, or None if no uplink's MTU is below Docker's default.

    An uplink is an interface with a default route, or with a route to a host of the cluster.
    """
    network = facts.network
    uplinks = [
        Uplink(mtu, device)
        for device, mtu in network.mtu_by_device.items()
        if mtu < DOCKER_DEFAULT_MTU and _is_uplink(device, cluster, facts)
    ]
    return min(uplinks, default=None)


def find_uplink_for_new_engine(cluster: Cluster, host: Host, facts: Facts) -> Uplink | None:
    """Return the uplink whose MTU an engine needs, if that engine is not installed yet and nobody has set its MTU."""
    engine = facts.docker_engine
    if engine.path or facts.network.has_mtu_flag:
        return None
    is_valid = not daemon_json.find_syntax_error(engine.settings)
    has_mtu = is_valid and "mtu" in daemon_state.predict_settings(engine, cluster.merge_docker_settings(host))
    return None if has_mtu else find_narrow_uplink(cluster, facts)


def can_set_mtu(cluster: Cluster, facts: Facts) -> bool:
    """Return whether mesosctl may write the MTU. Flags for the bridge may point Docker to another file."""
    return daemon_state.is_free_for_defaults(cluster, facts.docker_engine) and not facts.network.bridge_flags


def build_notes(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a note if a new engine needs an MTU that mesosctl may not write by itself."""
    uplink = find_uplink_for_new_engine(cluster, host, facts)
    if not uplink or can_set_mtu(cluster, facts):
        return []
    note = (
        f"downloads in containers may hang, because {uplink.device} has an MTU of {uplink.mtu} and Docker uses "
        f"{DOCKER_DEFAULT_MTU}. To prevent that, {daemon_json.advise_setting(cluster, 'mtu', uplink.mtu)}"
    )
    return [make_note("MTU of Docker's bridge", note)]


def _is_uplink(device: str, cluster: Cluster, facts: Facts) -> bool:
    if BRIDGE_DEVICE.fullmatch(device):
        return False
    if device in facts.network.default_route_devices:
        return True

    networks = [route.network for route in facts.network.routes if route.device == device]
    addresses = filter(None, (parse_ipv4(host.ip) for host in cluster.hosts))
    return any(address in network for address in addresses for network in networks)
