"""Finds the line of a service's log that says why it failed.

The programs write in formats of their own: glog's (Apache Mesos), Java's logging (ZooKeeper, Marathon), and plain lines
on standard error, before their log begins or when they give up.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

_TIME = r"\[?\d{4}-\d\d-\d\d[ T][\d:,.]+\]?"
_HEAD = re.compile(
    r"[IWEF]\d{4} [\d:.]+ +\d+ \S+:\d+\] (EXIT with status \d+: )?"
    rf"|{_TIME}:\S+:ZOO_ERROR@\w+@\d+: "
    rf"|{_TIME} +(\[myid:\w*\] - )?(E|ERROR|FATAL|CRITICAL) +(\[[^]]*\] (- )?)?"
    r'|Caused by: |Exception in thread "[^"]*" '
)
"""What stands before a message: time, level, place."""
_LAST_WORDS = re.compile(
    r"F\d{4} |[EF]\d{4} .*\] EXIT with status|.*error while loading shared libraries|\[scallop\] Error"
    r"|(Failed|Error|Could not|Cannot|Unable|Invalid|Unknown|Flag) .*[:'(]"
    r'|Caused by: |Exception in thread "|[\w.$]+(Exception|Error): '
)
"""Lines that a program ends with, unlike those after which it tries again."""


def reason(lines: Sequence[str]) -> str:
    """The line that tells most about a failure, as it is in the log; "" without any lines.

    ZooKeeper's client reports each attempt to connect, so it counts only if nobody else says anything.
    """
    others = [line for line in lines if ":ZOO_" not in line]
    last_words = [line for line in others if _LAST_WORDS.match(line.strip())]
    return next((candidates[-1] for candidates in (last_words, others, lines) if candidates), "")


def message_of(line: str) -> str:
    """The message of a line, without time, level and place."""
    text = line.strip()
    head = _HEAD.match(text)
    return text[head.end() :] if head else text
