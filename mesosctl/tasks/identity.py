"""Writes the file on each host that says which cluster the host belongs to.

This "record" has the cluster's name and id, the addresses of its "servers" (the hosts that run ZooKeeper or a master),
and the host's own addresses. `safety_checks.identity` reads it, and refuses a host that belongs to another cluster.
`Facts` are what a host has reported about itself, including its current record.

The file is deliberately not in the host's manifest of managed files. An earlier release of mesosctl does not know the
file, but its `mesosctl reset` still deletes it, together with mesosctl's state folder.
"""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.facts import Facts
from mesosctl.facts.identity import ClusterRecord
from mesosctl.model import Cluster, DeclaredCluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.origins import ZooKeeperIds
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Command, Resource
from mesosctl.templates.filters import sh

TITLE = "Identity"

PATH = f"{STATE_DIR}/cluster"
RESOURCE_NAME = "record of the cluster"
SERVER_ROLES = frozenset({Role.ZOOKEEPER, Role.MASTER})
"""The roles of the hosts that define a cluster. Two hosts belong to the same cluster if they use a common server."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a command that writes the host's record, or nothing if the facts show that the record is up to date.

    Returning the command in any case would cost an extra process on the host in every run, just for its check.
    """
    record = record_of(cluster, host, facts)
    if record == facts.identity.record:
        return []

    print_record = f"printf '%s\\n' {' '.join(map(sh, _format_lines(record)))}"
    check = f'[ "$(cat {PATH})" = "$({print_record})" ]'
    apply = f"{print_record} >{PATH}.new && mv {PATH}.new {PATH}"
    return [Command(name=RESOURCE_NAME, check=check, apply=apply)]


def _format_lines(record: ClusterRecord) -> Iterator[str]:
    yield f"name {record.name}"
    if record.id:
        yield f"id {record.id}"
    yield f"servers {' '.join(record.servers)}"
    yield f"addresses {' '.join(record.addresses)}"
    if record.zookeeper.servers:
        yield f"zookeeper_ids {' '.join(f'{number}={address}' for number, address in record.zookeeper.servers)}"
    if record.zookeeper.retired:
        yield f"retired_ids {' '.join(map(str, record.zookeeper.retired))}"
    # The edition is the version of the inventory's defaults that the cluster uses.
    if record.edition > 1:
        yield f"edition {record.edition}"


def make_reset_resource() -> Resource:
    """Return the resource that `reset` reverts in order to delete the record. It is never applied."""
    return Command(name=RESOURCE_NAME, check=f"[ -e {PATH} ]", apply="false", revert=f"rm -f {PATH}")


def record_of(cluster: Cluster, host: Host, facts: Facts) -> ClusterRecord:
    """Return the record that a host should have.

    The record keeps the host's former addresses, because other hosts that missed a change of address still use them.
    """
    # `host.entry` is the name or address under which the inventory lists the host.
    addresses = tuple(sorted({host.address, host.entry, *own_addresses(facts)}))
    # Only servers store which ids the ZooKeeper servers have been given.
    zookeeper_ids = cluster.origins.learned.zookeeper if host.roles & SERVER_ROLES else ZooKeeperIds()

    # `cluster.record` is another record, which the servers keep about the whole cluster. Its id is final only once a
    # server has stored it, so that it has a revision. Until then, the host keeps the id that it has.
    own_id = facts.identity.record.id if facts.identity.record else ""
    cluster_id = cluster.record.id if cluster.record and cluster.record.revision else own_id
    return ClusterRecord(
        id=cluster_id,
        name=cluster.name,
        servers=_addresses_of_servers(cluster),
        addresses=addresses,
        zookeeper=zookeeper_ids,
        edition=cluster.defaults or 1,
    )


def own_addresses(facts: Facts) -> set[str]:
    """Return the addresses that a host has had, from its record, or else from the configuration of its services."""
    if facts.identity.record:
        return set(facts.identity.record.addresses)

    master, agent, zookeeper = facts.mesos.master, facts.mesos.agent, facts.zookeeper
    own_id = zookeeper.get_directory(zookeeper.data_dir).myid
    addresses = {peer.address.strip("[]") for number, peer in zookeeper.peers.items() if str(number) == own_id}
    addresses |= {master.flags.get("hostname", "") if master else "", agent.flags.get("ip", "") if agent else ""}
    return addresses - {"", "0.0.0.0"}


@once_per_cluster
def servers(cluster: DeclaredCluster) -> tuple[Host, ...]:
    """Return the hosts that run ZooKeeper or a master."""
    return tuple(host for host in cluster.hosts if host.roles & SERVER_ROLES)


@once_per_cluster
def _addresses_of_servers(cluster: Cluster) -> tuple[str, ...]:
    return tuple(sorted(host.address for host in servers(cluster)))
