"""Formats the changes that a command has made on the hosts, or that a dry run would make.

A command such as `mesosctl bootstrap` works in stages, such as setting up ZooKeeper and then the masters. Its `Report`
has a `Result` for each file, package or service on each host. This module lists the changes stage by stage. A change
that is the same on several hosts is shown only once.

`format_changes` lists every change, with diffs on request. `format_overview` shortens a large plan by counting its
*additions*. An addition is a change that only adds something, such as a file, a package, or a block of lines in a file.
For an addition, `get_added_kind` returns a word such as "file". For any other change it returns "".
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

import click

from mesosctl.cli.output.phrases import describe_change, format_on_hosts, get_added_kind
from mesosctl.cli.screen import wrap_message, wrap_text
from mesosctl.model.report import Report, Result, Status
from mesosctl.support.text import plural

CHANGE_STATUSES = (Status.PENDING, Status.CHANGED)
STATUS_COLOURS = {
    Status.OK: "green",
    Status.CHANGED: "yellow",
    Status.PENDING: "yellow",
    Status.FAILED: "red",
    Status.SKIPPED: "bright_black",
}
DIFF_COLOURS = {"+": "green", "-": "red", "@": "cyan"}
MAX_LISTED_ADDITIONS = 12
"""If a plan has more additions than this, the overview counts them instead of listing them."""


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
                f"  {_format_change_line(describe_change(change.result), change.hosts, len(report.hosts))}"
            )
            if diffs and change.result.diff:
                yield from (f"      {_colour_diff_line(line)}" for line in change.result.diff.splitlines())


def format_overview(report: Report, titles: Mapping[str, str]) -> Iterator[str]:
    """Yield the lines of a plan that is meant to fit on one screen.

    If there are many additions, such as new files, they are only counted. Every other change is always listed, because
    it may overwrite or remove something.
    """
    by_stage = _sort_stages(group_changes(report, diffs=False), titles)
    addition_count = sum(bool(get_added_kind(change.result)) for changes in by_stage.values() for change in changes)
    if addition_count <= MAX_LISTED_ADDITIONS:
        yield from format_changes(report, titles, diffs=False)
        return

    yield ""
    yield "Plan (-v lists every file, --diff its content):"
    margin = max(map(len, by_stage)) + 1
    for stage, changes in by_stage.items():
        label = click.style(stage.ljust(margin), bold=True)
        for row in _summarize_stage(changes, len(report.hosts)):
            yield wrap_text(label + row, indent=margin + 2)
            label = " " * margin  # only the first row shows the stage's name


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


def _summarize_stage(changes: Sequence[ChangeOnHosts], host_count: int) -> Iterator[str]:
    """Yield the rows that summarize one stage. `host_count` is the number of hosts that the command works on.

    The first row counts the additions other than packages, and the second row lists the new packages. Then each other
    change gets its own row, if it has a `message` that describes its effect. The changes without a message, which are
    usually shell commands, share the last row.
    """
    if additions := [change for change in changes if get_added_kind(change.result) not in ("", "package")]:
        counts = Counter(get_added_kind(change.result) for change in additions)
        hosts = list(dict.fromkeys(host for change in additions for host in change.hosts))
        summary = ", ".join(_format_count(kind, count) for kind, count in counts.items())
        yield f"add {summary} {_format_hosts(hosts, host_count)}"

    # `effects` are the parts of a change, and an addition has exactly one. If the addition installs packages, the
    # effect's `target` has their names, separated by spaces.
    installs = [change.result.effects[0] for change in changes if get_added_kind(change.result) == "package"]
    if packages := dict.fromkeys(name for effect in installs for name in effect.target.split()):
        yield f"install {', '.join(packages)}"

    for change in changes:
        if change.result.message and not get_added_kind(change.result):
            yield _format_change_line(describe_change(change.result), change.hosts, host_count)

    if commands := [change.result.resource for change in changes if not change.result.message]:
        yield f"apply: {'; '.join(commands)}"


def _format_count(kind: str, count: int) -> str:
    return f"{plural(count, kind)} of lines" if kind == "block" else plural(count, kind)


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


def _format_change_line(text: str, hosts: Sequence[str], host_count: int) -> str:
    return f"{click.style(text, fg='yellow')} {_format_hosts(hosts, host_count)}"


def _format_hosts(hosts: Sequence[str], host_count: int) -> str:
    return click.style(format_on_hosts(hosts, host_count), fg="bright_black")


def _colour_diff_line(line: str) -> str:
    is_header = line.startswith(("---", "+++"))
    return click.style(line, bold=True) if is_header else click.style(line, fg=DIFF_COLOURS.get(line[:1]))
