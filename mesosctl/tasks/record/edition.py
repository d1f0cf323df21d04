"""Finds out from the hosts which edition of the defaults a cluster has, and whether the cluster is new.

An *edition* is a numbered set of default values for the inventory's keys, chosen with the key `defaults`. An existing
cluster keeps its edition when mesosctl is upgraded. The number is stored in the cluster record on the servers (here,
the hosts with ZooKeeper or a master). It is also in every host's *mark*, a small identity file.

`facts` is what each host has reported, by host name. In it, `identity.record` is the host's mark, and `record.copy` is
its copy of the cluster record.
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
"""The edition of a cluster that has recorded none. The releases that recorded no edition knew only this one."""


def choose_for_record(cluster: Cluster) -> int:
    """Return the edition that a run with this inventory writes into the record."""
    return cluster.defaults or _EDITION_IF_UNRECORDED


def read_recorded(cluster: Cluster, facts: Mapping[str, Facts]) -> int:
    """Return the edition that the cluster has had so far: the highest one in the record and in the marks.

    Only the servers' marks count, unless no server has answered.
    """
    copies = recall.list_known_records(cluster, facts)
    in_record = merge_records(copies).edition if copies else _EDITION_IF_UNRECORDED
    marks = (host.identity.record for host in recall.select_server_facts(cluster, facts) or facts.values())
    return max((in_record, *(mark.edition for mark in marks if mark)))


def is_raised(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the inventory moves an existing cluster to a later edition than it has had."""
    return choose_for_record(cluster) > read_recorded(cluster, facts) and not all(map(is_blank, facts.values()))


def is_new(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the cluster is new: no host that answered was ever part of one, and `state import` was not run.

    All servers must have answered. If this machine has a cached record of the cluster, all other hosts must have
    answered too.
    """
    if ClusterState(cluster.state_dir).imported.exists() or not facts or not all(map(is_blank, facts.values())):
        return False

    must_have_answered = cluster.hosts if recall.list_known_records(cluster, facts) else identity.servers(cluster)
    return all(host.name in facts for host in must_have_answered)


def is_blank(facts: Facts) -> bool:
    """Return whether a host has never been part of a cluster. Installed packages do not count."""
    mesos, zookeeper = facts.mesos, facts.zookeeper
    was_set_up_by_mesosctl = facts.identity.record or facts.record.copy or mesos.installed or zookeeper.ours
    # `strangers` are running programs of Mesos that mesosctl has not started.
    has_run = mesos.strangers or any(program and program.started for program in (mesos.master, mesos.agent))
    has_mesos_data = mesos.data or mesos.tasks or mesos.volume_paths or mesos.registered_as
    has_zookeeper_data = any(directory.logs or directory.commits for directory in zookeeper.directories.values())
    return not (was_set_up_by_mesosctl or has_run or has_mesos_data or has_zookeeper_data)
