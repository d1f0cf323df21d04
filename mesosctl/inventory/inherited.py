"""Lets an edit of an inventory take the settings of its shared files into account. Those files are never edited."""

from pathlib import Path

from mesosctl.inventory.document import Document, UnsafeEdit, Values
from mesosctl.inventory.extends import SharedFiles, merge_settings
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.settings.reader import KeyPath, SettingsReader


class Inherited(Values):
    """The merged settings of the shared files that `document`, the text of the inventory at `path`, extends."""

    def __init__(self, path: Path, document: Document) -> None:
        root = SharedFiles(path, SettingsReader(path.parent)).read_settings(document.root)
        if not root:
            raise UnsafeEdit
        super().__init__(root)

    def merge(self, document: Document) -> Values:
        """Return the settings that are in effect with this text of the inventory."""
        return Values(merge_settings(self.root, document.root))

    def copy_into(self, document: Document, *keys: KeyPath) -> Document:
        """Return the document with its own line for each of these lists or texts that it inherits.

        The inventory's own list replaces the shared one, so an edit of a list must start from a copy.
        """
        merged = self.merge(document)
        for key in keys:
            if (node := merged.node(key)) and node.mark.file and merged.value(key):
                document = document.with_line(key, format_flow(merged.value(key)))
        return document
