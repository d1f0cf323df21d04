"""The kinds of values that mesosctl passes on to another program as JSON. Each of them also accepts `null`."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from mesosctl.settings import nodes
from mesosctl.settings.kinds import BOOLEAN, Kind, Wrong, describe_node
from mesosctl.settings.reader import INVALID, KeyPath, SettingsReader


class JsonValue(Kind):
    """Any value, with the type that YAML gives it."""

    expected = "a value, a list or a mapping"

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if isinstance(node, nodes.Scalar) and node.null:
            return None
        if isinstance(node, nodes.Scalar) and (reference := re.match(r"env:(?=\w+$)|file:(?!//)", node.text)):
            message = f"`{reference[0]}` is not resolved in `{path[-1]}`; the hosts get this text as it is"
            reader.refuse(node, message, expected="the value itself")
        return self._read_value(node, path, reader)

    def _read_value(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if isinstance(node, nodes.Mapping):
            return JsonObject().read(node, path, reader)
        if isinstance(node, nodes.Sequence):
            return JsonList(self).read(node, path, reader)

        if node.plain:
            if re.fullmatch(r"-?(0|[1-9][0-9]{0,18})(\.[0-9]+)?", node.text):
                return json.loads(node.text)
            with suppress(Wrong):
                return BOOLEAN.parse(node.text)
        return node.text

    def schema(self) -> dict[str, Any]:
        return {}


ANY_JSON = JsonValue()


class JsonScalar(JsonValue):
    """A single value of the given kind, whether it is quoted or not. Without a kind, it is any text.

    With `drops_comma`, the value may end with the comma of a line that was pasted from a JSON file.
    """

    def __init__(self, kind: Kind | None = None, *, drops_comma: bool = False) -> None:
        self.kind = kind
        self.drops_comma = drops_comma
        self.expected = kind.expected if kind else "a single value"

    def _read_value(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if not isinstance(node, nodes.Scalar):
            return reader.error(node.mark, f"`{path[-1]}` is {describe_node(node)}", expected=self.expected)
        if self.drops_comma:
            node = replace(node, text=node.text.removesuffix(","))
        return self.kind.read(node, path, reader) if self.kind else node.text


class JsonList(JsonValue):
    """A list, which may also be written as one item, or as a text with commas or spaces between the items."""

    def __init__(self, item: JsonValue) -> None:
        self.item = item

    def _read_value(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        items: list[nodes.Node] = node.items if isinstance(node, nodes.Sequence) else [node]
        if isinstance(node, nodes.Scalar):
            words = list(nodes.split_words(node))
            # `a=1, b=2` has two items, but `site=New York` has only one.
            if "=" not in node.text or all("=" in word.text for word in words):
                items = [*words]

        values = [self.item.read(item, path, reader) for item in items]
        return INVALID if INVALID in values else values


class JsonObject(JsonValue):
    """A mapping with any keys. `kinds` has the kinds of some keys' values, and `others` is the kind of the rest."""

    def __init__(self, kinds: Mapping[str, JsonValue] | None = None, *, others: JsonValue = ANY_JSON) -> None:
        self.kinds = kinds or {}
        self.others = others

    def _read_value(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if not isinstance(node, nodes.Mapping):
            return reader.error(node.mark, f"`{path[-1]}` is {describe_node(node)}", expected="a mapping: {KEY: VALUE}")

        values = {}
        for key, value in node.entries.values():
            reader.record_position((*path, key.text), key.mark)
            values[key.text] = self.kinds.get(key.text, self.others).read(value, (*path, key.text), reader)
        return INVALID if INVALID in values.values() else values
