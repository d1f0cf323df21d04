"""The summary of a run, on one screen or as one JSON document.

The JSON document, the only thing on standard output then:

    {"run": id, "cluster": name, "action": name, "seconds": number, "interrupted": bool,
     "counts": {"ok": n, "changed": n, "pending": n, "failed": n, "skipped": n},
     "hosts": {NAME: {"failure": null or {"cause": id, "message": text, "fix": text},
                      "notes": [text],
                      "stages": [{"stage": name, "seconds": number,
                                  "results": [{"resource": text, "status": text, "message": text, "diff": text}]}]}}}

`status` is a `Status`, `cause` that of a `HostFailure`. Secrets are masked already.
"""

from __future__ import annotations

import shutil
from contextlib import suppress
from dataclasses import asdict
from typing import Any

import click

from mesosctl.cli.common import RunOptions
from mesosctl.cli.output.changes import COLOURS
from mesosctl.cli.screen import echo, render, screen
from mesosctl.errors import ExitCode
from mesosctl.model.report import HostFailure, HostReport, Report, Status
from mesosctl.operations.runner import CONTINUE
from mesosctl.support.text import duration, host_list, plural

UNLIMITED = 100_000
"""Number of lines if the output is not a terminal."""
MESSAGE_LINES = 6
"""Lines of a failure's message that are shown."""


def show(report: Report, options: RunOptions, *, with_text: bool = True) -> None:
    """Print the summary of a run, or its document."""
    with suppress(BrokenPipeError):  # without a reader, the exit code still reports the result
        render(report, options.output, text=show_text if with_text else lambda report: None, document=document)


def show_text(report: Report) -> None:
    size = shutil.get_terminal_size((100, 40))
    height = size.lines if screen.stream.isatty() else UNLIMITED
    echo("\n".join(lines(report, size.columns, height)), wrap=True)


def show_remarks(report: Report) -> None:
    """Print what the changes of a plan do not show: the hosts that failed, and notes."""
    width = shutil.get_terminal_size((100, 40)).columns
    failures = ["", _headline(report), *_kinds_of_failures(report, width)] if report.failures else []
    for line in [*failures, *_notes(report, width)]:
        echo(line, wrap=True)


def exit_code(report: Report) -> ExitCode:
    """The exit code for a report."""
    if report.interrupted:
        return ExitCode.INTERRUPTED
    if report.failed:
        return ExitCode.FAILED
    return ExitCode.CHANGES_PENDING if report.count(Status.PENDING) else ExitCode.OK


def document(report: Report) -> dict[str, Any]:
    """The run as plain data for JSON, as described at the top of this module."""
    return {
        "run": report.run_id,
        "cluster": report.cluster,
        "action": report.action,
        "seconds": round(report.seconds, 3),
        "interrupted": report.interrupted,
        "counts": {str(status): report.count(status) for status in Status},
        "hosts": {name: _host_document(host) for name, host in report.hosts.items()},
    }


def failures_document(report: Report) -> dict[str, dict[str, str]]:
    """The field `failures` of a command's document."""
    return {name: asdict(failure) for name, failure in report.failures.items()}


def _host_document(host: HostReport) -> dict[str, Any]:
    failure = host.failure
    return {
        "failure": failure and {"cause": failure.cause, "message": failure.message, "fix": failure.fix},
        "notes": list(host.notes),
        "stages": [
            {
                "stage": stage.stage,
                "seconds": round(stage.seconds, 3),
                "results": [
                    {
                        "resource": result.resource,
                        "status": str(result.status),
                        "message": result.message,
                        "diff": result.diff,
                    }
                    for result in stage.results
                ],
            }
            for stage in host.stages
        ],
    }


def lines(report: Report, width: int, height: int) -> list[str]:
    """The summary of a run in at most `height` - 1 lines of text; with many failures, one line of each kind."""
    head = ["", _headline(report)]
    room = height - 1 - len(head)
    counts, notes = _counts(report, width), _notes(report, width)
    stopped = _stopped(report, width)
    body = [*counts, *_failures(report, width), *stopped, *notes]
    if len(body) > room:
        body = _cut([*_kinds_of_failures(report, width), *stopped, *notes, *counts], room)
    return [*head, *body]


