"""Compiles and matches regular expressions that users supply, within a bounded time.

The Mesos master, Marathon and the mesosctl command use this module for placement constraints such as LIKE. A slow
expression must not block a server. Users write expressions in the syntax of Python's `re`. But the third-party library
`regex` does the matching, because `regex` accepts a timeout.

The timeout does not cover compiling. While compiling, `regex` expands every counted repetition, so `(a{1000}){1000}`
takes a second and 260 MB. This module therefore first computes the expanded size of an expression, and refuses the
expression if it is too large. To compute the size, it calls the internal parser of `re`. It avoids `re.compile`, which
takes seconds for some character sets.
"""

from __future__ import annotations

import logging
import re
import time
from collections.abc import Iterator
from enum import Enum, auto
from functools import lru_cache
from re import _parser  # type: ignore[attr-defined]  # Only parses; `re.compile` takes seconds for some character sets.
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    import regex

log = logging.getLogger(__name__)

BUDGET_SECONDS = 0.005
"""The CPU time that one match may take. An ordinary match takes microseconds."""
MAX_ADDED_PARTS = 2000
"""How much an expression may grow when its repetitions are expanded.

The limit for `PatternSize.parts` is the expression's length in characters plus this number.
"""
_COSTLY_SECONDS = 0.0001
"""The outcome of a match is cached if the match takes longer than this."""
_MAX_CACHED_OUTCOMES = 2**17
_AMBIGUOUS_TEXT = re.compile(
    r"""
      (?P<kept> \\N\{[^}]*\} | \\[^\n] )
    | (?P<newline> \\\n )            # it ends a comment for `regex`
    | (?<=\[):                       # a POSIX class
    | \{(?![0-9]*,?[0-9]*\})         # a fuzzy match
    | [^\S \t\n\r\f\v]               # white space that verbose expressions skip
    """,
    re.VERBOSE,
)
"""Matches text that `re` takes literally, but that has a special meaning for `regex` and so needs escaping.

The group `kept` matches existing escapes, so that they are left unchanged. Each other alternative has a comment that
says how `regex` would misread the text.
"""


class PatternError(ValueError):
    """An expression is invalid, or too large to compile."""


class MatchOutcome(Enum):
    MATCH = auto()
    MISMATCH = auto()
    UNDECIDED = auto()
    """The match ran out of time, or the expression is unusable.

    This outcome satisfies neither a LIKE nor an UNLIKE constraint.
    """


class PatternSize(NamedTuple):
    """The size of an expression with its repetitions expanded."""

    atoms: int
    """The number of characters, character sets and anchors."""
    parts: int
    """The number of atoms, plus groups, alternatives and the members of character sets."""


_slow_outcomes: dict[tuple[str, str], MatchOutcome] = {}
"""The cached outcomes of slow matches, by expression and text, oldest first."""


def match_whole(pattern: str, text: str) -> MatchOutcome:
    """Return whether the expression matches the whole text, or UNDECIDED if that cannot be found out.

    The outcome of a slow match is cached, so that the slow match runs only once. A timeout is logged.
    """
    if cached := _slow_outcomes.get((pattern, text)):
        return cached

    began = time.thread_time()
    compiled = _compile_pattern(pattern)
    if isinstance(compiled, str):
        return MatchOutcome.UNDECIDED

    outcome = _match_within_budget(compiled, text)
    if outcome is MatchOutcome.UNDECIDED:
        log.warning("The regular expression %.200r takes too long for %.200r; simplify it", pattern, text)

    if time.thread_time() - began > _COSTLY_SECONDS:
        if len(_slow_outcomes) >= _MAX_CACHED_OUTCOMES:
            oldest = next(iter(_slow_outcomes))
            del _slow_outcomes[oldest]
        _slow_outcomes[pattern, text] = outcome
    return outcome


def check_pattern(pattern: str) -> None:
    """Raise PatternError if the expression is invalid or too large."""
    compiled = _compile_pattern(pattern)
    if isinstance(compiled, str):
        raise PatternError(compiled)


def measure_pattern(pattern: str) -> PatternSize:
    """Return the size of the expression with its repetitions expanded. Raise PatternError if it is invalid."""
    try:
        return _measure_sequence(_parser.parse(_escape_ambiguous_text(pattern)))
    except RecursionError:
        raise PatternError("it is nested too deeply") from None
    except (re.error, OverflowError, ValueError) as error:
        raise PatternError(getattr(error, "msg", str(error))) from None


def _match_within_budget(compiled: regex.Pattern[str], text: str) -> MatchOutcome:
    """Match the whole text, and return UNDECIDED if that takes more than `BUDGET_SECONDS`."""
    began = time.thread_time()
    # The timeout of `regex` counts the CPU time of all threads, so a match can time out because another thread was
    # busy. Therefore try again, as long as this thread has used less than half of the budget.
    while time.thread_time() - began < BUDGET_SECONDS / 2:
        try:
            match = compiled.fullmatch(text, timeout=BUDGET_SECONDS, concurrent=False)
        except TimeoutError:
            continue
        return MatchOutcome.MATCH if match else MatchOutcome.MISMATCH
    return MatchOutcome.UNDECIDED


@lru_cache(maxsize=512)
def _compile_pattern(pattern: str) -> regex.Pattern[str] | str:
    """Return the compiled expression, or a string that says why it cannot be compiled."""
    import regex  # it takes 25 ms to load, and most programs never need it

    try:
        if measure_pattern(pattern).parts > len(pattern) + MAX_ADDED_PARTS:
            return f"its repetitions add more than {MAX_ADDED_PARTS} parts; use * or + instead of a count"
        return regex.compile(_escape_ambiguous_text(pattern), regex.VERSION0, cache_pattern=False)
    except RecursionError:
        return "it is nested too deeply"
    except (regex.error, ValueError) as error:
        return str(error)


def _escape_ambiguous_text(pattern: str) -> str:
    """Return the expression with escapes added, so that `regex` gives it the same meaning as `re` does."""

    def escape(token: re.Match[str]) -> str:
        if token["kept"]:
            return token[0]
        return r"\n" if token["newline"] else "\\" + token[0]

    return _AMBIGUOUS_TEXT.sub(escape, pattern)


def _measure_sequence(sequence: Any) -> PatternSize:
    """Return the expanded size of a sequence of nodes in the syntax tree that `re` has parsed."""
    atoms = parts = 0
    for operator, argument in sequence:
        inner = [_measure_sequence(child) for child in _find_subpatterns(argument)]
        # A node without subpatterns is an atom. The argument of a character set (`IN`) lists its members.
        if not inner:
            atoms += 1
            parts += len(argument) if operator is _parser.IN else 1
            continue

        copies = _count_copies(operator, argument)
        atoms += copies * sum(size.atoms for size in inner)
        parts += 1 + copies * sum(max(1, size.parts) for size in inner)
    return PatternSize(atoms, parts)


def _find_subpatterns(argument: object) -> Iterator[Any]:
    if isinstance(argument, _parser.SubPattern):
        yield argument
    elif isinstance(argument, tuple | list):
        for item in argument:
            yield from _find_subpatterns(item)


def _count_copies(operator: object, argument: Any) -> int:
    """Return how many copies of a node's content `regex` makes when it compiles the node.

    A repetition is expanded to its minimum count. If more repeats are allowed, there is one more copy: `a{3}` makes 3
    copies, and `a{3,9}` makes 4. Any other node makes one copy.
    """
    if operator not in (_parser.MAX_REPEAT, _parser.MIN_REPEAT, _parser.POSSESSIVE_REPEAT):
        return 1
    least, most, _ = argument
    return int(least if least == most else least + 1)
