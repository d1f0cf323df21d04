"""The steps that all commands share which change hosts: show what would change, ask, change it."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Callable, Collection, Sequence
from typing import Any, TypeVar

import click

from mesosctl.cli import changes
from mesosctl.cli.common import confirm, diff_option, dry_run_option, yes_option
from mesosctl.cli.session import Session
from mesosctl.engine.step import Step
from mesosctl.errors import UsageError
from mesosctl.operations.workflow import IMAGES, PARTS
from mesosctl.report import Report, Status
from mesosctl.resources.program import Mode

Function = TypeVar("Function", bound=Callable[..., Any])


def change_options(function: Function) -> Function:
    """Adds --dry-run, --diff and --yes; the command gets them as `dry_run`, `diff` and `yes`."""
    return dry_run_option(diff_option(yes_option(function)))


def apply(
    session: Session,
    steps: Sequence[Step],
    *,
    action: str,
    yes: bool,
    ask: str | Callable[[], None] = "Make these changes?",
    preview: str = "",
    dry_run: bool = False,
    diff: bool = False,
    revert: bool = False,
    guarded: bool = False,
    accepted: Collection[str] = (),
) -> Report:
    """Show what would change, ask, and change it, as far as the options allow.

    `ask` is a question, or a function that asks and raises RefusedError. `preview` is the action under which the dry
    run is reported, if not `action`. With `guarded`, safety checks come first, except those that are `accepted`.
    Returns the report of the last run, which is the dry run if there is nothing to change. Raises UsageError without a
    terminal, and RefusedError if the answer is no.
    """
    if not (yes or dry_run):
        need_terminal(session, "--yes, or --dry-run")

    def run(action: str, mode: Mode, *, quiet: bool = False) -> Report:
        return session.execute(steps, mode, action=action, guarded=guarded, accepted=accepted, quiet=quiet)

    in_order = steps[::-1] if revert else steps
    if dry_run or not yes:
        diffs = diff or dry_run
        report = run(preview or action, Mode(write=False, revert=revert, diff=diffs), quiet=True)
        if not session.options.for_programs:
            show_changes(report, in_order, diffs=diffs)
        if dry_run or report.interrupted or not report.count(Status.PENDING):
            return report
        if guarded:
            session.finish(report)
        if isinstance(ask, str):
            confirm(ask)
        else:
            ask()
    report = run(action, Mode(write=True, revert=revert, diff=diff))
    if diff and not session.options.for_programs:
        show_changes(report, in_order, diffs=True)
    return report


def need_terminal(session: Session, instead: str) -> None:
    """Raises UsageError if standard input is not a terminal. `instead` names the options to use."""
    if session.options.for_programs or not sys.stdin.isatty():
        raise UsageError("confirmation needed, but standard input is not a terminal", fix=f"give {instead}")


def show_changes(report: Report, steps: Sequence[Step], *, diffs: bool) -> None:
    """Print the changes that were made, or would be."""
    titles = {stage.name: stage.title for stage in (PARTS, *(step.stage for step in steps), IMAGES)}
    width = shutil.get_terminal_size((100, 40)).columns
    for line in changes.lines(report, titles, width, diffs=diffs):
        click.echo(line)
