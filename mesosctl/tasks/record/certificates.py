"""Assembles the current passwords of a secured cluster, and a certificate for each host.

No single machine is sure to have the whole vault. The masters keep the passwords, and each host keeps its own
certificate. Only machines that run mesosctl have the CA's private key.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.record import Record
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import Vault, fingerprint, merge_revocations
from mesosctl.security import held, vault, vault_merge
from mesosctl.security.secured import apply_vault
from mesosctl.tasks import identity
from mesosctl.tasks.record import members, recall
from mesosctl.tasks.sections.ingress import Ingress


def issue_missing_certificates(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with its current passwords, and with a certificate for each host's present names and address.

    A host keeps its certificate if that certificate has the right names and address. The certificates of hosts that
    have left the cluster are revoked. All of this happens only in memory; nothing is stored here.

    If this machine lacks the CA's key, it cannot issue certificates. A safety check later refuses the run if a host
    needs a new certificate.
    """
    if not cluster.vault:
        return cluster

    # If this machine has no stored vault, `cluster.vault` was freshly generated when the inventory was loaded, in case
    # the cluster is new. That fresh vault is used only if the masters have no vault either.
    has_stored_vault = ClusterState(cluster.state_dir).secrets.exists()
    current = merge_current_vault(cluster, cluster.vault if has_stored_vault else None, facts) or cluster.vault

    # `signer` is None if this machine lacks the CA's private key. If no host trusts that CA yet, a new CA can replace
    # it.
    if not current.signer and _no_host_trusts_a_ca(cluster, facts):
        current = vault.replace_ca(current, cluster)

    # The vault stores each certificate under the name of its host (its "holder"). Apply renames first. Otherwise the
    # old name would look like a host that has left, and its certificate would be revoked.
    current = vault.rename_holders(current, members.find_new_names(cluster, facts))
    current = vault.add_missing_secrets(current, cluster, cluster.settings(Ingress).domains)
    return cluster if current == cluster.vault else apply_vault(cluster, current)


def merge_current_vault(cluster: Cluster, local_vault: Vault | None, facts: Mapping[str, Facts]) -> Vault | None:
    """Return the vault that the cluster uses now, or None if neither this machine nor any master has a vault.

    The result merges `local_vault`, which is this machine's vault, with the masters' copies. Only `local_vault` can
    contribute the CA's private key. Nothing is issued or revoked.
    """
    current = local_vault
    for master_vault in _read_masters_vaults(cluster, facts):
        if not current:
            current = master_vault
        # A vault that has no CA in common with `current` may belong to another cluster. It is ignored here, and a
        # safety check refuses the run.
        elif vault_merge.are_related(current, master_vault):
            current = vault_merge.merge_vaults(current, master_vault, may_replace=True)

    if not (current and cluster.record):
        return current

    # The certificates and keys that are installed on each host. In each value, the field `own` has the host's
    # certificates as PEM.
    installed = {host.name: facts[host.name].record.held for host in cluster.hosts if host.name in facts}
    if cluster.record.revision:
        current = _keep_recorded_certificates(current, cluster.record)
    else:
        # Revision 0 means that the record has never been stored, so an old release of mesosctl may have set up the
        # cluster. In those releases, two clusters with the same name could share one local vault. Each cluster then
        # took the other cluster's hosts for removed hosts, and revoked their certificates. So a revocation is dropped
        # as a mistake if its certificate is still installed.
        installed_fingerprints = {
            fingerprint(held.parse_identity(pem).certificate) for files in installed.values() for pem in files.own
        }
        genuine_revocations = (
            revocation for revocation in current.revoked if installed_fingerprints.isdisjoint(revocation.certificates)
        )
        current = replace(current, revoked=merge_revocations(cluster.record.revoked, genuine_revocations))

    # Add the installed certificates to the vault, so that they need not be issued again.
    return held.adopt_held_certificates(current, installed)


def _keep_recorded_certificates(current: Vault, record: Record) -> Vault:
    """Return the vault with only the certificates and revocations that the record lists.

    Anything else in the vault was prepared by a run that was interrupted, and has never reached a host.
    """
    recorded = {entry.fingerprint for entry in record.issued}
    hosts = {
        holder: certified
        for holder, certified in current.hosts.items()
        if fingerprint(certified.identity.certificate) in recorded
    }
    return replace(current, hosts=hosts, revoked=record.revoked, issued=record.issued)


def _read_masters_vaults(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Vault]:
    """Yield each master's copy of the passwords, unless it is damaged or out of date."""
    for server in recall.select_server_facts(cluster, facts):
        try:
            master_vault = vault.parse(server.record.passwords.encode())
        except ValueError:
            continue

        # An earlier release of mesosctl may have rotated the secrets, including the CA, without updating the master's
        # copy. So the copy is used only if the master trusts one of the copy's CAs, or trusts no CA yet.
        trusted = set(server.identity.authorities)
        if not trusted or trusted & set(master_vault.authorities):
            yield master_vault


def _no_host_trusts_a_ca(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether no host trusts a CA. The result is False unless all ZooKeeper and master hosts have answered."""
    has_all_servers = all(host.name in facts for host in identity.servers(cluster))
    return has_all_servers and not any(host_facts.identity.authorities for host_facts in facts.values())
