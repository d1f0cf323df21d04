"""Whatever goes wrong in whatever order: nothing is used twice, nothing is told twice, and in the end all is well.

MESOSCTL_TEST_SEED=4711 pytest tests/unit/simulation -k seed -s        # one run, with all that happens in it
"""

from __future__ import annotations

import logging
import os
import random
from collections.abc import Iterable, Iterator

import pytest

from mesosctl.runtime.master.held_offers import HeldOffers
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases
from tests.unit.simulation.mistakes import FIRST_SEED, MISTAKES, Mistake
from tests.unit.simulation.run import run
from tests.unit.simulation.world import SimulationError

_SEEDS = 1500
_BATCH = 100
_QUICK = 200
"""So many seeds are tried in CI; the others are marked as slow."""
_UNTIL_SEEN = 400


@pytest.fixture(autouse=True)
def without_logs() -> Iterator[None]:
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)


def test_seed() -> None:
    """The one that is asked for, or any; twice the same."""
    seed = int(os.environ.get("MESOSCTL_TEST_SEED", "17"))
    try:
        world = run(seed, traced=True)
    except SimulationError as error:
        print("\n".join(error.world.trace))
        raise
    print("\n".join(world.trace))
    assert run(seed, traced=True).trace == world.trace
    assert world.trace


@pytest.mark.parametrize(
    "first",
    [pytest.param(first, marks=pytest.mark.slow if first >= _QUICK else ()) for first in range(0, _SEEDS, _BATCH)],
)
def test_clusters(first: int) -> None:
    _run_all(range(first, first + limit_cases(_BATCH)))


def test_a_restarted_agent_claims_nothing_for_a_dead_executor(monkeypatch: pytest.MonkeyPatch) -> None:
    """In this run, a full agent recovers an executor that has exited, but whose updates are not acknowledged."""
    # The seed leads there only if the frameworks keep their offers.
    monkeypatch.setattr(HeldOffers, "find_overdue", lambda self: [])
    monkeypatch.setattr(HeldOffers, "take_first_turns", lambda self, agent_ids: ())
    world = run(898291052, traced=True)
    assert any("ExecutorExited" in line for line in world.trace)


def test_further_clusters() -> None:
    first = random.SystemRandom().randrange(10**9) if CHANCE else _SEEDS
    print(f"Seeds from {first}")
    _run_all(range(first, first + limit_cases(_BATCH // 2)))


@pytest.mark.parametrize("mistake", MISTAKES, ids=lambda mistake: mistake.__name__)
def test_mistakes_are_seen(mistake: Mistake, monkeypatch: pytest.MonkeyPatch) -> None:
    """The simulation can fail."""
    mistake(monkeypatch)
    with pytest.raises(SimulationError):
        _run_all(range(FIRST_SEED.get(mistake, 0), _UNTIL_SEEN))


def _run_all(seeds: Iterable[int]) -> None:
    for seed in seeds:
        run(seed)
