"""Refuses two settings that would delete data at once, and that are probably not what the operator means."""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.settings.flag_values import HEADROOM, exceeds_whole_disk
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


def check_disk_headroom(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to give an agent a `gc_disk_headroom` above 1. An agent that has the value already keeps it."""
    for host in cluster.with_role(Role.AGENT):
        value = cluster.agent(host).flags.get(HEADROOM, "")
        if host.name not in facts or not exceeds_whole_disk(value):
            continue
        present = facts[host.name].mesos.agent
        if not present or present.flags.get(HEADROOM) != value:
            yield Problem(
                "disk-headroom",
                (host.name,),
                f"`{HEADROOM}: {value}` is more than the whole disk, so the logs of all ended tasks would be deleted",
                "write a fraction, such as 0.1 for 10 %",
            )
