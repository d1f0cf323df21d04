"""A master with a task on an agent that it cannot reach."""

from __future__ import annotations

from typing import Any

from tests.helpers.runtime.master_cluster import AGENT, Cluster

PARTITION_SECONDS = 76


def launched(info: dict[str, Any], *task_ids: str, **options: Any) -> Cluster:
    """Tasks that run, on an agent that answers no more from now on."""
    cluster = Cluster(**options)
    cluster.register()
    cluster.subscribe(**info)
    cluster.launch(*task_ids)
    for task_id in task_ids:
        cluster.update(task_id, "TASK_RUNNING")
    cluster.take("s1")
    return cluster


def partitioned(info: dict[str, Any], *task_ids: str, **options: Any) -> Cluster:
    cluster = launched(info, *task_ids, **options)
    cluster.clock.advance(PARTITION_SECONDS)
    cluster.take("s1")
    return cluster


def acknowledge(cluster: Cluster, uuid: bytes, task_id: str = "t") -> None:
    body = {"agent_id": {"value": AGENT}, "task_id": {"value": task_id}, "uuid": uuid}
    cluster.call("s1", "ACKNOWLEDGE", **body)
