"""Passes the events of a run's threads on to its listener, one at a time."""

from __future__ import annotations

import threading
from collections.abc import Sequence

from mesosctl.model.report import HostFailure, ReportListener, Result


class SerialListener:
    """A `ReportListener` that any thread may call."""

    def __init__(self, listener: ReportListener) -> None:
        self._listener = listener
        self.turn = threading.Lock()
        """Whoever else writes to the screen from a host's thread holds this too."""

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
        """Several results, without those of another host in between."""
        with self.turn:
            for result in results:
                self._listener.result(host, stage, result)

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        with self.turn:
            self._listener.host_finished(host, stage, failure)
