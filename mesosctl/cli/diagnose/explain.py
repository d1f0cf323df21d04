"""The command `mesosctl explain`, which prints what the id of a check, a refusal or a failure means.

Every problem that mesosctl reports has a stable id, such as `agent-removed`. A refusal is a problem that stops a
command before it changes anything. The explanations come from the catalogue in `mesosctl/problems/`, which has a
`Declaration` for each problem.
"""

from __future__ import annotations

import itertools
import re
import shutil
import textwrap

import click

from mesosctl.cli.screen import echo
from mesosctl.problems import catalogue
from mesosctl.problems.ids import Declaration, IdKind

_MARKDOWN_LINK = re.compile(r"\[([^\]]+)\]\([^)]+\)")
_MEANING_HEADINGS = {IdKind.PREFLIGHT: "What is checked", IdKind.REFUSAL: "Why it is refused"}


@click.command(short_help="Explain the id of a check, a refusal or a failure.")
@click.argument("id", required=False)
def explain(id: str | None) -> None:
    """Explain the id of a check, a refusal or a failure; without ID, list all ids.

    For instance: mesosctl explain agent-removed
    """
    declarations = catalogue.explain(id) if id else catalogue.DECLARATIONS
    for number, (kind, declarations_of_kind) in enumerate(
        itertools.groupby(declarations, lambda declaration: declaration.kind)
    ):
        if number > 0:
            echo()
        echo(click.style(kind.value, bold=True))
        if id:
            for declaration in declarations_of_kind:
                _print_declaration(declaration)
        else:
            _print_paragraph(
                ", ".join(sorted({name for declaration in declarations_of_kind for name in declaration.ids}))
            )


def _print_declaration(declaration: Declaration) -> None:
    """Print the explanation of one problem. Each Markdown link in the explanation is reduced to its text."""
    fields = {
        _MEANING_HEADINGS.get(declaration.kind, "Meaning"): declaration.meaning,
        "How it works": declaration.method,
        "What to do": declaration.advice,
    }
    for heading, text in fields.items():
        if text:
            _print_paragraph(_MARKDOWN_LINK.sub(r"\1", f"{heading}: {text}"))
    if declaration.aliases:
        _print_paragraph(f"Ids of this problem: {', '.join((*declaration.ids, *declaration.aliases))}")


def _print_paragraph(text: str) -> None:
    width = min(shutil.get_terminal_size().columns, 100)
    echo(textwrap.fill(text, width, initial_indent="  ", subsequent_indent="    ", break_on_hyphens=False))
