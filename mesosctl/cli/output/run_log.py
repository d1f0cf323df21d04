"""Prints a command's progress on the hosts as plain lines, for a pipe or a CI log.

The threads that work on the hosts report every event to a `ReportListener`, and both classes here implement that
protocol. `StageLog` is the default, and `VerboseLog` is for `--verbose`. On a terminal, a live table is normally shown
instead.
"""

import posixpath
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

import click

from mesosctl.cli.output.changes import CHANGE_STATUSES, STATUS_COLOURS, format_stage_heading
from mesosctl.cli.output.failures import classify_failure, summarize_failure
from mesosctl.cli.output.new_hosts import StageTally
from mesosctl.cli.output.phrases import describe_change, format_on_hosts, format_stage_position, get_added_kind
from mesosctl.cli.screen import echo, wrap_message
from mesosctl.engine.run import FACTS_STAGE
from mesosctl.model.report import HostFailure, Result, StageNumbers, Status
from mesosctl.operations import port_filters, record
from mesosctl.operations.bundles.stages import IMAGES, PARTS
from mesosctl.operations.stage_guard import CONFIRM
from mesosctl.support.text import plural
from mesosctl.tasks import STAGES, Stage

TITLES = {FACTS_STAGE: "Inspection of the hosts", **{stage.name: stage.title for stage in (*STAGES, CONFIRM)}}
SLOW_STEP_SECONDS = 5.0
"""A resource that takes longer than this many seconds gets a line, so that the log shows the cause of the wait."""
SLOW_FIRST_STEP_SECONDS = 30.0
"""The same for a new host, where many steps take a while."""
MIN_FILES_TO_COUNT = 3
"""If at least this many files are new in one directory, they are counted instead of listed."""


def collect_stage_titles(stages: Iterable[Stage]) -> dict[str, str]:
    """Map the name of each stage to its title, in the order in which the stages run.

    Besides `stages`, the result has the stages that a command may add. Two update the lists of hosts in the port
    filters and in the cluster record. The other two are for hosts without internet access: `PARTS` uploads the
    installation files, and `IMAGES` loads the Docker images.
    """
    return {stage.name: stage.title for stage in (port_filters.STAGE, record.STAGE, PARTS, *stages, IMAGES)}


class StageLog:
    """Prints the changes of each stage when the stage ends, with one line for all hosts that share a change.

    Slow steps, and the first failure of each kind, are printed immediately. A step is a host's work on one resource,
    such as installing a package. Only steps that may take long are reported to `resource_started`.

    New hosts get one line for the whole stage instead of their changes. A stage that changes nothing prints nothing.
    """

    def __init__(self, hosts: Sequence[str], stages: Sequence[Stage] = ()) -> None:
        self._titles = TITLES | collect_stage_titles(stages)
        self._numbers = StageNumbers({})
        self._hosts = hosts
        self._new_hosts: frozenset[str] = frozenset()
        self._tally = StageTally()
        self._stage = ""
        self._has_heading = False
        self._changes: dict[Result, set[str]] = {}
        """The changes of the current stage, each with the hosts that have made it."""
        self._failed_hosts: dict[tuple[str, str], list[str]] = {}
        """The hosts that have failed in the current stage, by the kind of their failure."""
        self._step_by_host: dict[str, str] = {}
        """The current step of each busy host, by host name."""
        self._timers: dict[str, threading.Timer] = {}
        """For each step that is in progress on some host, the timer that will report the step as slow."""
        self._print_lock = threading.Lock()

    def new_hosts_found(self, hosts: frozenset[str]) -> None:
        self._new_hosts = hosts

    def stages_numbered(self, numbers: StageNumbers) -> None:
        self._numbers = numbers

    def stage_started(self, stage: str, hosts: list[str]) -> None:
        # The same stage may be started several times. For example, ZooKeeper servers go through their stage one at a
        # time, so that a majority stays up.
        if stage != self._stage:
            self.close()
            self._stage, self._has_heading = stage, False
            self._tally = StageTally(stage, format_stage_position(stage, self._numbers), self._new_hosts)

    def host_started(self, host: str, stage: str) -> None: ...

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        self._end_step(host)
        self._step_by_host[host] = resource
        if resource not in self._timers:
            seconds = SLOW_FIRST_STEP_SECONDS if host in self._tally.hosts else SLOW_STEP_SECONDS
            timer = threading.Timer(seconds, self._report_slow, args=[resource])
            self._timers[resource] = timer
            timer.daemon = True
            timer.start()

    def result(self, host: str, stage: str, result: Result) -> None:
        self.stage_started(stage, [host])
        self._end_step(host)
        if host in self._tally.hosts:
            self._tally.add_result(host, result)
        elif result.status in CHANGE_STATUSES:
            self._changes.setdefault(replace(result, diff=""), set()).add(host)

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        self._end_step(host)
        self._tally.finish_host(host, failure)
        if not failure:
            return

        self.stage_started(stage, [host])
        hosts = self._failed_hosts.setdefault(classify_failure(host, failure), [])
        hosts.append(host)
        if len(hosts) == 1:
            # The rest of the message, such as an excerpt from a log, is part of the command's summary.
            self._print(_format_failure(host, stage, replace(failure, message=summarize_failure(failure))))

    def close(self) -> None:
        """Finish the current stage: cancel its timers, and print its changes and the repeated failures."""
        for host in list(self._step_by_host):
            self._end_step(host)
        changes, self._changes = self._changes, {}
        for line in _format_changes(changes, self._format_hosts):
            self._print(line)

        failed_hosts, self._failed_hosts = self._failed_hosts, {}
        for (cause, _), (first, *others) in failed_hosts.items():
            if others:
                outcome = "interrupted" if cause == "interrupted" else _colour_status(Status.FAILED)
                self._print(f"{outcome} like {first} {self._format_hosts(set(others))}")

        if self._has_heading and (outcome := self._tally.describe_outcome(self._hosts)):
            self._print(outcome)
        elif line := self._tally.format_line(self._hosts):
            log_line(wrap_message(line))

    def _end_step(self, host: str) -> None:
        """Record that a host has finished its step. Cancel the step's timer if no other host is still in that step."""
        step = self._step_by_host.pop(host, None)
        if step and step not in self._step_by_host.values():
            self._timers.pop(step).cancel()

    def _report_slow(self, step: str) -> None:
        """Print which hosts are still in a step. This runs in the timer's thread."""
        if hosts := {host for host, current in self._step_by_host.copy().items() if current == step}:
            line = f"in progress {self._format_hosts(hosts)}: {step} …"
            if hosts.issubset(self._tally.hosts):
                log_line(wrap_message(self._tally.label(line)))
            else:
                self._print(line)

    def _format_hosts(self, hosts: set[str]) -> str:
        return format_on_hosts([host for host in self._hosts if host in hosts], len(self._hosts))

    def _print(self, line: str) -> None:
        """Print a line. Before the first line of a stage, print the stage's heading."""
        with self._print_lock:
            if not self._has_heading:
                self._has_heading = True
                log_line(self._tally.label(format_stage_heading(self._stage, self._titles)))
            log_line(wrap_message(f"  {line}"))


