"""Prints the output of commands: text for people, or a *document* in JSON or YAML for programs (`--output`).

All text is printed with `echo`. Standard output is sometimes reserved for a document or for the content of a file.
`echo` then suppresses the text or sends it to standard error, so callers need not know which format was chosen.

`render` prints a command's result in the requested format. A command that only reads calls `render` itself. A command
that changes something prints through a view (`view.py`). The modules in `output/` have the formatting code that several
commands share.
"""

import os
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TextIO
lazy import json
lazy import shutil

import click
lazy from rich.console import Console

from mesosctl.cli.suggestions import add_inventory
from mesosctl.errors import ExitCode
from mesosctl.support.snippets import is_snippet_line
from mesosctl.support.text import prefix_lines, printable
lazy from mesosctl.support.yaml_writer import format_yaml

Fields = dict[str, object]
"""The fields of a document. They must not contain a secret that the user has not asked for."""

PENDING_DOCUMENT_KEY = "mesosctl.owes_document"
"""A key in click's `meta` that is set while a document has been requested but not yet printed.

The key's value is the command's click context.
"""

_UNBREAKABLE = r"(?<=:) mesosctl [^,;]{1,60}$| *(?:`[^`]*`|[^ ])+"
"""Matches a piece of text that is never broken across lines.

There are two kinds. The first is a mesosctl command that follows a colon and ends the line, as in "try: mesosctl
status". The second is a single word. Anything in backticks counts as part of the word, even spaces.
"""


class Screen:
    """Records where text is currently printed.

    The whole process shares one instance. The state cannot be kept in click's context, because worker threads have no
    access to click's context.
    """

    sends_text_to_stderr = False
    """Whether text goes to standard error."""
    hidden_by = ""
    """The format of the document that replaces the text: "json" or "yaml". This is "" while text is shown."""

    @property
    def stream(self) -> TextIO:
        return sys.stderr if self.sends_text_to_stderr or self.hidden_by else sys.stdout


screen = Screen()


@contextmanager
def text_to_stderr() -> Iterator[None]:
    """Send all text to standard error while the `with` block runs."""
    before, screen.sends_text_to_stderr = screen.sends_text_to_stderr, True
    try:
        yield
    finally:
        screen.sends_text_to_stderr = before


@contextmanager
def text_hidden_by(output: str) -> Iterator[None]:
    """Suppress all text while the `with` block runs, if `output` (the value of --output) is "json" or "yaml"."""
    before = screen.hidden_by
    screen.hidden_by = "" if output == "text" else output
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
) -> None:
    """Print text for people, unless --output has asked for a document instead.

    Args:
        wrap: Break long lines at the terminal's width. Use it for sentences, but not for tables or files. The
            commands in such a text also get the user's -i (see `suggestions.py`).
        escape: Show control characters instead of sending them to the terminal. Use it for any text that quotes an
            app, a task or a server.
        colour: The colour of the whole text, such as `yellow`.
        err: Print to standard error. Such text is printed even if a document was requested.
        always: If a document was requested, print the text to standard error instead of suppressing it. Use it for
            facts that the document lacks.
        nl: End the line.
    """
    if screen.hidden_by and not (err or always):
        return

    if escape:
        text = printable(text)
    if wrap:
        text = wrap_message(text, err=err)
    if colour:
        text = click.style(text, fg=colour)

    click.echo(text, err=err or screen.stream is sys.stderr, nl=nl, color=False if os.environ.get("NO_COLOR") else None)


def echo_task_output(text: str, *, label: str = "", err: bool = False, nl: bool = True) -> None:
    """Print what a task has written. Its control sequences are escaped on a terminal, which would execute them.

    `label` is printed before each line, and keeps its colours.
    """
    stream = sys.stderr if err else screen.stream
    text = printable(text) if stream.isatty() else text
    # Click would remove the label's colours too, but once for each line.
    label = label if stream.isatty() else click.unstyle(label)
    echo(prefix_lines(label, text), err=err, nl=nl)


def can_draw_live(stream: TextIO) -> bool:
    """Return whether the stream is a terminal on which lines can be redrawn. The log of a CI job is not."""
    if not stream.isatty() or os.environ.get("CI"):
        return False

    return Console(file=stream).is_interactive


