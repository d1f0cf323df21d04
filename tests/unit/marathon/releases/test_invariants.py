"""Releases keep their promises in any sequence of good and bad versions, overrides, cancellations and elections.

`steps.py` generates a scenario, and `cluster.py` plays it on Marathon's core (`leaders.py`). `referee.py` has the
invariants, and judges by the tasks in `agents.py` and the requests in `traffic.py`.

A failure prints a shortened scenario, which can be added to NAMED. Only fixed seeds can fail the tests. `make fuzz`
also reports on fresh ones: repair such a finding if it stops a serving instance, or needs at most three commands.
Otherwise add it to KNOWN_FAULTS. Do not excuse it in the referee.
"""

from __future__ import annotations

import logging
import random

import pytest

from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases
from tests.unit.marathon.releases.agents import Program, Routes, Timings
from tests.unit.marathon.releases.referee import Invariant
from tests.unit.marathon.releases.shrinking import describe_failure, find_broken_invariant, shrink
from tests.unit.marathon.releases.steps import (
    Apply,
    BreakStarts,
    Cancel,
    Drain,
    Elect,
    Exit,
    Falter,
    Kill,
    LoseClients,
    Restart,
    Restore,
    RollBack,
    Scale,
    Scenario,
    Sender,
    Shape,
    Wait,
    generate_scenario,
)

WORKS, SLOW, HANGS, CRASHES, CRASHES_LATE, PORTLESS, IGNORES_PORT = Program
WAITING, NO_WAIT, EARLIER_CLIENT, PLAIN = Sender

QUICK_SEEDS, FIXED_SEEDS, FRESH_SEEDS = 20, 1000, 500
QUICK_BATCHES = [range(first, first + 2) for first in range(0, limit_cases(QUICK_SEEDS), 2)]
SLOW_BATCHES = [
    pytest.param(range(first, first + 70), marks=pytest.mark.slow) for first in range(QUICK_SEEDS, FIXED_SEEDS, 70)
]

CHECKED = Shape(has_health_check=True)
DATABASE = Shape(instances=1, has_volume=True)
DEPENDENT = Shape(depends_on_web=True)
STUCK_RELEASE = (Apply(HANGS, sender=NO_WAIT), Wait(10))
FORCED_WORKER = (Apply(SLOW, WORKS), Wait(8), Apply(worker=WORKS, force=True))
LOST_RECORD = (Elect(is_earlier=True), Kill(), Wait(4), Elect())

