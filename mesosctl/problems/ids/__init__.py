"""The ids of problems. Each module declares those of one subject in `IDS`, and `catalogue` collects them.

An id never changes, because scripts pass it to `--accept` and read it in JSON documents. The texts are Markdown, with
links relative to docs/reference/checks.md, whose tables are generated from them.
"""

from __future__ import annotations

from enum import Enum

from mesosctl.support.frozen import frozen


class IdKind(Enum):
    """Where users meet an id. The values are the headings in the manual."""

    PREFLIGHT = "Preflight checks"
    REFUSAL = "Safety checks"
    MISTAKE = "Probable mistakes"
    CAUSE = "Causes that doctor names"
    CONNECTION = "Connection failures"
    FAILURE = "Failures on a host"


@frozen()
class Declaration:
    """One id, or a few that share an explanation."""

    kind: IdKind
    ids: tuple[str, ...]
    meaning: str
    advice: str
    aliases: tuple[str, ...]
    """Other ids for the same problem: a former one, or that of the preflight check which also finds it."""
    method: str
    """How a preflight check works."""


def declare(
    kind: IdKind, *ids: str, meaning: str, advice: str = "", aliases: tuple[str, ...] = (), method: str = ""
) -> Declaration:
    assert len(ids) == 1 or not aliases, "an alias stands for a single id"
    return Declaration(kind, ids, meaning, advice, aliases, method)
