"""The changes of a run, with their diffs: stage by stage, what is the same on several hosts once."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

import click

from mesosctl.cli.output.display import COLOURS
from mesosctl.report import Report, Result, Status
from mesosctl.text import host_list

CHANGES = (Status.PENDING, Status.CHANGED)
DIFF_COLOURS = {"+": "green", "-": "red", "@": "cyan"}


@dataclass(slots=True)
class ChangeOnHosts:
    """A change, and the hosts that share it."""

    result: Result
    hosts: list[str] = field(default_factory=list)


def lines(report: Report, titles: Mapping[str, str], width: int, *, diffs: bool) -> Iterator[str]:
    """The changes of a report as lines of text. `titles` has the title of each stage by name, in the stages' order."""
    by_stage = grouped(report, diffs=diffs)
    # A stage that the run has added, such as a server joining the ensemble, keeps its place.
    in_order = (stage for stage in titles if stage in by_stage)
    for stage in [next(in_order) if stage in titles else stage for stage in by_stage]:
        yield ""
        yield click.style(f"{titles.get(stage, stage)} ({stage})", bold=True)
        for change in by_stage[stage]:
            yield f"  {_headline(change, width)}"
            if diffs and change.result.diff:
                yield from (f"      {_coloured(line)}" for line in change.result.diff.splitlines())


def grouped(report: Report, *, diffs: bool) -> dict[str, list[ChangeOnHosts]]:
    """The changes by stage, in the order in which they were made. Without `diffs`, those that differ only there are
    one."""
    stages: dict[str, dict[Result, ChangeOnHosts]] = {}
    for name, host in report.hosts.items():
        for stage in host.stages:
            for result in stage.results:
                if result.status in CHANGES:
                    changes = stages.setdefault(stage.stage, {})
                    shown = result if diffs else replace(result, diff="")
                    changes.setdefault(shown, ChangeOnHosts(shown)).hosts.append(name)
    return {stage: list(changes.values()) for stage, changes in stages.items()}


def _headline(change: ChangeOnHosts, width: int) -> str:
    result = change.result
    message = f": {result.message.splitlines()[0].strip()}" if result.message else ""
    text = f"{result.resource}{message}"
    hosts = host_list(change.hosts, max(width - len(text) - 6, 16))
    return f"{click.style(text, fg=COLOURS[result.status])}  {click.style(hosts, fg='bright_black')}"


def _coloured(line: str) -> str:
    bold = line.startswith(("---", "+++"))
    return click.style(line, bold=True) if bold else click.style(line, fg=DIFF_COLOURS.get(line[:1]))
