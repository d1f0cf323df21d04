"""Implements `mesosctl completion`, which prints a tab completion script for bash, zsh or fish.

click generates the script.
"""

import click
from click.shell_completion import get_completion_class

from mesosctl.cli.screen import echo

INSTALL_COMMANDS = {
    "bash": "mesosctl completion bash >> ~/.bashrc",
    "zsh": "mesosctl completion zsh >> ~/.zshrc",
    "fish": "mkdir -p ~/.config/fish/completions\n"
    "  mesosctl completion fish > ~/.config/fish/completions/mesosctl.fish",
}
"""For each supported shell, the command that installs its script without root."""


# click does not rewrap a paragraph that begins with \b.
@click.command(epilog="\n  ".join(["\b\nExamples:", *INSTALL_COMMANDS.values()]))
@click.argument("shell", type=click.Choice(list(INSTALL_COMMANDS)))
def completion(shell: str) -> None:
    """Print a script that adds tab completion to your shell.

    Save the script once, and then start a new shell. In zsh, it must follow `compinit`. It completes commands, options,
    hosts, services, apps and the manual's pages.
    """
    completion_class = get_completion_class(shell)
    assert completion_class is not None  # click supports all three shells

    root = click.get_current_context().find_root().command
    completer = completion_class(root, ctx_args={}, prog_name="mesosctl", complete_var="_MESOSCTL_COMPLETE")
    echo(completer.source())
