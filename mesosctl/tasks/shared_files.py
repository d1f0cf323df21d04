"""The whole table of the files that mesosctl shares with other programs. See `model/shared_files.py`.

The table in docs/reference/host-changes.md is generated from this one. A test checks that every file which a component
writes is either in the table or in one of the cluster's own folders, and that each key really stops the writes.
"""

from collections.abc import Iterable

from mesosctl.model.shared_files import SYSTEM_FILES, SharedFile
from mesosctl.tasks.proxy.configuration import TOOLS

SHARED_FILES = SYSTEM_FILES + tuple(
    SharedFile(
        paths=tuple(tool.written.paths),
        content=tool.written.content,
        loss=tool.written.loss,
        switch=f"proxy.tools.{tool.switch}: false",
    )
    for tool in TOOLS
    if tool.written
)


def advise_on_shared_files(descriptions: Iterable[str]) -> str:
    """Return advice on leaving files to another program, or "" if none of the descriptions mentions a shared file.

    A description is a text with a path among its words, such as `block hosts in /etc/hosts`.
    """
    words = dict.fromkeys(word for description in descriptions for word in description.split())
    paths = [word for word in words if any(file.matches(word) for file in SHARED_FILES)]
    if not paths:
        return ""

    files = paths[0] if len(paths) == 1 else f"{paths[0]} or other shared files"
    key = next(file.switch for file in SHARED_FILES if file.matches(paths[0])) or "unmanaged_files"
    return (
        f"if a program such as Puppet manages {files}, an inventory key like `{key}` can leave each file to that "
        "program; see `mesosctl explain docs/reference/host-changes.md#files-that-other-programs-manage`"
    )
