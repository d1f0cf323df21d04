"""Tests whether a Docker engine can start a container, for a change of its settings, `verify` and `doctor`.

The image is made from the host's own shell and deleted afterwards, so the test needs no registry and runs none of the
site's software. The container gets the engine's defaults: its runtime, limits, network and log driver.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.resources.program import read_compact_script
from mesosctl.templates.filters import sh


class ProbeResult(NamedTuple):
    """Why the container did not start, or why that was not checked. Both are empty if it has started."""

    failure: str = ""
    unchecked: str = ""


def read_functions() -> str:
    return read_compact_script("tasks/docker/container_probe.sh")


def format_script(client: str) -> str:
    """Return shell code that prints the line for `parse_result`. It would start a stopped engine through its socket."""
    return f"docker={sh(client)}\n{read_functions()}probe_container"


def parse_result(line: str) -> ProbeResult:
    result, _, reason = line.strip().partition(" ")
    if result == "failed":
        return ProbeResult(failure=reason)
    return ProbeResult() if result == "started" else ProbeResult(unchecked=reason or "the test printed no result")
