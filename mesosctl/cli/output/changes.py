"""Formats the changes that a command has made on the hosts, or that a dry run would make.

This module lists the changes stage by stage. A change that is the same on several hosts is shown only once.

`plan_overview.py` formats the shorter plan, which says what the changes mean.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

import click

from mesosctl.cli.output.phrases import describe_change, format_on_hosts
from mesosctl.cli.screen import wrap_message
from mesosctl.model.report import Report, Result, Status

CHANGE_STATUSES = (Status.PENDING, Status.CHANGED)
STATUS_COLOURS = {
    Status.OK: "green",
    Status.CHANGED: "yellow",
    Status.PENDING: "yellow",
    Status.FAILED: "red",
    Status.SKIPPED: "bright_black",
}
DIFF_COLOURS = {"+": "green", "-": "red", "@": "cyan"}


@dataclass(slots=True)
class ChangeOnHosts:
    """A change, and the hosts that share it."""

    result: Result
    hosts: list[str] = field(default_factory=list)


def format_changes(report: Report, titles: Mapping[str, str], *, diffs: bool) -> Iterator[str]:
    """Yield the lines that list a report's changes under a heading for each stage.

    `titles` maps the name of each stage to its title. The keys are in the order in which the stages run.
    """
    for stage, changes in _sort_stages(group_changes(report, diffs=diffs), titles).items():
        yield ""
        yield format_stage_heading(stage, titles)
        for change in changes:
            yield wrap_message(
                f"  {format_change_line(describe_change(change.result), change.hosts, len(report.hosts))}"
            )
            if diffs and change.result.diff:
                yield from (f"      {_colour_diff_line(line)}" for line in change.result.diff.splitlines())


def format_stage_heading(stage: str, titles: Mapping[str, str]) -> str:
    return click.style(f"{titles[stage]} ({stage})" if stage in titles else stage, bold=True)


def _sort_stages(
    by_stage: Mapping[str, list[ChangeOnHosts]], titles: Mapping[str, str]
) -> dict[str, list[ChangeOnHosts]]:
    """Return `by_stage` with its stages sorted into the order of `titles`.

    A stage is missing from `titles` if it was not planned, but added while the command ran. An example is the stage
    that joins a new ZooKeeper server. Such a stage keeps its position, and the other stages are sorted around it.
    """
    titled_stages = (stage for stage in titles if stage in by_stage)
    # For example, if `titles` has the order a, b, then the stages b, x, a become a, x, b.
    stages = [next(titled_stages) if stage in titles else stage for stage in by_stage]
    return {stage: by_stage[stage] for stage in stages}


def group_changes(report: Report, *, diffs: bool) -> dict[str, list[ChangeOnHosts]]:
    """Return the changes of each stage in the order in which they were made, each with the hosts that share it.

    If `diffs` is false, changes that differ only in their diffs count as the same change.
    """
    changes_by_stage: dict[str, dict[Result, ChangeOnHosts]] = {}
    for host_name, host_report in report.hosts.items():
        for stage in host_report.stages:
            for result in stage.results:
                if result.status in CHANGE_STATUSES:
                    changes = changes_by_stage.setdefault(stage.stage, {})
                    shown = result if diffs else replace(result, diff="")
                    changes.setdefault(shown, ChangeOnHosts(shown)).hosts.append(host_name)
    return {stage: list(changes.values()) for stage, changes in changes_by_stage.items()}


def format_change_line(text: str, hosts: Sequence[str], host_count: int) -> str:
    where = format_on_hosts(hosts, host_count)
    return f"{click.style(text, fg='yellow')} {click.style(where, fg='bright_black')}"


def _colour_diff_line(line: str) -> str:
    is_header = line.startswith(("---", "+++"))
    return click.style(line, bold=True) if is_header else click.style(line, fg=DIFF_COLOURS.get(line[:1]))
