"""Decides where an import puts the inventory of an export, its shared files, and the files that they refer to.

An import writes nothing outside the inventory's folder. A shared file from elsewhere is therefore put into a subfolder,
together with the files that it refers to, and `extends` is changed to match.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from mesosctl.inventory.document import Document, UnsafeEdit
from mesosctl.inventory.extends import locate_shared_file
from mesosctl.inventory.load import read
from mesosctl.inventory.spec import EXTENDS
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.operations.backup.contents import BackupFile, Contents


class PlacedFile(NamedTuple):
    """A file of an export, and its path on this machine."""

    name: str
    """Its key in `Contents.files`, or "" for the inventory."""
    path: Path
    file: BackupFile


def place_files(contents: Contents, inventory: Path) -> list[PlacedFile]:
    """Return the files of an export as they belong on this machine, beginning with the inventory.

    If the inventory here already extends a file outside its folder, as in a checkout, no file is moved.
    """
    folder = normalize_path(inventory).parent
    placed = {"": PlacedFile("", inventory, contents.inventory)}
    placed |= {name: PlacedFile(name, normalize_path(folder / name), file) for name, file in contents.files.items()}
    local_files = read(inventory, require_secrets=False).shared if contents.shared else {}
    if any(not normalize_path(path).is_relative_to(folder) for path in local_files):
        return list(placed.values())

    copies: list[PlacedFile] = []
    extending = placed[""]
    for depth, shared in enumerate(contents.shared, start=1):
        current = placed[shared.name]
        if Path(shared.name).parts[0] == os.pardir:
            subfolder = folder / f"{contents.cluster}-shared{depth if depth > 1 else ''}"
            current = placed[shared.name] = current._replace(path=subfolder / current.path.name)
            for name in shared.refers_to:
                below = os.path.relpath(name, os.path.dirname(shared.name))
                copies.append(placed[name]._replace(path=normalize_path(subfolder / below)))

        placed[extending.name] = _with_link(extending, current.path)
        extending = current

    inside = (item for item in placed.values() if normalize_path(item.path).is_relative_to(folder))
    return [*inside, *copies]


def normalize_path(path: Path) -> Path:
    """Return the absolute path without `..`. Links are resolved only if a `..` leads out of one."""
    shortened = Path(os.path.abspath(path))
    if os.path.realpath(shortened) == os.path.realpath(path):
        return shortened
    return Path(os.path.realpath(path.parent), path.name)


def _with_link(extending: PlacedFile, target: Path) -> PlacedFile:
    """Return a file whose `extends` leads to `target`. If that cannot be written, the import reports a missing file."""
    with suppress(UnsafeEdit):
        document = Document(extending.file.content)
        if normalize_path(locate_shared_file(document.value((EXTENDS,)), extending.path)) != target:
            link = os.path.relpath(target, normalize_path(extending.path).parent)
            content = document.with_value((EXTENDS,), link, written=format_flow(link)).data
            return extending._replace(file=replace(extending.file, content=content))
    return extending
