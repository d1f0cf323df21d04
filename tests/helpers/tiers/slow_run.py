"""Runs `make test-slow`, and continues where an earlier run of the same commit stopped.

Each module's result is stored as soon as it is known, in build/test-slow/COMMIT. A module that has passed is not run
again. While the tree has uncommitted changes it is not that commit, so no result is read or stored.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from pathlib import Path

import pytest

from tests.helpers.tiers import slow_parts

RESULTS = Path("build/test-slow")


class Result(StrEnum):
    PASSED = "passed"
    SKIPPED = "skipped some or all tests"
    """None failed. The module runs again, because the machine may have got what they need."""
    FAILED = "failed"
    NOT_RUN = "not run"
    """Not to its end, at least."""


def main(arguments: Sequence[str]) -> int:
    options = _parse(arguments)
    sizes = slow_modules(options.parts)
    results = Results(clean_commit())
    if options.again:
        results.forget(sizes)

    pending = {module: size for module, size in sizes.items() if results.of(module) is not Result.PASSED}
    status: int = pytest.ExitCode.OK
    if pending and not options.summary:
        print(f"Running {len(pending)} of {len(sizes)} modules.", flush=True)
        results.forget(pending)
        selection = ["-n", options.workers, "-m", "slow", "--durations=15", *pending]
        status = pytest.main(selection, plugins=[Recorder(pending, results)])

    print(summary(sizes, results, options.parts))
    good_enough = {Result.PASSED} if options.complete else {Result.PASSED, Result.SKIPPED}
    return status or int(any(results.of(module) not in good_enough for module in sizes))


def _parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.helpers.tiers.slow_run", description=__doc__)
    parser.add_argument(
        "parts", nargs="*", metavar="PART", help="a name in tests/helpers/tiers/slow_parts.py; all by default"
    )
    parser.add_argument("--workers", default="2", metavar="N")
    parser.add_argument("--complete", action="store_true", help="fail if a test was skipped")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--again", action="store_true", help="also run the modules that have passed")
    mode.add_argument("--summary", action="store_true", help="only show the results of this commit")

    options = parser.parse_args(arguments)
    if unknown := [part for part in options.parts if part not in slow_parts.MARKS]:
        parser.error(f"there is no part {unknown[0]}; there are: {', '.join(slow_parts.MARKS)}")
    return options


def slow_modules(parts: Sequence[str]) -> Counter[str]:
    """The number of slow tests in each module of these parts, by its path."""
    paths = [str(path) for path in sorted(Path("tests").rglob("test_*.py"))]
    if parts:
        paths = [path for path in paths if set(parts) & set(slow_parts.marks_of(_name(path)))]

    # Without the user's options: a module that `-k` has cut short must not count as complete.
    command = [sys.executable, "-m", "pytest", "--collect-only", "--quiet", "-m", "slow", *paths]
    collected = subprocess.run(["env", "-u", "PYTEST_ADDOPTS", *command], capture_output=True, text=True)
    if collected.returncode or not paths:
        sys.exit(f"{collected.stdout}{collected.stderr}The slow tests could not be collected.")
    files = (line.partition("::")[0] for line in collected.stdout.splitlines() if "::" in line)
    return Counter(file for file in files if file in paths)


def clean_commit() -> str | None:
    """The commit that the tree is. None if it differs, or if git cannot tell."""
    try:
        changes = _git("status", "--porcelain", "--untracked-files=normal")
        return None if changes else _git("rev-parse", "HEAD")
    except (OSError, subprocess.CalledProcessError):
        return None


def _git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], check=True, capture_output=True, text=True).stdout.strip()


class Results:
    """The results of this run, and the stored ones of its commit."""

    def __init__(self, commit: str | None) -> None:
        self.commit = commit
        self._known: dict[str, Result] = {}
        if commit:
            for file in (RESULTS / commit).rglob("*.result"):
                module = file.relative_to(RESULTS / commit).with_suffix(".py")
                self._known[str(module)] = next((one for one in Result if one == file.read_text()), Result.NOT_RUN)

    def of(self, module: str) -> Result:
        return self._known.get(module, Result.NOT_RUN)

    def store(self, module: str, result: Result) -> None:
        self._known[module] = result
        if self.commit and clean_commit() != self.commit:
            self.commit = None  # for the rest of the run: a worker may have imported the edited files
        if file := self._file(module):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(result)

    def forget(self, modules: Iterable[str]) -> None:
        for module in modules:
            self._known.pop(module, None)
            if file := self._file(module):
                file.unlink(missing_ok=True)

    def _file(self, module: str) -> Path | None:
        return (RESULTS / self.commit / module).with_suffix(".result") if self.commit else None


class Recorder:
    """A plug-in of pytest. Stores a failure at once, and any other result when a module's last test is torn down."""

    def __init__(self, sizes: Mapping[str, int], results: Results) -> None:
        self._left = dict(sizes)
        self._results = results
        self._ended: set[str] = set()
        self._with_skips: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        module = report.nodeid.partition("::")[0]
        if report.failed:
            self._results.store(module, Result.FAILED)
        if report.skipped and not hasattr(report, "wasxfail"):
            self._with_skips.add(module)

        if report.when == "call" or report.skipped:
            self._ended.add(report.nodeid)
        # An interrupted test is torn down too.
        if report.when == "teardown" and report.nodeid in self._ended:
            self._left[module] -= 1
            if not self._left[module] and self._results.of(module) is not Result.FAILED:
                self._results.store(module, Result.SKIPPED if module in self._with_skips else Result.PASSED)


def summary(modules: Iterable[str], results: Results, parts: Sequence[str]) -> str:
    tests = f"Slow tests ({', '.join(parts)})" if parts else "Slow tests"
    if results.commit:
        lines = [f"{tests} of commit {results.commit[:8]}:"]
    else:
        lines = [f"{tests} of a tree that is no commit. They count for none, and will all run again:"]

    for result in Result:
        names = [_name(module) for module in modules if results.of(module) is result]
        label = "ran without a failure" if result is Result.PASSED and not results.commit else result
        if names:
            lines.append(textwrap.fill(f"{len(names):5}  {label}: {', '.join(names)}", 120, subsequent_indent=" " * 9))
    return "\n".join(lines)


def _name(path: str) -> str:
    """A module as tests/helpers/tiers/slow_parts.py names it."""
    return path.removeprefix("tests/").removesuffix(".py")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
