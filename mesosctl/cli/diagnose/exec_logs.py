"""The commands `mesosctl exec`, which runs a command on the hosts, and `mesosctl logs`, which shows a service's logs.

With `--output json`, `exec` prints:

    {"cluster": name, "command": text,
     "hosts": {HOST: {"status": number or null, "output": text,
                      "failure": null or {"cause": id, "message": text, "fix": text}}}}

`logs` prints:

    {"cluster": name, "service": name, "failures": {HOST: …},
     "entries": [{"time": seconds since 1970, "host": name, "text": text, "follows": bool}]}

The field `follows` is true for a continuation line, such as a line of a stack trace.

With the unrelated option `--follow`, `logs` prints each entry as a JSON object on its own line, and nothing else.
"""

import shlex
import threading
from collections.abc import Mapping
from dataclasses import asdict
from datetime import datetime
from functools import partial
from pathlib import Path

import click

from mesosctl.cli.common import (
    RunOptions,
    dry_run_option,
    inventory_only_option,
    inventory_option,
    run_options,
    service_argument,
)
from mesosctl.cli.output.failures import format_failures
from mesosctl.cli.output.run_log import log_line
from mesosctl.cli.output.summary import build_failures_document, choose_exit_code
from mesosctl.cli.screen import Fields, echo, render, show_would_change
from mesosctl.cli.session import Session
from mesosctl.cli.user_command import WithUserCommand
from mesosctl.errors import ExitCode
from mesosctl.inspection import logs as log
from mesosctl.inspection.logs import LogLine
from mesosctl.model.report import Report
from mesosctl.operations.hosts.exec import EXIT_STATUS, ExecResult, execute
from mesosctl.support.text import host_list, printable_line

HOST_COLOURS = ("cyan", "green", "magenta", "yellow", "blue")
_HOST_LIST_WIDTH = 60
_TIMESTAMP_WIDTH = len("2025-01-31 18:00:00.000 ")


class _HostCommand(WithUserCommand):
    """Points to `app exec` if a word stands before `--`, as the name of a pod does for kubectl."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        words_after_dashes = len(args) - args.index("--") - 1 if "--" in args else len(args)
        remaining = super().parse_args(ctx, args)
        if not ctx.resilient_parsing and len(ctx.params["command"]) > words_after_dashes:
            word = shlex.quote(ctx.params["command"][0])
            echo(
                f"note: exec runs as root on the hosts, and {word} is the first word of its command. "
                f"For an app, run: mesosctl app exec {word} -- COMMAND",
                wrap=True,
                escape=True,
                err=True,
            )
        return remaining


@click.command(
    "exec",
    cls=_HostCommand,
    short_help="Run a command as root on all hosts, or on some.",
    context_settings={"allow_interspersed_args": False},
)
@click.argument("command", nargs=-1, required=True, type=click.UNPROCESSED, metavar="[--] COMMAND...")
@click.option("--stream", is_flag=True, help="Print each line as it arrives instead of the whole output at the end.")
@dry_run_option
@inventory_only_option
@run_options
def exec_(command: tuple[str, ...], inventory: Path, stream: bool, dry_run: bool, options: RunOptions) -> ExitCode:
    """Run a command as root on all hosts, or on some.

    The command runs on the hosts in parallel, with empty standard input. A single argument is run by the shell, so it
    can contain pipes. Several arguments are run as they are. Hosts with the same output are shown together.

    The options of `exec` go before the command. If the command has one of them too, such as -l, put -- before it.

    The command gets the variables of the cluster's proxy. Exits with 0 if it succeeded on all hosts.
    The audit log records who ran it.

    \b
    Examples:
      mesosctl exec 'df -h | head'
      mesosctl exec --limit agent -- uname -r
    """
    command_line = command[0] if len(command) == 1 else shlex.join(command)
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    if dry_run:
        hosts = host_list((host.name for host in session.limit.hosts), _HOST_LIST_WIDTH)
        return show_would_change(f"run as root on {hosts}: {printable_line(command_line)}", options.output)

    output_lock = threading.Lock()
    prefixes = _make_host_prefixes(session)

    def on_line(host: str, line: str) -> None:
        if stream:
            with output_lock:
                log_line(f"{prefixes[host]}{line}")

    with session.run("exec") as run:
        outcomes = execute(run, command_line, on_line)
    show = partial(_show_results, report=run.report, outputs=not stream, verbose=options.verbose)
    render(outcomes, options.output, text=show, document=partial(_exec_document, command_line, report=run.report))
    return choose_exit_code(run.report)


def _exec_document(command_line: str, outcomes: Mapping[str, ExecResult], report: Report) -> dict[str, object]:
    failures = build_failures_document(report)
    return {
        "cluster": report.cluster,
        "command": command_line,
        "hosts": {
            name: {"status": outcome.status, "output": "\n".join(outcome.lines), "failure": failures.get(name)}
            for name, outcome in outcomes.items()
        },
    }


def _show_results(outcomes: Mapping[str, ExecResult], report: Report, *, outputs: bool, verbose: bool) -> None:
    """Print the hosts' outputs if `outputs` is set, and then the hosts that failed, grouped by their error."""
    if outputs:
        _show_outputs(outcomes)
    # Do not report a non-zero exit status again if the heading of the host's output has just shown it.
    _show_failures(report, verbose=verbose, omit_exit_status=outputs)


