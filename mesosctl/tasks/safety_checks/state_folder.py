"""Keeps two clusters with the same name from sharing their secrets.

The machine that runs mesosctl keeps each cluster's passwords and keys in a state folder, which is named after the
cluster. A second cluster with the same name, for example from a copied inventory, would get the first cluster's
secrets.

A mesosctl command normally recognizes the second cluster from its hosts' reports (`facts`), and gives that cluster a
separate folder before these checks run. The checks catch the two remaining cases. Either the hosts were down, or the
caller is an Ansible playbook, and playbooks never choose a separate folder.
"""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState, read_lines_or_empty
from mesosctl.problems import Problem, Severity
from mesosctl.support.text import list_some
from mesosctl.tasks.record import folder
from mesosctl.tasks.ssh.keys import extract_key

COPIED_INVENTORY = "copied-inventory"
SHARED_SECRETS = "shared-secrets"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to use a state folder that belongs to a cluster with other servers (ZooKeeper and master hosts).

    The exception is a lost cluster that is being rebuilt (`is_being_rebuilt`). All hosts of such a cluster are new, and
    the operator has run `mesosctl state import` for this inventory.
    """
    other_servers = folder.find_foreign_servers(cluster, facts) if facts else set()
    if not other_servers:
        return

    server_list = list_some(sorted(other_servers), "servers")
    what = (
        f"{cluster.name} is the name of a cluster with other servers ({server_list}), whose "
        "passwords and keys these hosts would get"
    )
    if not folder.is_being_rebuilt(cluster, facts):
        fix = (
            "for a separate cluster, choose another `name`, or run `mesosctl plan` while all hosts are up. If these "
            "hosts replace all the old ones, first run `mesosctl state import FILE` with a backup or an export"
        )
        yield Problem(COPIED_INVENTORY, (), what, fix)
    # This looks like a rebuild, but the folder has been used with an inventory before. The secrets may therefore have
    # been imported for the old servers and not for these hosts, so the operator has to confirm.
    elif ClusterState(cluster.state_dir).inventories.exists():
        fix = "for a separate cluster, choose another `name`. If these hosts replace all the old ones, accept this"
        yield Problem(COPIED_INVENTORY, (), what, fix, may_be_accepted=True)


def find_clusters_sharing_secrets(cluster: Cluster) -> Iterator[Problem]:
    """Yield a warning for each other cluster on this machine that has the same secrets.

    Such clusters exist because older releases of mesosctl gave the same secrets to all clusters with the same name.
    """
    state = ClusterState(cluster.state_dir)
    record = cluster.record or read_cached(state)

    # A cluster's servers store a record with the cluster's id and the servers' addresses (`routes`). Each state folder
    # has a cached copy of that record, so searching for these copies finds the other clusters.
    for path in sorted(state.folder.parent.glob(f"*/{state.record.name}")):
        other_state = ClusterState(path.parent)
        fix_by_secret = dict(_find_shared_secrets(state, other_state)) if other_state != state else {}
        if not fix_by_secret or not record or other_state.superseded.exists():
            continue

        other_record = read_cached(other_state)
        if other_record and other_record.id != record.id:
            servers = list_some(sorted(other_record.routes), "servers")
            what = f"this cluster and {other_record.name} ({servers}) have {', and '.join(fix_by_secret)}"
            fix = f"run {' and '.join(fix_by_secret.values())} for each of the two clusters"
            yield Problem(SHARED_SECRETS, (), what, fix, severity=Severity.WARNING, title="shared secrets")


def _find_shared_secrets(state: ClusterState, other: ClusterState) -> Iterator[tuple[str, str]]:
    """Yield (description, command that replaces the secret) for each kind of secret that is equal in both folders."""
    ca_certificates = read_lines_or_empty(state.authorities)
    if ca_certificates and ca_certificates == read_lines_or_empty(other.authorities):
        yield "the same certificate authority and passwords", "`mesosctl secure --rotate`"

    own_ssh_keys = set(map(extract_key, read_lines_or_empty(state.node_public)))
    other_ssh_keys = set(map(extract_key, read_lines_or_empty(other.node_public)))
    if own_ssh_keys & other_ssh_keys:
        yield "the same SSH keys", "`mesosctl keys rotate`"
