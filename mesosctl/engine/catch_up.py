"""Updates this machine's cached knowledge of a cluster from the cluster's servers.

Each machine that runs mesosctl caches the cluster's secrets and the cluster record in a state folder for that cluster.

Many commands refresh the cache as a side effect, when they query the hosts for facts. This module serves the other
commands, which would otherwise work with a missing or outdated cache.
"""

from collections.abc import Mapping, Sequence

from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.extras import ALL_SKIPPABLE, Skippable
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Cluster, DeclaredCluster, Host
from mesosctl.model.record import Record, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.support.addresses import is_address
from mesosctl.support.text import list_some
from mesosctl.tasks import identity
from mesosctl.tasks.record import cache, folder
from mesosctl.tasks.safety_checks import identity as identity_checks
from mesosctl.transport.configuration.endpoint import Endpoints
lazy from mesosctl.transport import host_key_scan
lazy from mesosctl.transport.pool import open_transport


def is_cache_incomplete(cluster: Cluster) -> bool:
    """Whether the cache lacks the cluster's secrets, or lacks information about a host of the inventory.

    No host is contacted, so a cache that is merely outdated is usually not noticed.
    """
    state = ClusterState(cluster.state_dir)
    if cluster.vault and not state.secrets.exists():
        return True

    # A colleague may have finalized the upgrade that ends an old edition, and deleted `defaults` from the inventory.
    if cluster.origins.has_old_values:
        return True

    if record := read_cached(state):
        recorded = {*record.roles, *record.other_addresses}
        return any(host.entry not in recorded for host in cluster.hosts)

    # There is no cached record. The record is not needed if every host's SSH host key and IP address are already known.
    return not all(host.host_keys and is_address(host.ip) for host in cluster.hosts)


def catch_up(declared: DeclaredCluster, server_facts: dict[str, Facts] | None = None) -> Record | None:
    """Refresh the cache from the servers, and return the servers' record.

    The caller must then read the inventory again, because the cached values become part of the cluster when it is read.
    A caller that needs the servers' complete facts too passes `server_facts`, to which they are added.

    Returns None if no server answers, or if the servers belong to another cluster. Neither case is reported here,
    because the calling command will run into the same problem and report it.
    """
    cluster = resolve_cluster(declared)
    skipped = ALL_SKIPPABLE if server_facts is None else frozenset()
    facts = gather_verified_facts(cluster, identity.servers(cluster), skipped)
    if server_facts is not None:
        server_facts.update(facts)
    if not facts:
        return None

    # If the inventory does not name the cluster, use the name that the servers have recorded. `refresh_only` updates
    # just the record, the addresses and the certificates, which is needed because not all hosts were asked.
    named = cache.adopt_recorded_name(cluster, facts) or cluster
    cluster = resolve_cluster(named, facts, refresh_only=True)
    # Do not cache anything if there are signs that the servers belong to another cluster.
    if identity_checks.find_refusals(cluster, facts):
        return None
    cache.copy_host_keys(ClusterState(declared.state_dir), ClusterState(cluster.state_dir))
    cache.refresh_from_servers(cluster, facts, Endpoints(cluster).is_routed_by_system_config)
    return cluster.record


def separate_state_folder(declared: DeclaredCluster) -> str:
    """Give the cluster its own state folder, if it has been using the folder of another cluster with the same name.

    If the cluster gets a new folder, this function returns a note for the operator, and the caller must read the
    inventory again. Otherwise it returns "".
    """
    cluster = resolve_cluster(declared)
    # Ask the hosts only if the folder looks like another cluster's.
    facts = gather_verified_facts(cluster, cluster.hosts) if folder.may_belong_to_other_cluster(cluster) else {}
    if not folder.must_move(cluster, facts):
        return ""

    others = list_some(sorted(folder.find_foreign_servers(cluster, facts)), "servers")
    new_folder = folder.move_to_own_folder(cluster, facts)
    note = (
        f"this machine knows another cluster named {cluster.name} ({others}), so this one keeps its passwords and "
        f"keys in {new_folder}"
    )

    # The new folder has no secrets yet. If services are already installed, the secrets will be fetched from the hosts.
    # If the operator has imported secrets to rebuild the cluster, those will be used. In all other cases mesosctl will
    # generate new secrets, and the note warns of that.
    is_installed = not all(host_facts.is_new_host for host_facts in facts.values())
    if is_installed or folder.is_being_rebuilt(cluster, facts):
        return note
    return f"{note}. They will be new, unless you first run: mesosctl state import FILE"


def gather_verified_facts(
    cluster: Cluster, hosts: Sequence[Host], skipped: frozenset[Skippable] = ALL_SKIPPABLE
) -> Mapping[str, Facts]:
    """Return the facts of the hosts, by host name.

    A host is left out if it does not answer, or if its SSH host key cannot be verified.
    """
    verifiable_hosts = host_key_scan.select_verifiable_hosts(cluster, hosts)
    if not verifiable_hosts:
        return {}
    with Run(
        cluster, open_transport(cluster), action="read the record", hosts=verifiable_hosts, skipped_facts=skipped
    ) as run:
        run.gather()
    return run.facts
