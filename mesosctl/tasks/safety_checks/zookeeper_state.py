"""Checks that the Mesos masters and Marathon will keep access to their state in ZooKeeper.

Access is lost if the inventory replaces all ZooKeeper servers at once. It is also lost if the masters and Marathon get
a new login (`user:password`) that the ACLs on their data do not allow.
"""

import base64
import hashlib
from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.model import Cluster, Role
from mesosctl.model.vault import OBTAIN_SECRETS_ADVICE
from mesosctl.problems import Problem
from mesosctl.support.text import bracket_ipv6, list_some
from mesosctl.tasks.common import configuration_directory, has_generated_zookeeper_credentials, zookeeper_logins
from mesosctl.tasks.safety_checks import authority
from mesosctl.tasks.status import majority

_LOCKED_OUT = "could not change their data: no master would become the leader, and Marathon would not start"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    owners = _list_state_owners(facts)
    if owners and cluster.with_role(Role.ZOOKEEPER):
        yield from _check_ensemble_replaced(cluster, facts, owners)
        yield from _check_login_changed(cluster, facts)
    elif cluster.with_role(Role.ZOOKEEPER):
        yield from _check_kept_data_accessible(cluster, facts)


def _list_state_owners(facts: Mapping[str, Facts]) -> list[ServiceConfiguration]:
    """Return the current configuration of each master and Marathon that has state in ZooKeeper."""
    programs = [
        program for host_facts in facts.values() for program in (host_facts.mesos.master, host_facts.mesos.marathon)
    ]
    return [program for program in programs if program and program.started and program.zookeeper]


def _check_ensemble_replaced(
    cluster: Cluster, facts: Mapping[str, Facts], owners: list[ServiceConfiguration]
) -> Iterator[Problem]:
    """Refuse an inventory that replaces all current ZooKeeper servers with empty servers.

    `owners` are the configurations of the masters and Marathons. Those configurations list the current servers.
    """
    members = [facts[host.name] for host in cluster.with_role(Role.ZOOKEEPER) if host.name in facts]
    current_servers = sorted({server.rpartition(":")[0] for owner in owners for server in owner.zookeeper})
    inventory_addresses = {name for host in cluster.hosts for name in map(bracket_ipv6, host.aliases)}
    inventory_addresses |= {address for member in members for address in _find_own_peer_addresses(member)}

    if inventory_addresses.isdisjoint(current_servers) and not any(map(_has_data, members)):
        server_list = list_some(current_servers, "servers")
        yield Problem(
            "zookeeper-replaced",
            (),
            f"the state of Mesos and Marathon is in ZooKeeper on {server_list}, and none of these "
            "servers is in the inventory: the new servers are empty, and every app would be forgotten",
            "keep the old servers in the inventory, add the new ones one at a time, then remove the old ones one at a "
            "time",
            may_be_accepted=True,
        )


def _check_login_changed(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse a run that would change the ZooKeeper login of the masters or Marathon.

    A host that was restored from an old snapshot may still have the login from before the passwords were rotated. Such
    a host needs the new login, so it is normally ignored here. But it is not ignored if a majority of the ZooKeeper
    servers was restored too. The ACLs in the restored data then allow only the old login.
    """
    restored_hosts = authority.find_hosts_behind(cluster, facts)
    servers = [host.name for host in cluster.with_role(Role.ZOOKEEPER)]
    with_old_data = [name for name in servers if name in restored_hosts and _has_data(facts[name])]
    is_data_outdated = len(with_old_data) >= majority(len(servers))
    relevant_facts = {
        name: host_facts for name, host_facts in facts.items() if is_data_outdated or name not in restored_hosts
    }

    login_hashes = {hashlib.sha256(login.encode()).hexdigest() for login in zookeeper_logins(cluster)}
    if all(owner.login in ("", *login_hashes) for owner in _list_state_owners(relevant_facts)):
        return

    what = f"Mesos and Marathon would log in to ZooKeeper as a different user, and {_LOCKED_OUT}"
    fix = _explain_login_fix(cluster)
    if is_data_outdated and len(with_old_data) < len(servers):
        what = (
            f"most ZooKeeper servers ({list_some(with_old_data, 'servers')}) have data from before a rotation: {what}"
        )
        fix = f"switch them off, and continue with the later data: mesosctl recover quorum {' '.join(with_old_data)}"
    yield Problem("zookeeper-login", (), what, fix, may_be_accepted=True)


def _check_kept_data_accessible(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to install over the ZooKeeper data of an earlier installation if the new logins may not change that data.

    `mesosctl reset` keeps the data but removes the masters, so no configuration file shows the old login any more. The
    new logins are compared with the ACLs in the kept data instead.
    """
    own_acl_ids = set(map(_compute_acl_id, zookeeper_logins(cluster)))
    acl_ids_by_host = {host.name: facts[host.name].zookeeper.acl_ids for host in cluster.hosts if host.name in facts}

    if locked_out_hosts := tuple(name for name, ids in acl_ids_by_host.items() if ids and own_acl_ids.isdisjoint(ids)):
        advice = (
            "run `mesosctl state export FILE` on a machine that managed that cluster, and `mesosctl state import FILE` "
            "here; a backup can be imported too"
        )
        if not has_generated_zookeeper_credentials(cluster):  # the login is not one that mesosctl has generated
            advice = "declare `secure: true` or `zookeeper.credentials` as that cluster did"

        yield Problem(
            "zookeeper-login",
            locked_out_hosts,
            "ZooKeeper still has the data of an earlier installation, whose password this machine lacks. Mesos and "
            f"Marathon {_LOCKED_OUT}",
            f"to keep the apps, {advice}. To delete them and their volumes instead: mesosctl reset --data",
            may_be_accepted=True,
        )


def _compute_acl_id(login: str) -> str:
    """Return the id that stands for `user:password` in an ACL of ZooKeeper's digest scheme."""
    digest = hashlib.sha1(login.encode(), usedforsecurity=False).digest()
    return f"{login.partition(':')[0]}:{base64.b64encode(digest).decode()}"


def _explain_login_fix(cluster: Cluster) -> str:
    """Return advice on how to get the credentials that the cluster uses now."""
    if has_generated_zookeeper_credentials(cluster):
        return f"this control machine lacks the cluster's passwords: {OBTAIN_SECRETS_ADVICE}"
    return (
        "set zookeeper.credentials to the username and password that the cluster uses now: they are in "
        f"{configuration_directory(cluster)}/zk on a master, as zk://USERNAME:PASSWORD@SERVERS. To change the "
        f"credentials instead, first give the new user all rights to {cluster.mesos.zk_path} and "
        f"{cluster.marathon.zk_path} (`setAcl -R` of ZooKeeper's zkCli.sh, logged in as the old user), then accept "
        "this"
    )


def _find_own_peer_addresses(facts: Facts) -> list[str]:
    """Return a list with the address that a host's zoo.cfg gives for the host itself, or [] if there is none.

    This address identifies the server even if the host has moved to a new address since zoo.cfg was written.
    """
    server = facts.zookeeper
    own_id = server.get_directory(server.data_dir).myid
    return [peer.address for number, peer in server.peers.items() if str(number) == own_id]


def _has_data(facts: Facts) -> bool:
    return any(directory.commits for directory in facts.zookeeper.directories.values())
