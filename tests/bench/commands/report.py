"""Formats the costs as a table with the worst row first, followed by the goals."""

import math
from collections.abc import Mapping

from tests.bench.commands.rows import GOALS, MAX_GROWTH
from tests.bench.commands.runner import Cost

type Costs = Mapping[int, Mapping[str, Cost]]
"""By scale, and by the row's name."""

_NAME_WIDTH = 70


def format_table(costs: Costs) -> str:
    columns = f"{'client':>8}{'servers':>10}{'MB':>6}"
    lines = [f"{'CPU ms and peak memory':{_NAME_WIDTH}}{'usual size':>24}{'ten times that':>24}"]
    lines.append(f"{'':{_NAME_WIDTH}}{columns}{columns}{'growth':>8}")

    growths = _compute_growths(costs)
    for name in sorted(growths, key=lambda name: -costs[10][name].total):
        cells = "".join(_format_cost(costs[scale][name]) for scale in (1, 10))
        lines.append(f"{name:{_NAME_WIDTH}.{_NAME_WIDTH}}{cells}{growths[name]:8.1f}")
    return "\n".join(lines)


def format_goals(costs: Costs) -> str:
    """Return a line for each goal whose rows were measured."""
    ratios = []
    for goal in GOALS:
        row, base = (costs[goal.scale].get(side.name) for side in (goal.row, goal.base))
        if row and base:
            ratios.append((f"{goal.row.name} / {goal.base.name}", row.client / base.client, goal.ratio))

    growths = sorted(_compute_growths(costs).items(), key=lambda item: -item[1])
    steepest = [item for item in growths if item[1] > MAX_GROWTH] or growths[:1]
    ratios += [(f"ten times the size: {name}", growth, MAX_GROWTH) for name, growth in steepest]

    lines = [f"{'goals, as ratios of CPU time':90}{'ratio':>8}{'goal':>6}"]
    lines += [
        f"{text:90}{ratio:8.2f}{goal:6g}  {'' if ratio <= goal else 'NOT '}reached" for text, ratio, goal in ratios
    ]
    return "\n".join([*lines, "`tests.bench.beside_nomad` compares `app list` with Nomad's listing."])


def _compute_growths(costs: Costs) -> dict[str, float]:
    return {name: _compute_growth(costs[1][name], cost) for name, cost in costs[10].items() if name in costs[1]}


def _compute_growth(usual: Cost, large: Cost) -> float:
    """Return the factor by which a cost grows for ten times the size, even if the two sizes are closer than that."""
    return math.pow(large.total / usual.total, 1 / math.log10(large.size / usual.size))


def _format_cost(cost: Cost) -> str:
    return f"{cost.client * 1000:8.0f}{cost.servers * 1000:10.1f}{cost.megabytes:6.0f}"
