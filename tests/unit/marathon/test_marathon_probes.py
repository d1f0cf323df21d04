"""Health checks of a Marathon that is about to end."""

from __future__ import annotations

import asyncio

from mesosctl.runtime.marathon.core.effects import Probe, ProbeResult, Purpose
from mesosctl.runtime.marathon.probes import Prober

PROBE = Probe(purpose=Purpose.HEALTH, task_id="web.1", number=0, protocol="HTTP", host="127.0.0.1", port=9)


def test_no_probe_begins_once_the_prober_has_ended() -> None:
    found: list[ProbeResult] = []

    async def probe_at_the_end() -> int:
        async with Prober() as prober:
            pass
        prober.start(PROBE, lambda _, result: found.append(result))
        return len(asyncio.all_tasks())

    assert asyncio.run(probe_at_the_end()) == 1, "the test's own"
    assert found == []
