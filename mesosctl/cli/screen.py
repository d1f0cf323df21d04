"""Renders typed results, as text for people or as a document (JSON, YAML) for programs.

A command that only reads passes its result to `render`. One that changes something passes its operation and a view
to `perform`. The modules of `output` format what several commands show.

All text goes through `echo`, which keeps it off standard output while that carries a document or a file. So a view
prints its text without asking which format was chosen.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TextIO, TypeVar

import click

from mesosctl.errors import ExitCode

Result = TypeVar("Result")
Fields = dict[str, object]
"""Fields of a document. They hold no secret that the user has not asked for."""

OWES_DOCUMENT = "mesosctl.owes_document"
"""Key in click's `meta`: the context of a command that has yet to print the requested document."""


class Screen:
    """Where text goes. Like the standard streams it belongs to the process: worker threads lack click's context."""

    is_aside = False
    """Whether text goes to standard error."""
    hidden_by = ""
    """The format of a document that is printed instead of the text; "" if text is shown."""

    @property
    def stream(self) -> TextIO:
        return sys.stderr if self.is_aside or self.hidden_by else sys.stdout


screen = Screen()


@contextmanager
def text_aside() -> Iterator[None]:
    """Send text to standard error."""
    before, screen.is_aside = screen.is_aside, True
    try:
        yield
    finally:
        screen.is_aside = before


@contextmanager
def text_hidden_by(output: str) -> Iterator[None]:
    """Leave out the text if `output`, the value of --output, asks for a document."""
    before, screen.hidden_by = screen.hidden_by, "" if output == "text" else output
    try:
        yield
    finally:
        screen.hidden_by = before


def echo(
    text: str = "", *, err: bool = False, always: bool = False, nl: bool = True, color: bool | None = None
) -> None:
    """Print text for people. `always` is for what the document lacks, which is therefore never hidden."""
    if err or always or not screen.hidden_by:
        click.echo(text, err=err or screen.stream is sys.stderr, nl=nl, color=color)


def render(
    result: Result,
    output: str,
    *,
    text: Callable[[Result], None] = lambda result: None,
    document: Callable[[Result], object],
    is_one_of_many: bool = False,
) -> None:
    """Print a result in the format of --output. One of many is a line of JSON, or a document in a stream of YAML."""
    if output == "text":
        text(result)
        return
    import json

    content = document(result)
    if context := click.get_current_context(silent=True):
        context.meta.pop(OWES_DOCUMENT, None)
    if output == "yaml":
        separator = "---\n" if is_one_of_many else ""
        click.echo(separator + yaml_text(content), nl=False)
    else:
        click.echo(json.dumps(content, indent=None if is_one_of_many else 2))


def yaml_text(document: object) -> str:
    import json

    import yaml

    # what JSON would make of it: tuples are lists, and members of an enumeration are texts
    plain = json.loads(json.dumps(document))
    return yaml.safe_dump(plain, sort_keys=False, allow_unicode=True, default_flow_style=None, width=100)


def would(change: str, output: str = "text") -> ExitCode:
    """End the dry run of a command whose plan is one sentence, such as `write inventory.yaml`."""
    render(change, output, text=lambda change: echo(f"would {change}"), document=lambda change: {"would": change})
    return ExitCode.CHANGES_PENDING


def name_cluster(name: str, source: object = "") -> None:
    """Say which cluster a command is about to change. `source` is its inventory or its address."""
    echo(f"Cluster: {name} ({source})" if source else f"Cluster: {name}", err=True)
