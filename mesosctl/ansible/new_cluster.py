"""Finds out whether a cluster is new, although a role sees only one host.

The control machine notes each host that a role has found blank. site.yml prepares all hosts before any gets a setting
that depends on the edition, so the list is complete by then. If it is not, the cluster gets the first edition.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.inventory import edition_choice, editions
from mesosctl.model import Cluster, Host
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.state import ClusterState, lines_of
from mesosctl.tasks.record import edition


def note(cluster: Cluster, host: Host, facts: Facts) -> None:
    """Note a host if it is blank. Raises MesosctlError if the cluster's state cannot be written."""
    if not _may_be_new(cluster, facts):
        return
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        entries = sorted({*lines_of(state.blank_hosts), host.entry})
        write_private(state.blank_hosts, "".join(f"{entry}\n" for entry in entries))


def with_edition(cluster: Cluster, facts: Facts) -> Cluster:
    """The cluster in the latest edition if all its hosts were blank. Its only server does not speak for the others."""
    if not _may_be_new(cluster, facts):
        return cluster
    blank = set(lines_of(ClusterState(cluster.state_dir).blank_hosts))
    is_new = blank.issuperset(host.entry for host in cluster.hosts)
    return editions.in_edition(cluster, editions.LATEST if is_new else editions.FIRST)


def _may_be_new(cluster: Cluster, facts: Facts) -> bool:
    was_imported = ClusterState(cluster.state_dir).imported.exists()
    return edition_choice.is_open(cluster) and edition.is_blank(facts) and not was_imported
