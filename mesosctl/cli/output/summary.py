"""Prints the summary at the end of a command such as `mesosctl bootstrap`, and chooses the command's exit code.

Secrets are already masked in the command's `Report`.

The text form of the summary fits on one screen. With `--output json`, standard output has only the following document:

    {"run": id, "cluster": name, "action": name, "seconds": number, "interrupted": bool,
     "counts": {"ok": n, "changed": n, "pending": n, "failed": n, "skipped": n},
     "changed_settings": [the fields of a `SettingChange`],
     "hosts": {NAME: {"failure": null or {"cause": id, "message": text, "fix": text},
                      "notes": [text],
                      "stages": [{"stage": name, "seconds": number,
                                  "results": [{"resource": text, "status": text, "message": text, "diff": text}]}]}}}

`status` is one of the keys of `counts`. `cause` is a short id such as "unreachable". `notes` are messages for the
operator that do not make the host fail.
"""

from contextlib import suppress
from dataclasses import asdict
from typing import Any

import click

from mesosctl.cli.common import RunOptions
from mesosctl.cli.output.achievements import format_achievements
from mesosctl.cli.output.failures import FailureGroup, format_differences, group_failures, summarize_failure
from mesosctl.cli.screen import echo, get_terminal_size, render, screen
from mesosctl.errors import ExitCode
from mesosctl.model.report import HostFailure, HostReport, Report, Status
from mesosctl.operations.runner import CONTINUE
from mesosctl.shared.durations import format_duration
from mesosctl.support.text import host_list, plural

_UNLIMITED_HEIGHT = 100_000
"""The height that is assumed if the output is not a terminal."""
MESSAGE_TAIL_LINES = 6
"""On a terminal, a failure's message is shortened to its first line and this many lines from its end."""


def show_summary(report: Report, options: RunOptions, *, with_text: bool = True, state: str = "") -> None:
    """Print the summary as text, or as a JSON or YAML document if --output asks for that.

    `with_text=False` suppresses the text form. A requested document is still printed. `state` is a sentence
    that says what the user now has.
    """
    # If standard output is a closed pipe, go on, so that the exit code still reports the result.
    with suppress(BrokenPipeError):

        def show_as_text(report: Report) -> None:
            if with_text:
                show_text(report, verbose=options.verbose, state=state)

        render(report, options.output, text=show_as_text, document=build_document)


def show_text(report: Report, *, verbose: bool = False, state: str = "") -> None:
    """Print the summary as text. Unless `verbose` is set, it is shortened to the terminal's height."""
    size = get_terminal_size()
    height = size.lines if screen.stream.isatty() and not verbose else _UNLIMITED_HEIGHT
    echo("\n".join(format_summary(report, size.columns, height, verbose=verbose, state=state)), wrap=True)


def show_notes(report: Report, *, verbose: bool) -> None:
    """Print the notes of a dry run, which the list of its changes leaves out."""
    for line in _format_notes(report, get_terminal_size().columns, verbose=verbose):
        echo(line, wrap=True)


def choose_exit_code(report: Report) -> ExitCode:
    if report.interrupted:
        return ExitCode.INTERRUPTED
    if report.failed:
        return ExitCode.FAILED
    return ExitCode.CHANGES_PENDING if report.count(Status.PENDING) else ExitCode.OK


def build_document(report: Report) -> dict[str, Any]:
    """Return the report as plain data, in the form that this module's docstring describes."""
    return {
        "run": report.run_id,
        "cluster": report.cluster,
        "action": report.action,
        "seconds": round(report.seconds, 3),
        "interrupted": report.interrupted,
        "counts": {str(status): report.count(status) for status in Status},
        "changed_settings": [asdict(change) for change in report.changed_settings],
        "hosts": {name: _build_host_document(host) for name, host in report.hosts.items()},
    }


def build_failures_document(report: Report) -> dict[str, dict[str, str]]:
    """Return each host's failure by host name, for the field `failures` in a command's JSON output."""
    return {name: asdict(failure) for name, failure in report.failures.items()}


