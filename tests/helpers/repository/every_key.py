"""Generates an inventory that has every key."""

from collections.abc import Iterator

from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.spec_lists import LISTS
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model.host import HOST
from mesosctl.settings.section import Section

HOSTS = {
    "node1": {"address": "192.0.2.11", "roles": ("zookeeper", "master", "marathon"), "zookeeper_id": 1},
    "node2": {"address": "192.0.2.12", "roles": ("zookeeper", "master", "marathon"), "zookeeper_id": 2},
    "node3": {"address": "192.0.2.13", "roles": ("zookeeper", "master", "marathon"), "zookeeper_id": 3},
    "node4": {"address": "192.0.2.14", "roles": ("agent",)},
    "node5": {"address": "192.0.2.15", "roles": ("agent",)},
}


def every_key() -> str:
    """An inventory with `hosts` in which every key has the value that its field declares."""
    lines = ["name: demo", "hosts:"]
    for name, values in HOSTS.items():
        keys = [key for key in HOST.keys.values() if name == "node1" or key.name in values]
        lines += [f"  {name}:", *(f"    {key.name}: {format_flow(values.get(key.name, key.default))}" for key in keys)]
    for key in INVENTORY.keys.values():
        if key.name not in ("name", "hosts", *LISTS.values()):
            lines += with_default(key, "")
    return "\n".join(lines) + "\n"


def with_default(key, indent) -> Iterator[str]:
    if isinstance(key.kind, Section) and not key.optional:
        yield f"{indent}{key.name}:"
        for inner in key.kind.keys.values():
            yield from with_default(inner, indent + "  ")
    else:
        yield f"{indent}{key.name}: {key.example if key.required else format_flow(key.default)}"
