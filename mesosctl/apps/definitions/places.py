"""Finds where the parts of a definition stand in its file."""

import re
from collections.abc import Iterator
from typing import Any

from mesosctl.settings.nodes import Mapping, Mark, Node, Sequence

Steps = tuple[str | int, ...]
"""The keys and list indexes that lead to a value."""


def find_node(node: Node | None, *steps: str | int) -> Node | None:
    """Return the node that these steps lead to, or None."""
    for step in steps:
        if isinstance(node, Mapping) and isinstance(step, str) and step in node.entries:
            node = node.entries[step][1]
        elif isinstance(node, Sequence) and isinstance(step, int) and step < len(node.items):
            node = node.items[step]
        else:
            return None
    return node


def find_key(node: Node | None, steps: Steps) -> Mark | None:
    """Return the position of the key that is the last of these steps, or None."""
    owner = find_node(node, *steps[:-1])
    entry = owner.entries.get(str(steps[-1])) if isinstance(owner, Mapping) else None
    return entry[0].mark if entry else None


def resolve_pointer(value: Any, pointer: str) -> Iterator[Steps]:
    """Yield the steps that a path in Marathon's notation, such as `/container/volumes(1)/mode`, takes through a value.

    A key may itself contain slashes and brackets, so the path cannot be split without the value.
    """
    if not pointer:
        yield ()
    elif isinstance(value, list) and (match := re.match(r"\(([0-9]+)\)", pointer)) and int(match[1]) < len(value):
        yield from ((int(match[1]), *rest) for rest in resolve_pointer(value[int(match[1])], pointer[match.end() :]))
    elif isinstance(value, dict):
        for name, item in value.items():
            for start in filter(pointer.startswith, (f"/{name}", f"({name})")):
                yield from ((name, *rest) for rest in resolve_pointer(item, pointer.removeprefix(start)))
