"""Safety checks: refuse a run that would lose data or cannot work, before any host is changed."""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.safety_checks import (
    agents,
    disks,
    distribution,
    docker,
    marathon,
    mesos,
    network,
    ownership,
    packages,
    reset,
    software,
    zookeeper,
    zookeeper_members,
    zookeeper_split,
    zookeeper_state,
    zookeeper_versions,
)
from mesosctl.tasks.zookeeper import members

__all__ = ["refusals", "reset"]

CHECKS = (
    software,
    network,
    packages,
    docker,
    zookeeper,
    zookeeper_members,
    zookeeper_state,
    zookeeper_versions,
    distribution,
    mesos,
    agents,
    disks,
    marathon,
)


def refusals(cluster: Cluster, facts: Mapping[str, Facts], *, in_steps: bool = False) -> list[Problem]:
    """The refusals for this inventory, given the hosts' facts by host name; unreachable hosts are missing.

    `in_steps`: the run changes ZooKeeper's members one at a time, so that only the first of these changes counts.
    """
    changes = members.changes(cluster, facts) if in_steps else ()
    split = list(zookeeper_split.refusals(cluster, facts))
    refused = [*split]
    for check in CHECKS:
        if split and check is zookeeper_members:
            continue  # it would take the stray server for the ensemble, and advise to let the others join it
        declared = changes[0].after if changes and check is zookeeper_members else cluster
        refused += check.refusals(declared, facts)
    for host in cluster.hosts:
        if host_facts := facts.get(host.name):
            refused += [
                refusal for component in COMPONENTS for refusal in component.refusals(cluster, host, host_facts)
            ]
    return [*refused, *ownership.refusals(facts, refused)]
