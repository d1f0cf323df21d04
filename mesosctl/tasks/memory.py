"""Says how much memory a host's system and services need, and how much of it the host's agent keeps from tasks."""

from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.shared.offered_memory import USUAL_RESERVE_MB

_SYSTEM_MB = 256
_SERVICE_MB = {
    Role.MASTER: 512,
    Role.AGENT: 512,
    Role.MARATHON: 768,
    Role.INGRESS: 128,
    Role.NAMES: 96,
    Role.MONITORING: 512,
}
"""The allowance for each role but ZooKeeper, whose allowance depends on its heap."""


def compute_needed_mb(cluster: DeclaredCluster, host: Host) -> int:
    """Return the megabytes to allow for a host's system and for the services of its roles."""
    heap = cluster.zookeeper.heap
    allowances = {**_SERVICE_MB, Role.ZOOKEEPER: heap + heap // 4}
    return _SYSTEM_MB + sum(allowances[role] for role in Role if host.has(role))


def needs_larger_reserve(cluster: DeclaredCluster, host: Host) -> bool:
    """Return whether a host's agent detects its memory itself, and the usual reserve is too small for the services."""
    if not host.has(Role.AGENT):
        return False
    states_memory = any(name.partition("(")[0] == "mem" for name in cluster.agent(host).resources)  # or `mem(ROLE)`
    return not states_memory and compute_needed_mb(cluster, host) > USUAL_RESERVE_MB


def can_reserve(cluster: DeclaredCluster, host: Host) -> bool:
    """Return whether a host's agent knows `--reserved_memory`, and keeps its id and tasks when it offers less."""
    policy = cluster.agent(host).flags.get("reconfiguration_policy", "any")
    return cluster.can(Capability.TASK_LIMITS) and policy == "any"


def choose_reserve_mb(cluster: DeclaredCluster, host: Host) -> int:
    """Return the megabytes for the agent's flag `reserved_memory`, or 0 if the agent does not get that flag."""
    if cluster.tasks.reserve_server_memory and needs_larger_reserve(cluster, host) and can_reserve(cluster, host):
        return compute_needed_mb(cluster, host)
    return 0
