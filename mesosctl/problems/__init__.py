"""The record for something that is wrong with a cluster, or would be after an operation."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import KW_ONLY, replace

from mesosctl.errors import Severity
from mesosctl.support.frozen import frozen
from mesosctl.support.text import SHOWN, host_list

__all__ = ["Problem", "Severity", "merged"]


@frozen()
class Problem:
    """What is wrong, where, and what to do about it.

    Code decides by `id`, `hosts`, `apps` and `severity`. The texts are for people, and nothing reads them back.
    """

    id: str
    hosts: tuple[str, ...]
    """The names of all hosts concerned. Empty if the problem is one of the whole cluster."""
    text: str
    fix: str = ""
    """The way out that loses nothing. It names a command wherever there is one."""
    _: KW_ONLY
    title: str = ""
    """A few words that head the text in `doctor`, which then is the evidence for them."""
    apps: tuple[str, ...] = ()
    """The ids of the apps, pods and jobs that the text is about."""
    severity: Severity = Severity.ERROR
    may_be_accepted: bool = False
    """Whether `--accept` lets an operation continue despite the problem."""
    symptom_of: str = ""
    """The id of a problem that explains this one, if the same host has it."""

    @property
    def where(self) -> str:
        """The hosts for a message. A long list is abbreviated."""
        return ", ".join(self.hosts) if len(self.hosts) <= SHOWN else host_list(self.hosts, 60)

    def __str__(self) -> str:
        return ": ".join(filter(None, (self.where, self.title, self.text)))


def merged(problems: Iterable[Problem]) -> list[Problem]:
    """Merge the problems that differ only in their hosts, and keep the order."""
    hosts: dict[Problem, list[str]] = {}
    for problem in problems:
        hosts.setdefault(replace(problem, hosts=()), []).extend(problem.hosts)
    return [replace(problem, hosts=tuple(dict.fromkeys(names))) for problem, names in hosts.items()]
