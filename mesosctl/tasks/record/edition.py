"""Finds out from the hosts which edition of the defaults a cluster has, and whether the cluster is new.

The edition is stored in two places. The servers (the hosts with ZooKeeper or a master) keep a *cluster record*, and
every host keeps a small identity file.
"""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.record import merge_records
from mesosctl.model.state import ClusterState
from mesosctl.tasks import identity
from mesosctl.tasks.record import recall

_EDITION_IF_UNRECORDED = 1
"""The edition of a cluster that has not recorded an edition.

Such a cluster was set up by an old release of mesosctl, whose defaults became edition 1.
"""


def choose_for_record(cluster: Cluster) -> int:
    """Return the edition that a run with this inventory writes into the record."""
    return cluster.defaults or _EDITION_IF_UNRECORDED


def read_recorded(cluster: Cluster, facts: Mapping[str, Facts]) -> int:
    """Return the edition that the cluster has had so far: the highest number in the record and in the identity files.

    Only the servers' identity files are used. If no server has answered, the other hosts' identity files are used
    instead.
    """
    copies = recall.list_known_records(cluster, facts)
    in_record = merge_records(copies).edition if copies else _EDITION_IF_UNRECORDED
    identity_files = (host.identity.record for host in recall.select_server_facts(cluster, facts) or facts.values())
    return max((in_record, *(identity_file.edition for identity_file in identity_files if identity_file)))


def moves_to_later_edition(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the cluster already exists, and the inventory chooses a later edition than the recorded
    edition.
    """
    return choose_for_record(cluster) > read_recorded(cluster, facts) and not all(map(is_unused_host, facts.values()))


def is_new(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the cluster is new, which means that none of its hosts was ever part of a cluster.

    The result is False unless enough hosts have answered. Normally all servers must have answered. If this machine has
    a cached record of the cluster, all hosts must have answered.

    The result is also False if the operator has just imported an existing cluster's state with `mesosctl state import`.
    """
    if ClusterState(cluster.state_dir).imported.exists() or not facts or not all(map(is_unused_host, facts.values())):
        return False

    must_have_answered = cluster.hosts if recall.list_known_records(cluster, facts) else identity.servers(cluster)
    return all(host.name in facts for host in must_have_answered)


def is_unused_host(facts: Facts) -> bool:
    """Return whether a host has never been part of a cluster. Installed packages do not count."""
    mesos, zookeeper = facts.mesos, facts.zookeeper
    was_set_up_by_mesosctl = facts.identity.record or facts.record.copy or mesos.installed or zookeeper.ours
    has_run = mesos.foreign_services or any(program and program.started for program in (mesos.master, mesos.agent))
    has_mesos_data = mesos.data or mesos.tasks or mesos.volume_paths or mesos.registered_as
    has_zookeeper_data = any(directory.logs or directory.commits for directory in zookeeper.directories.values())
    return not (was_set_up_by_mesosctl or has_run or has_mesos_data or has_zookeeper_data)
