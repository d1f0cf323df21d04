"""The progress of a run as plain lines, for a pipe or a CI log."""

from __future__ import annotations

import os
import posixpath
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

import click

from mesosctl.cli.output.changes import CHANGES, COLOURS, heading
from mesosctl.cli.output.phrases import added_kind, on_hosts, phrase
from mesosctl.cli.screen import echo, fitted
from mesosctl.engine.run import FACTS_STAGE
from mesosctl.model.report import HostFailure, Result, Status
from mesosctl.operations import record
from mesosctl.operations.bundles.stages import IMAGES, PARTS
from mesosctl.support.text import plural
from mesosctl.tasks import STAGES, Stage

TITLES = {FACTS_STAGE: "Inspection of the hosts", **{stage.name: stage.title for stage in STAGES}}
SLOW_STEP = 5.0
"""Seconds after which a step that is still running gets a line, so that a log shows what a run is waiting for."""
COUNTED_FROM = 3
"""This many new files in one directory are counted instead of listed."""


def titles_of(stages: Iterable[Stage]) -> dict[str, str]:
    """Return the titles of a run's stages in their order, with the stages that any run may add."""
    return {stage.name: stage.title for stage in (record.STAGE, PARTS, *stages, IMAGES)}


class StageLog:
    """Prints each stage's changes when it ends, once for all their hosts. Failures and slow steps appear at once."""

    def __init__(self, hosts: Sequence[str], stages: Sequence[Stage] = ()) -> None:
        self._titles = TITLES | titles_of(stages)
        self._hosts = hosts
        self._stage = ""
        self._has_heading = False
        self._changes: dict[Result, set[str]] = {}
        self._steps: dict[str, str] = {}
        """The step that each busy host is in."""
        self._timers: dict[str, threading.Timer] = {}
        """One for each step of `_steps`."""
        self._printing = threading.Lock()

    def stage_started(self, stage: str, hosts: list[str]) -> None:
        if stage != self._stage:  # members of a quorum go through the same stage one at a time
            self.close()
            self._stage, self._has_heading = stage, False

    def host_started(self, host: str, stage: str) -> None: ...

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        self._step_ended(host)
        self._steps[host] = resource
        if resource not in self._timers:
            timer = self._timers[resource] = threading.Timer(SLOW_STEP, self._report_slow, [resource])
            timer.daemon = True
            timer.start()

    def result(self, host: str, stage: str, result: Result) -> None:
        self.stage_started(stage, [host])
        self._step_ended(host)
        if result.status in CHANGES:
            self._changes.setdefault(replace(result, diff=""), set()).add(host)

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        self._step_ended(host)
        if failure:
            self.stage_started(stage, [host])
            self._print(_failure(host, stage, failure))

    def close(self) -> None:
        """End the current stage."""
        for host in list(self._steps):
            self._step_ended(host)
        changes, self._changes = self._changes, {}
        for line in _folded(changes, self._on):
            self._print(line)

    def _step_ended(self, host: str) -> None:
        step = self._steps.pop(host, None)
        if step and step not in self._steps.values():
            self._timers.pop(step).cancel()

    def _report_slow(self, step: str) -> None:
        if hosts := {host for host, current in self._steps.copy().items() if current == step}:
            self._print(f"in progress {self._on(hosts)}: {step} …")

    def _on(self, hosts: set[str]) -> str:
        return on_hosts([host for host in self._hosts if host in hosts], len(self._hosts))

    def _print(self, line: str) -> None:
        with self._printing:
            if not self._has_heading:
                self._has_heading = True
                log_line(heading(self._stage, self._titles))
            log_line(fitted(f"  {line}"))


def _folded(changes: Mapping[Result, set[str]], place_of: Callable[[set[str]], str]) -> Iterator[str]:
    """A line for each change and its place. Many new files of one directory share a line."""
    groups: dict[tuple[str | Result, frozenset[str]], list[Result]] = {}
    for result, hosts in changes.items():
        is_new_file = added_kind(result) == "file" and result.status is Status.CHANGED
        directory = posixpath.dirname(result.effects[0].target) if is_new_file else ""
        groups.setdefault((directory or result, frozenset(hosts)), []).append(result)
    for (shared, _), results in groups.items():
        place = place_of(changes[results[0]])
        if len(results) >= COUNTED_FROM:
            yield f"created {len(results)} files in {shared} {place}"
        else:
            yield from (f"{phrase(result)} {place}" for result in results)


class VerboseLog:
    """Prints every event of every host as it happens, including what is up to date."""

    def __init__(self) -> None:
        self._begun: dict[str, float] = {}
        self._counts: dict[str, dict[Status, int]] = {}
        self._stage = ""

    def stage_started(self, stage: str, hosts: list[str]) -> None:
        if stage != self._stage:
            log_line(f"== {stage}: {plural(len(hosts), 'host')}")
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
        log_line(f"{host}: {_paint(result.status)} {result.resource}{message}")

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        if failure:
            log_line(_failure(host, stage, failure))
            return
        seconds = time.monotonic() - self._begun.get(host, time.monotonic())
        counts = ", ".join(f"{count} {status}" for status, count in self._counts.get(host, {}).items())
        log_line(f"{host}: {stage} done{f': {counts}' if counts else ''} ({seconds:.1f} s)")


def _failure(host: str, stage: str, failure: HostFailure) -> str:
    if failure.cause == "interrupted":
        return f"{host}: interrupted in the stage {stage}"
    return f"{host}: {_paint(Status.FAILED)} in the stage {stage}: {failure.message} [{failure.cause}]"


def _paint(status: Status) -> str:
    return click.style(str(status), fg=COLOURS[status])


def log_line(line: str) -> None:
    """Print from a worker thread. It lacks click's context, which turns colours off for NO_COLOR."""
    with suppress(BrokenPipeError):  # a reader that went away (`| head`) must not end a run that changes hosts
        echo(line, strip_colours=bool(os.environ.get("NO_COLOR")))
