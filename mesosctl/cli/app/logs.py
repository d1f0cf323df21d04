"""`mesosctl app logs`: the output of an app's instances."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence

import click

from mesosctl.cli.app_connection import Site, connection_options, id_argument
from mesosctl.cli.layout import say
from mesosctl.clients.marathon import absolute
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.inspection.apps.logs import STREAMS, FileTail, LogSource, TaskLogs, explained
from mesosctl.text import printable

EVERY = 1.0
"""Seconds between two checks of the files and of the instances."""
PATIENCE = 5
"""Attempts to read a file before the error is reported."""
COLOURS = ("cyan", "green", "magenta", "yellow", "blue")


@click.command(short_help="Show the output of an app's instances, and of the one that just crashed.")
@id_argument
@click.option("-f", "--follow", is_flag=True, help="Follow the output, including that of new instances, until Ctrl-C.")
@click.option("-e", "--stderr", is_flag=True, help="Show only standard error, on standard output.")
@click.option("--file", "name", metavar="NAME", help="Show only this file of the sandbox.")
@click.option("--instance", metavar="TEXT", help="Only tasks whose id contains this text, such as a container's name.")
@click.option(
    "-n",
    "--lines",
    type=click.IntRange(min=0),
    default=100,
    show_default=True,
    metavar="N",
    help="Number of lines to show from the end of each.",
)
@click.option(
    "--agent-user", metavar="NAME[:SECRET]", help="Log in to the master and the agents. Password as for --user."
)
@connection_options
def logs(
    id: str,
    follow: bool,
    stderr: bool,
    name: str | None,
    instance: str | None,
    lines: int,
    agent_user: str | None,
    site: Site,
) -> ExitCode:
    """Show the output of the instances of an app or a pod, and of the one that crashed in the last ten minutes.

    Their standard output goes to standard output, their standard error to standard error.
    """
    if name and stderr:
        raise UsageError("--file and --stderr cannot be combined")
    names = [name] if name else ["stderr"] if stderr else STREAMS
    show = Show(site.logs(agent_user), absolute(id), names, instance or "")
    if not show.first(lines, follow) and not follow:
        what = f"{absolute(id)} has no {'such instance' if instance else 'instances'}"
        raise MesosctlError(what, fix=f"see why: {site.command(f'show {absolute(id)}')}")
    if follow:
        try:
            show.follow()
        except KeyboardInterrupt:
            return ExitCode.OK
    return ExitCode.FAILED if show.has_failed else ExitCode.OK


class Show:
    """Prints lines, prefixed with their instance if there are several. The second file goes to standard error."""

    def __init__(self, logs: TaskLogs, id: str, names: Sequence[str], part: str) -> None:
        self._logs = logs
        self._id = id
        self._names = names
        self._part = part
        self._open: dict[LogSource, list[FileTail]] = {}
        self._seen: set[str] = set()
        self._failures: Counter[str] = Counter()
        """Failed attempts to read the files of a task. The key "" is Marathon itself."""
        self._several = False
        self._marks_crash = False

    @property
    def has_failed(self) -> bool:
        return bool(self._failures)

    def first(self, lines: int, follow: bool) -> bool:
        """Prints the last lines of each task, the crashed one last. Returns whether there is any."""
        sources = self._sources()
        self._seen = {each.task.task for each in sources}
        present = [each for each in sources if not each.ended]
        chosen = [*present, *(each for each in sources if each.crashed)] or sources[:1]
        self._several, self._marks_crash = follow or len(present) > 1, len(chosen) > 1
        for source in chosen:
            try:
                for number, reader in enumerate(self._start(source)):
                    self._print(source, number, reader.last(lines) + ([] if follow else reader.end()))
            except MesosctlError as error:
                if not follow or not source.task.young:
                    say(f"mesosctl: {explained(error)}", err=True)
                if present and source.ended:  # its sandbox may be gone, which is not this command's failure
                    self._open.pop(source, None)
                else:
                    self._failures[source.task.task] = PATIENCE
        return bool(chosen)

    def follow(self) -> None:
        """Follow the logs until interrupted."""
        while True:
            running = self._look()
            for source, readers in list(self._open.items()):
                task = source.task.task
                try:
                    for number, reader in enumerate(readers):
                        self._print(source, number, reader.more())
                    del self._failures[task]
                except MesosctlError as error:
                    self._complain(task, error)
                if running is not None and task not in running:
                    for number, reader in enumerate(self._open.pop(source)):
                        self._print(source, number, reader.end())
            time.sleep(EVERY)

    def _look(self) -> set[str] | None:
        """Opens the files of new tasks. Returns the present tasks, or None if Marathon does not respond."""
        try:
            sources = self._sources()
            for source in sources:
                if source.task.task not in self._seen:
                    self._start(source)
        except MesosctlError as error:
            self._complain("", error)
            return None
        del self._failures[""]
        return {each.task.task for each in sources if not each.ended}

    def _sources(self) -> list[LogSource]:
        return [each for each in self._logs.sources(self._id) if self._part in each.task.task]

    def _start(self, source: LogSource) -> list[FileTail]:
        self._open[source] = [self._logs.reader(self._id, source.task, name) for name in self._names]
        self._seen.add(source.task.task)
        return self._open[source]

    def _print(self, source: LogSource, file_number: int, lines: list[str]) -> None:
        prefix = ""
        if self._several or (source.crashed and self._marks_crash):
            colour = "red" if source.crashed else COLOURS[sum(source.task.task.encode()) % len(COLOURS)]
            prefix = click.style(printable(f"{source.label} | "), fg=colour)
        for line in lines:
            click.echo(f"{prefix}{line}", err=file_number > 0)

    def _complain(self, task: str, error: MesosctlError) -> None:
        """Report a problem once, and not in its first moments: an agent learns of a task later than Marathon."""
        self._failures[task] += 1
        if self._failures[task] == PATIENCE:
            say(f"mesosctl: {explained(error)}", err=True)
