"""Serialises the progress events of a run, which works on each host in a separate thread.

A `ReportListener`, such as the live display on the terminal, receives those events. `SerialListener` wraps it with a
lock, so that it need not be thread-safe itself.
"""

from __future__ import annotations

import threading
from collections.abc import Sequence

from mesosctl.model.report import HostFailure, ReportListener, Result


class SerialListener:
    """A `ReportListener` that any thread may call."""

    def __init__(self, listener: ReportListener) -> None:
        self._listener = listener
        self.turn = threading.Lock()
        """The lock. Any other code that writes to the screen from a host's thread must hold it too."""

    def stage_started(self, stage: str, hosts: list[str]) -> None:
        with self.turn:
            self._listener.stage_started(stage, hosts)

    def host_started(self, host: str, stage: str) -> None:
        with self.turn:
            self._listener.host_started(host, stage)

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        with self.turn:
            self._listener.resource_started(host, stage, resource)

    def result(self, host: str, stage: str, result: Result) -> None:
        self.results(host, stage, (result,))

    def results(self, host: str, stage: str, results: Sequence[Result]) -> None:
        """Pass on several results, without any events of another host in between."""
        with self.turn:
            for result in results:
                self._listener.result(host, stage, result)

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        with self.turn:
            self._listener.host_finished(host, stage, failure)