def get_terminal_size(*, default_columns: int = 100) -> os.terminal_size:
    """Return the size that `COLUMNS` and `LINES` give, or else that of standard output, or else a default."""
    return shutil.get_terminal_size((default_columns, 40))


def get_line_width(*, err: bool = False) -> int:
    """Return the terminal's width in characters, or `sys.maxsize` if the text does not go to a terminal.

    With `err`, look at standard error instead of the stream that `echo` currently uses.
    """
    stream = sys.stderr if err else screen.stream
    return get_terminal_size(default_columns=sys.maxsize).columns if stream.isatty() else sys.maxsize


def wrap_message(text: str, *, err: bool = False) -> str:
    """Return a message with its long lines wrapped and indented. Source code, diffs and snippets are not wrapped."""
    lines = text.split("\n")
    wrapped_lines = []
    for line, following in zip(lines, [*lines[1:], ""], strict=True):
        # Error messages quote a source line with a caret (`^`) on the line below. A line of a diff begins with + or -.
        is_quoted = following.lstrip(" |").startswith("^") or click.unstyle(line).startswith(("+", "-"))
        # Indent continuation lines by two more columns than the line itself, up to a total of 4. A line that is
        # indented by 4 or more keeps its own indentation. For example, depths 0, 2 and 6 give 2, 4 and 6.
        depth = len(line) - len(line.lstrip(" "))
        indent = min(depth + 2, max(depth, 4))
        if is_quoted:
            wrapped_lines.append(line)
        else:
            wrapped_lines.append(add_inventory(line) if is_snippet_line(line) else wrap_text(line, indent, err=err))
    return "\n".join(wrapped_lines)


def wrap_text(text: str, indent: int = 2, *, err: bool = False) -> str:
    """Return the text wrapped at spaces to fit the terminal, with continuation lines indented by `indent`.

    The text may contain colours. A command in backticks is never broken, so that it can be copied.
    """
    text, room = add_inventory(text), get_line_width(err=err)
    if len(text) <= room:
        return text

    lines = []
    for line in text.split("\n"):
        lines.append("")
        for word in re.findall(_UNBREAKABLE, line):
            # Do not break a line that has only indentation or an arrow so far, even if the word does not fit.
            has_text = lines[-1].strip(" →")
            if has_text and len(click.unstyle(lines[-1] + word)) > room:
                lines.append(" " * indent + word.lstrip())
            else:
                lines[-1] += word
    return "\n".join(lines)


def render[Result](
    result: Result,
    output: str,
    *,
    text: Callable[[Result], None] = lambda result: None,
    document: Callable[[Result], object],
    is_one_of_many: bool = False,
) -> None:
    """Print a result in the format `output`, which is the value of --output.

    For the format "text", `text(result)` does the printing. For JSON and YAML, `document(result)` converts the result
    to plain data.

    `is_one_of_many` means that the command prints a series of results. In that case, each result is a single line of
    JSON, or one document of a YAML stream.
    """
    if output == "text":
        text(result)
        return

    content = document(result)
    if context := click.get_current_context(silent=True):
        context.meta.pop(PENDING_DOCUMENT_KEY, None)

    if output == "yaml":
        separator = "---\n" if is_one_of_many else ""
        click.echo(separator + format_yaml(content), nl=False)
    else:
        click.echo(json.dumps(content, indent=None if is_one_of_many else 2))


def show_would_change(change: str, output: str = "text") -> ExitCode:
    """Print "would CHANGE" for a dry run, and return the exit code for pending changes.

    This is for commands whose whole plan is one phrase, such as `write inventory.yaml`.
    """
    render(change, output, text=lambda change: echo(f"would {change}"), document=lambda change: {"would": change})
    return ExitCode.CHANGES_PENDING


def print_cluster_name(name: str, source: object = "") -> None:
    """Print on standard error which cluster a command is about to change.

    `source` is the path of the cluster's inventory, or the cluster's address.
    """
    echo(f"Cluster: {name} ({source})" if source else f"Cluster: {name}", err=True)
