"""Removes the resources that an agent withholds from those that the Mesos master offers to frameworks.

An agent can tell the master, in a `Withheld` message, that some of its ports or MOUNT disks, or all its resources,
cannot be used at present.
"""

from __future__ import annotations

from mesosctl.runtime.agent_protocol import Withheld
from mesosctl.runtime.resources.algebra import Resources
from mesosctl.runtime.resources.amounts import Amount, Ranges
from mesosctl.runtime.resources.kinds import ResourceKind


def without_withheld(resources: Resources, withheld: Withheld) -> Resources:
    """Return the resources without those that the agent withholds.

    Unless everything is withheld, persistent volumes and dynamically reserved ports are kept. The task that owns them
    cannot run anywhere else. So it is better to launch that task, and let it report why it fails.
    """
    if withheld.everything:
        return Resources()

    ports = Ranges.from_bounds((port, port) for port in withheld.ports)

    def remove_withheld_ports(kind: ResourceKind, amount: Amount) -> Amount:
        if kind.name == "ports" and isinstance(amount, Ranges) and not kind.is_dynamically_reserved:
            return amount - ports
        return amount

    on_usable_disks = resources.filter(
        lambda kind: kind.is_persistent_volume or _get_mount_root(kind) not in withheld.disks
    )
    return on_usable_disks.map(remove_withheld_ports)


def find_mount_disks_with_volumes(resources: Resources) -> frozenset[str]:
    """Return the mount points of the MOUNT disks that hold persistent volumes."""
    return frozenset(
        root for kind, _ in resources.items() if kind.is_persistent_volume and (root := _get_mount_root(kind))
    )


def _get_mount_root(kind: ResourceKind) -> str | None:
    source = kind.disk.source if kind.disk else None
    return source.mount.root if source and source.mount else None
