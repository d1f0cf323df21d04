"""Metrics of the master that alerts rely on, by the names in Mesos' documentation."""

from __future__ import annotations

import asyncio

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.master.views.metrics import collect_metrics
from mesosctl.runtime.prometheus import format_mesos_metrics
from mesosctl.runtime.protocol.basics import AgentID, FrameworkID, TaskID
from mesosctl.runtime.protocol.quota import QuotaConfig
from mesosctl.runtime.protocol.resources import Value
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from tests.helpers.runtime.master_cluster import AGENT, FRAMEWORK, Cluster


def metrics(cluster: Cluster) -> dict[str, float]:
    return asyncio.run(collect_metrics(cluster.master.state))


def test_offers_and_operations_of_a_framework() -> None:
    cluster = Cluster()
    cluster.register()
    cluster.subscribe()
    cluster.launch("t")
    cluster.call("s1", "DECLINE", offer_ids=[{"value": cluster.offer()}])
    found = metrics(cluster)
    prefix = f"master/frameworks/golden-fw/{FRAMEWORK}"
    assert {name: found[f"{prefix}/offers/{name}"] for name in ("sent", "accepted", "declined", "rescinded")} == {
        "sent": 2,
        "accepted": 1,
        "declined": 1,
        "rescinded": 0,
    }
    assert found[f"{prefix}/operations"] == found[f"{prefix}/operations/launch"] == 1


def test_metrics_show_the_quota_of_a_role() -> None:
    cluster = Cluster()
    cluster.register()
    quota = QuotaConfig("dev", {"cpus": Value.Scalar(1.0)}, {"cpus": Value.Scalar(1.5)})
    cluster.master.state.quotas["dev"] = quota
    found = metrics(cluster)
    prefix = "allocator/mesos/quota/roles/dev/resources/cpus"
    assert [found[f"{prefix}/{name}"] for name in ("guarantee", "limit", "offered_or_allocated")] == [1.0, 1.5, 0.0]
    assert (
        'mesos_allocator_mesos_quota_roles_resources_guarantee{role="dev",resource="cpus"} 1'
        in format_mesos_metrics(found)
    )


def test_the_source_of_a_lost_task_is_a_slave() -> None:
    cluster = Cluster()
    cluster.register()
    cluster.subscribe()
    cluster.launch("t")
    status = TaskStatus(
        task_id=TaskID("t"),
        state=TaskState.TASK_FAILED,
        source=TaskStatus.Source.SOURCE_AGENT,
        reason=TaskStatus.Reason.REASON_EXECUTOR_TERMINATED,
        agent_id=AgentID(AGENT),
        uuid=bytes(16),
    )
    cluster.send("a1", agent_protocol.StatusUpdate(FrameworkID(FRAMEWORK), status))
    assert metrics(cluster)["master/task_failed/source_slave/reason_executor_terminated"] == 1


def test_steps_of_removing_an_agent() -> None:
    cluster = Cluster()
    cluster.register()
    cluster.clock.advance(75)
    found = metrics(cluster)
    for name in ("scheduled", "completed"):
        assert found[f"master/slave_unreachable_{name}"] == 1
    assert found["master/slave_unreachable_canceled"] == 0
    assert found["master/slave_removals/reason_unhealthy"] == 1
