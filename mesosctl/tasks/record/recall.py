"""Completes a cluster with what its hosts remember. Only servers are believed about anything but themselves."""

from __future__ import annotations

import secrets
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, folders, learned
from mesosctl.model.record import Record, merge_records, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.model.users import merge_users
from mesosctl.model.vault import Vault, fingerprint, merge_revocations
from mesosctl.security import held, vault, vault_merge
from mesosctl.security.secured import secured
from mesosctl.tasks import identity
from mesosctl.tasks.earlier_releases import without_record
from mesosctl.tasks.network.addresses import placed
from mesosctl.tasks.record import members
from mesosctl.tasks.sections.ingress import Ingress


def recalled(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """The cluster with its newest record, and the users, host keys, passwords and certificates that this machine lacks.

    Writes nothing. Raises MesosctlError if the state folder cannot be read.
    """
    record = _newest(cluster, facts)
    vouched = {member.address: member.host_keys for member in record.members if member.host_keys}
    hosts = tuple(
        replace(host, host_keys=vouched[host.entry]) if host.entry in vouched and not host.host_keys else host
        for host in cluster.hosts
    )
    cluster = with_users(replace(cluster, record=record, hosts=hosts), facts)
    cached = read_cached(ClusterState(cluster.state_dir))
    if record.revision > (cached.revision if cached else 0):  # otherwise this machine has learned as much, or more
        cluster = learned.applied(cluster, record.learned)
    cluster = placed(cluster, facts)  # certificates are for these addresses
    if not cluster.vault:
        return cluster

    # Without stored secrets, the cluster's were made when the inventory was read, in case it is a new one.
    own = cluster.vault if ClusterState(cluster.state_dir).secrets.exists() else None
    current = current_vault(cluster, own, facts) or cluster.vault
    if not current.signer and _trusts_nobody(cluster, facts):
        current = vault.with_new_authority(current, cluster)
    current = vault.renamed(current, members.renamed(cluster, facts))
    current = vault.completed(current, cluster, cluster.settings(Ingress).domains)
    return cluster if current == cluster.vault else secured(cluster, current)


def with_users(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """The cluster with the changes that other control machines have made. Root on an agent must not add users."""
    servers = (of_host for name, of_host in facts.items() if cluster.has_host(name) and cluster.host(name).is_server)
    users = merge_users(cluster.users, *{of_host.mesos.users for of_host in servers})
    return cluster if users == cluster.users else replace(cluster, users=users)


def servers(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Facts]:
    """The facts of the inventory's servers, except those of another cluster than most of them."""
    asked = [facts[host.name] for host in identity.servers(cluster) if host.name in facts]
    ids = Counter(server.record.copy.id for server in asked if server.record.copy)
    return [server for server in asked if not server.record.copy or server.record.copy.id == ids.most_common(1)[0][0]]


def on_servers(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Record]:
    """The servers' copies of the record."""
    return [server.record.copy for server in servers(cluster, facts) if server.record.copy]


def copies(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Record]:
    """The servers' copies, and the cached one: the servers that had the newest may be down now."""
    found, cached = on_servers(cluster, facts), read_cached(ClusterState(cluster.state_dir))
    if not cached:
        return found
    if found:
        return [*found, cached] if cached.id == found[0].id else found
    is_known = any(host.identity.record and host.identity.record.id == cached.id for host in facts.values())
    return [cached] if is_known or cached.routes & folders.server_routes(cluster) else []


def current_vault(cluster: Cluster, own: Vault | None, facts: Mapping[str, Facts]) -> Vault | None:
    """The secrets that the cluster has now, with the private keys of this machine's `own`. Nothing is issued or
    revoked. None if neither this machine nor a master has any."""
    current, record = own, cluster.record
    for theirs in _of_masters(cluster, facts):
        if not current:
            current = theirs
        elif vault_merge.are_related(current, theirs):  # unrelated ones may be another cluster's, and are refused
            current = vault_merge.merged(current, theirs, may_replace=True)
    if not (current and record):
        return current
    installed = {host.name: facts[host.name].record.held for host in cluster.hosts if host.name in facts}
    if record.revision:
        recorded = {entry.fingerprint for entry in record.issued}
        hosts = {name: one for name, one in current.hosts.items() if fingerprint(one.identity.certificate) in recorded}
        current = replace(current, hosts=hosts, revoked=record.revoked, issued=record.issued)
    else:
        # Clusters that shared a state folder have revoked each other's hosts there.
        in_use = {fingerprint(held.identity_in(pem).certificate) for files in installed.values() for pem in files.own}
        noted = (gone for gone in current.revoked if in_use.isdisjoint(gone.certificates))
        current = replace(current, revoked=merge_revocations(record.revoked, noted))
    return held.with_held(current, installed)


def _newest(cluster: Cluster, facts: Mapping[str, Facts]) -> Record:
    known, asked = copies(cluster, facts), servers(cluster, facts)
    record = merge_records(known) if known else Record(id=_first_id(cluster, facts), name=cluster.name)
    listed = {*cluster.lost_hosts, *(alias for host in cluster.hosts for alias in host.aliases)}
    listed.update(members.former_addresses(cluster, facts))
    return without_record.with_members(without_record.with_revocations(record, asked), asked, listed)


def _first_id(cluster: Cluster, facts: Mapping[str, Facts]) -> str:
    """A new id, unless the hosts still know that of a record which is lost or out of reach."""
    witnesses = (host.identity.record for host in servers(cluster, facts) or facts.values())
    known = Counter(own.id for own in witnesses if own and own.id and own.name == cluster.name)
    if known:
        return known.most_common(1)[0][0]
    return cluster.record.id if cluster.record else secrets.token_hex(16)


def _of_masters(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Vault]:
    """The passwords on each master, unless they are damaged, or an earlier release has rotated them since."""
    for server in servers(cluster, facts):
        try:
            theirs = vault.parse(server.record.passwords.encode())
        except ValueError:
            continue
        if not server.identity.authorities or set(theirs.authorities) & set(server.identity.authorities):
            yield theirs


def _trusts_nobody(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether the hosts are new, so that they can have a new authority in place of one whose key is elsewhere."""
    has_all_servers = all(host.name in facts for host in identity.servers(cluster))
    return has_all_servers and not any(host.identity.authorities for host in facts.values())
