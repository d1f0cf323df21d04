"""The basic *kinds*, or types, of values in an inventory: text, numbers, booleans, choices, lists and mappings.

Each key of the inventory is declared with a kind. The kind reads and validates the key's YAML node, and provides the
key's JSON Schema. For an invalid value, the kind calls `reader.error` with the node or with the node's position
(`node.mark`). That call records the error and returns the placeholder `INVALID`, and the kind returns the placeholder
instead of a value.

The YAML parser leaves every scalar as text, and only the kind interprets that text. So YAML's own conversions (`no` to
false, `1:30` to 90, `010` to 8) never apply.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any

from mesosctl.settings import nodes
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import ANY, INVALID, KeyPath, SettingsReader
from mesosctl.support.file_structure import check_json_limits
from mesosctl.support.user_files import LimitExceeded

_TRUE = frozenset(("true", "yes", "on"))
_FALSE = frozenset(("false", "no", "off"))


class Wrong(Exception):
    """The error that a parse function raises for an invalid text.

    Without a `message`, the user is told that the value is not what its kind expects. `suggestion` is what was probably
    meant. `expected` replaces the kind's own description of a valid value.
    """

    def __init__(self, message: str = "", suggestion: str = "", expected: str = "") -> None:
        self.message = message
        self.suggestion = suggestion
        self.expected = expected
        super().__init__(message)


class Kind:
    """A type of value, such as a port, a list of names or a whole section."""

    expected: str = ""
    """What a valid value looks like. It completes "expected: …" in a message."""
    note: str = ""
    """The range or the choices, which the reference manual shows next to a key's description."""
    secret: bool = False
    """Whether the value must not be shown."""

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        """Return the value of a node. If the value is invalid, report an error to `reader` and return `INVALID`.

        `path` identifies the key whose value is read, such as `("zookeeper", "client_port")`.
        """
        raise NotImplementedError

    def schema(self) -> dict[str, Any]:
        """Return the JSON Schema (draft 2020-12) of the value."""
        raise NotImplementedError


def describe_node(node: nodes.Node) -> str:
    """Return the type of a node for a message, such as "a list"."""
    if isinstance(node, nodes.Mapping):
        return "a mapping"
    if isinstance(node, nodes.Sequence):
        return "a list"
    return "nothing" if node.null else "a single value"


class ScalarKind(Kind):
    """Base of the kinds that are read from one line of text."""

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        name = f"`{path[-1]}`" if path else "the inventory"
        if not isinstance(node, nodes.Scalar) or node.null:
            return reader.error(node.mark, f"{name} is {describe_node(node)}", expected=self.expected)
        if not node.text.isprintable():
            return reader.error(node, f"{name} has a line break or control character", expected=self.expected)

        try:
            # Some values, such as those of flags, are parsed as JSON later.
            if node.text.lstrip().startswith(("[", "{")):
                check_json_limits(node.text, name)
            return self.parse(node.text)
        except LimitExceeded as error:
            return reader.error(node, f"{name} {error.what}")
        except Wrong as wrong:
            if wrong.message:
                message, expected = wrong.message, wrong.expected or self.expected
            else:
                # The default message already says what is expected.
                message, expected = f"{name} is not {self.expected}", wrong.expected
            return reader.error(node, message, expected=expected, suggestion=wrong.suggestion)

    def parse(self, text: str) -> Any:
        """Return the value that a text stands for, or raise `Wrong`."""
        raise NotImplementedError


class Text(ScalarKind):
    """Text that must match `pattern`, pass the function `parse`, or both. `parse` may also normalise the text."""

    def __init__(self, expected: str, pattern: str = "", parse: Callable[[str], Any] | None = None) -> None:
        self.expected = expected
        self.pattern = pattern
        self._parse = parse

    def parse(self, text: str) -> Any:
        if not text or (self.pattern and not re.fullmatch(self.pattern, text)):
            raise Wrong
        return self._parse(text) if self._parse else text

    def schema(self) -> dict[str, Any]:
        constraint = {"pattern": f"^(?:{self.pattern})$"} if self.pattern else {"minLength": 1}
        return {"type": "string", **constraint}


