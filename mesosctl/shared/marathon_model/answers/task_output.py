"""Tells a task's own output from the lines that its executor writes to the same files."""

from __future__ import annotations

import re
from collections.abc import Iterable

EXECUTOR_TAG = "mesos-executor: "
"""Begins every line of the bundled executor."""
SEARCHED_LINES = 1000
"""How far back to look for a task's last lines. A failing health check adds a line of the executor each time."""
_APACHE_CHATTER = (
    r"I\d{4} [\d:.]{15} +\d+ (?:exec|executor|default_executor|openssl|process)\.cpp:\d+\] |^NOTE: Set LIBPROCESS_SSL_"
)
"""Begins what Apache's executors say at every start and end. Their errors are not among it, because they may say why a
task did not start. The source files are listed because a task may log in the same format, glog's."""
_APACHE_CHECKS = r"[IW]\d{4} [\d:.]{15} +\d+ (?:checker|checker_process|health_checker)\.cpp:\d+\] "
_APACHE_ROUTINE = re.compile(f"{_APACHE_CHECKS}|{_APACHE_CHATTER}")
_CHATTER_LINE = re.compile(rf"^(?:{_APACHE_CHATTER}).*\n?", re.MULTILINE)


def without_chatter(text: str) -> str:
    """A piece of a task's stderr, as it would be with the bundled executor: that reports only what goes wrong."""
    return _CHATTER_LINE.sub("", text)


def is_chatter(line: str) -> bool:
    return bool(_CHATTER_LINE.match(line))


def own_lines(lines: Iterable[str]) -> list[str]:
    """The lines without the executor's, which may follow a line that the task has left unfinished."""
    kept = []
    for line in lines:
        own = _APACHE_ROUTINE.split(line.partition(EXECUTOR_TAG)[0], maxsplit=1)[0]
        if own or not line:
            kept.append(own)
    return kept
