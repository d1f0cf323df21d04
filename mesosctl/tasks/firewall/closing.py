"""Removes the firewall rules that mesosctl has added and that the cluster no longer needs.

This happens at the end of a run, because a ZooKeeper server that leaves the cluster has to stay reachable until the
others have restarted without it. The module `opening` adds the rules.
"""

from mesosctl.facts import Facts
from mesosctl.facts.firewall import FirewallRule
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.firewall import edit, rules

TITLE = "Obsolete firewall rules"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the command that removes the host's obsolete rules, or nothing if it has none."""
    obsolete = rules.list_obsolete_rules(cluster, host, facts)
    return [make_command(obsolete, facts)] if obsolete else []


def make_command(obsolete: list[FirewallRule], facts: Facts) -> Command:
    """Return the command that removes these rules."""
    name = f"{facts.firewall.active}: close {rules.summarize_rules(obsolete)}"
    # The host keeps a list of the rules that mesosctl has added. The check passes once these rules are gone from it.
    check = edit.build_program("has_forgotten_rules", obsolete)
    apply = edit.build_program("remove_rules", obsolete)
    return Command(name=name, check=check, apply=apply)
