"""`mesosctl explain`: what the id of a check, a refusal or a failure means."""

from __future__ import annotations

import itertools
import shutil
import textwrap

import click

from mesosctl import explanations


@click.command(short_help="Explain the id of a check, a refusal or a failure.")
@click.argument("id", required=False)
def explain(id: str | None) -> None:
    """Explain the id of a check, a refusal or a failure; without ID, list all ids.

    For instance: mesosctl explain agent-removed
    """
    rows = explanations.explain(id) if id else explanations.explanations()
    for number, (section, of_section) in enumerate(itertools.groupby(rows, lambda row: row.section)):
        if number > 0:
            click.echo()
        click.secho(section, bold=True)
        if id:
            for heading, text in (field for row in of_section for field in row.fields.items()):
                _paragraph(f"{heading[0].upper()}{heading[1:]}: {text}")
        else:
            _paragraph(", ".join(sorted({name for row in of_section for name in row.ids})))


def _paragraph(text: str) -> None:
    width = min(shutil.get_terminal_size().columns, 100)
    click.echo(textwrap.fill(text, width, initial_indent="  ", subsequent_indent="    ", break_on_hyphens=False))
