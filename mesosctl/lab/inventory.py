"""Generates the inventory of a lab."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from mesosctl.model import Role

LAB_SERVER_ROLES = (Role.ZOOKEEPER, Role.MASTER, Role.MARATHON)


def assign_roles(count: int) -> list[tuple[Role, ...]]:
    """Return the roles of each of `count` hosts, in order.

    The first three hosts are servers, which run ZooKeeper, a master and Marathon. A lab with fewer than three hosts has
    only one server. The other hosts are agents. If no host is left to be an agent, the servers are agents too, so that
    every lab can run apps.
    """
    servers = 3 if count >= 3 else 1
    if count == servers:
        return [(*LAB_SERVER_ROLES, Role.AGENT)] * servers
    return [LAB_SERVER_ROLES] * servers + [(Role.AGENT,)] * (count - servers)


def render_lab_inventory(
    name: str, addresses: Mapping[str, str], host_keys: Mapping[str, Sequence[str]], key: Path
) -> str:
    """Return the YAML text of a lab's inventory.

    `addresses` maps each host's name to its address, and `host_keys` maps it to its public host keys (`ssh-ed25519
    AAAA…`). `key` is the private key for logging in as root.
    """
    lines = [
        f"# Inventory of the lab {name}, written by `mesosctl lab up`.",
        f"name: {name}",
        "ssh:",
        "  user: root",
        f'  key: "{key}"',
        "hosts:",
    ]

    for number, (host, host_roles) in enumerate(zip(addresses, assign_roles(len(addresses)), strict=True), start=1):
        lines += [
            f"  {host}:",
            f"    address: {addresses[host]}",
            f"    roles: [{', '.join(host_roles)}]",
            *([f"    zookeeper_id: {number}"] if Role.ZOOKEEPER in host_roles else []),
            "    host_keys:",
            *(f"      - {public}" for public in host_keys[host]),
        ]
    return "\n".join(lines) + "\n"
