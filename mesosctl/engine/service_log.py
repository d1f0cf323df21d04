"""Finds the line in a service's log that says why the service failed, for use in error messages.

The services log in different formats. Apache Mesos uses glog, and ZooKeeper and Marathon use Java logging. All of them
also print plain lines to standard error, before their logging is set up or when they give up.
"""

import re
from collections.abc import Sequence

_TIME = r"\[?\d{4}-\d\d-\d\d[ T][\d:,.]+\]?"
_GLOG_DATE = r"(\d{4}|\d{8})"
"""Apache Mesos writes the month and the day. Clusterd puts the year before them."""
_LOG_PREFIX = re.compile(
    rf"[IWEF]{_GLOG_DATE} [\d:.]+ +\d+ \S+:\d+\] (EXIT with status \d+: )?"
    rf"|{_TIME}:\S+:ZOO_ERROR@\w+@\d+: "
    rf"|{_TIME} +(\[myid:\w*\] - )?(W|WARN|E|ERROR|FATAL|CRITICAL) +(\[[^]]*\] (- )?)?"
    r'|Caused by: |Exception in thread "[^"]*" '
)
"""Matches the prefix of a log line, before the message: the time, the level and the place in the code."""
_FATAL_LINE = re.compile(
    rf"F{_GLOG_DATE} |[EF]{_GLOG_DATE} .*\] EXIT with status|.*error while loading shared libraries|\[scallop\] Error"
    r"|(Failed|Error|Could not|Cannot|Unable|Invalid|Unknown|Flag) .*[:'(]"
    r'|Caused by: |Exception in thread "|[\w.$]+(Exception|Error): '
)
"""Matches the lines that a program prints just before it exits, as opposed to errors after which it tries again."""


def find_reason_line(lines: Sequence[str]) -> str:
    """Return the log line that best explains a failure, unchanged, or "" if there are no lines.

    That is the last fatal line, or else the last line. Lines from ZooKeeper's client library are used only if there are
    no others, because it logs every attempt to connect.
    """
    without_zookeeper = [line for line in lines if ":ZOO_" not in line]
    fatal_lines = [line for line in without_zookeeper if _FATAL_LINE.match(line.strip())]
    candidates = fatal_lines or without_zookeeper or lines
    return candidates[-1] if candidates else ""


def strip_log_prefix(line: str) -> str:
    """Return the message of a log line, without the time, the level and the place in the code."""
    text = line.strip()
    prefix = _LOG_PREFIX.match(text)
    return text[prefix.end() :] if prefix else text
