"""Refuses to separate Mesos and Marathon from their state in ZooKeeper, by another ensemble or another login."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.mesos import Configured
from mesosctl.model import Cluster, Role
from mesosctl.model.vault import OBTAIN
from mesosctl.problems import Problem
from mesosctl.support.text import bracketed, some
from mesosctl.tasks.common import has_made_login, zookeeper_logins


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    owners = _owners(facts)
    if owners and cluster.with_role(Role.ZOOKEEPER):
        yield from _other_ensemble(cluster, facts, owners)
        yield from _other_login(cluster, owners)


def _owners(facts: Mapping[str, Facts]) -> list[Configured]:
    """The masters and Marathons that have state in ZooKeeper."""
    programs = [program for of_host in facts.values() for program in (of_host.mesos.master, of_host.mesos.marathon)]
    return [program for program in programs if program and program.started and program.zookeeper]


def _other_ensemble(cluster: Cluster, facts: Mapping[str, Facts], owners: list[Configured]) -> Iterator[Problem]:
    members = [facts[host.name] for host in cluster.with_role(Role.ZOOKEEPER) if host.name in facts]
    before = sorted({server.rpartition(":")[0] for owner in owners for server in owner.zookeeper})
    known = {name for host in cluster.hosts for name in map(bracketed, host.aliases)}
    known |= {address for member in members for address in _former_address(member)}
    if known.isdisjoint(before) and not any(map(_has_data, members)):
        yield Problem(
            "zookeeper-replaced",
            (),
            f"the state of Mesos and Marathon is in ZooKeeper on {some(before, 'servers')}, and none of these "
            "servers is in the inventory: the new servers are empty, and every app would be forgotten",
            "keep the old servers in the inventory, add the new ones one at a time, then remove the old ones one at a "
            "time",
            may_be_accepted=True,
        )


def _other_login(cluster: Cluster, owners: list[Configured]) -> Iterator[Problem]:
    logins = {hashlib.sha256(login.encode()).hexdigest() for login in zookeeper_logins(cluster)}
    if any(owner.login not in ("", *logins) for owner in owners):
        yield Problem(
            "zookeeper-login",
            (),
            "Mesos and Marathon would log in to ZooKeeper as a different user, and could not change their data: no "
            "master would lead, and Marathon would not start",
            _way(cluster),
            may_be_accepted=True,
        )


def _way(cluster: Cluster) -> str:
    if has_made_login(cluster):
        return f"this control machine lacks the cluster's passwords: {OBTAIN}"
    return (
        f"keep zookeeper.credentials; or first give the new login all rights to {cluster.mesos.zk_path} and "
        f"{cluster.marathon.zk_path} (`setAcl -R` of ZooKeeper's zkCli.sh, logged in with the old one), "
        "then accept this"
    )


def _former_address(facts: Facts) -> list[str]:
    """The address under which a host is configured as a server. With another address it is still that server."""
    server = facts.zookeeper
    own_id = server.directory(server.data_dir).myid
    return [peer.address for number, peer in server.peers.items() if str(number) == own_id]


def _has_data(facts: Facts) -> bool:
    return any(directory.commits for directory in facts.zookeeper.directories.values())
