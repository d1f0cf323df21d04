"""Removes those of our firewall rules that the cluster no longer needs.

This happens last: a ZooKeeper server that leaves has to be reachable until the others have restarted without it.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.firewall import edit, rules

TITLE = "Obsolete firewall rules"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    obsolete = rules.obsolete(cluster, host, facts)
    if not obsolete:
        return []
    name = f"{facts.firewall.active}: close {rules.summary(obsolete)}"
    check, apply = edit.program("has_forgotten_rules", obsolete), edit.program("remove_rules", obsolete)
    return [Command(name=name, check=check, apply=apply)]
