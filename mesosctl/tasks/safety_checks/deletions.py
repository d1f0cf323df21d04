"""Refuses a default that would delete metrics at once, which is probably not what the operator means."""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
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
