"""Decides whether Marathon uses the agents that have GPUs.

The master offers those agents only to frameworks that ask for GPUs, as Marathon does with the feature `gpu_resources`.
So Marathon gets that feature along with the cluster's first GPUs. A cluster that has had GPUs without it may be keeping
those agents for other frameworks, and stays as it is. The two cases look alike once an agent is configured, so the
choice is stored in the cluster record. The inventory's own `enable_features` overrides it.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from mesosctl.model import Cluster, DeclaredCluster, Host, Role
from mesosctl.model.record import Record, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.support.text import host_list
lazy from mesosctl.facts import Facts

FEATURE = "gpu_resources"
KEY = "marathon.flags.enable_features"
_SOME_GPUS = re.compile(r'(^|;)\s*gpus(\(.*?\))?:\s*0*[1-9]|"gpus"')
"""Matches an agent's flag `resources` with GPUs, as text (`cpus:4;gpus(ml):2`) or as JSON."""


def has_own_features(cluster: DeclaredCluster) -> bool:
    """Return whether the inventory lists Marathon's features. With `[]`, it only removes the default ones."""
    return KEY in cluster.origins.stated and "enable_features" in cluster.marathon.flags


def choose_gpu_policy(cluster: Cluster, facts: Mapping[str, Facts], earlier: Record | None) -> Cluster:
    """Return the cluster with the choice in its record. The next run that stores the record makes it permanent.

    `earlier` is the record that this command has resolved before. Its choice stays, as agents may have changed since.
    """
    record = cluster.record
    if not record or record.marathon_uses_gpus is not None or has_own_features(cluster):
        return cluster

    choice = earlier.marathon_uses_gpus if earlier else None
    if choice is None:
        choice = _decide(cluster, record, facts)
    return cluster if choice is None else replace(cluster, record=replace(record, marathon_uses_gpus=choice))


def find_agents_to_ask(cluster: DeclaredCluster) -> set[str]:
    """Return the names of the agents whose facts the choice needs, even if `--limit` leaves them out."""
    names = {host.name for host in _list_gpu_agents(cluster)}
    if not names or has_own_features(cluster):
        return set()
    cached = read_cached(ClusterState(cluster.state_dir))
    return set() if cached and cached.marathon_uses_gpus is not None else names


def _is_feature_default(cluster: DeclaredCluster) -> bool:
    """Return whether Marathon gets the feature if the inventory does not set `enable_features`."""
    if cluster.record:
        return bool(cluster.record.marathon_uses_gpus)

    # No host was asked, so this machine's copy of the record is the best answer.
    cached = read_cached(ClusterState(cluster.state_dir))
    if cached and cached.marathon_uses_gpus is not None:
        return cached.marathon_uses_gpus
    return bool(_decide(cluster, cached, {}))


def complete_flags(cluster: DeclaredCluster) -> Mapping[str, str]:
    """Return `marathon.flags`, with the feature added to `enable_features` if the cluster gets it."""
    if has_own_features(cluster) or not _is_feature_default(cluster):
        return cluster.marathon.flags
    return {**cluster.marathon.flags, "enable_features": _add_feature(cluster)}


def describe_unused_gpus(cluster: Cluster) -> str:
    """Return a note with the setting that lets Marathon use an existing cluster's GPUs, or "" if none is needed."""
    is_kept_off = cluster.record and cluster.record.marathon_uses_gpus is False
    if not is_kept_off or has_own_features(cluster) or not cluster.with_role(Role.MARATHON):
        return ""
    names = [host.name for host in _list_gpu_agents(cluster)]
    if not names:
        return ""
    return (
        f"Marathon does not ask for agents with GPUs ({host_list(names, 60)}), which leaves them to other frameworks. "
        f"To use them for apps, set {KEY} to {_add_feature(cluster)}"
    )


def _decide(cluster: DeclaredCluster, record: Record | None, facts: Mapping[str, Facts]) -> bool | None:
    """Return whether Marathon should get the feature. Return None without GPUs, or if these facts cannot tell."""
    gpu_agents = _list_gpu_agents(cluster)
    if not gpu_agents:
        return None

    # The record has no choice, but Marathon's flags may show one.
    for host in facts.values():
        if host.mesos.marathon and FEATURE in host.mesos.marathon.flags.get("enable_features", ""):
            return True
    for host in facts.values():
        if host.mesos.agent and _SOME_GPUS.search(host.mesos.agent.flags.get("resources", "")):
            return False

    members = {member.address: member for member in record.members} if record else {}
    for member in members.values():
        if member.name not in facts and _has_gpus(member.settings.get("resources", {})):
            return False

    # The record has only each host's own resources, so an existing agent must answer for `mesos.agent.resources`.
    existing = {host.name for host in gpu_agents if host.entry in members}
    return None if existing and existing.isdisjoint(facts) else True


def _list_gpu_agents(cluster: DeclaredCluster) -> list[Host]:
    return [host for host in cluster.with_role(Role.AGENT) if _has_gpus(cluster.agent(host).resources)]


def _has_gpus(resources: Mapping[str, str]) -> bool:
    return any(_SOME_GPUS.match(f"{name}:{amount}") for name, amount in resources.items())


def _add_feature(cluster: DeclaredCluster) -> str:
    others = cluster.marathon.flags.get("enable_features")
    return f"{others},{FEATURE}" if others else FEATURE
