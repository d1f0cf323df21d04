"""Watches the image pulls and file downloads of starting containers: reports their progress, and aborts stalled ones.

A download may take any time as long as it makes progress. So while a container downloads, the limits here take the
place of the default `executor_registration_timeout`.
"""

from __future__ import annotations

import asyncio
import math
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import msgspec

from mesosctl.runtime import agent_protocol, download_reports
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.records import LaunchError
from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.download_progress import Phase, Progress
from mesosctl.runtime.download_reports import REPORT_SECONDS, DownloadReport
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.tasks import TaskState

_UNPACKING_FACTOR = 10
"""Unpacking may show no progress for this many times the stall timeout. Docker is silent while it stores a layer."""


class DownloadStalled(LaunchError):
    """A download has made no progress for too long."""


@dataclass(eq=False)
class Download:
    """One pull, or the fetching of one sandbox's files."""

    container_id: str
    subject: str
    """What is being downloaded, such as `image nginx:1.28`."""
    abort: Callable[[], None]
    progressed_at: float
    answer_seconds: float | None = None
    """A shorter limit for the server's first answer."""
    measure: Callable[[], Progress] = Progress
    """Returns the present progress. The downloader sets this when its turn has come."""
    progress: Progress = field(default_factory=Progress)
    may_queue_silently: bool = False
    """True for a pull into containerd's store. From Docker 29.7 on, it waits for other pulls without saying so."""
    queued_at: float = -math.inf
    """When other pulls last explained the silence of such a pull."""


class Downloads:
    """The downloads in progress on one agent. `get_agent` is a callback because the agent is created later."""

    def __init__(
        self,
        flags: AgentFlags,
        clock: Clock,
        get_agent: Callable[[], Agent],
        send: Callable[[agent_protocol.FromAgent], None],
    ) -> None:
        self._stall_seconds = flags.fetcher_stall_timeout
        # An operator who has allowed a launch more time has also allowed its registry to be silent for that long.
        if "fetcher_stall_timeout" not in flags.given:
            self._stall_seconds = max(self._stall_seconds, flags.executor_registration_timeout)

        self._clock = clock
        self._get_agent = get_agent
        self._send = send
        self._active: list[Download] = []
        self._any_progressed_at = -math.inf
        self._timer: Timer | None = None

    @asynccontextmanager
    async def watch(
        self, container_id: str, subject: str, answer_seconds: float | None = None
    ) -> AsyncIterator[Download]:
        """Watch the download that the block makes for an executor's container. Raises DownloadStalled."""
        deadline = asyncio.timeout(None)
        download = Download(
            container_id, subject, lambda: deadline.reschedule(0), self._clock.monotonic(), answer_seconds
        )
        try:
            async with deadline:
                self._active.append(download)
                self._get_agent().note_download(container_id, subject)
                self._timer = self._timer or self._clock.after(REPORT_SECONDS, self._check)
                yield download
        except TimeoutError:
            if not deadline.expired():
                raise
            seconds = self._get_stall_limit(download)
            raise DownloadStalled(
                f"The download of {subject} stalled: no progress for {seconds:g} s ({download.progress.describe()})"
            ) from None
        finally:
            if download in self._active:
                self._active.remove(download)
            self._get_agent().note_download(container_id, None)

    def _check(self) -> None:
        """Measure all downloads, abort those that have stalled, and report the others."""
        self._timer = self._clock.after(REPORT_SECONDS, self._check) if self._active else None
        now = self._clock.monotonic()
        for download in self._active:
            if (progress := download.measure()) != download.progress:
                download.progress, download.progressed_at = progress, now
                self._any_progressed_at = now
            elif progress.phase is Phase.UNPACKING:
                # This download has its own, longer limit. Those that wait for it must not give up earlier.
                self._any_progressed_at = now

        self._note_silent_queue(now)
        for download in list(self._active):
            # Docker downloads only three layers at a time, for all images together. A queue that moves has not stalled.
            is_queued = download.progress.phase is Phase.QUEUED
            progressed_at = max(download.progressed_at, self._any_progressed_at if is_queued else -math.inf)
            if now - max(progressed_at, download.queued_at) > self._get_stall_limit(download):
                self._active.remove(download)
                download.abort()
        self._report()

    def _note_silent_queue(self, now: float) -> None:
        """Restart the time limit of each pull that may be waiting for another one."""
        pulls = [download for download in self._active if download.may_queue_silently]
        receiving = [pull for pull in pulls if pull.progress.phase is Phase.RECEIVING]
        # Only data count as progress here, so that stalled pulls cannot keep each other alive.
        has_new_data = any(pull.progressed_at == now and pull.progress.received_bytes for pull in receiving)
        for pull in pulls if receiving else ():
            # The limit for a first answer is shorter than the pauses that a slow pull may make.
            if has_new_data or pull.progress.phase is Phase.CONNECTING:
                pull.queued_at = self._any_progressed_at = now

    def _get_stall_limit(self, download: Download) -> float:
        if download.answer_seconds and download.progress.phase is Phase.CONNECTING:
            return min(download.answer_seconds, self._stall_seconds)
        return self._stall_seconds * (_UNPACKING_FACTOR if download.progress.phase is Phase.UNPACKING else 1)

    def _report(self) -> None:
        """Send one message to each framework that wants to know about its downloads."""
        reports: dict[FrameworkID, list[DownloadReport]] = defaultdict(list)
        for download in self._active:
            framework, executor = self._get_agent().registry.find_container(download.container_id) or (None, None)
            if framework and executor and download_reports.is_requested_by(framework.info):
                progress = download.progress
                if download.queued_at > download.progressed_at and not progress.received_bytes:
                    progress = Progress(Phase.QUEUED)
                reports[framework.info_id].append(
                    DownloadReport(
                        task_ids=tuple(task.id for task in executor.tasks() if task.state != TaskState.TASK_RUNNING),
                        subject=download.subject,
                        state=progress.describe(),
                        work_bytes=progress.received_bytes + progress.unpacked_bytes,
                    )
                )

        for framework_id, own_reports in reports.items():
            data = msgspec.json.encode(own_reports)
            self._send(agent_protocol.ExecutorMessage(framework_id, download_reports.EXECUTOR_ID, data))
