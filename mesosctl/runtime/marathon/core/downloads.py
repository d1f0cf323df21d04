"""Remembers what agents report about the downloads of starting tasks, for diagnoses and for the launch timeout.

Nothing is stored. Agents repeat their reports, so a new leader learns of a download within seconds.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.download_reports import REPORT_SECONDS, DownloadReport
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.runtime.marathon.options import Options
from mesosctl.shared.marathon_model.answers.diagnosis import DownloadProgress

_CURRENT_SECONDS = 3 * REPORT_SECONDS
"""A download that has not been reported for this long has ended."""
_MAX_CHARACTERS = 300


class _Received(NamedTuple):
    report: DownloadReport
    at: float


class Downloads:
    """The latest report about each task."""

    def __init__(self, options: Options, clock: Clock) -> None:
        self._options = options
        self._clock = clock
        self._by_task: dict[str, _Received] = {}

    def receive(self, reports: Iterable[DownloadReport]) -> None:
        now = self._clock.monotonic()
        self._by_task |= {task_id: _Received(report, now) for report in reports for task_id in report.task_ids}

    def drop_expired(self) -> None:
        """Forget the reports that are too old to affect the launch timeout."""
        oldest = self._clock.monotonic() - 2 * self._options.launch_timeout
        self._by_task = {task_id: received for task_id, received in self._by_task.items() if received.at >= oldest}

    def is_reported(self, task_id: str) -> bool:
        """Return whether an agent has reported a download for the task, which proves that its launch has arrived."""
        return task_id in self._by_task

    def is_launch_overdue(self, task_ids: Iterable[str], seconds_waited: float) -> bool:
        """Return whether tasks that were launched together have taken too long to start.

        The default timeout counts from the end of the downloads, because the agent aborts a download that stalls. A
        timeout that the operator has set counts from the launch.
        """
        if not self._options.is_launch_timeout_explicit:
            reported_at = max((self._by_task[id].at for id in task_ids if id in self._by_task), default=-math.inf)
            seconds_waited = min(seconds_waited, self._clock.monotonic() - reported_at)
        return seconds_waited > self._options.launch_timeout

    def describe_overdue_launch(self, task_id: str) -> str:
        """Return why a task is killed for exceeding the launch timeout."""
        message = f"not running after {self._options.launch_timeout:g} s"
        if report := self._find_current_report(task_id):
            message += f" (task_launch_timeout), still downloading {report.subject}: {report.state}"
        return message

    def list_progress(self, instances: Iterable[Instance]) -> tuple[DownloadProgress, ...]:
        """Return the downloads that these instances wait for, once for each host and subject, the slowest first."""
        downloads: dict[tuple[str, str], DownloadProgress] = {}
        for instance in instances:
            starting_ids = (task.id for task in instance.tasks if task.started_at is None)
            for report in filter(None, map(self._find_current_report, starting_ids)):
                progress = DownloadProgress(
                    host=instance.agent.host if instance.agent else "",
                    subject=report.subject[:_MAX_CHARACTERS],
                    state=report.state[:_MAX_CHARACTERS],
                    work_bytes=report.work_bytes,
                )
                # Of several instances on one host, some only wait for the pull of another.
                key = progress.host, progress.subject
                downloads[key] = max(downloads.get(key, progress), progress, key=_get_work)
        return tuple(sorted(downloads.values(), key=_get_work))

    def _find_current_report(self, task_id: str) -> DownloadReport | None:
        received = self._by_task.get(task_id)
        return received.report if received and self._clock.monotonic() - received.at <= _CURRENT_SECONDS else None


def describe_downloads(downloads: Sequence[DownloadProgress]) -> str:
    """Return a text about the first download, such as `downloading image web:2 on a1: 12 of 80 MB`."""
    first, *others = downloads
    more = f" (and {len(others)} more)" if others else ""
    return f"downloading {first.subject} on {first.host}: {first.state}{more}"


def _get_work(download: DownloadProgress) -> int:
    return download.work_bytes
