"""The command `mesosctl example`, which prints a sample app, job or inventory for users to start from."""

import importlib.resources

import click

from mesosctl.cli.screen import echo
lazy from mesosctl.inventory import example as inventory_example

EXAMPLES_FOLDER = "distribution/prefix/marathon/examples"
"""The folder of the example apps and jobs, within the package. They are also installed on hosts, next to Marathon."""
EXAMPLES = {
    "hello": "A shell command that writes to its log.",
    "web": "Two web servers with a health check.",
    "worker": "A background process with settings, and without a port.",
    "stateful": "A web app with a password and a persistent volume.",
    "job": "A command that runs every night.",
    "nginx": "The nginx image, in a Docker container.",
    "inventory": "The inventory of a secured cluster with five hosts.",
}


@click.command(short_help="Print an example app, job or inventory.")
@click.argument("name", required=False, type=click.Choice(list(EXAMPLES)))
def example(name: str | None) -> None:
    """Print an example app, job or inventory.

    Save an example and edit it, or run it as it is. Without a name, the command lists the examples. `mesosctl explain
    FIELD` describes each field.

    \b
    Examples:
      mesosctl example web > web.yaml
      mesosctl example web | mesosctl app apply -
    """
    if name is None:
        for example_name, description in EXAMPLES.items():
            echo(f"{example_name:<11}{description}")
    elif name == "inventory":
        echo(inventory_example.EXAMPLE, nl=False)
    else:
        # Examples with comments are YAML, and the others are JSON.
        files = importlib.resources.files("mesosctl").joinpath(EXAMPLES_FOLDER).iterdir()
        file = next(file for file in files if file.name in (f"{name}.yaml", f"{name}.json"))
        echo(file.read_text(), nl=False)
