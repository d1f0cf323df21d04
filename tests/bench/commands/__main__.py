"""Measures each command and each route of the web UIs, at a usual size and at ten times that. It needs root.

All times are CPU time, which depends less on the machine's load than the time on the clock does.
"""

import argparse
import compileall
import json
import os
import re
import sys
from dataclasses import asdict
from pathlib import Path

from tests.bench.commands import lab, report
from tests.bench.commands.rows import GOALS, ROWS
from tests.bench.commands.runner import Cost, measure_site

ALL_ROWS = ROWS | lab.ROWS


def main(arguments: list[str] | None = None) -> int:
    options = _parse_options(arguments)
    checkout = options.checkout.resolve()
    compileall.compile_dir(checkout / "mesosctl", quiet=1)
    goal_rows = [side for goal in GOALS for side in (goal.row, goal.base)]

    costs: dict[int, dict[str, Cost]] = {1: {}, 10: {}}
    has_failed = False
    for site, all_rows in ALL_ROWS.items():
        rows = [row for row in all_rows if options.only.search(row.name) and (row in goal_rows or not options.goals)]
        for scale in costs if rows and site.__name__ in options.sites else ():
            print(f"measuring {len(rows)} rows on the site {site.__name__}, at scale {scale}", file=sys.stderr)
            measured = measure_site(site, rows, scale=scale, rounds=options.rounds, checkout=checkout)
            costs[scale] |= measured
            has_failed |= len(measured) < len(rows)

    print(f"{checkout}, the cheapest of {options.rounds} rounds, load {os.getloadavg()[1]:.1f}")
    print(report.format_table(costs), report.format_goals(costs), sep="\n\n")
    if options.json:
        options.json.write_text(json.dumps(costs, default=asdict, indent=1) + "\n")
    return 1 if has_failed else 0


def _parse_options(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.commands", description=__doc__)
    parser.add_argument("--checkout", type=Path, default=Path(__file__).parents[3], help="measure this folder's code")
    parser.add_argument("--rounds", type=int, default=3)
    names = [site.__name__ for site in ALL_ROWS]
    parser.add_argument("--sites", nargs="+", choices=names, default=names)
    parser.add_argument("--only", type=re.compile, default="", metavar="REGEX", help="only the rows that match")
    parser.add_argument("--goals", action="store_true", help="only the rows that the goals compare")
    parser.add_argument("--json", type=Path, help="write the figures to this file, too")
    return parser.parse_args(arguments)


if __name__ == "__main__":
    sys.exit(main())
