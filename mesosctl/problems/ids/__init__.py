"""Declares the ids of the problems that mesosctl reports, each with its meaning and advice.

Every module here has a tuple `IDS` for one subject, and `catalogue` collects them for `mesosctl explain`. A released id
must keep working, because scripts pass it to `--accept` and read it in JSON output. The texts are Markdown. The tables
in the site's docs/reference/checks.md are generated from them, so links are relative to that page.

A reader sees one explanation at a time, and may know nothing about Mesos. So each text explains its own terms.
"""

from enum import Enum

from mesosctl.support.frozen import frozen


class IdKind(Enum):
    """Where users meet an id. The values are the headings in the manual."""

    PREFLIGHT = "Preflight checks"
    """A test that `mesosctl check` makes before hosts are set up."""
    REFUSAL = "Safety checks"
    """A check that stops an operation before it does harm."""
    MISTAKE = "Probable mistakes"
    """A probable error in an app's definition."""
    CAUSE = "Causes that doctor names"
    """A cause of trouble that `mesosctl doctor` finds in a running cluster."""
    CONNECTION = "Connection failures"
    FAILURE = "Failures on a host"


@frozen()
class Declaration:
    """The explanation of one id, or a common explanation of a few ids."""

    kind: IdKind
    ids: tuple[str, ...]
    meaning: str
    """What is wrong and how that affects the user. For a preflight check, what is true if the check passes."""
    advice: str
    """How to solve the problem, with the command or the inventory key if there is one."""
    aliases: tuple[str, ...]
    """Other ids that `--accept` allows for the same problem.

    An alias is either the problem's former id, or the id of a preflight check that detects the same problem.
    """
    method: str
    """For a preflight check, a description of how the check works. Empty for other kinds."""
    consequence: str
    """For a preflight check, why a failure matters. Empty for other kinds, whose `meaning` says that."""


def declare(
    kind: IdKind,
    *ids: str,
    meaning: str,
    advice: str,
    aliases: tuple[str, ...] = (),
    method: str = "",
    consequence: str = "",
) -> Declaration:
    assert len(ids) == 1 or not aliases, "an alias stands for a single id"
    return Declaration(kind, ids, meaning, advice, aliases, method, consequence)
