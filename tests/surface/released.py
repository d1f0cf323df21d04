"""The names in `released.txt`."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

FILE = Path(__file__).with_suffix(".txt")
HEAD = "# What users' programs can rely on, one name a line. Nothing here may disappear; see __init__.py."


def lines(*kinds: str) -> list[str]:
    """The lines of some kinds, or all."""
    names = [line for line in FILE.read_text().splitlines() if line != HEAD]
    return [line for line in names if not kinds or line.split()[0] in kinds]


def add(names: Iterable[str]) -> None:
    FILE.write_text("\n".join([HEAD, *sorted({*lines(), *names})]) + "\n")


def check(offered: Iterable[str], promised: Iterable[str], command: str) -> None:
    """Fail unless both are the same. `command` records what is new."""
    offered, promised = set(offered), set(promised)
    gone, new = ("\n".join(sorted(names)) for names in (promised - offered, offered - promised))
    if gone:
        raise AssertionError(f"Keep these working, under their old names if they were renamed:\n{gone}")
    if new:
        raise AssertionError(f"These are new and will have to keep working. Record them with `{command}`:\n{new}")
