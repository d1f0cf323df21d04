"""Tells a task's own output from the lines that its executor writes to the same files."""

from __future__ import annotations

from collections.abc import Iterable

EXECUTOR_TAG = "mesos-executor: "
"""Begins every line of the executor."""
SEARCHED_LINES = 1000
"""How far back to look for a task's last lines. A failing health check adds a line of the executor each time."""


def own_lines(lines: Iterable[str]) -> list[str]:
    """The lines without the executor's, which may follow a line that the task has left unfinished."""
    kept = []
    for line in lines:
        own, tag, _ = line.partition(EXECUTOR_TAG)
        if own or not tag:
            kept.append(own)
    return kept
