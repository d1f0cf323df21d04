"""Separates a task's own output from the lines that its executor writes to the same files.

Marathon and the commands that show logs use this module. It recognises the lines of mesosctl's own ("bundled")
executor, and the lines of Apache Mesos' executors. "Chatter" means the routine lines that Apache's executors log
whenever a task starts or exits.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

EXECUTOR_TAG = "mesos-executor: "
"""The prefix of every line that the bundled executor writes."""
SEARCHED_LINES = 1000
"""How many lines back to search for a task's own last lines.

The number is large because the executor adds a line for each failed health check.
"""
_GLOG_STAMP = r"(?:\d{4}|\d{8}) [\d:.]{15} +\d+"
"""Matches the date, the time and the thread in a log line. Clusterd's dates include the year, and Apache's do not."""
_APACHE_CHATTER = (
    rf"I{_GLOG_STAMP} (?:exec|executor|default_executor|openssl|process)\.cpp:\d+\] |^NOTE: Set LIBPROCESS_SSL_"
)
"""Matches the beginning of a line of chatter.

Error lines do not match, because they may explain why a task did not start. Apache's executors log in the format of the
library glog, and a task may use glog too. The pattern therefore matches only the executors' own source files.
"""
_APACHE_CHECKS = rf"[IW]{_GLOG_STAMP} (?:checker|checker_process|health_checker)\.cpp:\d+\] "
_APACHE_ROUTINE = re.compile(f"{_APACHE_CHECKS}|{_APACHE_CHATTER}")
_CHATTER_LINE = re.compile(rf"^(?:{_APACHE_CHATTER}).*\n?", re.MULTILINE)


def without_chatter(text: str) -> str:
    """Return a piece of a task's stderr without the chatter.

    The result looks as it would with the bundled executor, which reports only what goes wrong.
    """
    return _CHATTER_LINE.sub("", text)


def strip_executor_lines(lines: Iterable[str]) -> list[str]:
    """Return only what the task itself has written.

    If the task has not finished a line, the executor's next message is appended to that line. Such a message is cut
    off, and the task's part is kept.
    """
    task_lines = []
    for line in lines:
        before_our_executor = line.partition(EXECUTOR_TAG)[0]
        task_text = _APACHE_ROUTINE.split(before_our_executor, maxsplit=1)[0]
        # Drop a line that had only the executor's text, but keep a line that was empty to begin with.
        if task_text or not line:
            task_lines.append(task_text)
    return task_lines
