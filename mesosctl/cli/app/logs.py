"""Defines `mesosctl app logs`, which prints and follows the output of the instances of an app or pod.

`apps/inspection/log_stream.py` reads the lines, and this module prints them. If the lines of several instances could be
confused, each line gets a coloured label that names its instance.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress

import click

from mesosctl.apps.inspection.causes.buffering import explain_missing_output
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.log_selection import LogSelection
from mesosctl.apps.inspection.log_stream import LogItem, LogLines, LogStream
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.cli.connection import connection_options, id_argument
from mesosctl.cli.log_options import since_option, timestamps_option, until_option
from mesosctl.cli.screen import echo, echo_task_output
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.shared.log_pages import STREAMS
from mesosctl.support.app_ids import absolute
from mesosctl.support.snippets import format_snippet
from mesosctl.support.text import printable

DEFAULT_LINES = 100
COLOURS = ("cyan", "green", "magenta", "yellow", "blue")


@click.command(short_help="Show the output of an app's instances, or of any task.")
@id_argument
@click.option(
    "-f", "--follow", is_flag=True, help="Keep printing new output until Ctrl-C, including that of new instances."
)
@click.option(
    "-e", "--stderr", is_flag=True, help="Show only the instances' standard error, and print it to standard output."
)
@click.option(
    "--file",
    "name",
    metavar="NAME",
    help="Show this file from the instances' sandbox (their working directory) instead.",
)
@click.option(
    "--instance",
    metavar="TEXT",
    help="Show only the tasks whose id contains this text, such as the name of a pod's container.",
)
@click.option(
    "-n",
    "--lines",
    "--tail",
    type=click.IntRange(min=0),
    metavar="N",
    help=f"How many lines to show from the end of each log. Default: {DEFAULT_LINES}, or all with --since or --until.",
)
@since_option
@until_option
@timestamps_option
@click.option(
    "--agent-user", metavar="NAME[:SECRET]", help="The user for the master and the agents. SECRET is as for --user."
)
@connection_options
def logs(
    id: str,
    follow: bool,
    stderr: bool,
    name: str | None,
    instance: str | None,
    lines: int | None,
    since: str | None,
    until: str | None,
    timestamps: bool,
    agent_user: str | None,
    connection: ClusterConnection,
) -> ExitCode:
    """Show the output of an app's instances, or of any task.

    If an instance of the app or pod has crashed in the last ten minutes, its output is shown too. What the instances
    wrote to standard output is printed to standard output, and what they wrote to standard error is printed to standard
    error.

    ID may also be the id of a running or ended task of any framework. `mesosctl tasks` lists the running ones.

    With --since, --until or --timestamps, all lines are merged by time, including those of instances that have ended.

    \b
    Examples:
      mesosctl app logs web
      mesosctl app logs web --follow --tail 20
      mesosctl app logs web --since 1h --until 30m --timestamps
    """
    file_names = _choose_files(name, stderr=stderr)
    has_period = bool(since or until)
    if lines is None and not has_period:
        lines = DEFAULT_LINES
    selection = LogSelection(lines=lines, since=since, until=until, timestamps=timestamps)

    stream = LogStream.open(
        connection, id, file_names, instance or "", selection, follows=follow, agent_user=agent_user
    )
    id = absolute(id) if stream.is_of_app else id
    if stream.is_empty and not follow:
        what = f"{id} has no {'such instance' if instance else 'instances'}"
        raise MesosctlError(
            what, fix=f"see why: {connection.format_command(f'show {id}')}" if stream.is_of_app else None
        )

    _print_lines(stream.read_last_lines())
    if stream.is_silent and lines and not has_period and file_names == STREAMS:
        _explain_silence(connection, id)
    if follow:
        with suppress(KeyboardInterrupt):
            _print_lines(stream.follow_new_lines())
        return ExitCode.OK
    return ExitCode.FAILED if stream.has_failed else ExitCode.OK


def _explain_silence(connection: ClusterConnection, id: str) -> None:
    """Say on standard error that the app has written nothing, and why that may be."""
    text = f"{id} has no output yet."
    # `id` may be a task's, or the app may just have been destroyed. That is no reason to fail.
    with suppress(MesosctlError):
        cause = explain_missing_output(find_app_or_pod(connection, id).spec)
        text += f" {cause}"
        if cause.changes:
            command = connection.format_command(f"update {id} {cause.format_assignments()}")
            text += "\n  Or change only the running app; the next `app apply` of its file removes the variable again:"
            text += format_snippet([command])
    echo(text, wrap=True, escape=True, err=True)


def _choose_files(name: str | None, *, stderr: bool) -> Sequence[str]:
    if name and stderr:
        raise UsageError("--file and --stderr cannot be combined")
    if name:
        return [name]
    return ["stderr"] if stderr else STREAMS


def _print_lines(items: Iterable[LogItem]) -> None:
    """Print the tasks' lines, and any notes and errors about them.

    `file_number` is the position of a line's file among the files that are read. By default, those files are a task's
    stdout (0) and stderr (1). Lines from the second file go to our own standard error.
    """
    for item in items:
        if not isinstance(item, LogLines):
            echo(f"mesosctl: {item}", escape=True, err=True)
            continue
        prefix = _make_label(item) if item.needs_label else ""
        echo_task_output(item.text, label=prefix, err=item.file_number > 0, nl=False)


def _make_label(lines: LogLines) -> str:
    """Return the prefix that identifies a task's lines.

    The prefix is red if the task has crashed. Otherwise its colour depends on the task's id.
    """
    source = lines.source
    task_id = source.task.task
    colour = "red" if source.crashed else COLOURS[sum(task_id.encode()) % len(COLOURS)]
    return click.style(printable(f"{source.label} | "), fg=colour)
