"""Defines `Problem`, which describes something that is wrong with a cluster, or that an operation would break.

The checks before an operation, `mesosctl status` and `mesosctl doctor` all report their findings as problems. The ids
of problems are declared in `ids/`, and looked up through `catalogue`.
"""

from collections.abc import Iterable
from dataclasses import KW_ONLY, replace

from mesosctl.errors import Severity
from mesosctl.support.frozen import frozen
from mesosctl.support.text import MAX_LISTED_NAMES, host_list

__all__ = ["Problem", "Severity", "merge_problems"]


@frozen()
class Problem:
    """What is wrong, where, and what to do about it. A problem that stops an operation is called a refusal.

    Code may base decisions on `id`, `hosts`, `apps` and `severity`. The texts are only for people, and no code parses
    them.
    """

    id: str
    hosts: tuple[str, ...]
    """The names of all hosts concerned. Empty if the problem concerns the whole cluster."""
    text: str
    fix: str = ""
    """How to solve the problem without losing anything. It includes a command if there is a suitable one."""
    _: KW_ONLY
    title: str = ""
    """A short headline for `mesosctl doctor`, which then shows `text` below it as the evidence."""
    apps: tuple[str, ...] = ()
    """The ids of the apps, pods and jobs that the text is about."""
    severity: Severity = Severity.ERROR
    may_be_accepted: bool = False
    """Whether `--accept` lets an operation continue despite the problem."""
    symptom_of: str = ""
    """The id of another problem that can cause this problem.

    If a host has both problems, this problem is treated as a mere symptom of the other.
    """

    @property
    def where(self) -> str:
        """The hosts for a message. A long list is abbreviated."""
        return ", ".join(self.hosts) if len(self.hosts) <= MAX_LISTED_NAMES else host_list(self.hosts, width=60)

    def __str__(self) -> str:
        return ": ".join(filter(None, (self.where, self.title, self.text)))


def merge_problems(problems: Iterable[Problem]) -> list[Problem]:
    """Merge the problems that differ only in their hosts, and keep the order."""
    hosts_by_problem: dict[Problem, list[str]] = {}
    for problem in problems:
        without_hosts = replace(problem, hosts=())
        hosts_by_problem.setdefault(without_hosts, []).extend(problem.hosts)
    return [replace(problem, hosts=tuple(dict.fromkeys(names))) for problem, names in hosts_by_problem.items()]
