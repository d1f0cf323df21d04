"""Recognizes the two failures of ZooKeeper that no restart repairs: lost data, and a lost quorum.

`status`, `doctor`, `start-cluster`, `bootstrap` and the `recover` commands all use this module, so that they agree. In
all functions, `facts` maps the name of each reachable host to what that host has reported. `unreachable` has the names
of the hosts that did not answer. A "server" is a ZooKeeper server.

Lost data can be recognized in two ways. While ZooKeeper is stopped, its data directories are empty. But systemd may
start ZooKeeper again, which then writes new files. After that, only the agents show the loss: they still run tasks of a
Marathon whose framework id is no longer in ZooKeeper.
"""

import zlib
from collections.abc import Collection, Mapping, Sequence

lazy from kazoo.exceptions import NoNodeError

from mesosctl.clients import zookeeper
from mesosctl.clients.volumes import Task, report_from_disk
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.text import host_list, list_some, plural
from mesosctl.tasks.marathon.service import get_framework_name
from mesosctl.tasks.mesos.service import AGENT
from mesosctl.tasks.safety_checks.zookeeper_members import RESTORE_ADVICE
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper import minority
from mesosctl.tasks.zookeeper.members import find_emptied_servers, get_server_data

LOST_DATA, NO_QUORUM = "zookeeper-data", "no-quorum"
FRAMEWORK_NODE = f"/registry/{zlib.crc32(b'framework') % 64:02x}/framework"
"""The znode below `marathon.zk_path` in which Marathon keeps its framework id.

This path is only valid for the "bundled" Marathon, which is mesosctl's own implementation. That Marathon spreads its
keys over 64 folders, by the checksum of each key.
"""
ABANDONED_NODE = "/abandoned"
"""The znode below `marathon.zk_path` that lists the "abandoned" framework ids.

After a loss of data, the operator may decide to go on without restoring Marathon's state. Marathon's old framework id
is then listed here, so that its remaining tasks are no longer reported as a sign of lost data.
"""
CONNECT_SECONDS = 10


def diagnose(cluster: Cluster, facts: Mapping[str, Facts], unreachable: Collection[str]) -> tuple[Problem, ...]:
    """Return a problem if ZooKeeper has lost its quorum, and another if it has lost its data."""
    no_quorum = detect_lost_quorum(cluster, facts, unreachable) or detect_emptied_majority(cluster, facts, unreachable)
    return tuple(filter(None, (no_quorum, detect_lost_data(cluster, facts))))


def list_serving_hosts(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Host]:
    """Return the hosts whose ZooKeeper server is part of a quorum."""
    servers = cluster.with_role(Role.ZOOKEEPER)
    return [host for host in servers if host.name in facts and facts[host.name].zookeeper.serves]


def detect_lost_quorum(cluster: Cluster, facts: Mapping[str, Facts], unreachable: Collection[str]) -> Problem | None:
    """Return a problem if too few servers are reachable for a quorum, but some reachable server still has the data."""
    servers = [host.name for host in cluster.with_role(Role.ZOOKEEPER)]
    silent = [name for name in servers if name in unreachable]
    # A data directory has `commits` if clients have written data to it.
    survivors = [name for name in servers if name in facts and get_server_data(cluster, facts[name]).commits]
    enough_are_reachable = len(servers) - len(silent) >= majority(len(servers))
    if not survivors or list_serving_hosts(cluster, facts) or enough_are_reachable:
        return None

    return Problem(
        NO_QUORUM,
        tuple(silent),
        f"it needs {majority(len(servers))} of its {len(servers)} servers, and {host_list(silent, 60)} cannot be "
        f"reached. The data are still on {host_list(survivors, 60)}",
        f"bring the hosts back. If they are permanently lost: mesosctl recover quorum {' '.join(silent)}",
        title="ZooKeeper has lost its quorum",
    )


def detect_emptied_majority(
    cluster: Cluster, facts: Mapping[str, Facts], unreachable: Collection[str]
) -> Problem | None:
    """Return a problem if too few servers still have the data for a quorum, because others were reinstalled or emptied.

    A command may have asked only some of the servers. In that case nothing is reported, because the servers that were
    not asked may have the data.
    """
    ensemble = minority.find_minority(cluster, facts)
    if not ensemble:
        return None
    # `ensemble.silent` has the servers that are missing from `facts`. If such a server is not in `unreachable`, it was
    # never asked.
    were_all_contacted = set(ensemble.silent) <= set(unreachable)
    return ensemble.to_problem(cluster) if were_all_contacted else None


