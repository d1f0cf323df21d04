"""Writes the settings that a Docker engine must find in daemon.json when it starts: the bridge's network and its MTU.

Both are defaults that mesosctl works out by itself, in the modules `bridge` and `mtu`. So they go only into a file that
has no other owner. For any other file, a note tells the operator the MTU to add, and a safety check refuses a harmful
network.
"""

from __future__ import annotations

import json

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.docker import bridge, daemon_json, mtu
from mesosctl.tasks.docker.mtu import Uplink


def resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return daemon.json if it needs a new setting, and a note if it needs an MTU that mesosctl may not write."""
    file = build_daemon_json(cluster, facts)
    desired: list[Resource] = [file] if file else []

    uplink = find_uplink_for_new_engine(cluster, facts)
    if uplink and not can_set_mtu(cluster, facts):
        note = (
            f"downloads in containers may hang, because {uplink.device} has an MTU of {uplink.mtu} and Docker uses "
            f"{mtu.DOCKER_DEFAULT_MTU}. mesosctl leaves {DAEMON_JSON} to its owner, who can add "
            f"{uplink.setting} to prevent that"
        )
        desired.append(make_note("MTU of Docker's bridge", note))
    return desired


def build_daemon_json(cluster: Cluster, facts: Facts) -> File | None:
    """Return daemon.json with the settings that mesosctl adds, or None if it adds none."""
    added: dict[str, str | int] = {}
    effects = []
    if network := bridge.choose_bridge_network(cluster, facts):
        added["bip"] = bridge.format_bip(network)
        effects.append(f"the network {network}")
    if (uplink := find_uplink_for_new_engine(cluster, facts)) and can_set_mtu(cluster, facts):
        added["mtu"] = uplink.mtu
        effects.append(f"the MTU {uplink.mtu}")
    if not added:
        return None

    settings = daemon_json.parse(facts.network.daemon_json) | added
    purpose = Purpose(Topic.SYSTEM, f"give Docker's bridge {' and '.join(effects)}", "restore Docker's bridge")
    return File(path=DAEMON_JSON, content=json.dumps(settings, indent=2) + "\n", purpose=purpose)


def find_uplink_for_new_engine(cluster: Cluster, facts: Facts) -> Uplink | None:
    """Return the uplink whose MTU an engine needs, if that engine is not installed yet and nobody has set its MTU."""
    uplink = mtu.find_narrow_uplink(cluster, facts)
    if uplink is None or facts.docker_engine.path or facts.network.has_mtu_flag:
        return None

    text = facts.network.daemon_json
    file_has_mtu = not daemon_json.find_syntax_error(text) and "mtu" in daemon_json.parse(text)
    return None if file_has_mtu else uplink


def can_set_mtu(cluster: Cluster, facts: Facts) -> bool:
    """Return whether mesosctl may write the MTU. Flags for the bridge may point Docker to another file."""
    network = facts.network
    return daemon_json.is_free_for_defaults(cluster, facts, network.daemon_json) and not network.bridge_flags


def list_leftovers(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the resource with which `reset` deletes daemon.json, if it only served an engine that is uninstalled."""
    engine = facts.docker_engine
    is_ours = engine.settings is not None and daemon_json.is_free_for_defaults(cluster, facts, engine.settings)
    if not (engine.ours and is_ours):
        return []

    mirrors = daemon_json.parse(engine.settings).get("registry-mirrors") or ()
    has_mirrors_of_site = any(mirror not in (engine.own_mirrors or ()) for mirror in mirrors)
    return [] if has_mirrors_of_site else [FileReverted(path=DAEMON_JSON)]
