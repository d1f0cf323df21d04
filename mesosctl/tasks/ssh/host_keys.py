"""Finds the SSH host keys that the masters need for hosts whose keys are neither in the inventory nor stored.

The login to such a host was verified by something else: the user's known_hosts, a certificate, a control connection or
Ansible. So the host itself is asked for its key over that login.
"""

from collections.abc import Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host


def resolve_host_keys(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with `reported_keys`. A host that has not answered keeps the keys that the masters have."""
    if all(host.host_keys for host in cluster.hosts):
        return cluster

    installed = {name: keys for host_facts in facts.values() for name, keys in host_facts.ssh.known_hosts.items()}

    def find_keys(host: Host) -> tuple[str, ...]:
        if host.name in facts and facts[host.name].ssh.host_key:
            return (facts[host.name].ssh.host_key,)
        return installed.get(host.address, host.reported_keys)

    hosts = tuple(host if host.host_keys else replace(host, reported_keys=find_keys(host)) for host in cluster.hosts)
    return replace(cluster, hosts=hosts)
