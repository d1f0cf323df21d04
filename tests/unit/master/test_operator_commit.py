"""Tests that the master makes the changes of operators one at a time."""

from __future__ import annotations

import asyncio

import pytest

from mesosctl.runtime.master.operator.context import MasterContext
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.resources import WeightInfo
from tests.helpers.runtime.master_cluster import Cluster


def make_context(cluster):
    return MasterContext(master=cluster.master, flags={}, metrics=None, subscribers=None, log_level=None, files=None)


async def run_ready_tasks():
    for _ in range(5):
        await asyncio.sleep(0)


def test_a_change_waits_for_that_of_a_client_that_has_disconnected():
    cluster = Cluster()
    cluster.holds_writes = True
    weights_seen = []

    def decide():
        weights_seen.append(dict(cluster.master.state.weights))
        return cluster.master.weights.prepare_update([WeightInfo(role="a", weight=2.0)])

    async def scenario():
        context = make_context(cluster)
        first = asyncio.create_task(context.commit(decide))
        second = asyncio.create_task(context.commit(decide))
        await run_ready_tasks()
        first.cancel()
        await run_ready_tasks()

        cluster.holds_writes = False
        cluster.write()
        assert await asyncio.wait_for(second, 30) == 200

    asyncio.run(scenario())
    assert weights_seen == [{}, {"a": 2.0}]


def test_a_refused_change_does_not_block_the_next():
    cluster = Cluster()
    context = make_context(cluster)

    def set_weight(weight):
        return context.commit(lambda: cluster.master.weights.prepare_update([WeightInfo(role="a", weight=weight)]))

    async def scenario():
        with pytest.raises(Refusal):
            await set_weight(0.0)
        assert await asyncio.wait_for(set_weight(2.0), 30) == 200

    asyncio.run(scenario())
