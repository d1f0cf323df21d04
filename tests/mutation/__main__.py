"""Runs a sample of mutants against the unit tests that reach them. It edits the source, so run it in a copy."""

import argparse
import ast
import difflib
import json
import os
import signal
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

from coverage import CoverageData

from tests.mutation.mutants import Mutant, shuffle_mutants
from tests.mutation.recorder import LINES, SECONDS
from tests.mutation.selector import LAST_TEST, SELECTION

PYTEST = (sys.executable, "-m", "pytest", "--quiet", "-p", "no:cacheprovider", "-m", "not needs and not slow")
ROUNDS = (slice(0, 1), slice(1, 5), slice(5, None))
"""The test modules of each round, nearest first. Collecting all of them takes longer than catching most mutants."""
LOG = Path("last-run.log")

Tests = dict[str, float]
"""The processor time of tests, by their ids."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--skip", type=int, default=0, help="leave out this many of the seed's first mutants")
    parser.add_argument("--size", type=int, default=100)
    options = parser.parse_args()
    if os.geteuid() == 0 or Path(".git").exists():
        sys.exit("A mutant may delete the wrong files. Run `make mutants` as an ordinary user, which works in a copy.")

    if not SECONDS.exists():
        subprocess.run([*PYTEST, "-p", "tests.mutation.recorder", "tests/unit"])
    mutants = shuffle_mutants(options.seed)
    sample = mutants[options.skip :][: options.size]
    survivors = find_survivors(sample)

    for mutant in survivors:
        source = mutant.path.read_text()
        diff = difflib.unified_diff(source.splitlines(), mutant.mutate(source).splitlines(), n=0, lineterm="")
        print(f"\nsurvived: {mutant}", *list(diff)[3:], sep="\n")
    print(f"\nDrawn: {len(sample)} of {len(mutants)}. Caught: {len(sample) - len(survivors)}.")


def find_survivors(sample: list[Mutant]) -> list[Mutant]:
    """Return the mutants that pass all tests that reach them."""
    seconds = json.loads(SECONDS.read_text())
    modules = {mutant: list_reaching_tests(mutant, seconds) for mutant in sample}
    catchers: dict[Mutant, str] = {}
    for number, part in enumerate(ROUNDS, start=1):
        for mutant in [mutant for mutant in sample if mutant not in catchers]:
            tests = {test: seconds[test] for module in modules[mutant][part] for test in module}
            if tests and (catcher := run_mutant(mutant, tests)):
                catchers[mutant] = catcher
            print(f"round {number}: {mutant}: {catchers.get(mutant, f'passed {len(tests)} tests')}", flush=True)

    control = {test: seconds[test] for test in sorted(catchers.values()) if test in seconds}
    if control and (failure := run_tests(control)):
        sys.exit(f"The result is void, because {failure} also fails without a mutant. See {LOG.resolve()}.")
    return [mutant for mutant in sample if mutant not in catchers]


def list_reaching_tests(mutant: Mutant, seconds: Tests) -> list[list[str]]:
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


def run_mutant(mutant: Mutant, tests: Tests) -> str:
    """Return the first test that fails with the mutant, or ""."""
    source, status = mutant.path.read_text(), mutant.path.stat()
    mutant.path.write_text(mutant.mutate(source))
    try:
        return run_tests(tests)
    finally:
        mutant.path.write_text(source)
        os.utime(mutant.path, ns=(status.st_atime_ns, status.st_mtime_ns))  # keeps its bytecode valid


def run_tests(tests: Tests) -> str:
    """Return the first test that fails or does not end, or ""."""
    SELECTION.write_text(json.dumps(tests))
    LAST_TEST.write_text("an import fails")
    modules = sorted(set(map(_get_module, tests)))
    command = [*PYTEST, "-p", "tests.mutation.selector", "--exitfirst", "--tb=line", "--timeout=120", *modules]
    # Python would mistake a mutant's bytecode for that of the next one, if they have the same size and second.
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": "1"}
    with LOG.open("w") as log:
        status = subprocess.run(command, stdout=log, stderr=log, env=environment).returncode

    if status == -signal.SIGPROF:
        return f"{LAST_TEST.read_text()} does not end"
    if status < 0 or status == 5:  # killed by somebody else, or no test was found
        sys.exit(f"pytest gave no result. See {LOG.resolve()}.")
    return LAST_TEST.read_text() if status else ""


if __name__ == "__main__":
    main()
