"""Turns the items that a server has "set aside" into problems, which `status` and `doctor` report.

A server, such as Marathon or an agent, may have stored an app, a volume or another item that it cannot act on. The
server then sets the item aside: it keeps the item, but carries on without it. It lists such items over HTTP, so that an
operator can repair or delete them.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict
from typing import Any

import msgspec

from mesosctl.problems import Problem
from mesosctl.problems.documents import as_failure
from mesosctl.shared.marathon_model.answers.set_aside import SetAside, SetAsideItems
from mesosctl.support.text import printable
from mesosctl.tasks.common.local_http import unpack_json_object

CAUSE = "set-aside"
_MAX_SHOWN_ID_LENGTH = 80


def parse_items(word: str) -> tuple[SetAside, ...]:
    """Return the items in a server's response, which `local_http.pack_output` has packed into one word.

    The result is empty if the server does not report such items.
    """
    try:
        return msgspec.convert(unpack_json_object(word), SetAsideItems).set_aside
    except msgspec.ValidationError:
        return ()


def make_problems(items: Iterable[SetAside], fix: Callable[[SetAside], str]) -> Iterator[Problem]:
    """Yield a problem for each item. `fix` returns the advice on how to repair or delete an item."""
    for item in items:
        name = item.id if len(item.id) <= _MAX_SHOWN_ID_LENGTH else f"{item.id[:_MAX_SHOWN_ID_LENGTH]}…"
        message = printable(f"the {item.kind} {name} is set aside: {item.reason}")
        yield Problem(CAUSE, (), message, printable(fix(item)), title="a stored item is set aside")


def make_document(state: Any) -> dict[str, Any]:
    """Return a server's state as JSON. `state` is a dataclass, with results of `make_problems` in its field
    `set_aside`.
    """
    return {**asdict(state), "set_aside": [as_failure(problem) for problem in state.set_aside]}
