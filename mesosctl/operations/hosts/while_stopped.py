"""Composes the warnings that `mesosctl stop-cluster` prints before it asks for confirmation.

An "outage" is something that stops working at once. A "deadline" is a time by which the services must be back, because
running tasks are killed after that time. Throughout, `stopping` has the hosts whose services will be stopped.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.settings.flag_values import parse_duration_seconds
from mesosctl.shared.durations import format_duration
from mesosctl.support.text import host_list, plural
from mesosctl.tasks.mesos.patience import FOREVER_SECONDS
from mesosctl.tasks.status import majority

USUAL_RECOVERY_SECONDS = 15 * 60.0
"""How long the executors of Apache Mesos, and of mesosctl before 0.6, wait for their agent by default."""
USUAL_FAILOVER_SECONDS = 7 * 24 * 3600.0
"""The `failover_timeout` that is assumed for a Marathon whose flags give none."""


def describe_outages(cluster: Cluster, stopping: Sequence[Host]) -> Iterator[str]:
    """Yield a message for each thing that clients and apps lose as soon as the services stop."""
    if ingress_hosts := _list_names_with_role(stopping, Role.INGRESS):
        yield f"The ingress on {host_list(ingress_hosts, 60)} will stop serving the URLs and service ports of apps."
    if dns_hosts := _list_names_with_role(stopping, Role.NAMES):
        yield (
            f"App names and VIPs will stop working on {host_list(dns_hosts, 60)}. "
            "Tasks there will lose the databases and other apps that they reach that way."
        )

    if not _can_schedule(cluster, stopping):
        yield "Marathon will start no task or job, and replace none that ends."
    elif agents := _list_names_with_role(stopping, Role.AGENT):
        yield (
            f"The agents on {host_list(agents, 60)} will become unreachable. "
            "Marathon will then replace their instances without volumes, and kill the originals when they return."
        )
    if _list_names_with_role(stopping, Role.AGENT):
        yield "Stopped agents will not check the health of their tasks, nor rotate their logs."
    if _list_names_with_role(stopping, Role.MONITORING):
        yield "Monitoring will stop recording metrics and sending alerts."


def describe_deadlines(cluster: Cluster, stopping: Sequence[Host], facts: Mapping[str, Facts]) -> list[str]:
    """Return a sentence for each time limit after which tasks are killed.

    The list is empty if all tasks keep running however long the stop lasts.
    """
    return [
        *_describe_agent_deadlines(cluster, stopping, facts),
        *_describe_marathon_deadline(cluster, stopping, facts),
    ]


def _describe_agent_deadlines(cluster: Cluster, stopping: Sequence[Host], facts: Mapping[str, Facts]) -> Iterator[str]:
    """Yield sentences that say how long tasks survive without their agent, one for each `recovery_timeout` in use."""
    agents = [name for name in _list_names_with_role(stopping, Role.AGENT) if name in facts]
    if agents and "disable_checkpoint" in cluster.marathon.flags:
        yield "Marathon's tasks will end with their agents, because marathon.flags has disable_checkpoint."

    # Group the tasks by their timeout. Each task is represented by its host's name, so a name can appear several times.
    hosts_by_timeout: dict[float, list[str]] = defaultdict(list)
    for name in agents:
        mesos = facts[name].mesos
        for task in mesos.tasks:
            timeout = mesos.recovery_timeouts.get(task, _estimate_recovery_timeout(facts[name]))
            hosts_by_timeout[timeout].append(name)

    for seconds, hosts in sorted(hosts_by_timeout.items()):
        if seconds < FOREVER_SECONDS:
            tasks = f"{plural(len(hosts), 'task')} on {host_list(list(dict.fromkeys(hosts)), 60)}"
            duration = format_duration(seconds)
            yield f"{tasks} will end after {duration} without an agent (recovery_timeout at their start)."


def _estimate_recovery_timeout(facts: Facts) -> float:
    """Estimate the recovery timeout, in seconds, of a task whose timeout the agent has not recorded.

    Such a task was started by Apache Mesos or by an older mesosctl, which had no endless timeout (`FOREVER_SECONDS`).
    The estimate is normally the agent's present `recovery_timeout` flag. If that flag is endless, it must have been set
    after the task started, so the old default is used. The old default is also used if the flag is missing.
    """
    flag = facts.mesos.agent.flags.get("recovery_timeout", "") if facts.mesos.agent else ""
    seconds = parse_duration_seconds(flag)
    return USUAL_RECOVERY_SECONDS if seconds is None or seconds >= FOREVER_SECONDS else seconds


def _describe_marathon_deadline(
    cluster: Cluster, stopping: Sequence[Host], facts: Mapping[str, Facts]
) -> Iterator[str]:
    """Yield a sentence that says when the master will give up on a stopped Marathon, and kill its tasks.

    That happens only if all Marathons stop while a master can still lead.
    """
    marathons = [facts[name].mesos.marathon for name in _list_names_with_role(stopping, Role.MARATHON) if name in facts]
    if not marathons or _count_remaining(cluster, stopping, Role.MARATHON) or not _has_master(cluster, stopping):
        return

    flags = (marathon.flags.get("failover_timeout", "") for marathon in marathons if marathon)
    seconds = min(map(_parse_failover_timeout, flags), default=FOREVER_SECONDS)
    if seconds < FOREVER_SECONDS:
        yield (
            f"After {format_duration(seconds)} without Marathon (failover_timeout), "
            "the master will end all its tasks, and its volumes will be orphaned."
        )


def _parse_failover_timeout(flag: str) -> float:
    try:
        return float(flag)
    except ValueError:
        return USUAL_FAILOVER_SECONDS


def _can_schedule(cluster: Cluster, stopping: Sequence[Host]) -> bool:
    """Whether tasks can still be started: a master can lead, and a Marathon keeps running if the cluster has any."""
    has_marathon = _count_remaining(cluster, stopping, Role.MARATHON) or not cluster.with_role(Role.MARATHON)
    return bool(has_marathon) and _has_master(cluster, stopping)


def _has_master(cluster: Cluster, stopping: Sequence[Host]) -> bool:
    """Whether a master can still lead: at least one master and a majority of the ZooKeeper servers keep running."""
    servers = len(cluster.with_role(Role.ZOOKEEPER))
    has_quorum = not servers or _count_remaining(cluster, stopping, Role.ZOOKEEPER) >= majority(servers)
    return has_quorum and _count_remaining(cluster, stopping, Role.MASTER) > 0


def _count_remaining(cluster: Cluster, stopping: Sequence[Host], role: Role) -> int:
    """Return how many hosts with this role are not being stopped."""
    return len(cluster.with_role(role)) - len(_list_names_with_role(stopping, role))


def _list_names_with_role(hosts: Sequence[Host], role: Role) -> list[str]:
    return [host.name for host in hosts if host.has(role)]
