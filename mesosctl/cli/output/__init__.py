"""Renders typed results, as text for people or as a document (JSON, YAML) for programs.

A command that only reads passes its result to `render`. One that changes something on Marathon passes its operation
and a view to `operation.perform`. The other modules format what several commands show.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from mesosctl.cli.common import print_document

Result = TypeVar("Result")


def render(
    result: Result, output: str, *, text: Callable[[Result], None], document: Callable[[Result], object]
) -> None:
    """`output` is the value of --output."""
    if output == "text":
        text(result)
    else:
        print_document(document(result), output)
