"""Checks, for `mesosctl check`, that the hosts' clocks agree with each other and with the control machine's clock.

A host's *offset* is the number of seconds by which its clock is ahead of the control machine's. Each host's offset is
compared with the median offset of all hosts.

A host reads its clock at some moment between mesosctl's request and the answer. An overloaded host can take seconds to
answer. So an offset is only known to lie in a range, from `Facts.clock` to `Facts.clock + Facts.clock_uncertainty`. A
clock counts as wrong only if the whole range is beyond the limit.
"""

from collections.abc import Iterator, Mapping
from statistics import median
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.problems import Problem, Severity
from mesosctl.shared.durations import format_duration

CLOCK_SKEW = "clock-skew"
OWN_CLOCK_SECONDS = 60
"""How far the control machine's clock may be from the hosts' clocks.

The limit is generous, because the running cluster does not depend on the control machine's clock.
"""


class ClockOffset(NamedTuple):
    """The range of seconds by which one clock is ahead of another."""

    least: float = 0.0
    most: float = 0.0

    @property
    def certain(self) -> float:
        """The smallest offset that fits the range: the end that is closest to zero, or 0 if the range includes zero.

        The clock is certainly off by at least this much, however slow the answers were. The value is negative for a
        clock that is behind.
        """
        return max(self.least, 0.0) + min(self.most, 0.0)


def compute_median_offset(facts: Mapping[str, Facts]) -> ClockOffset:
    """Return how far the median of the hosts' clocks is ahead of the control machine's."""
    if not facts:
        return ClockOffset()
    return ClockOffset(
        median(host.clock for host in facts.values()),
        median(host.clock + host.clock_uncertainty for host in facts.values()),
    )


def needs_measuring_again(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether some host's clock looks wrong, but was read too slowly to be sure."""
    median_clock = compute_median_offset(facts)
    for host_facts in facts.values():
        looks_wrong = abs(host_facts.clock - median_clock.least) > cluster.time.max_skew
        certain_offset = _compute_offset_from_median(host_facts, median_clock).certain
        if looks_wrong and abs(certain_offset) <= cluster.time.max_skew:
            return True
    return False


def judge_host(cluster: Cluster, name: str, facts_by_host: Mapping[str, Facts], median_clock: ClockOffset) -> Problem:
    """Return an OK result if the clock of the host `name` is close enough to the median, and otherwise an error.

    `facts_by_host` has the facts of all hosts that answered, and `median_clock` is the median of their offsets.
    """
    limit = cluster.time.max_skew
    offset = _compute_offset_from_median(facts_by_host[name], median_clock)
    reference = f"the median of {len(facts_by_host)} hosts"

    if abs(offset.certain) > limit:
        text = f"{_describe_offset(offset.certain)} {reference}; the limit is {limit:g} s (time.max_skew)"
        return Problem(CLOCK_SKEW, (name,), text, "set the clock, and run a time service")

    text = f"{_describe_offset((offset.least + offset.most) / 2)} {reference}"
    if (uncertainty := (offset.most - offset.least) / 2) > limit / 2:
        text += f", give or take {uncertainty:.1f} s, because the hosts answered slowly"
    return Problem(CLOCK_SKEW, (name,), text, severity=Severity.OK)


def judge_control_machine(facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a warning if the control machine's clock is far from the median of the hosts' clocks."""
    hosts_ahead = compute_median_offset(facts).certain
    if abs(hosts_ahead) <= OWN_CLOCK_SECONDS:
        return
    direction = "behind" if hosts_ahead > 0 else "ahead of"
    yield Problem(
        CLOCK_SKEW,
        (),
        f"this machine's clock is {format_duration(abs(hosts_ahead))} {direction} the hosts', so certificates, "
        "backups and the audit log may get wrong times",
        "set the clock that is wrong, and run a time service there",
        severity=Severity.WARNING,
    )


def _compute_offset_from_median(host_facts: Facts, median_clock: ClockOffset) -> ClockOffset:
    """Return the range by which a host's clock is ahead of the median."""
    return ClockOffset(
        host_facts.clock - median_clock.most, host_facts.clock + host_facts.clock_uncertainty - median_clock.least
    )


def _describe_offset(seconds_ahead: float) -> str:
    return f"{abs(seconds_ahead):.1f} s {'ahead of' if seconds_ahead > 0 else 'behind'}"