def _format_changes(changes: Mapping[Result, set[str]], format_hosts: Callable[[set[str]], str]) -> Iterator[str]:
    """Yield a line for each change, with its hosts. Many new files in one directory share a line.

    `changes` maps each change to the hosts that have made it. `format_hosts` turns a set of hosts into a phrase such as
    `on h1`.
    """
    # New files are grouped by their directory and their hosts. Every other change gets a group of its own, because its
    # key contains the result itself instead of a directory.
    groups: dict[tuple[str | Result, frozenset[str]], list[Result]] = {}
    for result, hosts in changes.items():
        is_new_file = get_added_kind(result) == "file" and result.status is Status.CHANGED
        directory = posixpath.dirname(result.effects[0].target) if is_new_file else ""
        groups.setdefault((directory or result, frozenset(hosts)), []).append(result)

    # Only a group of new files can have several results, so `common_directory` is a directory whenever it is printed.
    for (common_directory, _), results in groups.items():
        on_hosts = format_hosts(changes[results[0]])
        if len(results) >= MIN_FILES_TO_COUNT:
            yield f"created {len(results)} files in {common_directory} {on_hosts}"
        else:
            yield from (f"{describe_change(result)} {on_hosts}" for result in results)


class VerboseLog:
    """Prints every event of every host as it happens, even for resources that need no change."""

    def __init__(self) -> None:
        self._numbers = StageNumbers({})
        self._begun: dict[str, float] = {}
        self._counts: dict[str, dict[Status, int]] = {}
        self._stage = ""

    def new_hosts_found(self, hosts: frozenset[str]) -> None: ...

    def stages_numbered(self, numbers: StageNumbers) -> None:
        self._numbers = numbers

    def stage_started(self, stage: str, hosts: list[str]) -> None:
        if stage != self._stage:
            heading = f"== {stage}: {plural(len(hosts), 'host')}"
            position = format_stage_position(stage, self._numbers)
            log_line(f"{heading}, {position}" if position else heading)
        self._stage = stage

    def host_started(self, host: str, stage: str) -> None:
        self._begun[host] = time.monotonic()
        self._counts[host] = {}

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        log_line(f"{host}: {resource} …")

    def result(self, host: str, stage: str, result: Result) -> None:
        counts = self._counts.setdefault(host, {})
        counts[result.status] = counts.get(result.status, 0) + 1
        message = f": {result.message}" if result.message else ""
        log_line(f"{host}: {_colour_status(result.status)} {result.resource}{message}")

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        if failure:
            log_line(_format_failure(host, stage, failure))
            return
        seconds = time.monotonic() - self._begun.get(host, time.monotonic())
        counts = ", ".join(f"{count} {status}" for status, count in self._counts.get(host, {}).items())
        log_line(f"{host}: {stage} done{f': {counts}' if counts else ''} ({seconds:.1f} s)")


def _format_failure(host: str, stage: str, failure: HostFailure) -> str:
    if failure.cause == "interrupted":
        return f"{host}: interrupted in the stage {stage}"
    return f"{host}: {_colour_status(Status.FAILED)} in the stage {stage}: {failure.message} [{failure.cause}]"


def _colour_status(status: Status) -> str:
    return click.style(str(status), fg=STATUS_COLOURS[status])


def log_line(line: str) -> None:
    # A closed pipe, as with `| head`, must not abort a run that is changing hosts.
    with suppress(BrokenPipeError):
        echo(line)