class Free(ScalarKind):
    """Any text on one line, kept as it is written, even if it looks like a number or a boolean. `null` becomes ""."""

    expected = "text on one line"

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if isinstance(node, nodes.Scalar) and node.null:
            return ""
        return super().read(node, path, reader)

    def parse(self, text: str) -> str:
        return text

    def schema(self) -> dict[str, Any]:
        return {"type": ["string", "number", "boolean", "null"]}


class Integer(ScalarKind):
    """A whole number from `low` to `high`, both included. `what` describes it in messages, such as "a port"."""

    def __init__(self, low: int, high: int, what: str = "a whole number") -> None:
        self.low, self.high = low, high
        self.note = f"{low}-{high}"
        self.expected = f"{what} from {low} to {high}"

    def parse(self, text: str) -> int:
        if not re.fullmatch(r"-?(0|[1-9][0-9]{0,17})", text):
            raise Wrong
        if not self.low <= (value := int(text)) <= self.high:
            raise Wrong(f"{value} is out of range")
        return value

    def schema(self) -> dict[str, Any]:
        return {"type": "integer", "minimum": self.low, "maximum": self.high}


class Number(ScalarKind):
    """A number from `low` to `high` that may have a fraction."""

    def __init__(self, low: float, high: float) -> None:
        self.low, self.high = low, high
        self.note = f"{low:g}-{high:g}"
        self.expected = f"a number from {low:.10g} to {high:.10g}"

    def parse(self, text: str) -> float:
        if not re.fullmatch(r"[0-9]{1,12}(\.[0-9]{1,12})?", text):
            raise Wrong
        if not self.low <= (value := float(text)) <= self.high:
            raise Wrong(f"{text} is out of range")
        return value

    def schema(self) -> dict[str, Any]:
        return {"type": "number", "minimum": self.low, "maximum": self.high}


class Boolean(ScalarKind):
    """`true` or `false`, also written as `yes` and `no`, or `on` and `off`."""

    expected = "true or false"

    def parse(self, text: str) -> bool:
        if text.lower() in _TRUE:
            return True
        if text.lower() in _FALSE:
            return False
        raise Wrong

    def schema(self) -> dict[str, Any]:
        return {"type": "boolean"}


BOOLEAN = Boolean()


class Choice(ScalarKind):
    """One of several words. `words` maps each word to the value that it stands for.

    `synonyms` maps other spellings to these words. Synonyms and capital letters are accepted, but messages do not list
    them.
    """

    def __init__(self, words: Mapping[str, Any], synonyms: Mapping[str, str] = frozendict()) -> None:
        self.words = words
        self.synonyms = synonyms
        self.note = ", ".join(words)
        self.expected = f"one of {self.note}"

    def parse(self, text: str) -> Any:
        word = text if text in self.words or text in self.synonyms else text.lower()
        word = self.synonyms.get(word, word)
        if word not in self.words:
            raise Wrong(f"`{text}` is not a known value", find_closest_match(text, self.words))
        return self.words[word]

    def schema(self) -> dict[str, Any]:
        return {"enum": [*self.words, *self.synonyms]}


def one_of(*words: str) -> Choice:
    """Return a `Choice` whose value is the chosen word itself. The words may be members of a `StrEnum`."""
    return Choice({str(word): word for word in words})


class Either(ScalarKind):
    """Either the fixed `word`, which stands for `value`, or any value of the `other` kind."""

    def __init__(self, word: str, value: Any, other: ScalarKind) -> None:
        self.word, self.value, self.other = word, value, other
        self.note = f"{word}, or {other.note or other.expected}"
        self.expected = f"`{word}` or {other.expected}"

    def parse(self, text: str) -> Any:
        return self.value if text == self.word else self.other.parse(text)

    def schema(self) -> dict[str, Any]:
        return {"anyOf": [{"const": self.word}, self.other.schema()]}


