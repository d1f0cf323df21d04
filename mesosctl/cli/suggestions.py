"""Adds the inventory that the user has named to the commands that mesosctl suggests.

Without it, a copied command would fail, or would work on the cluster of ./inventory.yaml. Messages are written without
the option, because most of them come from code that knows nothing about the command line.
"""

import os
import re
import shlex
from pathlib import Path

import click

from mesosctl.inventory.find import DEFAULT_FILE_NAME, INVENTORY_VARIABLE

# In "mesosctl logs in as root", or after "the", the program's name begins no command.
_SUGGESTION = re.compile(
    r"(?:^ *|`|[:;,→] |\b(?:run|see|then|or|and|with) )mesosctl (?!logs in\b)(?=(?P<words>[^`,;\n]+))", re.MULTILINE
)
_CLUSTER_OPTIONS = {"-i", "--inventory", "-m", "--marathon"}

_named: list[tuple[click.Context, str]] = []
"""The running command's root context and inventory, if it needs one. Worker threads cannot ask click for these."""


def keep_inventory(ctx: click.Context, param: click.Parameter, path: str | None) -> str | None:
    """Remember an inventory until the command ends, unless commands find it by themselves. This is a click callback."""
    default = os.environ.get(INVENTORY_VARIABLE) or DEFAULT_FILE_NAME
    # A plain word that names no file is a slip, such as the `t` of Docker's `exec -it`.
    is_slip = path and path.isalpha() and not Path(path).exists()
    if path and not (is_slip or ctx.resilient_parsing) and Path(path).absolute() != Path(default).absolute():
        _named[:] = [(ctx.find_root(), path)]
        ctx.find_root().call_on_close(_named.clear)
    return path


def add_inventory(message: str) -> str:
    """Return a message in which each command that accepts an inventory has the one from the command line."""
    for root, path in _named:
        # From the end, so that the positions of the remaining matches stay valid.
        for match in reversed([*_SUGGESTION.finditer(message)]):
            words = match["words"]
            has_cluster = not _CLUSTER_OPTIONS.isdisjoint(words.split()) or path in words
            if not has_cluster and (name := _find_command_name(root, words)):
                end = match.end() + len(name)
                message = f"{message[:end]} -i {shlex.quote(path)}{message[end:]}"
    return message


def _find_command_name(root: click.Context, text: str) -> str:
    """Return the command that a text begins with, such as `app show`, or "" if there is none or it has no -i."""
    command: click.Command | None = root.command
    for word in re.finditer(r"[\w-]+", text):
        command = command.get_command(root, word[0]) if isinstance(command, click.Group) else None
        if command and any("-i" in param.opts for param in command.params):
            return text[: word.end()]
    return ""
