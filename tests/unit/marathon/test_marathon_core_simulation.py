"""Seeded lives of a Marathon: apps change, tasks fail, agents vanish and return, launches and statuses get lost or come
twice and late, leaders die before and after each write and follow each other. Whatever happened, in the end each app
has what was last asked for, and no task runs that nobody knows.
"""

from __future__ import annotations

import pytest

from mesosctl.runtime.marathon.core.structs import Condition, Goal
from tests.helpers.cases import limit_cases
from tests.unit.marathon.simulation import STEPS, Cluster


@pytest.mark.parametrize("seed", range(limit_cases(20)))
def test_in_the_end_all_is_as_it_was_asked_for(seed: int) -> None:
    cluster = Cluster(seed)
    for _ in range(STEPS):
        cluster.act()
        assert set(cluster.world.marathon.apps) == {"/" + id for id in cluster.wanted}
    cluster.calm_down()
    marathon = cluster.world.marathon
    assert not marathon.deployments
    assert not marathon.queue()
    instances = marathon.instances()
    assert all(i.condition is Condition.RUNNING and i.goal is Goal.RUNNING for i in instances)
    assert {i.task_id for i in instances} == set(cluster.tasks)
    for id, raw in cluster.wanted.items():
        assert len(marathon.instances("/" + id)) == raw["instances"], id