def _headline(report: Report) -> str:
    failed = len(_failed(report))
    changes, pending = report.count(Status.CHANGED), report.count(Status.PENDING)
    parts = []
    if report.interrupted:
        parts.append(click.style("interrupted", fg="red", bold=True))
    if failed:
        parts.append(click.style(f"{failed} of {len(report.hosts)} hosts failed", fg="red", bold=True))
    if pending:
        parts.append(click.style(f"{plural(pending, 'change')} pending", fg="yellow", bold=True))
    elif changes:
        parts.append(click.style(plural(changes, "change"), bold=True))
    elif not parts:
        parts.append(click.style("nothing to change", fg="green", bold=True))
    where = "" if failed and not (changes or pending) else f" on {plural(len(report.hosts), 'host')}"
    return f"{report.action} {report.cluster}: {', '.join(parts)}{where} in {duration(report.seconds, tenths=True)}"


def _counts(report: Report, width: int) -> list[str]:
    """Hosts with the same counts share a line."""
    shown = [status for status in Status if report.count(status)]
    groups: dict[tuple[int, ...], list[str]] = {}
    for name, host in report.hosts.items():
        groups.setdefault(tuple(host.count(status) for status in shown), []).append(name)
    if not shown:
        return []
    table = ["", "".join(f"{status:>9}" for status in shown) + "  hosts"]
    for counts, hosts in groups.items():
        cells = (
            click.style(f"{count or '-':>9}", fg=COLOURS[status] if count else None)
            for count, status in zip(counts, shown, strict=True)
        )
        table.append("".join(cells) + "  " + host_list(hosts, width - 9 * len(shown) - 2))
    return table


def _failures(report: Report, width: int) -> list[str]:
    """A block of lines for each kind of failure."""
    groups: dict[HostFailure, list[str]] = {}
    for name, failure in _failed(report):
        groups.setdefault(failure, []).append(name)
    text = []
    for failure, hosts in groups.items():
        first, *rest = failure.message.splitlines() or [""]
        if len(rest) > MESSAGE_LINES:
            rest = ["…", *rest[-MESSAGE_LINES:]]
        text += ["", _red(f"{host_list(hosts, width // 2)}: {failure.cause}: ") + first]
        text += [f"    {line}" for line in rest]
        text += [f"  → {line}" for line in failure.fix.splitlines()]
    return text


def _kinds_of_failures(report: Report, width: int) -> list[str]:
    """Each cause with its hosts, and the message of the first one."""
    groups: dict[tuple[str, str], list[tuple[str, HostFailure]]] = {}
    for name, failure in _failed(report):
        groups.setdefault((failure.cause, failure.fix), []).append((name, failure))
    text = [""] if groups else []
    for (cause, fix), members in groups.items():
        hosts = host_list([name for name, _ in members], width // 2)
        message, *_ = members[0][1].message.splitlines() or [""]
        text.append(_red(f"{hosts}: {cause}: ") + (message if len(members) == 1 else f"e.g. {message}"))
        text += [f"  → {line}" for line in fix.splitlines()]
    return text


def _failed(report: Report) -> list[tuple[str, HostFailure]]:
    """The hosts that failed, without those that Ctrl-C stopped."""
    failures = ((name, host.failure) for name, host in report.hosts.items() if host.failure)
    return [(name, failure) for name, failure in failures if failure.cause != "interrupted"]


def _stopped(report: Report, width: int) -> list[str]:
    """The stages in which Ctrl-C stopped hosts."""
    if not report.interrupted:
        return []
    groups: dict[str, list[str]] = {}
    for name, host in report.hosts.items():
        if host.failure and host.failure.cause == "interrupted":
            last = host.stages[-1] if host.stages else None
            begun = (
                next((result.resource for result in last.results if result.status is Status.SKIPPED), "")
                if last
                else ""
            )
            groups.setdefault(begun or (last.stage if last else "connecting"), []).append(name)
    rows = [f"  {host_list(hosts, width // 2)}: {step}" for step, hosts in groups.items()]
    return [
        "",
        *(["Stopped at:", *rows] if rows else []),
        CONTINUE,
    ]


def _red(text: str) -> str:
    return click.style(text, fg="red")


def _notes(report: Report, width: int) -> list[str]:
    groups: dict[str, list[str]] = {}
    for name, host in report.hosts.items():
        for note in host.notes:
            groups.setdefault(note, []).append(name)
    rows = [f"  {click.style(note, fg='yellow')}: {host_list(hosts, width // 2)}" for note, hosts in groups.items()]
    return ["", "Notes:", *rows] if rows else []


def _cut(text: list[str], room: int) -> list[str]:
    """Truncate to a number of lines. The last one says how many are missing."""
    if len(text) <= room:
        return text
    left = len(text) - room + 1
    return [*text[: room - 1], f"… {left} more lines; --output json has all of them"]
