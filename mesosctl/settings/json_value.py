"""The kind of a value that mesosctl passes on to another program as JSON."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from typing import Any

from mesosctl.settings import nodes
from mesosctl.settings.kinds import BOOLEAN, Kind, Wrong
from mesosctl.settings.reader import INVALID, KeyPath, SettingsReader


class JsonValue(Kind):
    """Any value, with the type that YAML gives it.

    Below the keys in `text_keys`, every single value is a text. The keys in `kinds` have a stricter kind.
    """

    expected = "a value, a list or a mapping"

    def __init__(self, text_keys: tuple[str, ...], kinds: dict[str, Kind]) -> None:
        self.text_keys = text_keys
        self.kinds = kinds

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if isinstance(node, nodes.Scalar) and node.null:
            return None
        if path[-1] in self.kinds:
            return self.kinds[path[-1]].read(node, path, reader)
        if isinstance(node, nodes.Mapping):
            values = {}
            for key, value in node.entries.values():
                reader.record_position((*path, key.text), key.mark)
                values[key.text] = self.read(value, (*path, key.text), reader)
            return INVALID if INVALID in values.values() else values
        if isinstance(node, nodes.Sequence):
            return [self.read(item, path, reader) for item in node.items]

        if node.plain and path[-2] not in self.text_keys:
            if re.fullmatch(r"-?(0|[1-9][0-9]{0,18})(\.[0-9]+)?", node.text):
                return json.loads(node.text)
            with suppress(Wrong):
                return BOOLEAN.parse(node.text)
        return node.text

    def schema(self) -> dict[str, Any]:
        return {}
