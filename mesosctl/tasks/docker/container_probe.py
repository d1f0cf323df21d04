"""Tests whether a Docker engine can start a container, after a change of its settings and in diagnoses.

The image is made from the host's own shell and deleted afterwards, so the test needs no registry and runs none of the
site's software. The container gets the engine's defaults: its runtime, limits, network and log driver.
"""

from typing import NamedTuple

from mesosctl.resources.program import read_compact_script


class ProbeResult(NamedTuple):
    """Why the container did not start, or why that was not checked. Both are empty if it has started."""

    failure: str = ""
    unchecked: str = ""
    blocked: str = ""
    """Why another host cannot reach the port that the container has published."""
    port_unchecked: str = ""
    is_timeout: bool = False
    """Whether the `failure` is only that the engine has not answered."""


def read_functions() -> str:
    return read_compact_script("tasks/docker/container_probe.sh")


def parse_result(line: str) -> ProbeResult:
    result, _, reason = line.strip().partition(" ")
    if result in ("failed", "timeout"):
        return ProbeResult(failure=reason, is_timeout=result == "timeout")
    return ProbeResult() if result == "started" else ProbeResult(unchecked=reason or "the test printed no result")
