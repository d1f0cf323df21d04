"""The order between Marathon's writes to its store and its calls to the master."""

import asyncio

from mesosctl.runtime.coordination.registry import MemoryStorage
from mesosctl.runtime.marathon.effects import Effects
from mesosctl.runtime.marathon.store.writer import Writer


def test_a_kill_does_not_overtake_the_stored_decision():
    happened = []
    killed = asyncio.Event()

    class SlowStorage(MemoryStorage):
        async def apply(self, changes):
            await asyncio.sleep(0.01)
            happened.append("stored")

    class Scheduler:
        async def kill(self, task, agent, policy):
            happened.append("killed")
            killed.set()

    async def decide_and_kill():
        writer = Writer(SlowStorage(), max_versions=10)
        await writer.open()
        effects = Effects(Scheduler(), writer, bus=None, prober=None)
        running = [asyncio.create_task(each.run()) for each in (effects, writer)]
        writer.write({"instance": b"decommissioned"}, lambda: None)
        effects.kill("web.1", "agent-1", None)
        await asyncio.wait_for(killed.wait(), 60)
        for task in running:
            task.cancel()

    asyncio.run(decide_and_kill())
    assert happened == ["stored", "killed"]
