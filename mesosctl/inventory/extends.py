"""Follows an inventory's key `extends` to its shared files, and merges their YAML with the inventory's own.

The merge works on nodes, before any value is read. Each node's mark has the shared file in which the node is written,
so errors point to that file, and relative paths start at its folder.
"""

import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from mesosctl.inventory.source import Source
from mesosctl.inventory.spec import EXTENDS, INVENTORY, NAME_KEYS
from mesosctl.inventory.spec_lists import normalize_list_keys
from mesosctl.settings import nodes
from mesosctl.settings.kinds import Kind, MapOf, Wrong, describe_node
from mesosctl.settings.reader import SettingsReader
from mesosctl.settings.section import Abbreviated, Overrides, Section, Variants
from mesosctl.settings.yaml_parser import parse_yaml
from mesosctl.support import user_files


class SharedFiles:
    """The files that the inventory at `path` extends, directly or through each other. Problems go to `reader`."""

    def __init__(self, path: Path, reader: SettingsReader, *, normalizes: bool = False) -> None:
        self.sources: list[Source] = []
        """The files that have been read, beginning with the one that the inventory itself extends."""
        self._path = path
        self._reader = reader
        self._normalizes = normalizes

    def read_settings(self, root: nodes.Mapping) -> nodes.Mapping | None:
        """Return the merged settings that the inventory with this root inherits, or None after an error."""
        layers = [root]
        while link := _find_link(layers[-1]):
            if not (layer := self._read_layer(link)):
                return None
            layers.append(layer)

        inherited = nodes.Mapping(root.mark)
        for layer in reversed(layers[1:]):
            inherited = merge_settings(inherited, layer)
        return inherited

    def _read_layer(self, link: nodes.Node) -> nodes.Mapping | None:
        """Return the root of the file that a value of `extends` refers to, or None after an error."""
        source = self._open(link)
        if not source or source.text is None:
            return None

        problem_count = len(self._reader.findings)
        root = parse_yaml(source.text, self._reader.report_invalid_yaml, source.path)
        if root is None:
            is_empty = len(self._reader.findings) == problem_count
            return nodes.Mapping(link.mark) if is_empty else None
        if not isinstance(root, nodes.Mapping):
            self._reader.error(root.mark, f"the shared file is {describe_node(root)}", expected=INVENTORY.expected)
            return None

        for word in root.entries.keys() & NAME_KEYS:
            key, _ = root.entries.pop(word)
            message = f"a shared file cannot have `{word}`, because each cluster needs a name of its own"
            self._reader.error(key, message, expected=f"`{word}` in {self._path}")
        return root

    def _open(self, link: nodes.Node) -> Source | None:
        if not isinstance(link, nodes.Scalar):
            self._reader.error(link.mark, f"`{EXTENDS}` is {describe_node(link)}", expected="the path of one file")
            return None

        chain = [self._path, *(source.path for source in self.sources)]
        if len(chain) > user_files.MAX_DEPTH:
            self._reader.error(link, f"more than {user_files.MAX_DEPTH} files extend each other")
            return None

        path = locate_shared_file(link.text, chain[-1])
        self._reader.files[path.absolute()] = None
        try:
            data = user_files.read_bytes(path, user_files.SETTINGS)
        except user_files.UnreadableFile as error:
            self._reader.error(link, f"{path} {error.what}", expected="a path relative to this file")
            return None
        if os.path.realpath(path) in map(os.path.realpath, chain):
            cycle = " → ".join(map(str, [*chain, path]))
            self._reader.error(link, f"the files extend each other: {cycle}", expected=f"no `{EXTENDS}` in this file")
            return None

        self.sources.append(Source(path, data, self._reader, is_shared=True, normalizes=self._normalizes))
        return self.sources[-1]


def read_with_shared_files(path: Path) -> list[bytes]:
    """Return the contents of an inventory and of its shared files, as far as those can be read."""
    reader, data = SettingsReader(path.parent), user_files.read_bytes(path, user_files.SETTINGS)
    shared = SharedFiles(path, reader)
    root = parse_yaml(Source(path, data, reader).text or "", reader.report_invalid_yaml)
    if isinstance(root, nodes.Mapping):
        shared.read_settings(root)
    return [data, *(user_files.read_bytes(source.path, user_files.SETTINGS) for source in shared.sources)]


def locate_shared_file(link: str, extending_file: Path) -> Path:
    """Return the file that `extends: LINK` in `extending_file` refers to."""
    with suppress(RuntimeError, ValueError):  # the user in `~user` does not exist
        return extending_file.parent / Path(link).expanduser()
    return extending_file.parent / link


def merge_settings(inherited: nodes.Mapping, own: nodes.Mapping) -> nodes.Mapping:
    """Return the settings of a file with the root `own`, which extends a file with the settings `inherited`."""
    return _merge_mappings(inherited, normalize_list_keys(own), INVENTORY)


def _merge_mappings(inherited: nodes.Mapping, own: nodes.Mapping, kind: Kind | None) -> nodes.Mapping:
    """Merge two mappings of this kind. A key that has several spellings is one key, and keeps the spelling of `own`."""
    own_keys = {_identify_key(word, kind)[0] for word in own.entries}
    inherited_words = {_identify_key(word, kind)[0]: word for word in inherited.entries}
    entries = {
        word: entry
        for word, entry in inherited.entries.items()
        if word in own.entries or _identify_key(word, kind)[0] not in own_keys
    }

    for word, (key, value) in own.entries.items():
        name, value_kind = _identify_key(word, kind)
        if name in inherited_words:
            _, inherited_value = inherited.entries[inherited_words[name]]
            entries[word] = (key, _merge_values(inherited_value, value, value_kind))
        else:
            entries[word] = (key, value)
    return replace(own, entries=entries)


def _merge_values(inherited: nodes.Node, own: nodes.Node, kind: Kind | None) -> nodes.Node:
    if not isinstance(own, nodes.Mapping):
        return own

    # Otherwise `proxy: {username: alice}` would silently drop a shared `proxy: URL`.
    if isinstance(kind, Abbreviated):
        inherited = kind.expand(inherited)
    if not isinstance(inherited, nodes.Mapping):
        return own

    # The keys of one form, such as a tarball's, are unknown in another.
    if isinstance(kind, Variants):
        form = kind.find_section(inherited)
        return _merge_mappings(inherited, own, form) if kind.find_section(own) in (form, None) else own
    return _merge_mappings(inherited, own, kind.section if isinstance(kind, Overrides) else kind)


def _identify_key(word: str, kind: Kind | None) -> tuple[str, Kind | None]:
    """Return the main spelling of a key in a mapping of this kind, and the kind of the key's value if it is known."""
    if isinstance(kind, Section) and (key := kind.find_key(word)):
        return key.name, key.kind
    if isinstance(kind, MapOf):
        with suppress(Wrong):
            return kind.name.parse(word), kind.value
    return word, None


def _find_link(root: nodes.Mapping) -> nodes.Node | None:
    """Return the value of a file's `extends`, unless it is missing or null."""
    _, link = root.entries.get(EXTENDS, (None, None))
    return None if isinstance(link, nodes.Scalar) and link.null else link
