"""The command `mesosctl example`, which prints a sample app definition or inventory for users to start from."""

from __future__ import annotations

import importlib.resources

import click

from mesosctl.cli.screen import echo

EXAMPLES_FOLDER = "distribution/prefix/marathon/examples"
"""The folder of the example apps, within the package. They are also installed on hosts, next to Marathon."""
EXAMPLES = {
    "hello": "A shell command that writes to its log.",
    "web": "Two web servers with a health check.",
    "nginx": "The guide's nginx, in a Docker container.",
    "inventory": "The inventory of a secured cluster with five hosts.",
}


@click.command(short_help="Print an example app or inventory.")
@click.argument("name", required=False, type=click.Choice(list(EXAMPLES)))
def example(name: str | None) -> None:
    """Print an example app or inventory; without NAME, list them.

    For instance: mesosctl example web | mesosctl app run -
    """
    if name is None:
        for example_name, description in EXAMPLES.items():
            echo(f"{example_name:<11}{description}")
    elif name == "inventory":
        from mesosctl.inventory.example import EXAMPLE

        echo(EXAMPLE, nl=False)
    else:
        echo(importlib.resources.files("mesosctl").joinpath(EXAMPLES_FOLDER, f"{name}.json").read_text(), nl=False)