def detect_lost_data(cluster: Cluster, facts: Mapping[str, Facts]) -> Problem | None:
    """Return a problem if no ZooKeeper server has the cluster's state any more.

    It is not a loss if one server is empty, but can copy the state from the other servers.
    """
    servers = tuple(host.name for host in cluster.with_role(Role.ZOOKEEPER))

    # A running ZooKeeper has lost its data if the agents run tasks of a Marathon that ZooKeeper does not know.
    if running := list_serving_hosts(cluster, facts):
        tasks = _find_forgotten_tasks(cluster, facts, running)
        if not tasks:
            return None
        task_list = _describe_tasks(tasks)
        evidence = (
            f"ZooKeeper is running without the state of the Marathon that started {task_list}. They are still running"
        )
        return Problem(LOST_DATA, servers, evidence, RESTORE_ADVICE, title="ZooKeeper has lost its data")

    # A stopped ZooKeeper has lost its data if its directories were emptied, and no server has any data from clients.
    directories = find_emptied_servers(cluster, facts)
    if not directories or any(name not in facts or get_server_data(cluster, facts[name]).commits for name in servers):
        return None

    evidence = f"{', '.join(directories)} has no data on any server"
    if tasks := list_marathon_tasks(cluster, facts):
        evidence += f". The agents are still running {_describe_tasks(tasks)}"
    fix = f"if a disk is not mounted, mount it. Otherwise {RESTORE_ADVICE}"
    return Problem(LOST_DATA, servers, evidence, fix, title="ZooKeeper has lost its data")


def detect_reinstalled_servers(cluster: Cluster, facts: Mapping[str, Facts]) -> Problem | None:
    """Return a problem if all servers seem to have been reinstalled: they have no data, but the agents have run before.

    Unlike the other problems here, this problem does not stop `bootstrap`. The reason is that `bootstrap` must install
    the servers before a backup can be restored.
    """
    servers = tuple(host.name for host in cluster.with_role(Role.ZOOKEEPER))
    have_all_answered = all(name in facts for name in servers)
    if not servers or not have_all_answered or list_serving_hosts(cluster, facts):
        return None

    # Look at all hosts, because a server that is about to leave the ensemble may still have the data.
    directories = (get_server_data(cluster, host_facts) for host_facts in facts.values())
    if any(data.commits or data.read_error for data in directories):  # an unreadable directory may have data
        return None

    # An agent only counts if mesosctl has set up its host. Such a host has an `identity.record`.
    agents = (host_facts.mesos.agent for host_facts in facts.values() if host_facts.identity.record)
    if not any(agent and agent.started for agent in agents):
        return None

    evidence = f"ZooKeeper has no data on {host_list(list(servers), 60)}, although the cluster has run before"
    if tasks := list_marathon_tasks(cluster, facts):
        evidence += f". The agents are still running {_describe_tasks(tasks)}"
    return Problem(LOST_DATA, servers, evidence, RESTORE_ADVICE, title="ZooKeeper has lost its data")


def list_marathon_tasks(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Task]:
    """Return the tasks of the cluster's current and former Marathons.

    The tasks are read from the agents' checkpoints. Only agents of mesosctl's own Mesos provide this information.
    """
    reports = (report_from_disk(name, host_facts.mesos) for name, host_facts in facts.items())
    return [task for report in reports for task in report.tasks if task.framework == get_framework_name(cluster)]


def read_framework_ids(cluster: Cluster, servers: Sequence[Host] = ()) -> tuple[str, set[str]]:
    """Return Marathon's framework id in ZooKeeper ("" if it has none), and the abandoned ids.

    Raises MesosctlError if ZooKeeper cannot be read.
    """
    with zookeeper.open_session(cluster, servers, CONNECT_SECONDS) as client:

        def read_node(node: str) -> str:
            try:
                content, _ = client.get(cluster.marathon.zk_path + node)
                return str(content.decode(errors="replace"))
            except NoNodeError:
                return ""

        return read_node(FRAMEWORK_NODE).strip('"'), set(read_node(ABANDONED_NODE).split())


def _find_forgotten_tasks(cluster: Cluster, facts: Mapping[str, Facts], servers: Sequence[Host]) -> list[Task]:
    """Return the Marathon tasks whose framework id is unknown to ZooKeeper: it is neither current nor abandoned.

    The result is empty if ZooKeeper's ids cannot be determined.
    """
    marathons = [host_facts.mesos.marathon for host_facts in facts.values() if host_facts.mesos.marathon]
    tasks = list_marathon_tasks(cluster, facts)
    if not tasks or not marathons or not all(_has_id_in_zookeeper(cluster, marathon) for marathon in marathons):
        return []

    try:
        current, abandoned = read_framework_ids(cluster, servers)
    except MesosctlError:
        # The credentials are wrong or a server is failing. Other checks report that.
        return []

    if any(task.framework_id == current for task in tasks):
        # ZooKeeper knows the current Marathon, so ignore the tasks on stopped agents. A stopped agent may have missed
        # the removal of an old framework, and will stop that framework's tasks when it registers again. Such tasks are
        # no sign of lost data.
        tasks = [task for task in tasks if AGENT in facts[task.host].running]
    return [task for task in tasks if task.framework_id not in (current, *abandoned)]


def _has_id_in_zookeeper(cluster: Cluster, marathon: ServiceConfiguration) -> bool:
    """Whether a Marathon keeps its framework id where `read_framework_ids` looks for it."""
    in_zookeeper = marathon.flags.get("internal_store_backend", "zk") == "zk"
    return marathon.runtime == "bundled" and in_zookeeper and marathon.zk_path == cluster.marathon.zk_path


def _describe_tasks(tasks: Sequence[Task]) -> str:
    return f"{plural(len(tasks), 'task')} of {list_some(sorted({task.app or task.id for task in tasks}), 'apps')}"
