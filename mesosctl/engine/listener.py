"""Passes progress events from many threads to a listener, one event at a time.

mesosctl works on each host in a separate thread. A `ReportListener`, such as the live display on the terminal, receives
the progress events of all those threads. `SerialListener` holds a lock around each call, so the wrapped listener need
not be thread-safe.
"""

import threading
from collections.abc import Sequence

from mesosctl.model.report import HostFailure, ReportListener, Result, StageNumbers


class SerialListener:
    """A `ReportListener` that any thread may call."""

    def __init__(self, listener: ReportListener) -> None:
        self._listener = listener
        self.turn = threading.Lock()
        """The lock around each call. Other code that writes to the screen from a host's thread must hold this lock
        too.
        """

    def new_hosts_found(self, hosts: frozenset[str]) -> None:
        with self.turn:
            self._listener.new_hosts_found(hosts)

    def stages_numbered(self, numbers: StageNumbers) -> None:
        with self.turn:
            self._listener.stages_numbered(numbers)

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
