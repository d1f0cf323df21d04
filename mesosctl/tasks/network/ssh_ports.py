"""Finds the port on which each host's sshd listens, which firewalls and the masters' start scripts need.

It differs from the inventory's `ssh.port` where the control machine logs in through a forwarded port.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, learned


def resolve_ssh_ports(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with the SSH ports that its hosts report. A host without facts keeps its port."""
    differing = []
    for host in cluster.hosts:
        reported = facts[host.name].ssh.port if host.name in facts else None
        port = reported or host.sshd_port
        if port != host.ssh.port:
            differing.append((host.name, port))

    known = replace(cluster.origins.learned, ssh_ports=tuple(sorted(differing)))
    return cluster if known == cluster.origins.learned else learned.apply_to(cluster, known)
