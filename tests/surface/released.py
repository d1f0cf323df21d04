"""The names in `released.txt`, and those that the changelog removes from them."""

import re
from collections.abc import Iterable
from pathlib import Path

FILE = Path(__file__).with_suffix(".txt")
HEAD = "# What users' programs can rely on, one name a line. Only CHANGELOG.md can remove one; see __init__.py."
CHANGELOG = Path(__file__).parents[2] / "CHANGELOG.md"


def list_removed() -> list[str]:
    """Return the names in the table "Removed names" of the changelog's newest release. A row needs an upgrade step."""
    newest_release = CHANGELOG.read_text().split("\n## ")[1]
    section = newest_release.partition("\n### Removed names\n")[2].partition("\n#")[0]
    cells = re.findall(r"^\| (.+?) \| [^|\s].* \|$", section, re.MULTILINE)
    return [name for cell in cells for name in re.findall(r"`(.+?)`", cell)]


def select_removed(names: Iterable[str]) -> set[str]:
    """Return the names that the changelog removes. A name takes its parts with it, as a section does its keys."""
    beginnings = tuple(name + separator for name in list_removed() for separator in " .:[(")
    return {name for name in names if f"{name} ".startswith(beginnings)}


def lines(*kinds: str) -> list[str]:
    """The lines of some kinds, or all, that the changelog has not removed."""
    names = [line for line in FILE.read_text().splitlines() if not line.startswith("#")]
    removed = select_removed(names)
    return [line for line in names if line not in removed and (not kinds or line.split()[0] in kinds)]


def add(names: Iterable[str]) -> None:
    """Record new names, and drop the removed ones from the file."""
    FILE.write_text("\n".join([HEAD, *sorted({*lines(), *names})]) + "\n")


def check(offered: Iterable[str], promised: Iterable[str], command: str) -> None:
    """Fail unless both are the same. `command` records what is new."""
    offered, promised = set(offered), set(promised)
    gone, kept, new = (
        "\n".join(sorted(names)) for names in (promised - offered, select_removed(offered), offered - promised)
    )
    if gone:
        raise AssertionError(
            f'Keep these working, or list them with their upgrade steps under "Removed names" in CHANGELOG.md:\n{gone}'
        )
    if kept:
        raise AssertionError(f"CHANGELOG.md lists these as removed, but they still exist:\n{kept}")
    if new:
        raise AssertionError(f"These are new, and users will rely on them. Record them with `{command}`:\n{new}")
