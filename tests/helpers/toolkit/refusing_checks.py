"""Holds an operation to the rule of the gate: if a check of a stage that it writes refuses, nothing is written."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.operations import workflow
from mesosctl.problems import Problem
from mesosctl.tasks import Effect, safety_checks
from tests.helpers.toolkit.snapshots import copy_hosts

DANGER = Problem("danger", ("m1",), "data would be lost", "do not")


def assert_each_check_stops(line, mesosctl, hosts):
    """Run a command to see what it writes, and then with the checks of that refusing. Returns their names."""
    before = _files()
    original_hosts = copy_hosts(hosts)
    written = _written_by(line, mesosctl)
    _put_back(before)
    hosts.clear()
    hosts.update(original_hosts)
    hosts.written.clear()

    # A run reports the refusals of many checks at once. It is repeated with those that it has not reported.
    checks = unreported = safety_checks.select_checks(written)
    while unreported:
        names = [check.name for check in unreported]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(safety_checks, "CHECKS", [_make_refusing(*numbered) for numbered in enumerate(unreported)])
            # After a change through an API, the exit code would be 1.
            message = mesosctl(line, 4).err
        assert (_files(), hosts.written, hosts.locked) == (before, [], []), names

        unreported = [check for number, check in enumerate(unreported) if f"[danger{number}]" not in message]
        assert len(unreported) < len(names), names
    return [check.name for check in checks]


def _make_refusing(number, check):
    danger = Problem(f"danger{number}", ("m1",), f"{check.name} refuses", "do not")
    return replace(check, find=lambda survey: [danger])


def _written_by(line, mesosctl):
    """The components that a command really writes, each with its effect, whatever its plan declares."""
    written, run_stages = set(), workflow.run_stages

    def watch(run, steps, mode, **options):
        for step in steps if mode.write else ():
            written.update((name, Effect.REMOVE if mode.revert else step.effect) for name in step.stage.components)
        run_stages(run, steps, mode, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(workflow, "run_stages", watch)
        mesosctl(line)
    return written


def _files():
    """The files of the control machine, except the records that an operation was tried."""
    paths = (path for path in Path.cwd().rglob("*") if path.is_file())
    return {path: path.read_bytes() for path in paths if path.stem not in ("audit", "lock")}


def _put_back(files):
    for path in _files().keys() - files.keys():
        path.unlink()
    for path, content in files.items():
        path.write_bytes(content)