def _build_host_document(host: HostReport) -> dict[str, Any]:
    return {
        "failure": host.failure and asdict(host.failure),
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


def format_summary(report: Report, width: int, height: int, *, verbose: bool = False, state: str = "") -> list[str]:
    """Return the summary as at most `height` - 1 lines, which leaves a line for the shell's prompt.

    If the full text is too long, the failures are reduced to one line for each cause, and the achievements move to
    the end. Whatever still does not fit is cut off.
    """
    head = ["", _format_headline(report)]
    max_body_lines = height - 1 - len(head)
    achievements = [f"  {line}" for line in (state, *format_achievements(report)) if line]
    notes = _format_notes(report, width, verbose=verbose)
    interruption = _format_interruption(report, width)

    failures = _format_failures(report, width, verbose=verbose, shortens_messages=height < _UNLIMITED_HEIGHT)
    body = [*achievements, *failures, *interruption, *notes]
    if len(body) > max_body_lines:
        body = _truncate_lines(
            [*_format_failures_briefly(report, width), *interruption, *notes, "", *achievements], max_body_lines
        )
    return [*head, *body]


def _format_headline(report: Report) -> str:
    """Return the first line, such as `bootstrap prod: 2 of 5 hosts changed in 8.3 s`."""
    total = len(report.hosts)
    failed = len(_list_failed_hosts(report))
    changed = sum(bool(host.count(Status.CHANGED)) for host in report.hosts.values())
    pending = sum(bool(host.count(Status.PENDING)) for host in report.hosts.values())

    def format_share(count: int) -> str:
        return plural(count, "host") if count == total or failed else f"{count} of {total} hosts"

    parts = []
    if report.interrupted:
        parts.append(click.style("interrupted", fg="red", bold=True))
    if failed:
        parts.append(click.style(f"{failed} of {total} hosts failed", fg="red", bold=True))
    if pending:
        parts.append(click.style(f"changes pending on {format_share(pending)}", fg="yellow", bold=True))
    elif changed:
        parts.append(click.style(f"{format_share(changed)} changed", bold=True))
    elif not parts:
        parts.append(f"{click.style('nothing to change', fg='green', bold=True)} on {plural(total, 'host')}")
    return f"{report.action} {report.cluster}: {', '.join(parts)} in {format_duration(report.seconds, tenths=True)}"


def _format_failures(report: Report, width: int, *, verbose: bool, shortens_messages: bool) -> list[str]:
    """Return a paragraph for each reason of failure, with its hosts, one host's message, and the fix.

    With `verbose`, each distinct message gets a paragraph.
    """
    lines = []
    for group in group_failures(_list_failed_hosts(report), verbose=verbose):
        failure = group.example
        first, *rest = failure.message.splitlines() or [""]
        if len(rest) > MESSAGE_TAIL_LINES and shortens_messages:
            rest = ["…", *rest[-MESSAGE_TAIL_LINES:]]
        lines += ["", _format_group_heading(group, width) + first]
        lines += [f"    {line}" for line in rest]
        lines += [f"  {line}" for line in format_differences(group)]
        lines += [f"  → {line}" for line in failure.fix.splitlines()]
    return lines


def _format_failures_briefly(report: Report, width: int) -> list[str]:
    """Return a line for each reason of failure, followed by the fix.

    The line lists the hosts that failed for this reason. It then quotes the start of the first host's message.
    """
    groups = group_failures(_list_failed_hosts(report))
    lines = [""] if groups else []
    for group in groups:
        lines.append(_format_group_heading(group, width) + summarize_failure(group.example))
        lines += [f"  → {line}" for line in group.example.fix.splitlines()]
    return lines


def _format_group_heading(group: FailureGroup, width: int) -> str:
    """Return the hosts and the cause, which precede the message of the group's example."""
    heading = click.style(f"{host_list(group.hosts, width // 2)}: {group.example.cause}: ", fg="red")
    return heading if group.is_uniform else f"{heading}e.g. "


def _list_failed_hosts(report: Report) -> list[tuple[str, HostFailure]]:
    """Return the name and failure of each failed host. A host that was only stopped by Ctrl-C does not count."""
    return [(name, failure) for name, failure in report.failures.items() if failure.cause != "interrupted"]


def _format_interruption(report: Report, width: int) -> list[str]:
    """Return the lines that say where Ctrl-C has stopped each host, and how to continue.

    Return [] if the command was not interrupted. After Ctrl-C, a host's remaining resources are reported as skipped, so
    the first skipped resource is where the host stopped. If no resource was skipped, the host's last stage is shown.
    """
    if not report.interrupted:
        return []

    groups: dict[str, list[str]] = {}
    for name, host in report.hosts.items():
        if not host.failure or host.failure.cause != "interrupted":
            continue
        stopped_at = "connecting"
        if host.stages:
            last_stage = host.stages[-1]
            skipped = (result.resource for result in last_stage.results if result.status is Status.SKIPPED)
            stopped_at = next(skipped, "") or last_stage.stage
        groups.setdefault(stopped_at, []).append(name)

    rows = [f"  {host_list(hosts, width // 2)}: {stopped_at}" for stopped_at, hosts in groups.items()]
    stop_lines = ["Stopped at:", *rows] if rows else []
    return ["", *stop_lines, CONTINUE]  # CONTINUE is the advice to run the command again


def _format_notes(report: Report, width: int, *, verbose: bool) -> list[str]:
    """Return the section `Notes:`, with each distinct note and its hosts, or [] if there are none."""
    groups: dict[str, list[str]] = {}
    for name, host in report.hosts.items():
        for note in host.notes:
            groups.setdefault(note if verbose else host.brief_notes.get(note, note), []).append(name)
    rows = [f"  {click.style(note, fg='yellow')}: {host_list(hosts, width // 2)}" for note, hosts in groups.items()]
    return ["", "Notes:", *rows] if rows else []


def _truncate_lines(lines: list[str], max_lines: int) -> list[str]:
    """Return at most `max_lines` lines. If any lines are dropped, the last line says how many."""
    if len(lines) <= max_lines:
        return lines
    dropped_count = len(lines) - max_lines + 1
    return [*lines[: max_lines - 1], f"… {dropped_count} more lines; --output json has all of them"]
