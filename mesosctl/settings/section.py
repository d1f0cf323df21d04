"""Reads a YAML mapping with known keys, such as the inventory's `zookeeper:` section, into a dataclass.

The keys of a section are declared on the fields of its dataclass (see `mesosctl.settings.fields`).
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

lazy import yaml

from mesosctl.settings import nodes
from mesosctl.settings.fields import Key, collect_keys
from mesosctl.settings.kinds import Choice, Kind, describe_node
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import INVALID, KeyPath, SettingsReader

Finish = Callable[[dict[str, Any], KeyPath, SettingsReader], None]
Expand = Callable[[nodes.Node], nodes.Mapping | None]


class Section(Kind):
    """A mapping with known keys, which is read into an instance of the dataclass `model`.

    By default, the mapping has the keys that the fields of `model` declare. Pass `keys` to use a different set.

    The function `finish` is called with the values by key, before the instance is created. It may change the values,
    and it reports problems that involve several keys of the section.

    `misplaced` has the advice for each key that people expect in this section, but that belongs elsewhere.
    """

    def __init__(
        self,
        model: type[Any],
        *,
        keys: Iterable[Key] | None = None,
        finish: Finish | None = None,
        misplaced: Mapping[str, str] | None = None,
    ) -> None:
        self.model = model
        self.keys = {key.name: key for key in (collect_keys(model) if keys is None else keys)}
        self.expected = "a mapping with the keys " + ", ".join(self.keys)
        self._keys_by_name_or_synonym = {word: key for key in self.keys.values() for word in (key.name, *key.synonyms)}
        self._finish = finish
        self._misplaced = misplaced or {}

    def find_key(self, word: str) -> Key | None:
        """Return the key that has this name or synonym."""
        return self._keys_by_name_or_synonym.get(word)

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        values = self.read_values(node, path, reader)
        if values is None or any(key.required and key.name not in values for key in self.keys.values()):
            return INVALID
        if self._finish:
            self._finish(values, path, reader)
        return self.model(**{self.keys[name].field_name or name: value for name, value in values.items()})

    def read_values(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> dict[str, Any] | None:
        """Read a mapping, and return its valid values by key. Return None if the node is not a mapping."""
        if isinstance(node, nodes.Scalar) and node.null:
            node = nodes.Mapping(node.mark)
        if not isinstance(node, nodes.Mapping):
            name = f"`{path[-1]}`" if path else "the inventory"
            reader.error(node.mark, f"{name} is {describe_node(node)}", expected=self.expected)
            return None

        values: dict[str, Any] = {}
        # Maps the name of each key that is present to the word that the file uses for it: the name, a synonym or a
        # typo.
        spellings: dict[str, str] = {}
        for word, (word_node, value_node) in node.entries.items():
            key = self.find_key(word)
            if key is None:
                # Treat the key that was probably meant as present but invalid. Otherwise the typo would cause a second
                # error, about a missing key.
                intended_key = self._report_unknown_key(word, word_node, value_node, path, reader)
                spellings.setdefault(intended_key, word)
                reader.invalidate((*path, intended_key))
            elif key.name in spellings and spellings[key.name] in self._keys_by_name_or_synonym:
                # The file sets the same key twice, under two valid names. (If the earlier word was a typo, it has been
                # reported already, and the next branch reads the key.)
                reader.error(word_node, f"`{word}` and `{spellings[key.name]}` mean the same; remove one")
            else:
                spellings[key.name] = word
                self._read_key(key, value_node, (*path, key.name), reader, values)

        for key in self.keys.values():
            if key.required and key.name not in spellings:
                where = f"`{'.'.join(path)}`" if path else "the inventory"
                reader.error(node.mark, f"{where} lacks the key `{key.name}`", expected=key.kind.expected)
                reader.invalidate((*path, key.name))
        return values

    def _read_key(
        self, key: Key, node: nodes.Node, path: KeyPath, reader: SettingsReader, values: dict[str, Any]
    ) -> None:
        """Read the value of one key, and add it to `values` if it is valid."""
        if key.optional and isinstance(node, nodes.Scalar) and node.null:
            reader.record_null(path, node.mark)
            return
        reader.record_position(path, node.mark)
        value = key.kind.read(node, path, reader)
        if value is INVALID:
            reader.invalidate(path)
        else:
            values[key.name] = value

    def _report_unknown_key(
        self, word: str, word_node: nodes.Scalar, value: nodes.Node, path: KeyPath, reader: SettingsReader
    ) -> str:
        """Report an unknown key. Return the name of the key that was probably meant, or "" if there is none."""
        where = f" in `{'.'.join(path)}`" if path else ""

        # Messages and the manual refer to a nested key as `proxy.username`, so people wrongly write it that way in
        # YAML.
        outer, _, inner = word.partition(".")
        section = self._keys_by_name_or_synonym[outer].kind if outer in self._keys_by_name_or_synonym else None
        if inner and isinstance(section, Section):
            reader.error(
                word_node,
                f"unknown key `{word}`{where}; write `{inner}` indented below `{outer}:`",
                expected=f"`{outer}` as a mapping with the keys {', '.join(section.keys)}",
            )
            return ""

        outer, _, inner = reader.find_nested_key(word).partition(".")
        if outer in self.keys:
            message = f"unknown key `{word}`{where}; write `{inner}` indented below `{outer}:`"
            reader.error(word_node, message, suggestion=f"{outer}.{inner}")
            return ""

        closest_word = find_closest_match(word, self._keys_by_name_or_synonym)
        is_top_level_key = bool(path) and not closest_word and reader.elsewhere(word) == word
        if word in self._misplaced or is_top_level_key:
            advice = self._misplaced.get(word, "it belongs at the top level, without indentation")
            reader.error(word_node, f"unknown key `{word}`{where}; {advice}", expected="one of " + ", ".join(self.keys))
            # The value may contain a password.
            reader.hide_rest_of_line(value.mark)
            return ""

        # If no key of this section is close, `reader.elsewhere` suggests a key of that name in another section.
        reader.error(
            word_node,
            f"unknown key `{word}`{where}",
            expected="one of " + ", ".join(self.keys),
            suggestion=closest_word or reader.elsewhere(word),
        )
        # The message quotes the line. If the misspelled key is `password`, for example, that line contains a secret.
        if closest_word and self._keys_by_name_or_synonym[closest_word].kind.secret:
            reader.hide_rest_of_line(value.mark)
        return self._keys_by_name_or_synonym[closest_word].name if closest_word else ""

    def schema(self) -> dict[str, Any]:
        """Return the JSON Schema of the section, in which the synonyms of a key appear as deprecated keys."""
        properties: dict[str, Any] = {}
        for key in self.keys.values():
            key_schema = key.kind.schema()
            if key.optional:
                key_schema = {"anyOf": [key_schema, {"type": "null"}]}
            properties[key.name] = {"description": key.doc, **key_schema, **_describe_default_and_example(key)}
            for synonym in key.synonyms:
                properties[synonym] = {"description": f"Same as {key.name}.", "deprecated": True, **key_schema}

        required = [key.name for key in self.keys.values() if key.required]
        return {
            "type": "object" if required else ["object", "null"],
            "additionalProperties": False,
            **({"required": required} if required else {}),
            "properties": properties,
        }


class Overrides(Kind):
    """A section whose values override values that are set elsewhere in the inventory.

    No defaults are filled in. The result is a dictionary of only the keys that are present.
    """

    def __init__(self, section: Section) -> None:
        self.section = section

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        values = self.section.read_values(node, path, reader)
        return INVALID if values is None else values

    def schema(self) -> dict[str, Any]:
        schema = self.section.schema()
        for key_schema in schema["properties"].values():
            key_schema.pop("default", None)
        return schema


class Abbreviated(Section):
    """A section that can also be written in a short form, as text or as a list.

    `expand` converts the short form to the mapping that it stands for. `short_types` are the JSON types that the short
    form may have, and `note` describes the short form to operators.
    """

    def __init__(
        self,
        model: type[Any],
        *,
        expand: Expand,
        short_types: tuple[str, ...],
        note: str,
        finish: Finish | None = None,
    ) -> None:
        super().__init__(model, finish=finish)
        self.note = note
        self.expected = f"{note}, or {self.expected}"
        self._expand = expand
        self._short_types = short_types

    def expand(self, node: nodes.Node) -> nodes.Node:
        """Return the mapping that a short form stands for. Any other node is returned as it is."""
        is_short = isinstance(node, nodes.Sequence) or (isinstance(node, nodes.Scalar) and not node.null)
        return (self._expand(node) if is_short else None) or node

    def read_values(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> dict[str, Any] | None:
        return super().read_values(self.expand(node), path, reader)

    def schema(self) -> dict[str, Any]:
        schema = super().schema()
        return {**schema, "type": [*schema["type"], *self._short_types]}


class Variants(Kind):
    """A value that is either one of several words, or a mapping in one of several forms.

    Each form is a `Section`, and is recognised by the first key that this section declares. The sections are tried in
    order, until one is found whose first key is in the mapping.
    """

    def __init__(self, words: Choice, *sections: Section) -> None:
        self.words = words
        self.sections = sections
        self._by_first_key = {next(iter(section.keys)): section for section in sections}
        self.note = f"{words.note}, or a mapping with {' or '.join(self._by_first_key)}"
        self.expected = f"{words.expected}, or a mapping with the key {' or '.join(self._by_first_key)}"

    def find_section(self, node: nodes.Mapping) -> Section | None:
        """Return the form that a mapping has."""
        return next((section for word, section in self._by_first_key.items() if word in node.entries), None)

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if isinstance(node, nodes.Mapping) and (section := self.find_section(node)):
            return section.read(node, path, reader)
        if isinstance(node, nodes.Scalar) and not node.null:
            return self.words.read(node, path, reader)
        return reader.error(node.mark, f"`{path[-1]}` has an invalid value", expected=self.expected)

    def schema(self) -> dict[str, Any]:
        return {"anyOf": [self.words.schema(), *(section.schema() for section in self.sections)]}


def _describe_default_and_example(key: Key) -> dict[str, Any]:
    """Return the entries `default` and `examples` of a key's JSON Schema."""
    entries: dict[str, Any] = {}
    if key.default is None or isinstance(key.default, (str, int, float)):
        entries["default"] = key.default
    elif isinstance(key.default, tuple):
        entries["default"] = list(key.default)
    if key.example:
        entries["examples"] = [yaml.safe_load(key.example)]
    return entries
