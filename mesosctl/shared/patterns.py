"""Users' regular expressions, compiled and matched in bounded time, for the master, Marathon and the toolkit.

The syntax is that of Python's `re`. The library `regex` does the matching, because it can be given a timeout. That does
not cover compiling, where it writes out every repetition: `(a{1000}){1000}` takes a second and 260 MB. So the size of
an expression is computed first.
"""

from __future__ import annotations

import logging
import re
import time
from collections.abc import Iterator
from enum import Enum, auto
from functools import lru_cache
from re import _parser  # type: ignore[attr-defined]  # `re.compile` takes seconds for some character sets
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    import regex

log = logging.getLogger(__name__)

BUDGET_SECONDS = 0.005
"""CPU time for one match. An ordinary one takes microseconds."""
MOST_ADDED_PARTS = 2000
"""By how much an expression may grow when its repetitions are written out."""
_COSTLY_SECONDS = 0.0001
_MOST_REMEMBERED = 2**17
_READ_DIFFERENTLY = re.compile(
    r"""
      (?P<kept> \\N\{[^}]*\} | \\[^\n] )
    | (?P<newline> \\\n )            # it ends a comment for `regex`
    | (?<=\[):                       # a POSIX class
    | \{(?![0-9]*,?[0-9]*\})         # a fuzzy match
    | [^\S \t\n\r\f\v]               # white space that verbose expressions skip
    """,
    re.VERBOSE,
)
"""Text that is literal for `re`, and syntax for `regex`."""


class PatternError(ValueError):
    """An expression is invalid, or too large to compile."""


class MatchOutcome(Enum):
    MATCH = auto()
    MISMATCH = auto()
    UNDECIDED = auto()
    """The match ran out of time, or the expression cannot be compiled. This satisfies neither LIKE nor UNLIKE."""


class PatternSize(NamedTuple):
    """The size of an expression with its repetitions written out."""

    atoms: int
    """Characters, sets and anchors."""
    parts: int
    """The same with groups, alternatives and the members of sets."""


_costly: dict[tuple[str, str], MatchOutcome] = {}
"""The outcomes that took long, by expression and text, the oldest first."""


def match_whole(pattern: str, text: str) -> MatchOutcome:
    """Match the whole text. A slow match is paid for once, and logged if it runs out of time."""
    if known := _costly.get((pattern, text)):
        return known
    began = time.thread_time()
    compiled = _compiled(pattern)
    if isinstance(compiled, str):
        return MatchOutcome.UNDECIDED
    outcome = _match_within_budget(compiled, text)
    if outcome is MatchOutcome.UNDECIDED:
        log.warning("The regular expression %.200r takes too long for %.200r; simplify it", pattern, text)
    if time.thread_time() - began > _COSTLY_SECONDS:
        if len(_costly) >= _MOST_REMEMBERED:
            del _costly[next(iter(_costly))]
        _costly[pattern, text] = outcome
    return outcome


def check_pattern(pattern: str) -> None:
    """Raises PatternError if the expression cannot be used."""
    compiled = _compiled(pattern)
    if isinstance(compiled, str):
        raise PatternError(compiled)


def pattern_size(pattern: str) -> PatternSize:
    """Raises PatternError if the expression is invalid."""
    try:
        return _size(_parser.parse(_escaped(pattern)))
    except RecursionError:
        raise PatternError("it is nested too deeply") from None
    except (re.error, OverflowError, ValueError) as error:
        raise PatternError(getattr(error, "msg", str(error))) from None


def _match_within_budget(compiled: regex.Pattern[str], text: str) -> MatchOutcome:
    began = time.thread_time()
    # The library's timeout counts the CPU time of all threads, so another thread may have used it up.
    while time.thread_time() - began < BUDGET_SECONDS / 2:
        try:
            match = compiled.fullmatch(text, timeout=BUDGET_SECONDS, concurrent=False)
        except TimeoutError:
            continue
        return MatchOutcome.MATCH if match else MatchOutcome.MISMATCH
    return MatchOutcome.UNDECIDED


@lru_cache(maxsize=512)
def _compiled(pattern: str) -> regex.Pattern[str] | str:
    """The compiled expression, or why there is none."""
    import regex  # it takes 25 ms to load, and most programs never need it

    try:
        if pattern_size(pattern).parts > len(pattern) + MOST_ADDED_PARTS:
            return f"its repetitions add more than {MOST_ADDED_PARTS} parts; use * or + instead of a count"
        return regex.compile(_escaped(pattern), regex.VERSION0, cache_pattern=False)
    except RecursionError:
        return "it is nested too deeply"
    except (regex.error, ValueError) as error:
        return str(error)


def _escaped(pattern: str) -> str:
    """The same expression, in a form that `re` and `regex` read alike."""

    def escape(token: re.Match[str]) -> str:
        if token["kept"]:
            return token[0]
        return r"\n" if token["newline"] else "\\" + token[0]

    return _READ_DIFFERENTLY.sub(escape, pattern)


def _size(sequence: Any) -> PatternSize:
    """The size of a sequence of `re`'s syntax tree."""
    atoms = parts = 0
    for operator, argument in sequence:
        inner = [_size(child) for child in _children(argument)]
        if not inner:
            atoms += 1
            parts += len(argument) if operator is _parser.IN else 1
            continue
        copies = _copies(operator, argument)
        atoms += copies * sum(size.atoms for size in inner)
        parts += 1 + copies * sum(max(1, size.parts) for size in inner)
    return PatternSize(atoms, parts)


def _children(argument: object) -> Iterator[Any]:
    if isinstance(argument, _parser.SubPattern):
        yield argument
    elif isinstance(argument, tuple | list):
        for item in argument:
            yield from _children(item)


def _copies(operator: object, argument: Any) -> int:
    """A repetition is written out up to its minimum, and once more for the optional rest."""
    if operator not in (_parser.MAX_REPEAT, _parser.MIN_REPEAT, _parser.POSSESSIVE_REPEAT):
        return 1
    least, most, _ = argument
    return int(least if least == most else least + 1)