def _show_failures(report: Report, *, verbose: bool, omit_exit_status: bool = False) -> None:
    """Print the hosts that failed, grouped by their error."""
    exits = {name: failure for name, failure in report.failures.items() if failure.cause == EXIT_STATUS}
    others = {name: failure for name, failure in report.failures.items() if name not in exits}

    lines = list(format_failures(others, verbose=verbose))
    if not omit_exit_status:
        # Different exit statuses are different results, so only identical ones share a line.
        lines += format_failures(exits, verbose=True)
    for line in lines:
        echo(line, err=True)


def _show_outputs(outcomes: Mapping[str, ExecResult]) -> None:
    """Print each distinct output once. Its heading lists the hosts that produced it, and their exit status."""
    groups: dict[tuple[int | None, tuple[str, ...]], list[str]] = {}
    for name, outcome in outcomes.items():
        groups.setdefault((outcome.status, tuple(outcome.lines)), []).append(name)

    for (status, lines), hosts in groups.items():
        # These hosts have neither output nor an exit status, for example because they were not reached.
        if status is None and not lines:
            continue
        status_note, colour = ("", "green") if status == 0 else (f" (exit status {status})", "red")
        echo(click.style(f"== {host_list(hosts, _HOST_LIST_WIDTH)}{status_note}", fg=colour, bold=True))
        for line in lines:
            echo(line)


@click.command(short_help="Show the logs of a cluster service from all its hosts.")
@service_argument
@inventory_option
@click.option(
    "-n",
    "--lines",
    "--tail",
    type=click.IntRange(min=1),
    default=100,
    show_default=True,
    metavar="N",
    help="Number of lines to show from the end of each host's log file and journal.",
)
@click.option(
    "--since", metavar="TIME", help="Show only lines newer than this, such as 90s, 10m, 2h, 3d or 2025-01-31T18:00."
)
@click.option("-f", "--follow", is_flag=True, help="Keep printing new lines until Ctrl-C.")
@run_options
def logs(service: str, inventory: Path, lines: int, since: str | None, follow: bool, options: RunOptions) -> ExitCode:
    """Show the logs of a cluster service from all its hosts.

    The command merges the service's log files and journals by time, and begins each line with its host. Times are in
    this machine's time zone. For the output of your own apps and tasks, use `mesosctl app logs`.

    \b
    Examples:
      mesosctl logs marathon --since 10m
      mesosctl logs zookeeper --limit m1 --follow
    """
    selected_service = log.find_component(service)
    start = None if since is None else log.parse_since(since)
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    prefixes = _make_host_prefixes(session)

    def show(entry: LogLine) -> None:
        log_line(f"{prefixes[entry.host]}{_format_log_line(entry)}")

    def show_all(entries: list[LogLine]) -> None:
        for entry in entries:
            show(entry)
        _show_failures(run.report, verbose=options.verbose)  # `run` is opened below

    def render_one(entry: LogLine) -> None:
        render(entry, options.output, text=show, document=asdict, is_one_of_many=True)

    entries: list[LogLine] = []
    with session.run("logs") as run:
        if follow:
            log.follow(run, selected_service, render_one, count=lines, since=start)
        else:
            entries = log.read_lines(run, selected_service, count=lines, since=start)

    # Ctrl-C is the normal way to stop following.
    if follow and run.report.interrupted:
        return ExitCode.OK
    if follow:
        _show_failures(run.report, verbose=options.verbose)
    else:
        render(entries, options.output, text=show_all, document=partial(_log_document, service, run.report))
    return choose_exit_code(run.report)


def _log_document(service: str, report: Report, entries: list[LogLine]) -> Fields:
    lines = [asdict(entry) for entry in entries]
    return {
        "cluster": report.cluster,
        "service": service,
        "entries": lines,
        "failures": build_failures_document(report),
    }


def _format_log_line(entry: LogLine) -> str:
    """Return a log line, prefixed with its local time. A continuation line gets spaces instead of the time."""
    if entry.follows:
        return " " * _TIMESTAMP_WIDTH + entry.text
    moment = datetime.fromtimestamp(entry.time)
    return f"{moment:%Y-%m-%d %H:%M:%S}.{moment.microsecond // 1000:03d} {entry.text}"


def _make_host_prefixes(session: Session) -> dict[str, str]:
    """Return the prefix for each host's lines: the host's name, padded to a common width, in alternating colours."""
    names = [host.name for host in session.limit.hosts]
    width = max(map(len, names))
    return {
        name: click.style(f"{name:<{width}} | ", fg=HOST_COLOURS[index % len(HOST_COLOURS)])
        for index, name in enumerate(names)
    }
