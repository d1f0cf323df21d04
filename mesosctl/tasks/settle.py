"""Settles what an inventory leaves to the hosts: their addresses, ZooKeeper's ids, and unsupported defaults.

Every operation does this after its survey, so components only ever see the settled cluster.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Names, Role, learned
from mesosctl.model.origins import Unsupported
from mesosctl.tasks.ingress.service import can_run_haproxy
from mesosctl.tasks.names import service as names
from mesosctl.tasks.network.addresses import placed
from mesosctl.tasks.zookeeper import ids

_OLD_SYSTEM = "that needs systemd and HAProxy 2.4 (Debian 12, Ubuntu 22.04, RHEL 9 or later)"


def settled(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """The cluster as these facts complete it. For hosts without facts, what was learned before still holds."""
    cluster = located(cluster, facts)
    unsupported = tuple(item for host in cluster.hosts for item in _unsupported(cluster, host, facts.get(host.name)))
    known = replace(cluster.origins.learned, zookeeper=ids.given_out(cluster, facts), unsupported=unsupported)
    return learned.applied(cluster, known)


def located(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """The cluster with the addresses and SSH ports at which its hosts reach each other."""
    cluster = placed(cluster, facts)
    known = replace(cluster.origins.learned, ssh_ports=tuple(sorted(_ssh_ports(cluster, facts))))
    return cluster if known == cluster.origins.learned else learned.applied(cluster, known)


def _ssh_ports(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[tuple[str, int]]:
    for host in cluster.hosts:
        reported = facts[host.name].ssh.port if host.name in facts else None
        port = reported or host.sshd_port
        if port != host.ssh.port:
            yield host.name, port


def _unsupported(cluster: Cluster, host: Host, facts: Facts | None) -> Iterator[Unsupported]:
    if facts is None:
        yield from (item for item in cluster.origins.learned.unsupported if item.address == host.entry)
        return
    for role in learned.optional_roles(cluster, host):
        if reason := _why_unsupported(cluster, role, facts):
            yield Unsupported(host.entry, str(role), reason)


def _why_unsupported(cluster: Cluster, role: Role, facts: Facts) -> str:
    if not can_run_haproxy(facts):
        return _OLD_SYSTEM
    # Tasks may already use the names, so a conflict that appears later is refused instead.
    is_new_default = names.SERVICE not in facts.enabled and cluster.names.network == Names().network
    return names.network_conflict(cluster, facts) if role is Role.NAMES and is_new_default else ""
