"""Finds out which mutants the unit tests catch, with little processor time."""

import ast
import json
import os
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import accumulate, chain
from pathlib import Path

from coverage import CoverageData

from tests.mutation.mutants import Mutant
from tests.mutation.recorder import LINES, SECONDS
from tests.mutation.selector import LAST_TEST, SELECTION

PYTEST = (sys.executable, "-m", "pytest", "--quiet", "-p", "no:cacheprovider", "-m", "not needs and not slow")
LOG = Path("last-run.log")
NEAR_MODULES, SECONDS_PER_NEAR_MODULE = 3, 1.0
TESTS_PER_RUN = 300
"""Each failure starts pytest again, which would take long if it had to collect all remaining tests."""


class Trial:
    def __init__(self, sample: list[Mutant]) -> None:
        self._seconds: dict[str, float] = json.loads(SECONDS.read_text())
        self._modules = {mutant: _list_reaching_tests(mutant, self._seconds) for mutant in sample}
        self._reaching = {mutant: set(chain(*modules)) for mutant, modules in self._modules.items()}
        self._catchers: dict[Mutant, str] = {}

    def find_survivors(self) -> list[Mutant]:
        """Return the mutants that pass all tests that reach them."""
        for mutant in self._modules:
            self._try_alone(mutant, self._choose_near_tests(mutant))

        waiting = [mutant for mutant in self._modules if mutant not in self._catchers]
        while waiting:
            group = list({(mutant.path, mutant.line): mutant for mutant in waiting}.values())  # one for each line
            self._try_together(group)
            waiting = [mutant for mutant in waiting if mutant not in group]

        if failure := self._run([], sorted(self._seconds.keys() & self._catchers.values())):
            sys.exit(f"The result is void, because {failure} also fails without a mutant. See {LOG.resolve()}.")
        return [mutant for mutant in self._modules if mutant not in self._catchers]

    def _choose_near_tests(self, mutant: Mutant) -> list[str]:
        """Return the quickest tests of the nearest modules."""
        chosen = []
        for tests in self._modules[mutant][:NEAR_MODULES]:
            starts = accumulate((self._seconds[test] for test in tests), initial=0.0)
            chosen += [test for test, start in zip(tests, starts, strict=False) if start < SECONDS_PER_NEAR_MODULE]
        return chosen

    def _try_alone(self, mutant: Mutant, tests: list[str]) -> bool:
        """Return whether one of these tests catches the mutant."""
        if failure := self._run([mutant], tests):
            self._catchers[mutant] = failure
        print(f"{mutant}: {f'caught by {failure}' if failure else f'passed {len(tests)} tests'}", flush=True)
        return bool(failure)

    def _try_together(self, group: list[Mutant]) -> None:
        """Apply all these mutants at once, and take out each one that a test catches.

        Each test then runs about once, instead of once for each survivor. If one mutant hides another, the result is
        too low. It cannot be too high, because a mutant counts as caught only if the test fails with it alone.
        """
        tests = sorted(self._seconds)
        while True:
            group = [mutant for mutant in group if mutant not in self._catchers]
            needed = set().union(*(self._reaching[mutant] for mutant in group))
            if not (tests := [test for test in tests if test in needed]):
                return
            print(f"{len(group)} mutants have {len(tests)} tests to pass", flush=True)

            if not (failure := self._run(group, tests[:TESTS_PER_RUN])):
                tests = tests[TESTS_PER_RUN:]
                continue
            is_explained = self._try_alone(self._find_suspect(group, failure), [failure])
            tests = tests[tests.index(failure) + (0 if is_explained else 1) :]

    def _find_suspect(self, group: list[Mutant], test: str) -> Mutant:
        """Return the mutant that makes a test fail, by bisection."""
        suspects = [mutant for mutant in group if test in self._reaching[mutant]]
        while half := len(suspects) // 2:
            suspects = suspects[:half] if self._run(suspects[:half], [test]) else suspects[half:]
        return suspects[0]

    def _run(self, mutants: list[Mutant], tests: list[str]) -> str:
        """Return the first test that fails or does not end with these mutants, or ""."""
        if not tests:
            return ""
        SELECTION.write_text(json.dumps({test: self._seconds[test] for test in tests}))
        LAST_TEST.write_text(tests[0])  # in case an import fails
        modules = sorted(set(map(_get_module, tests)))
        command = [*PYTEST, "-p", "tests.mutation.selector", "--exitfirst", "--tb=no", "--timeout=120", *modules]
        # Python would mistake a mutant's bytecode for that of the next one, if they have the same size and second.
        environment = os.environ | {"PYTHONDONTWRITEBYTECODE": "1"}

        with LOG.open("w") as log, ExitStack() as stack:
            # A mutant may change how the places after it are counted.
            for mutant in sorted(mutants, key=lambda mutant: mutant.line, reverse=True):
                stack.enter_context(_apply_mutant(mutant))
            status = subprocess.run(command, stdout=log, stderr=log, env=environment).returncode

        if status == 5 or (status < 0 and status != -signal.SIGPROF):  # it has found no test, or was killed
            sys.exit(f"pytest gave no result. See {LOG.resolve()}.")
        return LAST_TEST.read_text() if status else ""


@contextmanager
def _apply_mutant(mutant: Mutant) -> Iterator[None]:
    source, status = mutant.path.read_text(), mutant.path.stat()
    mutant.path.write_text(mutant.mutate(source))
    try:
        yield
    finally:
        mutant.path.write_text(source)
        os.utime(mutant.path, ns=(status.st_atime_ns, status.st_mtime_ns))  # keeps its bytecode valid


def _list_reaching_tests(mutant: Mutant, seconds: dict[str, float]) -> list[list[str]]:
    """Return the tests that reach the mutant, by module. The nearest module and its quickest test come first."""
    data = CoverageData(LINES)
    data.read()
    tests_by_line = data.contexts_by_lineno(str(mutant.path.resolve()))
    lines = _list_deciding_lines(mutant)
    reaching = {test for line in tests_by_line if line in lines for test in tests_by_line[line]}

    modules = defaultdict(list)
    for test in sorted(reaching & seconds.keys(), key=lambda test: (seconds[test], test)):
        modules[_get_module(test)].append(test)

    # A module is near if it reaches lines around the mutant that few other tests reach.
    nearness: dict[str, float] = defaultdict(float)
    for line, tests in tests_by_line.items():
        for module in {_get_module(test) for test in tests}:
            nearness[module] += 1 / len(tests) / (3 + abs(line - mutant.line))
    return [modules[module] for module in sorted(modules, key=nearness.__getitem__, reverse=True)]


def _list_deciding_lines(mutant: Mutant) -> range:
    """Return the lines of the mutant's statement, or all lines if it is a constant or a default that any may use."""
    source = mutant.path.read_text()
    functions = [
        node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    starts = [
        node.lineno
        for function in functions
        for statement in function.body
        for node in ast.walk(statement)
        if isinstance(node, ast.stmt | ast.ExceptHandler) and node.lineno <= mutant.line <= node.end_lineno
    ]
    return range(max(starts), mutant.line + 1) if starts else range(source.count("\n") + 1)


def _get_module(test: str) -> str:
    return test.partition("::")[0]
