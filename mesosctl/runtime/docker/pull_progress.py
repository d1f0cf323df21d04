"""Adds up the messages that the Docker engine streams about each layer during a pull."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from mesosctl.runtime.download_progress import Phase, Progress

_PHASES = {
    "Pulling fs layer": Phase.RECEIVING,
    "Waiting": Phase.QUEUED,
    "Downloading": Phase.RECEIVING,
    "Verifying Checksum": Phase.UNPACKING,
    "Download complete": Phase.UNPACKING,
    "Extracting": Phase.UNPACKING,
    "Pull complete": Phase.UNPACKING,
    "Already exists": Phase.UNPACKING,
}
"""The phase of a layer for each of its statuses. Other statuses, such as "Retrying in 5 seconds", are no progress."""


@dataclass
class _Layer:
    phase: Phase = Phase.RECEIVING
    received: int = 0
    size: int = 0
    unpacked: int = 0


class PullProgress:
    """The progress of one pull."""

    def __init__(self) -> None:
        self._layers: dict[str, _Layer] = {}
        self._has_answer = False

    def add(self, message: Mapping[str, Any]) -> None:
        """Take the next message from the engine's stream."""
        # The engine sends its first message once it has heard from the registry.
        self._has_answer = True
        status = message.get("status", "")
        if status not in _PHASES:
            return

        layer = self._layers.setdefault(message.get("id", ""), _Layer())
        layer.phase = _PHASES[status]
        detail = message.get("progressDetail") or {}
        if status == "Downloading":
            layer.received, layer.size = detail.get("current", 0), max(detail.get("total", 0), 0)
        elif layer.phase is Phase.UNPACKING:
            layer.received = max(layer.received, layer.size)
            layer.unpacked = max(layer.unpacked, detail.get("current", 0))

    def summarize(self) -> Progress:
        layers = self._layers.values()
        if not layers:
            return Progress(Phase.RECEIVING if self._has_answer else Phase.CONNECTING)

        phases = {layer.phase for layer in layers}
        return Progress(
            next(phase for phase in (Phase.RECEIVING, Phase.QUEUED, Phase.UNPACKING) if phase in phases),
            received_bytes=sum(layer.received for layer in layers),
            total_bytes=sum(layer.size for layer in layers),
            unpacked_bytes=sum(layer.unpacked for layer in layers),
        )
