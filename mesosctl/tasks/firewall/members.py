"""Changes which of the cluster's hosts an existing filter admits, and leaves the rest of the filter as it is.

This is for hosts that a run does not otherwise configure, such as those outside `--limit`. The inventory may have other
changes for them, which the operator has not asked to apply. "Filter" means both the nftables table for the task ports,
and the rules that mesosctl has added to firewalld or ufw.
"""

import hashlib
import re
import shlex
from collections.abc import Collection, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import Command, Resource
from mesosctl.support.addresses import is_address
from mesosctl.support.frozen import frozen
from mesosctl.support.text import list_some
from mesosctl.tasks.common.source_addresses import list_source_addresses
from mesosctl.tasks.firewall import closing, opening, rules
from mesosctl.tasks.firewall.task_port_filter import HAS_TABLE, RULES
from mesosctl.tasks.firewall.task_port_policy import is_public_address
from mesosctl.tasks.identity import own_addresses

_ADDRESS_SET = re.compile(r"(?P<head>set ipv(?P<version>[46])_admitted \{[^{]*\{\n)(?P<lines>(?:[^}\n]*\n)*)")
"""Matches a set of admitted sources in the file of rules. It has a line for each element.

Networks always have a prefix length, so the elements without one are the cluster's hosts. They come last, sorted.
"""


@frozen(kw_only=True)
class AddressChange:
    """The addresses that every filter must admit, and those that no filter may admit any longer."""

    current: frozenset[str]
    former: frozenset[str]


def find_address_change(cluster: Cluster, configured: Collection[Host], facts: Mapping[str, Facts]) -> AddressChange:
    """Return the addresses of the hosts that a run configures, their earlier ones, and those of hosts that have left.

    The result includes what earlier runs have changed, so that a repeated run catches up on a filter that was missed.
    """
    former = set(cluster.lost_hosts)
    for host in configured:
        former |= own_addresses(facts[host.name])

    if record := cluster.record:
        # A host that the run leaves out still uses its old address, whatever the inventory says.
        left_out = {host.name for host in cluster.hosts} - {host.name for host in configured}
        entries = {member.address for member in record.members if member.name not in left_out}
        entries |= {change.address for change in record.changes if change.name not in left_out}
        former |= entries
        for place in record.learned.places:
            if place.entry in entries:
                former |= {place.ip, *place.further_ips}

    return AddressChange(
        current=collect_addresses(cluster, configured),
        former=frozenset(former) - collect_addresses(cluster, cluster.hosts),
    )


def collect_addresses(cluster: Cluster, hosts: Collection[Host]) -> frozenset[str]:
    """Return the addresses from which these hosts connect to others."""
    return frozenset(address for host in hosts for address in list_source_addresses(cluster, host))


def build_firewall_update(change: AddressChange, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the commands that make the change in firewalld or ufw, if mesosctl has rules there that differ."""
    if not facts.firewall.added:
        return []

    commands: list[Resource] = []
    if missing := [rule for rule in rules.list_missing_rules(cluster, host, facts) if rule.source in change.current]:
        commands.append(opening.make_command(missing, facts))
    if obsolete := [rule for rule in rules.list_obsolete_rules(cluster, host, facts) if rule.source in change.former]:
        commands.append(closing.make_command(obsolete, facts))
    return commands


def build_task_port_update(change: AddressChange, cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the command that makes the change in a host's rules for the task ports, if it has rules that differ."""
    text = facts.firewall.task_port_rules
    if not (text and rules.is_managed(cluster)):
        return []

    admitted = list_admitted_hosts(text)
    added = set(filter(is_public_address, change.current - admitted))
    removed = admitted & change.former
    if not (added or removed):
        return []

    text = _replace_admitted_hosts(text, (admitted | added) - removed)
    verbs = (("admit", added), ("no longer admit", removed))
    parts = [f"{verb} {list_some(sorted(addresses), 'addresses')}" for verb, addresses in verbs if addresses]
    name = f"{' and '.join(parts)} to the task ports"

    # The file is replaced last, because the next run reads it to see whether the work is done.
    new_file = f"{RULES}.new"
    steps = (
        f"printf %s {shlex.quote(text)} >{new_file}",
        f"chmod 644 {new_file}",
        f"sync {new_file}",
        f"if {HAS_TABLE}; then nft -f {new_file}; fi",
        f"mv {new_file} {RULES}",
    )
    apply = f"{' && '.join(steps)} || {{ rm -f {new_file}; false; }}"
    check = f"sha256sum {RULES} | grep -q ^{hashlib.sha256(text.encode()).hexdigest()}"
    return [Command(name=name, check=check, apply=apply, purpose=Purpose(Topic.ACCESS, name))]


def list_admitted_hosts(text: str) -> set[str]:
    """Return the addresses of the cluster's hosts in a file of rules for the task ports."""
    lines = (line for match in _ADDRESS_SET.finditer(text) for line in match["lines"].splitlines())
    return set(filter(None, map(_parse_host_line, lines)))


def _replace_admitted_hosts(text: str, addresses: Collection[str]) -> str:
    def rewrite_set(match: re.Match[str]) -> str:
        other_lines = [line for line in match["lines"].splitlines(keepends=True) if not _parse_host_line(line)]
        is_ipv6 = match["version"] == "6"
        host_lines = [f"\t\t\t{address},\n" for address in sorted(addresses) if (":" in address) == is_ipv6]
        return "".join((match["head"], *other_lines, *host_lines))

    return _ADDRESS_SET.sub(rewrite_set, text)


def _parse_host_line(line: str) -> str:
    """Return the address in a line of a set, or "" if the line has a network."""
    element = line.strip().removesuffix(",")
    return element if is_address(element) else ""
