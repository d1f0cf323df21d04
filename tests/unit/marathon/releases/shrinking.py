"""Reduces a failing scenario to one that is short enough to read."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeVar

import msgspec
from msgspec.structs import fields, replace

from tests.unit.marathon.releases.cluster import Cluster
from tests.unit.marathon.releases.referee import BrokenInvariant, Invariant
from tests.unit.marathon.releases.steps import Scenario

LOG_LINES = 40
Part = TypeVar("Part", bound=msgspec.Struct)


def find_broken_invariant(scenario: Scenario) -> Invariant | None:
    try:
        Cluster(scenario).play()
    except BrokenInvariant as error:
        return error.invariant
    return None


def shrink(scenario: Scenario, invariant: Invariant) -> Scenario:
    """Return a scenario that breaks the same invariant, and from which no step or option can be left out."""

    def still_fails(simpler: Scenario) -> bool:
        is_valid = simpler.web.declares_start and simpler.worker.declares_start
        return is_valid and find_broken_invariant(simpler) is invariant

    for size in (16, 8, 4, 2, 1):
        for index in reversed(range(0, len(scenario.steps), size)):
            shorter = replace(scenario, steps=scenario.steps[:index] + scenario.steps[index + size :])
            if still_fails(shorter):
                scenario = shorter

    while simpler := next(filter(still_fails, _list_simpler_scenarios(scenario)), None):
        scenario = simpler
    return scenario


def describe_failure(scenario: Scenario) -> str:
    """Return the scenario as code, what happens in it and the invariant that it breaks, or "" if it breaks none."""
    cluster = Cluster(scenario)
    try:
        cluster.play()
    except BrokenInvariant as error:
        log = cluster.log
        if len(log) > LOG_LINES:
            log = [*log[: LOG_LINES // 2], "...", *log[-LOG_LINES // 2 :]]
        return "\n".join([repr(scenario), *log, str(error)])
    return ""


def _list_simpler_scenarios(scenario: Scenario) -> Iterator[Scenario]:
    steps = scenario.steps
    yield from _reset_each_field(scenario)
    yield from (replace(scenario, web=shape) for shape in _reset_each_field(scenario.web))
    yield from (replace(scenario, worker=shape) for shape in _reset_each_field(scenario.worker))
    for timings in _reset_each_field(scenario.web.timings):
        yield replace(scenario, web=replace(scenario.web, timings=timings))
    for index, step in enumerate(steps):
        for simpler in _reset_each_field(step):
            yield replace(scenario, steps=(*steps[:index], simpler, *steps[index + 1 :]))
    for index in range(len(steps)):
        yield replace(scenario, steps=steps[:index] + steps[index + 1 :])


def _reset_each_field(part: Part) -> Iterator[Part]:
    for field in fields(part):
        if field.default not in (msgspec.NODEFAULT, getattr(part, field.name)):
            yield replace(part, **{field.name: field.default})
