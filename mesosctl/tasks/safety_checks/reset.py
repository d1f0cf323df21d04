"""The safety check that `mesosctl reset` of some hosts leaves the remaining ZooKeeper servers with a quorum.

It counts the servers in each host's zoo.cfg, so a server that the inventory no longer lists still counts as a member of
the ensemble.
"""

from collections.abc import Collection, Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.text import bracket_ipv6, list_some


def find_refusals(cluster: Cluster, hosts: Collection[Host], facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if resetting `hosts` would leave some ZooKeeper servers running, but not a majority."""
    others = [host for host in cluster.with_role(Role.ZOOKEEPER) if host not in hosts]
    staying_by_address = {bracket_ipv6(alias): host.name for host in others for alias in (host.entry, host.address)}

    for host_facts in facts.values():
        peers = host_facts.zookeeper.peers if host_facts.zookeeper.ours else {}
        remaining = [staying_by_address[peer.address] for peer in peers.values() if peer.address in staying_by_address]
        is_majority = len(remaining) > len(peers) // 2
        if remaining and not is_majority:
            remaining_servers = list_some(remaining, "servers")
            yield Problem(
                "zookeeper-members",
                (),
                f"{remaining_servers} would be left without a quorum: the ensemble still has {len(peers)} servers",
                "remove the others from the ensemble first, one at a time: `mesosctl bootstrap` after each change",
            )
            return
