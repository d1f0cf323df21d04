"""Assigns ids to ZooKeeper servers, so that each keeps its id and no id is ever reused.

A server that changes its id forgets its votes, and a new server with an old id could be mistaken for its predecessor.
So each server stores a record of all ids that were ever assigned (see `mesosctl.tasks.identity`). An id that is no
longer in use is *retired*.

An inventory may declare each `zookeeper_id` itself. An inventory that only lists hosts by role (`has_role_lists`) has
no ids, so they are worked out here from what the hosts report (`facts`).
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.errors import RefusedError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, learned
from mesosctl.model.origins import ZooKeeperIds
from mesosctl.tasks import identity
from mesosctl.tasks.zookeeper.members import find_configured_ensembles

HIGHEST_ID = 255
"""The highest id that a ZooKeeper server can have."""

Claim = tuple[int, str]
"""A server id and a host's address. The pair says that a `myid`, a zoo.cfg or a record gives this id to that host."""


def assign_zookeeper_ids(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with an id for each ZooKeeper server.

    An existing server keeps its id, and a new server gets an unused id. Raises RefusedError if no id is left for a new
    server.
    """
    return learned.apply_learned(cluster, replace(cluster.origins.learned, zookeeper=_plan_ids(cluster, facts)))


def _plan_ids(cluster: Cluster, facts: Mapping[str, Facts]) -> ZooKeeperIds:
    """Return the ids that will be in use and the ids that will be retired, once the inventory is applied."""
    records = [host.identity.record.zookeeper for host in facts.values() if host.identity.record]
    records.append(cluster.origins.learned.zookeeper)
    retired = {number for record in records for number in record.retired}

    zoo_cfg_claims = [
        (number, peer.address.strip("[]"))
        for peers in find_configured_ensembles(cluster, facts)
        for number, peer in peers.items()
    ]
    recorded_claims = [
        (number, address) for record in records for number, address in record.servers if number not in retired
    ]
    used_ids = retired | {number for number, _ in (*zoo_cfg_claims, *recorded_claims)}

    # If the inventory declares the ids itself, only the retired ids need to be recorded.
    if not cluster.origins.has_role_lists:
        return ZooKeeperIds(retired=tuple(sorted(used_ids - {host.zookeeper_id for host in cluster.hosts})))

    # A server's own `myid` has priority over zoo.cfg, and zoo.cfg over the records.
    myid_claims = _read_own_ids(cluster, facts, [*zoo_cfg_claims, *recorded_claims])
    known = ZooKeeperIds(
        servers=_pick_first_claims(cluster, [*myid_claims, *zoo_cfg_claims, *recorded_claims]), retired=tuple(used_ids)
    )
    # `apply_learned` gives each new server an id above all `retired` ids. `known` deliberately lists every used id as
    # retired, so that no new server gets a used id.
    members = learned.apply_learned(cluster, replace(cluster.origins.learned, zookeeper=known)).with_role(
        Role.ZOOKEEPER
    )
    servers = {host.zookeeper_id or 0: host.address for host in members}

    if max(servers, default=0) > HIGHEST_ID:
        raise RefusedError(
            f"the ensemble has given out the id {HIGHEST_ID}, and a new ZooKeeper server needs a higher one",
            fix="write the inventory with `hosts`, and give that server a zookeeper_id that no other one has",
        )
    return ZooKeeperIds(servers=tuple(sorted(servers.items())), retired=tuple(sorted(used_ids - servers.keys())))


def _read_own_ids(cluster: Cluster, facts: Mapping[str, Facts], claims: list[Claim]) -> Iterator[Claim]:
    """Yield a claim for each server's `myid`.

    A server is skipped if its id appears in `claims`, but only with the addresses of other machines.
    """
    for host in cluster.with_role(Role.ZOOKEEPER):
        if host.name not in facts:
            continue
        zookeeper = facts[host.name].zookeeper
        myid = zookeeper.get_directory(zookeeper.data_dir or cluster.zookeeper.data_dir).myid
        holders = {address for number, address in claims if str(number) == myid}
        if myid and (not holders or holders & _list_aliases(cluster, host, facts[host.name])):
            yield int(myid), host.address


def _list_aliases(cluster: Cluster, host: Host, facts: Facts) -> set[str]:
    """Return every name and address that the ensemble may have for a server, including its former addresses.

    A former address does not count if it belongs to another host of the inventory. In that case this server was cloned
    from that host, and has merely inherited the host's files.
    """
    former_addresses = identity.own_addresses(facts) - {
        address for other in cluster.hosts for address in (other.address, other.entry)
    }
    return {*host.aliases, *former_addresses}


def _pick_first_claims(cluster: Cluster, claims: list[Claim]) -> tuple[Claim, ...]:
    """Return at most one claim for each ZooKeeper server of the inventory.

    Earlier claims win. A claim is skipped if its server already has an id, or if its id is already taken.
    """
    unassigned = {host.address for host in cluster.with_role(Role.ZOOKEEPER)}
    assigned: dict[int, str] = {}
    for number, address in claims:
        if address in unassigned and number not in assigned:
            assigned[number] = address
            unassigned.remove(address)
    return tuple(assigned.items())
