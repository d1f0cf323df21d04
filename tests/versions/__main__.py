"""`python -m tests.versions SYSTEM ARGUMENT…` runs pytest in one system. Alone, it prints the versions of all."""

import argparse
import sys

from tests.versions.systems import SYSTEMS


def main() -> int:
    systems = {system.name: system for system in SYSTEMS}
    parser = argparse.ArgumentParser(prog="python -m tests.versions", description=__doc__)
    parser.add_argument("system", nargs="?", choices=systems)
    parser.add_argument("arguments", nargs=argparse.REMAINDER, help="for pytest")
    options = parser.parse_args()
    if options.system:
        return systems[options.system].run(sys.executable, "-m", "pytest", *options.arguments).returncode
    for system in SYSTEMS:
        print(f"{system.name}: {', '.join(f'{name} {version}' for name, version in system.versions().items())}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
