"""Writes metrics in Prometheus' text exposition format, version 0.0.4, for `/metrics/prometheus`.

The metrics of a Mesos master or agent keep their names, with a prefix: `master/slaves_active` becomes
`mesos_master_slaves_active`. Counters end in `_total`.

Some Mesos metrics have a framework, a role or a resource in their name. That part becomes a label, so that the set of
metric names stays fixed. For example, `allocator/mesos/resources/cpus/total` becomes
`mesos_allocator_mesos_resources_total{resource="cpus"}`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from types import MappingProxyType
from urllib.parse import unquote

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

_NO_LABELS: Mapping[str, str] = MappingProxyType({})
_INVALID_NAME_CHARACTER = re.compile("[^a-zA-Z0-9_]")
_LABEL_ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})

_FRAMEWORK = "master/frameworks/(?P<framework>[^/]*)/(?P<framework_id>[^/]*)"
_PATTERNS_WITH_LABELS = tuple(
    map(
        re.compile,
        (
            f"{_FRAMEWORK}/roles/(?P<role>.*)/suppressed",
            f"{_FRAMEWORK}/.*",
            "allocator/mesos/(?:offer_filters/)?roles/(?P<role>.*)/(?:shares/dominant|active)",
            "allocator/mesos/quota/roles/(?P<role>.*)/resources/(?P<resource>[^/]*)/[a-z_]+",
            "allocator/mesos/resources/(?P<resource>.*)/(?:total|offered_or_allocated)",
        ),
    )
)
"""Patterns for the metric names that contain a framework, a role or a resource. Each named group becomes a label."""
_TERMINAL_TASK_STATES = "dropped|error|failed|finished|gone|gone_by_operator|killed|lost"
_TERMINAL_OPERATION_STATES = "dropped|error|failed|finished|gone_by_operator"
_COUNTERS = re.compile(
    "|".join(
        (
            "master/(messages|valid|invalid|recovery|slave|task)_.*",
            f"(master|slave)/tasks_({_TERMINAL_TASK_STATES})",
            "master/frameworks/.*/(calls|events|offers|operations|tasks/terminal)(/.*)?",
            f"master/operations/(.*/)?({_TERMINAL_OPERATION_STATES})",
            "allocator/mesos/allocation_runs",
            "slave/(valid|invalid)_.*",
            "slave/(container_launch_errors|executors_terminated)",
            "containerizer/fetcher/task_fetches_.*",
            "gc/path_removals_(failed|succeeded)",
        )
    )
)
"""Matches the metrics that never decrease. All others are gauges."""


class Exposition:
    """Collects samples, and groups them by metric name in the output, as the format requires."""

    def __init__(self) -> None:
        self._families: dict[str, list[str]] = {}
        """The output lines of each metric, by the metric's name."""

    def add(self, name: str, value: float, kind: str, about: str, labels: Mapping[str, str] = _NO_LABELS) -> None:
        """Add a sample.

        `kind` is `gauge` or `counter`, and `about` is the help text. Characters that Prometheus does not allow in a
        name are replaced by underscores.
        """
        name = _INVALID_NAME_CHARACTER.sub("_", name)
        if name not in self._families:
            self._families[name] = [f"# HELP {name} {about}", f"# TYPE {name} {kind}"]
        pairs = ",".join(f'{label}="{text.translate(_LABEL_ESCAPES)}"' for label, text in labels.items())
        self._families[name].append(f"{name}{{{pairs}}} {value:.15g}" if pairs else f"{name} {value:.15g}")

    def text(self) -> str:
        return "".join(f"{line}\n" for family in self._families.values() for line in family)


def format_mesos_metrics(metrics: Mapping[str, float]) -> str:
    """Return the metrics of a master or an agent, given by their Mesos names, in Prometheus' text format."""
    exposition = Exposition()
    for mesos_name, value in metrics.items():
        matches = (pattern.fullmatch(mesos_name) for pattern in _PATTERNS_WITH_LABELS)
        match = next(filter(None, matches), None)
        labels = match.groupdict() if match else {}

        # Cut each label's value out of the metric's name. In the help text, replace the value by the label's name in
        # capitals, such as ROLE. Going from right to left keeps the remaining positions valid.
        name = help_text = mesos_name
        for label in reversed(labels):
            assert match
            start, end = match.span(label)
            name = name[: start - 1] + name[end:]  # also drops the slash before the value
            help_text = f"{help_text[:start]}{label.upper()}{help_text[end:]}"
        if "framework" in labels:
            labels["framework"] = unquote(labels["framework"])

        kind, suffix = ("counter", "_total") if _COUNTERS.fullmatch(mesos_name) else ("gauge", "")
        exposition.add(f"mesos_{name}{suffix}", value, kind, f"{help_text} in /metrics/snapshot", labels)
    return exposition.text()