NAMED = {
    "a port is inserted": Scenario((Apply(SLOW, routes=Routes(index=1)),), CHECKED, routes=Routes()),
    "a plain request changes the prefix": Scenario(
        (Apply(SLOW, sender=PLAIN, routes=Routes(strips_prefix=True)), Wait(5), Elect()), CHECKED, routes=Routes()
    ),
    "a crashing release removes the restrictions": Scenario(
        (Apply(CRASHES, routes=Routes()),), routes=Routes(password=1, network=1)
    ),
    "an earlier leader interrupts a release that changes the prefix": Scenario(
        (Apply(CRASHES, routes=Routes(strips_prefix=True)), Elect(is_earlier=True), Wait(10)), routes=Routes(name=1)
    ),
    "a late crash changes the host name": Scenario(
        (Apply(CRASHES_LATE, stable=30, routes=Routes(name=1, password=1)),), routes=Routes()
    ),
    "routes switch on a full cluster": Scenario((Apply(SLOW, routes=Routes(name=1)),), is_full=True, routes=Routes()),
    "a failing release gives up a service port while another app needs one": Scenario(
        (Apply(CRASHES, routes=Routes()), Apply(worker=WORKS, routes=Routes(index=2))), routes=Routes(index=1)
    ),
    "the routed instance is killed beside one of an abandoned version": Scenario(
        (
            Apply(WORKS, stable=30, routes=Routes(password=1)),
            Wait(10),
            Scale(3, force=True),
            Apply(HANGS, force=True, routes=Routes(name=2)),
            Wait(5),
            Kill(),
        ),
        Shape(instances=1, has_health_check=True),
        routes=Routes(),
    ),
    "the only instance is killed soon after it has opened its port": Scenario(
        (Kill(), Apply(HANGS)), Shape(instances=1, first=SLOW, timings=Timings(start=8))
    ),
    "a kept release that hangs is restarted and overridden": Scenario(
        (Apply(HANGS), Wait(20), Cancel(keep=True), Restart(), Apply(CRASHES, force=True)),
        Shape(instances=1, has_health_check=True, has_volume=True),
    ),
    "a release fails during a drain that continues a stopped deployment": Scenario(
        (Apply(SLOW, sender=PLAIN), Cancel(keep=True), Drain("a2"), Wait(10), Apply(CRASHES, force=True))
    ),
    "a leader is elected just after the routes have switched": Scenario(
        (Apply(CRASHES, sender=PLAIN, routes=Routes()), Wait(3), Elect()), routes=Routes(index=2)
    ),
    "a new leader must choose between a faltering instance and a starting one": Scenario(
        (Kill(), Elect(), Falter(), Apply(SLOW)), Shape(first=SLOW, has_health_check=True, has_volume=True)
    ),
    "a drain is cancelled while the old instances of a kept release stop": Scenario(
        (Apply(SLOW, SLOW), Wait(10), Cancel(keep=True), Drain("a3"), Wait(3), Cancel()),
        Shape(first=SLOW, minimum_capacity=0.0, timings=Timings(stop=97)),
    ),
    "an old instance exits while its second release waits for a dependency": Scenario(
        (Wait(45), Apply(worker=HANGS), Apply(CRASHES, WORKS, sender=NO_WAIT, force=True), Exit("/worker")),
        worker=DEPENDENT,
    ),
    "old instances fail two health checks": Scenario((Apply(SLOW), Wait(5), Falter()), CHECKED),
    "new instances fail health checks during their trial": Scenario(
        (Apply(WORKS, stable=30), Wait(10), Falter()),
        Shape(has_health_check=True, timings=Timings(start=2, interval=20, max_failures=5)),
    ),
    "a release is overridden while the old instances fail health checks": Scenario(
        (Apply(CRASHES_LATE, stable=30), Falter(), Wait(5), Apply(SLOW, force=True)), CHECKED
    ),
    "a new leader finds good instances that falter in their grace period": Scenario(
        (Apply(CRASHES_LATE, stable=30), Falter(), Elect(), Wait(8), Apply(SLOW, force=True)),
        Shape(has_health_check=True, timings=Timings(spare_grace=140, interval=5, max_failures=5)),
    ),
    "a version starts late in its grace period": Scenario(
        (Apply(SLOW),), Shape(has_health_check=True, timings=Timings(start=100, spare_grace=140, interval=2))
    ),
    "an old worker finishes a long job": Scenario((Apply(WORKS),), Shape(first=SLOW, timings=Timings(stop=650))),
    "an old instance exits during a stuck release": Scenario(
        (Wait(35), Apply(CRASHES, sender=NO_WAIT), Wait(20), Exit())
    ),
    "a version that has ceased to listen is restarted": Scenario(
        (Apply(IGNORES_PORT, sender=PLAIN), Wait(120), Restart())
    ),
    "a stuck release is restarted": Scenario((*STUCK_RELEASE, Restart(force=True), Wait(60))),
    "a version that has begun to listen is rolled back": Scenario(
        (Wait(35), Apply(WORKS), Wait(30), RollBack()), Shape(first=IGNORES_PORT)
    ),
    "a kept release is scaled, and that is cancelled": Scenario(
        (*STUCK_RELEASE, Cancel(keep=True), Scale(4), Cancel())
    ),
    "a rollback is cancelled": Scenario(
        (Apply(CRASHES, sender=PLAIN), Cancel(is_plain=True), Cancel(), Apply(HANGS, force=True)),
        Shape(minimum_capacity=0.5),
    ),
    "the restored version crashes too": Scenario(
        (BreakStarts(40), Apply(CRASHES)), Shape(first=PORTLESS, minimum_capacity=0.0)
    ),
    "another app waits for the room": Scenario((Apply(WORKS), Wait(40), Apply(CRASHES)), is_full=True),
    "two bad releases": Scenario((*STUCK_RELEASE, Apply(CRASHES, force=True))),
    "two bad releases with a health check": Scenario((*STUCK_RELEASE, Apply(CRASHES, force=True)), CHECKED),
    "a stuck release is scaled and cancelled": Scenario((*STUCK_RELEASE, Scale(3, force=True), Cancel())),
    "a dependent worker crashes": Scenario((Apply(WORKS, CRASHES),), Shape(first=SLOW), DEPENDENT),
    "a stuck release is stopped": Scenario((*STUCK_RELEASE, Cancel(keep=True, is_plain=True))),
    "the other app is forced": Scenario(FORCED_WORKER),
    "the other app is forced with a health check": Scenario(FORCED_WORKER, CHECKED),
    "the client vanishes": Scenario((Apply(CRASHES), Wait(2), LoseClients()), DATABASE),
    "a new leader finds only a hanging instance": Scenario((*STUCK_RELEASE, Elect()), DATABASE),
    "a stuck release is scaled through the API": Scenario((Apply(HANGS), Wait(10), Scale(3, force=True))),
    "a late crash with a health check": Scenario((Apply(CRASHES_LATE, stable=30),), CHECKED),
    "a version is overridden before its stable time": Scenario(
        (Apply(CRASHES_LATE, stable=30), Wait(12), Apply(CRASHES)), DATABASE
    ),
    "an election interrupts a long trial": Scenario(
        (Apply(SLOW, stable=30), Wait(41), Elect(), Wait(27), Apply(CRASHES)), DATABASE
    ),
    "an election does not shorten a trial": Scenario(
        (Apply(CRASHES_LATE, stable=30), Wait(6), Elect(), Wait(8), Apply(CRASHES)), DATABASE
    ),
    "the record is rebuilt while an old instance starts": Scenario(
        (*LOST_RECORD, Wait(2), Apply(HANGS)), Shape(first=SLOW)
    ),
    "a stopped release loses its record and is scaled": Scenario(
        (*STUCK_RELEASE, Cancel(keep=True), Wait(5), *LOST_RECORD, Wait(10), Scale(3))
    ),
    "an app with volumes is released while it grows": Scenario(
        (Scale(4), Apply(WORKS, force=True)), Shape(has_volume=True, minimum_capacity=0.0)
    ),
    "a release follows a kill": Scenario((Kill(), Apply(HANGS)), Shape(minimum_capacity=0.5)),
    "a new leader first probes an instance while it is killed": Scenario(
        (Elect(), Wait(30), Kill(), Apply(HANGS)), Shape(first=SLOW)
    ),
    "only instances in a crash loop show the port": Scenario(
        (Apply(CRASHES_LATE), Elect(is_earlier=True), Wait(38), Apply(WORKS), Wait(2), Apply(HANGS, force=True))
    ),
    "the record is rebuilt during a rollback": Scenario(
        (
            Apply(CRASHES_LATE),
            Wait(30),
            Apply(SLOW),
            Elect(is_earlier=True),
            Wait(8),
            Apply(SLOW, CRASHES, force=True),
            Wait(90),
        ),
        Shape(has_volume=True),
        DEPENDENT,
    ),
    "the record is rebuilt while the oldest version hangs": Scenario(
        (
            Apply(CRASHES_LATE, sender=PLAIN),
            Wait(3),
            Elect(is_earlier=True),
            Wait(4),
            Apply(HANGS),
            Wait(10),
            Apply(WORKS, force=True),
            Wait(2),
            Apply(HANGS, force=True),
        )
    ),
    "a stop chooses between a version on trial and an older one": Scenario(
        (
            Apply(WORKS, stable=30),
            Wait(25),
            Kill(),
            Apply(CRASHES_LATE, force=True, stable=30),
            Wait(10),
            Cancel(keep=True),
        )
    ),
    "a cancellation chooses between two untried versions": Scenario(
        (Apply(CRASHES_LATE, stable=30), Kill(), Wait(3), Apply(WORKS, force=True), Wait(8), Cancel())
    ),
    "a parked app is changed twice and scaled up": Scenario(
        (Kill(scale=True), Apply(SLOW, force=True), Apply(CRASHES, force=True), Scale(4, force=True)),
        Shape(instances=1),
    ),
    "the record is rebuilt when only the new version is left": Scenario(
        (Elect(is_earlier=True), Apply(HANGS), Apply(WORKS, CRASHES, force=True), Wait(3)), Shape(minimum_capacity=0.0)
    ),
    "the record is rebuilt after a stuck release was scaled": Scenario(
        (Elect(is_earlier=True), Apply(HANGS), Scale(3, force=True), Elect(), Apply(HANGS, force=True))
    ),
    "a new leader does not know of a kill": Scenario(
        (Apply(SLOW), Wait(22), Kill(), Elect()), Shape(first=SLOW, over_capacity=0.0)
    ),
    "a plain deployment over a bad release is cancelled late": Scenario(
        (
            Apply(CRASHES),
            Apply(WORKS, SLOW, sender=PLAIN, force=True),
            Wait(12),
            Cancel(),
            Apply(CRASHES_LATE, force=True, stable=30),
        ),
        Shape(has_health_check=True, minimum_capacity=0.0),
        Shape(first=SLOW, depends_on_web=True),
    ),
    "a request reaches a new leader before the news of an ended task": Scenario(
        (Apply(SLOW), Wait(12), Kill(), Elect(after=100), Apply(WORKS, sender=PLAIN, force=True))
    ),
    "scaling down follows a kill": Scenario((Kill(), Scale(1)), Shape(first=SLOW)),
    "tasks have started while there was no leader": Scenario(
        (Apply(WORKS), Wait(2), Elect(after=100), Scale(3, force=True), Apply(HANGS, force=True))
    ),
    "two overrides right after an election leave the requests with the working version": Scenario(
        (
            Apply(HANGS, routes=Routes(name=2, password=2)),
            Wait(12),
            Elect(),
            Apply(CRASHES, force=True, routes=Routes(index=1, name=1, password=1)),
            Apply(CRASHES, force=True, routes=Routes()),
        ),
        routes=Routes(name=2),
    ),
    "a restart waits while a task that the backup lacks holds its volume": Scenario(
        (Apply(SLOW), Wait(10), Restore(), Restart()), Shape(has_volume=True, timings=Timings(stop=100))
    ),
    "a release waits for longer than its timeout while such tasks stop": Scenario(
        (Apply(SLOW), Wait(90), Restore(), Apply(SLOW)),
        Shape(has_health_check=True, has_volume=True, timings=Timings(stop=702)),
    ),
    "a crashing release is rolled back although such a task is stopping": Scenario(
        (Apply(SLOW), Wait(90), Restore(), Apply(CRASHES)), Shape(timings=Timings(stop=100))
    ),
}

