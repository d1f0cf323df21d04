"""Finds the port on which each host's sshd listens, which firewalls and the masters' start scripts need.

That port differs from the inventory's `ssh.port` if mesosctl logs in to the host through a forwarded port.
"""

from collections.abc import Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, learned


def resolve_ssh_ports(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with the SSH ports that the hosts report in their facts.

    A host that has reported nothing keeps its known port. Only ports that differ from `ssh.port` are stored.
    """
    differing = []
    for host in cluster.hosts:
        reported = facts[host.name].ssh.port if host.name in facts else None
        port = reported or host.sshd_port
        if port != host.ssh.port:
            differing.append((host.name, port))

    known = replace(cluster.origins.learned, ssh_ports=tuple(sorted(differing)))
    return cluster if known == cluster.origins.learned else learned.apply_learned(cluster, known)
