"""Collects the durations of an operation, and reports them like the timer metrics of Apache Mesos."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

MAX_SAMPLES = 1000
_PERCENTILES = {"p50": 0.5, "p90": 0.9, "p95": 0.95, "p99": 0.99, "p999": 0.999, "p9999": 0.9999}


class Timings:
    """The most recent durations of one operation, such as an allocation or the pull of an image."""

    def __init__(self) -> None:
        self.count = 0
        """How many durations were added since the program started. Only the last `MAX_SAMPLES` of them are kept."""
        self._recent_milliseconds: deque[float] = deque(maxlen=MAX_SAMPLES)

    def add(self, seconds: float) -> None:
        self.count += 1
        self._recent_milliseconds.append(1000 * max(0.0, seconds))

    def metrics(self, name: str) -> Iterator[tuple[str, float]]:
        """Yield the name and value of each metric, or nothing if no duration has been added.

        The metric `name` is the latest duration. `name/count`, `name/min`, `name/max` and percentiles such as
        `name/p99` summarize the kept durations. All durations are in milliseconds.
        """
        if not self._recent_milliseconds:
            return

        ordered = sorted(self._recent_milliseconds)
        yield name, self._recent_milliseconds[-1]
        yield f"{name}/count", float(len(ordered))
        yield f"{name}/min", ordered[0]
        yield f"{name}/max", ordered[-1]

        # A percentile is interpolated between the two nearest samples.
        for label, fraction in _PERCENTILES.items():
            position = fraction * (len(ordered) - 1)
            below = int(position)
            above = min(below + 1, len(ordered) - 1)
            yield f"{name}/{label}", ordered[below] + (position - below) * (ordered[above] - ordered[below])
