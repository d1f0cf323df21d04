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
    previously_learned = cluster.origins.learned
    unsupported: list[Unsupported] = []
    for host in cluster.hosts:
        if host.name in facts:
            unsupported += _find_unsupported_roles(cluster, host, facts[host.name])
        else:
            # `host.entry` is the host's address as the inventory lists it.
            unsupported += [earlier for earlier in previously_learned.unsupported if earlier.address == host.entry]

    return learned.apply_to(cluster, replace(previously_learned, unsupported=tuple(unsupported)))


def _find_unsupported_roles(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Unsupported]:
    for role in learned.optional_roles(cluster, host):
        if reason := _explain_lack_of_support(cluster, role, facts):
            yield Unsupported(host.entry, str(role), reason)


def _explain_lack_of_support(cluster: Cluster, role: Role, facts: Facts) -> str:
    """Return why a host cannot have an optional role, or "" if it can."""
    if not can_run_haproxy(facts):
        return _OLD_SYSTEM

    # A conflict of networks drops the role `names` only where its service is not set up yet and has the default
    # network. Once the service runs, tasks may depend on it, so a later conflict is refused by a safety check instead.
    has_default_network = cluster.names.network == Names().network
    may_drop_names = names.SERVICE not in facts.enabled and has_default_network
    if role is Role.NAMES and may_drop_names:
        return names.describe_network_conflict(cluster, facts)
    return ""
