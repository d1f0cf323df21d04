"""The message with which an agent tells a framework how far the downloads of its starting tasks have got.

Only frameworks that have `LABEL` in their FrameworkInfo get it, such as Marathon. It is a JSON list of `DownloadReport`
in an ordinary framework message, in which the agent poses as `EXECUTOR_ID`, an executor that does not exist. Unlike a
status update, such a message is neither stored nor acknowledged, so it is cheap to repeat.
"""

from __future__ import annotations

import msgspec

from mesosctl.runtime.protocol.basics import ExecutorID, Label
from mesosctl.runtime.protocol.cluster import FrameworkInfo

EXECUTOR_ID = ExecutorID("mesosctl.downloads")
LABEL = Label("mesosctl.downloads", "1")
REPORT_SECONDS = 2.0
"""The time between two reports of a download."""


class DownloadReport(msgspec.Struct, frozen=True, kw_only=True):
    task_ids: tuple[str, ...]
    """The tasks that wait for the download."""
    subject: str
    """What is being downloaded, such as `image nginx:1.28`."""
    state: str
    """How far the download has got, such as `12 of 80 MB`."""
    work_bytes: int
    """The bytes that have been received, plus those that have been unpacked."""


def is_requested_by(framework: FrameworkInfo) -> bool:
    return framework.labels is not None and LABEL in framework.labels.labels


def decode_reports(data: bytes) -> tuple[DownloadReport, ...]:
    """Return the reports in a message. A malformed message has none."""
    try:
        return msgspec.json.decode(data, type=tuple[DownloadReport, ...])
    except msgspec.MsgspecError:
        return ()
