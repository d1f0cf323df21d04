"""A job's run starts although its launch was lost when servers died, and it never starts twice."""

from __future__ import annotations

from typing import NamedTuple

import pytest

from tests.unit.simulation.small_cluster import SmallCluster, small_cluster

JOB = {"id": "report", "run": {"cmd": "run", "cpus": 0.1, "mem": 32, "disk": 0}}
STEP_SECONDS = 0.002


class Outcome(NamedTuple):
    commands: int
    """How many commands were started."""
    attempts: int
    failure: str


def start_run_and_strike(fault: str, steps: int) -> Outcome:
    """Strike so many steps after Marathon has decided on the launch."""
    with small_cluster(seed=steps) as cluster:
        cluster.world.clock.advance(10)
        cluster.submit("job", JOB)
        while not cluster.marathon.jobs.state("report").active[0].task:
            cluster.world.clock.advance(STEP_SECONDS)
        cluster.world.clock.advance(steps * STEP_SECONDS)
        getattr(SmallCluster, fault)(cluster)
        cluster.world.clock.advance(120)

        state = cluster.marathon.jobs.state("report")
        (run,) = (*state.active, *state.finished)
        return Outcome(len(cluster.books._commands), run.attempts, run.message)


@pytest.mark.parametrize("fault", ["restart_master", "restart_marathon", "restart_agent", "restart"])
def test_a_run_starts_once(fault: str) -> None:
    outcomes = [start_run_and_strike(fault, steps) for steps in (0, 1, 2, 3, 5, 8, 13, 21, 34, 55)]
    assert Outcome(commands=1, attempts=2, failure="") in outcomes
    for outcome in outcomes:
        # The agent may report that it could not start the command. Then the job's restart policy applies.
        assert outcome.commands == (0 if outcome.failure else 1)
        assert "Mesos does not know" not in outcome.failure