class ListOf(Kind):
    """A list of values, read into a tuple. Duplicates are dropped with a warning.

    The list may also be written as a single text, such as `docker,mesos`, which is split at commas and spaces. Set
    `items_may_contain_separators` if an item may itself contain commas or spaces. With that option, a single text is
    read as one item. Secrets are never split.
    """

    def __init__(
        self, item: Kind, *, minimum: int = 0, example: str = "", items_may_contain_separators: bool = False
    ) -> None:
        self.item = item
        self.minimum = minimum
        self.note = item.note
        self.secret = item.secret
        self.items_may_contain_separators = items_may_contain_separators or item.secret
        self.expected = f"a list such as [{example}]" if example else "a list"

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        items = self.read_item_nodes(node, path, reader)
        if items is None:
            return INVALID
        if len(items) < self.minimum:
            return reader.error(node.mark, f"`{path[-1]}` is empty", expected=self.expected)

        values: list[Any] = []
        for index, item in enumerate(items):
            item_path = (*path, str(index))
            reader.record_position(item_path, item.mark)
            # A message names a value by the last part of its path. Make that part `agents[2]` instead of just `2`.
            path_for_messages = (*path[:-1], f"{path[-1]}[{index}]")
            value = self.item.read(item, path_for_messages, reader)
            if value is not INVALID and value in values:
                reader.warning(item.mark, f"listed twice in `{path[-1]}`")
            elif value is not INVALID:
                values.append(value)
        return tuple(values)

    def read_item_nodes(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> list[nodes.Node] | None:
        """Return the nodes of the list's values.

        If the node is neither a list nor text, report an error and return None.
        """
        if isinstance(node, nodes.Sequence):
            return node.items
        if isinstance(node, nodes.Scalar) and not node.null:
            return [node] if self.items_may_contain_separators else [*nodes.split_words(node)]
        if self.secret:
            # The error message quotes the line of the file. Hide the rest of that line, which may contain the secret.
            reader.hide_rest_of_line(node.mark)
        reader.error(node.mark, f"`{path[-1]}` is {describe_node(node)}", expected=self.expected)
        return None

    def schema(self) -> dict[str, Any]:
        limit = {"minItems": self.minimum} if self.minimum else {}
        return {"type": ["array", "string"], "items": self.item.schema(), "uniqueItems": True, **limit}


class MapOf(Kind):
    """A mapping whose names the operator chooses, such as `flags`.

    It is read into an immutable mapping. `name` is the kind of the names, and `value` is the kind of the values.
    """

    def __init__(self, name: Text, value: Kind, expected: str = "a mapping of names to values") -> None:
        self.name, self.value = name, value
        self.expected = expected

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        """Return the valid entries. Invalid entries are reported, and left out.

        A mapping with an invalid entry is therefore incomplete. This is recorded by invalidating the wildcard path
        `(*path, ANY)`. Later checks that need all entries of the mapping then report nothing, so one mistake causes
        only one message.
        """
        if isinstance(node, nodes.Scalar) and node.null:
            return frozendict()
        if not isinstance(node, nodes.Mapping):
            return reader.error(node.mark, f"`{path[-1]}` is {describe_node(node)}", expected=self.expected)

        values: dict[str, Any] = {}
        for key, value in node.entries.values():
            name = self.name.read(key, (*path, key.text), reader)
            if name is INVALID:
                reader.invalidate((*path, ANY))
                continue
            # Reading a name may normalise it, so two different YAML keys can result in the same name.
            if name in values:
                reader.error(key, f"`{name}` is given twice under different names")
                continue

            reader.record_position((*path, name), key.mark)
            parsed = self.value.read(value, (*path, name), reader)
            if parsed is INVALID:
                reader.invalidate((*path, name))
                reader.invalidate((*path, ANY))
            else:
                values[name] = parsed
        return frozendict(values)

    def schema(self) -> dict[str, Any]:
        return {
            "type": ["object", "null"],
            "propertyNames": self.name.schema(),
            "additionalProperties": self.value.schema(),
        }
