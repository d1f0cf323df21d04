"""Groups the hosts that have failed for the same reason, so that the reason is printed only once.

The messages of such hosts are rarely identical. They contain the host's address, process ids, and lines of its log.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

import click

from mesosctl.model.report import HostFailure
from mesosctl.support.text import host_list

MAX_OTHER_MESSAGES = 3
"""The number of differently worded messages that are quoted below a group's example."""
_ERROR_LINE = re.compile(r"(E|Error|Problem( \d+)?): +\S|dpkg: error")
"""Matches a line in which apt, dpkg or dnf says what went wrong."""


@dataclass(slots=True)
class FailureGroup:
    """The failures of the hosts that have failed for the same reason, by host name."""

    failures: dict[str, HostFailure] = field(default_factory=dict)

    @property
    def hosts(self) -> list[str]:
        return list(self.failures)

    @property
    def example(self) -> HostFailure:
        """The first host's failure, which is printed for the whole group."""
        return next(iter(self.failures.values()))

    @property
    def is_uniform(self) -> bool:
        return len(set(self.failures.values())) == 1


def classify_failure(host: str, failure: HostFailure) -> tuple[str, str]:
    """Return a value that is equal for the failures that have the same reason.

    A failure with a fix has a known reason, and the same fix helps on all such hosts. Any other failure is compared by
    the first line of its message.
    """
    return failure.cause, _generalize(host, failure.fix or get_first_line(failure))


def group_failures(failures: Iterable[tuple[str, HostFailure]], *, verbose: bool = False) -> list[FailureGroup]:
    """Group the failures, given with their hosts, by reason. With `verbose`, only identical failures share a group."""
    groups: dict[object, FailureGroup] = {}
    for host, failure in failures:
        key = failure if verbose else classify_failure(host, failure)
        groups.setdefault(key, FailureGroup()).failures[host] = failure
    return list(groups.values())


def format_differences(group: FailureGroup) -> Iterator[str]:
    """Yield the lines that say how the other hosts' failures differ from the example. Yield nothing if they do not."""
    if group.is_uniform:
        return

    hosts_by_wording: dict[str, list[str]] = {}
    for host, failure in group.failures.items():
        hosts_by_wording.setdefault(_generalize(host, get_first_line(failure)), []).append(host)

    _, *other_wordings = hosts_by_wording.values()
    for hosts in other_wordings[:MAX_OTHER_MESSAGES]:
        yield f"{host_list(hosts, 40)}: {summarize_failure(group.failures[hosts[0]])}"
    yield f"The example is from {group.hosts[0]}. Add -v to see each host's own message."


def format_failures(failures: Mapping[str, HostFailure], *, verbose: bool, consequence: str = "") -> Iterator[str]:
    """Yield the failures of a command that has no summary: for each reason its hosts, one message, and the fix.

    `consequence` precedes the cause, as in `h1: its requests are missing: unreachable: …`.
    """
    for group in group_failures(failures.items(), verbose=verbose):
        failure = group.example
        yield click.style(f"{host_list(group.hosts, 60)}: {consequence}{failure.cause}: {failure.message}", fg="red")
        yield from (f"  {line}" for line in format_differences(group))
        if failure.fix:
            yield f"  → {failure.fix}"


def summarize_failure(failure: HostFailure) -> str:
    """Return a failure in one line. If its first line only introduces a command's output, add the reason from there."""
    first_line = get_first_line(failure)
    output = [line.strip() for line in failure.message.splitlines()[1:] if line.strip()]
    if not (first_line.endswith(":") and output):
        return first_line
    return f"{first_line} {next(filter(_ERROR_LINE.match, output), output[-1])}"


def get_first_line(failure: HostFailure) -> str:
    return next(iter(failure.message.splitlines()), "")


def _generalize(host: str, text: str) -> str:
    """Return the text without the host's name and without numbers, which differ from host to host."""
    return re.sub(r"\d+", "#", re.sub(rf"(?<![\w-]){re.escape(host)}(?![\w-])", "HOST", text))
