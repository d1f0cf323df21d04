"""Opens the cluster's ports in a host's firewall, if firewalld or ufw is already active on the host.

This module never enables or reloads a firewall. The rules are added on all hosts before any service is configured. So
when a new host first connects to the existing hosts, their firewalls already admit it. The module `closing` removes
obsolete rules.
"""

from mesosctl.facts import Facts
from mesosctl.facts.firewall import FirewallRule
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common.notes import format_note
from mesosctl.tasks.firewall import edit, rules
from mesosctl.templates.filters import sh

TITLE = "Firewall"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the commands that report problems with the host's firewall, and add the missing firewall rules.

    If firewalld does not respond, the first command always fails, so that mesosctl stops working on that host. Other
    problems are only shown to the operator as notes.
    """
    firewall = facts.firewall
    commands: list[Resource] = []
    messages = [f"{problem}; {fix}" for problem, fix in find_firewall_problems(cluster, host, facts)]
    if firewall.firewalld_error and messages:
        commands.append(Command(name="firewalld answers", check="false", apply=f"echo {sh(messages[0])}; false"))

    if firewall.added or messages:
        # This command has nothing to apply (`:` is the shell's no-op). Its `check` prints the problems as notes. Its
        # `revert` removes the rules that mesosctl has added earlier. `edit.build_program` returns shell code that calls
        # the named function of edit.sh on the given rules.
        notes = "; ".join(map(format_note, messages))
        revert = edit.build_program("remove_rules", firewall.added) if firewall.added else ""
        commands.append(Command(name="firewall rules", check=notes or ":", apply=":", revert=revert))

    if missing := rules.list_missing_rules(cluster, host, facts):
        commands.append(make_command(missing, facts))
    return commands


def make_command(missing: list[FirewallRule], facts: Facts) -> Command:
    """Return the command that adds these rules."""
    name = f"{facts.firewall.active}: open {rules.summarize_rules(missing)}"
    check = edit.build_program("has_rules", missing)
    apply = edit.build_program("add_rules", missing)
    return Command(name=name, check=check, apply=apply)


def find_firewall_problems(cluster: Cluster, host: Host, facts: Facts) -> list[tuple[str, str]]:
    """Return a (problem, fix) pair for everything that keeps mesosctl from adding rules to the host's firewall."""
    firewall = facts.firewall
    if not rules.is_managed(cluster) or not firewall.active:
        return []

    problems = []
    if firewall.firewalld_error:
        fix = "see `systemctl status firewalld`, or set `firewall: unmanaged`"
        problems.append((f"firewall-cmd failed with {firewall.firewalld_error}", fix))
    # "Callers" are the other hosts of the cluster that connect to this host. A rule needs the caller's IP address.
    if names := rules.list_unresolved_callers(cluster, host):
        fix = "bootstrap those hosts too, or give each its `address` in the inventory"
        problems.append((f"the firewall cannot admit names that do not resolve: {', '.join(names)}", fix))

    # ufw keeps only one rule for the same ports and source. So mesosctl cannot admit a connection without replacing the
    # operator's rule that denies the connection.
    if firewall.denied:
        needed_rules = rules.list_needed_rules(cluster, host, facts)
        if denied := [rule for rule in needed_rules if rule in firewall.denied]:
            fix = "delete it, then run bootstrap"
            problems.append((f"ufw has a rule that denies {rules.summarize_rules(denied)}", fix))
    return problems
