"""Tests whether a Docker engine can start a container, for a change of its settings, `verify` and `doctor`.

The image is made from the host's own shell and deleted afterwards, so the test needs no registry and runs none of the
site's software. The container gets the engine's defaults: its runtime, limits, network and log driver.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.resources.program import read_compact_script


class ProbeResult(NamedTuple):
    """Why the container did not start, or why that was not checked. Both are empty if it has started."""

    failure: str = ""
    unchecked: str = ""
    blocked: str = ""
    """Why another host cannot reach the port that the container has published."""
    port_unchecked: str = ""


def read_functions() -> str:
    return read_compact_script("tasks/docker/container_probe.sh")


def parse_result(line: str) -> ProbeResult:
    result, _, reason = line.strip().partition(" ")
    if result == "failed":
        return ProbeResult(failure=reason)
    return ProbeResult() if result == "started" else ProbeResult(unchecked=reason or "the test printed no result")
