"""Opens the cluster's ports in a firewall that is already active. It never enables one, and never reloads one.

This happens before any service is configured, so a host that joins is let in before it connects. `closing` removes
rules.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.firewall import edit, rules
from mesosctl.templates.filters import sh

TITLE = "Firewall"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    firewall, commands = facts.firewall, list[Resource]()
    messages = [f"{problem}; {fix}" for problem, fix in problems(cluster, host, facts)]
    if firewall.firewalld_error and messages:
        commands.append(Command(name="firewalld answers", check="false", apply=f"echo {sh(messages[0])}; false"))
    if firewall.added or messages:
        # It changes nothing itself: it shows the problems, and lets `reset` remove what is on record.
        notes = "; ".join(f"echo {sh(f'note: {message}')}" for message in messages)
        revert = edit.program("remove_rules", firewall.added) if firewall.added else ""
        commands.append(Command(name="firewall rules", check=notes or ":", apply=":", revert=revert))
    if missing := rules.missing(cluster, host, facts):
        name = f"{firewall.active}: open {rules.summary(missing)}"
        check, apply = edit.program("has_rules", missing), edit.program("add_rules", missing)
        commands.append(Command(name=name, check=check, apply=apply))
    return commands


def problems(cluster: Cluster, host: Host, facts: Facts) -> list[tuple[str, str]]:
    """What keeps a managed firewall from getting its rules, each with its fix."""
    firewall = facts.firewall
    if not rules.is_managed(cluster) or not firewall.active:
        return []
    obstacles = []
    if firewall.firewalld_error:
        fix = "see `systemctl status firewalld`, or set `firewall: unmanaged`"
        obstacles.append((f"firewall-cmd failed with {firewall.firewalld_error}", fix))
    if names := rules.unresolved(cluster, host):
        fix = "bootstrap those hosts too, or give each its `address` in the inventory"
        obstacles.append((f"the firewall cannot admit names that do not resolve: {', '.join(names)}", fix))
    if firewall.denied and (denied := [rule for rule in rules.needed(cluster, host, facts) if rule in firewall.denied]):
        obstacles.append((f"ufw has a rule that denies {rules.summary(denied)}", "delete it, then run bootstrap"))
    return obstacles
