"""Reads and watches the file that the Mesos master's flag `--whitelist` names.

The file has one host name on each line. The master offers only the resources of agents with these names.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path

log = logging.getLogger("mesos-master")

POLL_SECONDS = 5.0
"""The time between two checks of the file."""

Hostnames = frozenset[str] | None
"""The host names of the agents to offer, or None for all agents."""


def read(path: str) -> Hostnames:
    """Return the host names in the file. As in Apache Mesos, the path `*` means all agents. Raises OSError."""
    if path == "*":
        return None
    # A line that is not valid UTF-8 matches no agent, and the other lines still count.
    lines = Path(path).read_text(encoding="utf-8", errors="replace").splitlines()
    return frozenset(line.strip() for line in lines if line.strip())


async def watch(path: str, on_change: Callable[[Hostnames], None], seconds: float = POLL_SECONDS) -> None:
    """Call `on_change` with the host names now, and again whenever they change. Never returns.

    Raises OSError if the file cannot be read at the start. Later failures are logged, and the previous list is kept.
    """
    previous = read(path)
    on_change(previous)

    while True:
        await asyncio.sleep(seconds)
        try:
            current = read(path)
        except OSError as error:
            log.warning("Keeping the previous whitelist: %s", error)
            continue
        if current != previous:
            previous = current
            on_change(current)
