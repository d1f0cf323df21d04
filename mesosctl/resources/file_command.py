"""The kind of `Command` whose desired state is the content of files."""

from __future__ import annotations

from mesosctl.resources.types import Command
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class FileCommand(Command):
    """A command that maintains what a `File` cannot describe, such as a keystore or one key of another program's JSON.

    It runs like any other command. `mesosctl verify` counts it among the managed files, and shows its name if it fails.
    """
