"""Refuses two settings that would delete data, and that are probably not what the operator means."""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.system import is_volatile
from mesosctl.problems import Problem
from mesosctl.tasks.sections.monitoring import Monitoring


def check_metrics_retention(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to shorten Prometheus' retention to the default only because the inventory has no line for it."""
    if "monitoring.retention" in cluster.origins.stated:
        return
    default = cluster.settings(Monitoring).retention
    for host in cluster.with_role(Role.MONITORING):
        if host.name in facts and (days := facts[host.name].record.metrics_days) > default:
            yield Problem(
                "metrics-retention",
                (host.name,),
                f"Prometheus keeps metrics for {days} days, but the inventory has no `monitoring.retention`, so those "
                f"older than {default} days would be deleted",
                f"write `retention: {days}` under `monitoring` to keep them, or `retention: {default}` to delete them",
                may_be_accepted=True,
            )


def check_volatile_directories(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to put data where a reboot deletes them. A service that is there already, as after a takeover, stays."""
    hosts_by_directory: dict[str, list[str]] = {}
    for host in (host for host in cluster.hosts if host.name in facts):
        for directory in sorted(filter(is_volatile, _list_new_directories(cluster, host, facts[host.name]))):
            hosts_by_directory.setdefault(directory, []).append(host.name)

    for directory, names in hosts_by_directory.items():
        what = f"{directory} would hold the cluster's data, but a reboot empties it"
        yield Problem("volatile-directory", tuple(names), what, "use a directory below /var/lib", may_be_accepted=True)


def _list_new_directories(cluster: Cluster, host: Host, facts: Facts) -> set[str]:
    """Return the directories for data that the host's services do not use yet."""
    declared = set()
    if host.has(Role.MASTER):
        declared.add(cluster.mesos.master.work_dir)
    if host.has(Role.AGENT):
        declared.add(cluster.agent(host).work_dir)
    if host.has(Role.ZOOKEEPER):
        declared |= {cluster.zookeeper.data_dir, cluster.zookeeper.data_log_dir or cluster.zookeeper.data_dir}

    # Old agents of Apache Mesos run without the flag.
    services = filter(None, (facts.mesos.master, facts.mesos.agent))
    work_dirs = {service.flags.get("work_dir", "/tmp/mesos") for service in services}
    return declared - {*work_dirs, facts.zookeeper.data_dir, facts.zookeeper.log_dir}
