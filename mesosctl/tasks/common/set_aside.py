"""Turns the items that a server has set aside into problems, which `status` and `doctor` name."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict
from typing import Any

import msgspec

from mesosctl.problems import Problem
from mesosctl.problems.documents import as_failure
from mesosctl.shared.marathon_model.answers.set_aside import SetAside, SetAsideItems
from mesosctl.support.text import printable
from mesosctl.tasks.common.local_http import unpacked

CAUSE = "set-aside"
_SHOWN_CHARACTERS = 80


def read(word: str) -> tuple[SetAside, ...]:
    """The items in a `packed` answer. A server of an earlier release has none."""
    try:
        return msgspec.convert(unpacked(word), SetAsideItems).set_aside
    except msgspec.ValidationError:
        return ()


def problems(items: Iterable[SetAside], fix: Callable[[SetAside], str]) -> Iterator[Problem]:
    """`fix` says how to repair or delete an item."""
    for item in items:
        name = item.id if len(item.id) <= _SHOWN_CHARACTERS else f"{item.id[:_SHOWN_CHARACTERS]}…"
        message = printable(f"the {item.kind} {name} is set aside: {item.reason}")
        yield Problem(CAUSE, (), message, printable(fix(item)), title="a stored item is set aside")


def document(state: Any) -> dict[str, Any]:
    """The JSON document of a server's state that has such problems in `set_aside`."""
    return {**asdict(state), "set_aside": [as_failure(problem) for problem in state.set_aside]}
