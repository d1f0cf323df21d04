"""Runs a sample of mutants against the unit tests that reach them. It edits the source, so run it in a copy."""

import argparse
import difflib
import os
import subprocess
import sys
from pathlib import Path

from tests.mutation.mutants import shuffle_mutants
from tests.mutation.recorder import SECONDS
from tests.mutation.trial import PYTEST, Trial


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
    survivors = Trial(sample).find_survivors()

    for mutant in survivors:
        source = mutant.path.read_text()
        diff = difflib.unified_diff(source.splitlines(), mutant.mutate(source).splitlines(), n=0, lineterm="")
        print(f"\nsurvived: {mutant}", *list(diff)[3:], sep="\n")
    print(f"\nDrawn: {len(sample)} of {len(mutants)}. Caught: {len(sample) - len(survivors)}.")


if __name__ == "__main__":
    main()