KNOWN_FAULTS = {
    "a restart of a starting plain deployment forgets its ports, so a hanging release succeeds": (
        Scenario((Apply(SLOW, sender=PLAIN), Wait(5), Restart(force=True), Wait(8), Apply(HANGS, force=True))),
        Invariant.SUCCESS,
    ),
    "a cancelled drain is reported as rolled back before its instances listen": (
        Scenario((Kill(), Wait(3), Drain("a2"), Wait(1), Cancel()), Shape(first=SLOW)),
        Invariant.SUCCESS,
    ),
}
"""Scenarios that are expected to fail, each with the invariant that Marathon breaks."""
KNOWN_FAULTS["seed 477, which cancels a drain in the same way"] = generate_scenario(477), Invariant.SUCCESS


@pytest.fixture(autouse=True)
def no_contained_errors(caplog):
    """Marathon only logs an exception that concerns a single app."""
    caplog.set_level(logging.ERROR)
    yield
    assert not caplog.get_records("call")


@pytest.mark.parametrize("name", NAMED)
def test_named_scenario(name):
    if failure := describe_failure(NAMED[name]):
        pytest.fail(failure, pytrace=False)


@pytest.mark.parametrize("name", KNOWN_FAULTS)
def test_a_known_fault_still_shows(name):
    scenario, invariant = KNOWN_FAULTS[name]
    assert find_broken_invariant(scenario) is invariant, "if the fault is repaired, move the scenario to NAMED"


def describe_failing_seeds(seeds):
    for seed in seeds:
        scenario = generate_scenario(seed)
        is_known = any(scenario == known for known, _ in KNOWN_FAULTS.values())
        if not is_known and (invariant := find_broken_invariant(scenario)):
            yield f"seed {seed}: {describe_failure(shrink(scenario, invariant))}"


@pytest.mark.parametrize("seeds", [*QUICK_BATCHES, *SLOW_BATCHES], ids=lambda seeds: str(seeds.start))
def test_fixed_seeds(seeds):
    if failure := next(describe_failing_seeds(seeds), None):
        pytest.fail(failure, pytrace=False)


if CHANCE:

    def test_fresh_seeds_only_report(capsys):
        first = random.SystemRandom().randrange(FIXED_SEEDS, 10**9)
        failures = list(describe_failing_seeds(range(first, first + FRESH_SEEDS)))
        with capsys.disabled():
            print(f"\n{len(failures)} of {FRESH_SEEDS} fresh seeds from {first} on fail", *failures, sep="\n\n")
