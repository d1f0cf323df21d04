"""Renders typed results, as text for people or as a document (JSON, YAML) for programs.

A command that only reads passes its result to `render`. One that changes something passes its operation and a view
to `perform`. The modules of `output` format what several commands show.

`echo` is the one function that prints text. It keeps the text off standard output while that carries a document or a
file, so a view prints without asking which format was chosen.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TextIO, TypeVar

import click

from mesosctl.errors import ExitCode
from mesosctl.support.text import printable

Result = TypeVar("Result")
Fields = dict[str, object]
"""Fields of a document. They hold no secret that the user has not asked for."""

OWES_DOCUMENT = "mesosctl.owes_document"
"""Key in click's `meta`: the context of a command that has yet to print the requested document."""

_UNBREAKABLE = r"(?<=:) mesosctl [^,;]{1,60}$| *(?:`[^`]*`|[^ ])+"
"""What stays on one line: a command after a colon at the end of a line, or a word with its quoted commands."""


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
    text: str = "",
    *,
    wrap: bool = False,
    escape: bool = False,
    colour: str | None = None,
    err: bool = False,
    always: bool = False,
    nl: bool = True,
    strip_colours: bool = False,
) -> None:
    """Print text for people, unless --output has asked for a document instead.

    Args:
        wrap: Break long lines at the terminal's width. Use it for sentences, but not for tables or files.
        escape: Show control characters instead of sending them to the terminal. Use it for any text that quotes an
            app, a task or a server.
        colour: The colour of the whole text, such as `yellow`.
        err: Print to standard error, where a document never hides the text.
        always: Print to standard error if a document hides the text. Use it for facts that the document lacks.
        nl: End the line.
        strip_colours: Remove all colours, even on a terminal.
    """
    if screen.hidden_by and not (err or always):
        return

    if escape:
        text = printable(text)
    if wrap:
        text = fitted(text, err=err)
    if colour:
        text = click.style(text, fg=colour)

    click.echo(text, err=err or screen.stream is sys.stderr, nl=nl, color=False if strip_colours else None)


def width(*, err: bool = False) -> int:
    """Return the number of characters that fit into a line of standard output, or of standard error."""
    import shutil  # it loads three compression libraries, and most commands print no table

    stream = sys.stderr if err else screen.stream
    return shutil.get_terminal_size((sys.maxsize, 40)).columns if stream.isatty() else sys.maxsize


def fitted(text: str, *, err: bool = False) -> str:
    """Return a message with its long lines broken and indented. Quoted source and diffs stay as they are."""
    lines = text.split("\n")
    shown = []
    for line, following in zip(lines, [*lines[1:], ""], strict=True):
        is_quoted = following.lstrip(" |").startswith("^") or click.unstyle(line).startswith(("+", "-"))
        depth = len(line) - len(line.lstrip(" "))
        shown.append(line if is_quoted else wrapped(line, min(depth + 2, max(depth, 4)), err=err))
    return "\n".join(shown)


def wrapped(text: str, indent: int = 2, *, err: bool = False) -> str:
    """Return a text, which may have colours, broken at blanks. `Commands` stay whole, so that they can be copied."""
    room = width(err=err)
    if len(text) <= room:
        return text

    lines = []
    for line in text.split("\n"):
        lines.append("")
        for word in re.findall(_UNBREAKABLE, line):
            if lines[-1].strip(" →") and len(click.unstyle(lines[-1] + word)) > room:
                lines.append(" " * indent + word.lstrip())
            else:
                lines[-1] += word
    return "\n".join(lines)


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
