"""Decides whether a cluster has operator keys, which are the permanent SSH keys that mesosctl logs in with.

A site that uses certificates, Kerberos or a second factor can end a person's access in one place. An operator key would
keep working after that. So the first of these rules that applies decides:

1. The inventory's `ssh_keys.operator_key`.
2. The choice that an earlier run has recorded on the servers.
3. A new cluster gets no operator keys if the login to any host was one of `SITE_LOGINS`.
4. Any other cluster has operator keys.

The choice is recorded twice: in the cluster record, and in each host's identity file.
"""

from collections.abc import Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, DeclaredCluster
from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState

SITE_LOGINS = {
    "certificate": "a certificate",
    "kerberos": "Kerberos",
    "second-factor": "a second factor",
    "shared-connection": "a control connection",
}
"""The values of `transport.LoginMethod` that a site may control centrally, each with its name in messages.

A control connection is one that the user's own `ssh` has opened. Its method is unknown, so it gets the safer treatment.
"""


def uses_operator_key(cluster: DeclaredCluster) -> bool:
    """Return whether mesosctl creates and installs operator keys for this cluster."""
    if cluster.ssh_keys.operator_key is not None:
        return cluster.ssh_keys.operator_key

    # The cluster has no record yet if no host was asked. This machine's copy is then the best answer.
    record = cluster.record or read_cached(ClusterState(cluster.state_dir))
    return not record or record.has_operator_keys is not False


def choose_key_policy(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with the choice in its record. The next run that stores the record makes it permanent."""
    if not cluster.record:
        return cluster

    recorded = cluster.record.has_operator_keys
    if recorded is None and _is_off_in_identity_files(cluster, facts):
        recorded = False

    choice = recorded
    declared = cluster.ssh_keys.operator_key
    if declared is not None:
        # A cluster that has always had operator keys needs no entry, so its record stays as it is.
        choice = None if declared and recorded is None else declared
    elif recorded is None and is_new_cluster(cluster, facts) and describe_site_login(facts):
        choice = False

    if choice is cluster.record.has_operator_keys:
        return cluster
    return replace(cluster, record=replace(cluster.record, has_operator_keys=choice))


def describe_site_login(facts: Mapping[str, Facts]) -> str:
    """Return the name of a method in `SITE_LOGINS` with which mesosctl has logged in to any of these hosts, or ""."""
    methods = {host.ssh.login_method for host in facts.values()}
    return next((name for method, name in SITE_LOGINS.items() if method in methods), "")


def is_new_cluster(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether mesosctl has neither set up any of the hosts, nor given them an operator key."""
    if cluster.record and cluster.record.revision:
        return False
    return not any(host.identity.record or not host.is_new_host or host.ssh.operator_keys for host in facts.values())


def _is_off_in_identity_files(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether a server's identity file says that the cluster has no operator keys.

    The other hosts are only asked if no server has answered, because whoever runs tasks may be root on an agent.
    """
    servers = [facts[host.name] for host in cluster.hosts if host.is_server and host.name in facts]
    identity_files = (host.identity.record for host in servers or facts.values())
    return any(file and not file.has_operator_keys for file in identity_files)
