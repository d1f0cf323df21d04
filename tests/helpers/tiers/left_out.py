"""Says which tests were skipped, and why: `python -m tests.helpers.tiers.left_out [--complete] REPORT.xml…`."""

from __future__ import annotations

import argparse
import sys
import textwrap
from collections.abc import Iterable
from pathlib import Path
from xml.etree import ElementTree


def skipped(reports: Iterable[Path]) -> dict[str, list[str]]:
    """For each reason in pytest's JUnit reports, the module of every test that was skipped for it."""
    modules: dict[str, list[str]] = {}
    for report in reports:
        for case in ElementTree.parse(report).iter("testcase"):
            for skip in case.iter("skipped"):
                path = (case.get("classname") or case.get("name", "")).split(".")
                module = next((part for part in path if part.startswith("test_")), path[-1])
                modules.setdefault(skip.get("message", ""), []).append(module)
    return modules


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.helpers.tiers.left_out", description=__doc__)
    parser.add_argument("--complete", action="store_true", help="fail if a test was left out")
    parser.add_argument("reports", nargs="+", type=Path)
    options = parser.parse_args(arguments)
    left_out = skipped(options.reports)
    if not left_out:
        print("No test was left out.")
        return 0
    print("Left out on this machine:")
    for reason, modules in sorted(left_out.items()):
        line = f"{len(modules):5}  {reason}: {', '.join(sorted(set(modules)))}"
        print(textwrap.fill(line, 80, subsequent_indent=" " * 9))
    print("To run all of them, use root on a Debian 12 machine or virtual machine.")
    return 1 if options.complete else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
