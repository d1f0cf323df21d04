"""Formats what a plan will do to the hosts, in the user's words and grouped by topic.

    Cluster configuration
      configure ZooKeeper on 3 hosts
        change /etc/zookeeper/conf/zoo.cfg on h1
    Services
      restart zookeeper on h1

A long plan is condensed to about one screen. `changes.py` lists every single change instead.
"""

from collections.abc import Collection, Iterator, Mapping

import click

from mesosctl.cli.output.changes import format_change_line
from mesosctl.cli.output.plan_lines import PlanLine, collect_sections, condense_lines, get_phrase
from mesosctl.cli.screen import wrap_text
from mesosctl.model.report import Report, Status

MAX_MINOR_DETAILS = 3
"""If a plan has more details than this that can do no harm, such as new files, it leaves them out."""
MAX_FULL_LINES = 12
"""If a plan has more lines than this, without headings and details, its routine lines are merged."""

Sections = Mapping[str, list[PlanLine]]


def format_overview(
    report: Report, titles: Mapping[str, str], own_paths: Mapping[str, Collection[str]] = {}
) -> Iterator[str]:
    """Yield the lines of the plan that the user is asked to approve. `titles` has the title of each stage by name."""
    sections = collect_sections(report, Status.PENDING, titles, own_paths)
    if sections:
        condenses = _is_long(sections)
        yield ""
        yield f"Plan{_format_scope(report) if condenses else ''} (more with -v or --diff):"
        yield from _format_sections(sections, report, condenses=condenses, with_details=True)


def format_effects(report: Report, titles: Mapping[str, str], *, verbose: bool = False) -> Iterator[str]:
    """Yield the overview without its details, to follow a list of every change. Yield nothing if it adds nothing."""
    if any(result.status is Status.PENDING and get_phrase(result) for _, result in report.results()):
        sections = collect_sections(report, Status.PENDING, titles)
        condenses = _is_long(sections) and not verbose
        yield ""
        yield f"In short{_format_scope(report) if condenses else ''}:"
        yield from _format_sections(sections, report, condenses=condenses, with_details=False)


def _is_long(sections: Sections) -> bool:
    return sum(map(len, sections.values())) > MAX_FULL_LINES


def _format_scope(report: Report) -> str:
    """Return the words that tell the reader of a condensed plan where a line without hosts applies."""
    return f" for all {len(report.hosts)} hosts, unless a line lists some" if len(report.hosts) > 1 else ""


def _format_sections(sections: Sections, report: Report, *, condenses: bool, with_details: bool) -> Iterator[str]:
    minor_count = sum(len(line.details.keys() - line.notable_details) for lines in sections.values() for line in lines)
    lists_minor_details = minor_count <= MAX_MINOR_DETAILS

    for heading, all_lines in sections.items():
        lines = condense_lines(all_lines) if condenses else all_lines
        if lines:
            yield click.style(heading, bold=True)
        for line in lines:
            yield wrap_text(f"  {_format_line(line, report, condenses=condenses)}", indent=6)
            for detail, hosts in line.details.items():
                if with_details and (lists_minor_details or detail in line.notable_details):
                    text = format_change_line(
                        detail, [name for name in report.hosts if name in hosts], len(report.hosts)
                    )
                    yield wrap_text(f"    {click.unstyle(text)}", indent=6)


def _format_line(line: PlanLine, report: Report, *, condenses: bool) -> str:
    where = line.format_hosts(report)
    if condenses and _format_scope(report) and len(line.hosts) == len(report.hosts):
        where = ""

    text = click.style(line.text, fg="yellow")
    return f"{text} {click.style(where, fg='bright_black')}" if where else text
