"""Tells a task's own output from the lines that its executor writes to the same files."""

from __future__ import annotations

import re
from collections.abc import Iterable

EXECUTOR_TAG = "mesos-executor: "
"""Begins every line of the bundled executor."""
SEARCHED_LINES = 1000
"""How far back to look for a task's last lines. A failing health check adds a line of the executor each time."""
_APACHE_ROUTINE = re.compile(
    r"[IW]\d{4} [\d:.]{15} +\d+ (?:checker|checker_process|health_checker)\.cpp:\d+\] "
    r"|I\d{4} [\d:.]{15} +\d+ (?:exec|executor|default_executor|openssl|process)\.cpp:\d+\] "
    r"|^NOTE: Set LIBPROCESS_SSL_"
)
"""Begins the routine lines of Apache's executors. Their errors stay, because they may say why a task did not start.
The source files are listed because a task may log in the same format, glog's."""


def own_lines(lines: Iterable[str]) -> list[str]:
    """The lines without the executor's, which may follow a line that the task has left unfinished."""
    kept = []
    for line in lines:
        own = _APACHE_ROUTINE.split(line.partition(EXECUTOR_TAG)[0], maxsplit=1)[0]
        if own or not line:
            kept.append(own)
    return kept
