"""Gives a container on cgroup v2 the same weight for each of its `cpus` as a command has.

Docker takes only the shares of cgroup v1, and its OCI runtime converts them. Older runtimes do that on a straight
line, on which one processor weighs 39. Recent ones use a curve, on which one weighs 100, but a tenth 17. The engine
does not say which it has. So a container starts with the shares for the line, and if that gives it another weight, it
gets those for the curve. Writing the weight itself would not last: systemd restores its own value at each reload.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Callable
from typing import Any

from mesosctl.runtime.docker.engine import Engine
from mesosctl.runtime.process.control_groups import MAX_WEIGHT, container_group, cpu_weight

_SHARES = range(2, 2**18 + 1)


def shares_for_line(cpus: float) -> int:
    return _shares(cpus, _on_line)


def shares_for_curve(cpus: float) -> int:
    return _shares(cpus, _on_curve)


async def correct_weight(engine: Engine, details: dict[str, Any], cpus: float) -> None:
    """Correct a running container, unless a parameter chose its shares. `details`: its inspection.

    Raises EngineError, and OSError if it has ended.
    """
    if details["HostConfig"].get("CpuShares") != shares_for_line(cpus):
        return
    group = container_group(details["State"]["Pid"], details["Id"], "cpu")
    if int(group.joinpath("cpu.weight").read_text()) != cpu_weight(cpus):
        await engine.update(details["Id"], {"CpuShares": shares_for_curve(cpus)})


def _shares(cpus: float, convert: Callable[[int], int]) -> int:
    """Return the fewest shares that a runtime converts to the weight of these `cpus`."""
    return _SHARES[min(bisect_left(_SHARES, cpu_weight(cpus), key=convert), len(_SHARES) - 1)]


def _on_line(shares: int) -> int:
    return 1 + (shares - _SHARES[0]) * (MAX_WEIGHT - 1) // (_SHARES[-1] - _SHARES[0])


def _on_curve(shares: int) -> int:
    """On logarithmic scales, the parabola through the least, the default and the greatest values of both versions."""
    doublings = math.log2(shares)
    return math.ceil(10 ** ((doublings - 1) * (doublings + 126) / 612))
