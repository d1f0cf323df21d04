"""Removes from each host the optional roles that its operating system cannot run.

A role is optional if the inventory lists it in `optional_roles`, or if the host has it only by default. For example,
agents get the role `names` by default, which serves the DNS names of apps. All optional roles need HAProxy. If a host
cannot run a role that is not optional, a safety check refuses the run instead.

The dropped roles are remembered between runs, in `cluster.origins.learned`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Names, Role, learned
from mesosctl.model.origins import Unsupported
from mesosctl.tasks.ingress.service import can_run_haproxy
from mesosctl.tasks.names import service as names

_OLD_SYSTEM = "that needs systemd and HAProxy 2.4 (Debian 12, Ubuntu 22.04, RHEL 9 or later)"


def drop_unsupported_roles(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster without the optional roles that their hosts cannot run, and record why each was dropped.

    A host that this run has not reached has no facts. For such a host, the decision of an earlier run is kept.
    """
    previously_learned = cluster.origins.learned
    unsupported: list[Unsupported] = []
    for host in cluster.hosts:
        if host.name in facts:
            unsupported += _find_unsupported_roles(cluster, host, facts[host.name])
        else:
            unsupported += [earlier for earlier in previously_learned.unsupported if earlier.address == host.entry]

    return learned.apply_learned(cluster, replace(previously_learned, unsupported=tuple(unsupported)))


def _find_unsupported_roles(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Unsupported]:
    for role in learned.list_optional_roles(cluster, host):
        if reason := _explain_lack_of_support(cluster, role, facts):
            yield Unsupported(host.entry, str(role), reason)


def _explain_lack_of_support(cluster: Cluster, role: Role, facts: Facts) -> str:
    """Return why a host cannot have an optional role, or "" if it can."""
    if not can_run_haproxy(facts):
        return _OLD_SYSTEM

    # The role `names` needs a network for virtual IPs, which may conflict with a network of the host. Such a conflict
    # drops the role only if the service is not set up yet, and the inventory uses the default network. Once the service
    # runs, tasks may depend on it, so a later conflict makes a safety check refuse the run instead.
    has_default_network = cluster.names.network == Names().network
    may_drop_names = names.SERVICE not in facts.enabled and has_default_network
    if role is Role.NAMES and may_drop_names:
        return names.describe_network_conflict(cluster, facts)
    return ""
