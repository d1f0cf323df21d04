"""Chooses the edition of the defaults for a cluster whose inventory does not name an edition.

A new cluster gets the latest edition, and the number is then written into the inventory. An existing cluster must keep
its edition, even with a newer mesosctl, or with an older checkout of the inventory that lacks the number. So the number
is also stored in the cluster's *record*, a file on the ZooKeeper and master hosts. This machine caches a copy of the
record.
"""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.inventory import edit
from mesosctl.inventory.editions import FIRST, LATEST, apply_edition
from mesosctl.model import Cluster, DeclaredCluster
from mesosctl.model.private_files import lock_state_folder
from mesosctl.model.state import ClusterState
from mesosctl.tasks.record import edition as recorded_edition


def is_undecided(cluster: DeclaredCluster) -> bool:
    """Return whether the edition is unknown until the hosts have been asked.

    That is the case if the inventory names no edition, and this machine has no copy of the cluster's record. Only the
    hosts can then tell whether the cluster is new.
    """
    return cluster.origins.takes_edition_from_hosts and not ClusterState(cluster.state_dir).record.exists()


def describe_assumption(cluster: DeclaredCluster) -> str:
    """Return a warning that `bootstrap` may not choose the edition that is assumed now, or "" if there is no doubt.

    The warning is for commands that contact no host, and so cannot know whether the cluster is new.
    """
    if not is_undecided(cluster) or cluster.defaults == LATEST:
        return ""
    return (
        f"this shows edition {cluster.defaults} of the defaults, but `bootstrap` gives a new cluster edition {LATEST}. "
        f"If the cluster is new, add `defaults: {LATEST}` to {cluster.path.name} to see what it will get"
    )


def choose_edition(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with the latest edition if the cluster is new, and otherwise with its recorded edition."""
    if not cluster.origins.takes_edition_from_hosts:
        return cluster

    if recorded_edition.is_new(cluster, facts):
        number = LATEST
    else:
        # A later release of mesosctl may have recorded an edition that this release does not know. Use the latest known
        # edition for now. A safety check will refuse to change such a cluster.
        number = min(recorded_edition.read_recorded(cluster, facts), LATEST)
    return cluster if number == cluster.defaults else apply_edition(cluster, number)


def write_to_inventory(cluster: Cluster, facts: Mapping[str, Facts]) -> str:
    """Write a new cluster's edition into its inventory, and return a message for the operator, or "".

    This function is called after a command has changed the cluster. `facts` are the hosts' facts from before that
    command. Several processes may call this function at once. Raises MesosctlError if the cluster's state folder cannot
    be written.
    """
    number = cluster.defaults or FIRST

    # Edit the inventory only when the cluster is first set up. Later on, an inventory without an edition may be an old
    # checkout, and an edit would cause a conflict when the operator updates that checkout. This is the first run if no
    # host has ever been part of a cluster. It also counts as the first run if the inventory has no cluster name yet.
    # The first run writes that name, so a missing name means that the real first run was killed.
    is_first_run = cluster.origins.is_unnamed or all(map(recorded_edition.is_unused_host, facts.values()))
    lacks_edition = cluster.origins.takes_edition_from_hosts and number != FIRST
    if not (is_first_run and lacks_edition):
        return ""

    reason = "so that the cluster keeps today's default settings when you upgrade mesosctl"
    with lock_state_folder(ClusterState(cluster.state_dir)):
        try:
            before = edit.read(cluster.path)
            after = edit.with_edition(cluster.path, before, number)
            if after == before:
                return ""
            edit.write(cluster.path, after)
        except (OSError, MesosctlError):
            return f"{cluster.path} could not be written. Add `defaults: {number}` to it, {reason}"
    return f"added `defaults: {number}` to {cluster.path.name}, {reason}"
