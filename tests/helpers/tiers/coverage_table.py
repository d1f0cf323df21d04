"""Prints the coverage of each top-level package from a JSON report of coverage.py, which itself lists only files."""

from __future__ import annotations

import argparse
import json
import sys
from collections import Counter, defaultdict
from pathlib import Path
from typing import Any

COUNTS = ("num_statements", "covered_lines", "num_branches", "covered_branches")
ROW = "{:<24}{:>8}{:>10}{:>10}{:>10}"


def sum_by_package(files: dict[str, Any]) -> dict[str, Counter[str]]:
    """Add up the counts of the files in each top-level package. Modules outside them count as `mesosctl`."""
    packages: dict[str, Counter[str]] = defaultdict(Counter)
    for path, file in files.items():
        package = ".".join(Path(path).parent.parts[:2])
        packages[package].update({name: file["summary"][name] for name in COUNTS})
    return packages


def format_share(reached: int, total: int) -> str:
    """Return a percentage. It is rounded down, so that 100% means that nothing is missing."""
    return f"{1000 * reached // total / 10}%" if total else "-"


def format_row(title: str, counts: Counter[str]) -> str:
    lines, branches = counts["num_statements"], counts["num_branches"]
    share_of_lines = format_share(counts["covered_lines"], lines)
    share_of_branches = format_share(counts["covered_branches"], branches)
    return ROW.format(title, lines, share_of_lines, branches, share_of_branches)


def main(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.helpers.tiers.coverage_table", description=__doc__)
    parser.add_argument("report", type=Path)
    report = parser.parse_args(arguments).report
    if not report.exists():
        sys.exit(f"{report} is missing, because no test has run. Look for the reason in pytest's output.")

    packages = sum_by_package(json.loads(report.read_text())["files"])
    print(ROW.format("package", "lines", "reached", "branches", "reached"))
    for package in sorted(packages):
        print(format_row(package, packages[package]))
    print(format_row("total", sum(packages.values(), Counter())))


if __name__ == "__main__":
    main(sys.argv[1:])
