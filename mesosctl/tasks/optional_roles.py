"""Removes from each host the optional roles that its operating system cannot run.

A role is optional if the inventory lists it in `optional_roles`, or if the host has it only by default. For example,
agents get the role `names`, which serves the DNS names of apps. All optional roles need HAProxy. Any other role that a
host cannot run is refused by a safety check.

This is one step of `resolve_cluster`. It decides from the "facts" that the hosts have reported about themselves. Such
results are kept between runs, as the cluster's "learned" values.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Names, Role, learned
from mesosctl.model.origins import Unsupported
from mesosctl.tasks.ingress.service import can_run_haproxy
from mesosctl.tasks.names import service as names

_OLD_SYSTEM = "that needs systemd and HAProxy 2.4 (Debian 12, Ubuntu 22.04, RHEL 9 or later)"


def drop_unsupported_roles(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster without the optional roles that their hosts cannot run, and with a note about each.

    For a host without facts, the result of the last run that reached it is kept.
    """
    known = cluster.origins.learned
    unsupported: list[Unsupported] = []
    for host in cluster.hosts:
        if host.name in facts:
            unsupported += _find_unsupported_roles(cluster, host, facts[host.name])
        else:
            # `host.entry` is the host's address as the inventory lists it.
            unsupported += [earlier for earlier in known.unsupported if earlier.address == host.entry]

    return learned.apply_to(cluster, replace(known, unsupported=tuple(unsupported)))


def _find_unsupported_roles(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Unsupported]:
    for role in learned.optional_roles(cluster, host):
        if reason := _explain_lack_of_support(cluster, role, facts):
            yield Unsupported(host.entry, str(role), reason)


def _explain_lack_of_support(cluster: Cluster, role: Role, facts: Facts) -> str:
    """Return why a host cannot have an optional role, or "" if it can."""
    if not can_run_haproxy(facts):
        return _OLD_SYSTEM

    # Once the DNS names run on a host, tasks may depend on them. A conflict that appears later is refused instead.
    is_new_default = names.SERVICE not in facts.enabled and cluster.names.network == Names().network
    if role is Role.NAMES and is_new_default:
        return names.describe_network_conflict(cluster, facts)
    return ""
