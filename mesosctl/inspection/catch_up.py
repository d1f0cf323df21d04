"""Fills this machine's cache from the servers, for commands that make no survey of their own."""

from __future__ import annotations

from mesosctl.engine.run import Run
from mesosctl.model import Cluster
from mesosctl.model.record import Record, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.tasks import identity
from mesosctl.tasks.record import cache, recall
from mesosctl.tasks.safety_checks import identity as identity_checks


def is_behind(cluster: Cluster) -> bool:
    """Whether this machine can tell by itself that it lacks something: passwords, or what is known of a host."""
    state = ClusterState(cluster.state_dir)
    if cluster.vault and not state.secrets.exists():
        return True
    if record := read_cached(state):
        return not {host.address for host in cluster.hosts} <= record.roles.keys()
    return not all(host.host_keys for host in cluster.hosts)


def catch_up(cluster: Cluster) -> Record | None:
    """Ask the servers, and return their record. The inventory has to be read again afterwards.

    None if no server answers, or if they are another cluster's. The command itself then says what is wrong.
    """
    from mesosctl.transport import ssh  # importing Paramiko takes longer than many commands
    from mesosctl.transport.host_key_scan import verifiable

    servers = verifiable(cluster, identity.servers(cluster))
    if not servers:
        return None
    with Run(cluster, ssh.SshTransport(cluster), action="read the record", hosts=servers) as run:
        run.gather()
    cluster = recall.recalled(cache.under_recorded_name(cluster, run.facts) or cluster, run.facts)
    if not run.facts or identity_checks.refusals(cluster, run.facts):
        return None
    cache.refresh(cluster, run.facts)
    return cluster.record
