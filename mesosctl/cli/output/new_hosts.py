"""Sums up each stage of an installation on new hosts in one line, both on a terminal and in a pipe.

Everything on a new host changes, so a list of the changes would only bury the warnings. `--verbose` has that list.
"""

import time
from collections.abc import Collection, Sequence

from mesosctl.cli.output.phrases import format_on_hosts
from mesosctl.model.report import HostFailure, Result, Status
from mesosctl.shared.durations import format_duration
from mesosctl.tasks.purposes import OUTCOME_BY_STAGE


class StageTally:
    """Collects which new hosts have completed one stage, and how long that took. Events of other hosts are ignored.

    `position` is a text such as `stage 4 of 10`, or "" for a stage without a number.
    """

    def __init__(self, stage: str = "", position: str = "", new_hosts: Collection[str] = ()) -> None:
        self.stage = stage
        self.hosts = new_hosts if stage in OUTCOME_BY_STAGE else ()
        """The hosts whose changes the line stands for."""
        self._position = position
        self._begun = self._ended = time.monotonic()
        self._changed: set[str] = set()
        self._succeeded: dict[str, bool] = {}

    def add_result(self, host: str, result: Result) -> None:
        if result.status is Status.CHANGED:
            self._changed.add(host)

    def finish_host(self, host: str, failure: HostFailure | None) -> None:
        if host in self.hosts:
            self._succeeded[host], self._ended = not failure, time.monotonic()

    def describe_outcome(self, all_hosts: Sequence[str]) -> str:
        """Return a text such as `installed the software on 2 hosts (45 s)`, or "" if no new host has changed."""
        changed = [host for host in all_hosts if host in self._changed and self._succeeded.get(host)]
        if not changed:
            return ""
        duration = format_duration(self._ended - self._begun, tenths=True)
        return f"{OUTCOME_BY_STAGE[self.stage]} {format_on_hosts(changed, len(all_hosts))} ({duration})"

    def format_line(self, all_hosts: Sequence[str]) -> str:
        """Return the outcome with the stage's position in front, or "" if there is no outcome."""
        outcome = self.describe_outcome(all_hosts)
        return self.label(outcome if self._position else outcome[:1].upper() + outcome[1:]) if outcome else ""

    def label(self, text: str) -> str:
        """Return the text with the stage's position in front, as in `Stage 3 of 9: TEXT`."""
        return f"{self._position.capitalize()}: {text}" if self._position else text
