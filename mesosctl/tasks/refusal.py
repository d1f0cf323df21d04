"""The result of a safety check that refuses a run."""

from __future__ import annotations

from collections.abc import Sequence

from mesosctl.frozen import frozen

SHOWN = 5


@frozen()
class Refusal:
    """A refused change. `id` names the rule, `where` is a host, or "" for the cluster."""

    id: str
    where: str
    what: str
    fix: str
    """The safe way."""
    may_be_accepted: bool = False
    """Whether the operator can accept the loss and continue."""


def some(names: Sequence[str], kind: str) -> str:
    """Names for a message: all of a few, the first of many with their number, e.g. `a, b, … (120 tasks)`."""
    return ", ".join(names[:SHOWN]) + (f" … ({len(names)} {kind})" if len(names) > SHOWN else "")
