"""Warns about an upgrade from, or a rollback to, mesosctl 0.7 or earlier.

In those releases, HAProxy and the DNS server are child processes of their controllers, and stop with them.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh

UPGRADE_WARNING = "this one upgrade may briefly interrupt connections to the ingress, VIPs and DNS; later ones will not"
ROLLBACK_WARNING = (
    "the previous version cannot take over HAProxy and DNS: open connections to the ingress and to VIPs will be cut, "
    "and new ones and DNS names will fail for a few seconds on each host"
)


def warn_of_upgrade(service: str, facts: Facts) -> list[Command]:
    """Return a resource that adds a note to the plan, if such a release runs the service on this host."""
    if service not in facts.network.controllers_with_children:
        return []
    return [Command(name=f"handover of {service}", check=f"echo note: {sh(UPGRADE_WARNING)}", apply=":")]
