"""Defines `FileCommand`: a resource that is checked and applied by shell commands, and maintains the content of
files.
"""

from mesosctl.resources.types import Command, File
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class FileCommand(Command):
    """A command for content that a `File` resource cannot describe, such as a keystore or one key in a JSON file.

    It runs like any other command. `mesosctl verify` counts it among the managed files, and shows its name if it fails.
    """

    files: tuple[File, ...] = ()
    """The files that result, for `mesosctl render`."""
    diff: str = ""
    """What a plan shows if the check fails."""
    goes_first: bool = False
    """Whether the command precedes the rest of its stage, so that no package starts a program without it."""
