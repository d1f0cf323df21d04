"""Edits the text of a YAML document, such as an inventory, and keeps its comments, order, quotes and line ends.

An edit consists of *splices*. Each splice replaces a range of the text. The edit also states which values the document
must have afterwards. The new text is then parsed and compared with those values. So if a YAML anchor or an unforeseen
layout would change other values, the edit fails with `UnsafeEdit`.

An "entry" is a key together with its value. "Flow" is YAML's style with brackets and braces, and `format_flow` writes
any value in that style.
"""

import copy
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from mesosctl.inventory.source import LINE_BREAK
from mesosctl.inventory.spec import EXTENDS
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.settings import nodes
from mesosctl.settings.reader import KeyPath
from mesosctl.settings.yaml_parser import find_end_of_flow_entry, parse_yaml
from mesosctl.support.text import decode_text

ItemChange = Callable[[str], Sequence[str]]
"""A function that gets one item of a list, and returns the items to put in its place.

It returns `[]` to remove the item, and `[item]` to keep it.
"""


class UnsafeEdit(Exception):
    """The document is laid out in a way that does not allow the edit."""


class _Splice(NamedTuple):
    """The replacement of the characters from `start` up to `end` by `text`."""

    start: int
    end: int
    text: str


class Values:
    """The values of a YAML mapping. A `path` is the sequence of keys that leads to a value."""

    def __init__(self, root: nodes.Mapping) -> None:
        self.root = root

    def node(self, path: KeyPath) -> nodes.Node | None:
        """Return the node of the value at a path, or None if there is no such key."""
        node: nodes.Node = self.root
        for key in path:
            if not isinstance(node, nodes.Mapping) or key not in node.entries:
                return None
            node = node.entries[key][1]
        return node

    def value(self, path: KeyPath) -> Any:
        """Return the value at a path as dictionaries, lists and strings, or None for `null` and for a missing key."""
        node = self.node(path)
        return _to_plain_value(node) if node else None

    def items(self, path: KeyPath) -> list[str]:
        """Return the items of the list at a path. The list may also be written as one string, with commas or spaces."""
        return _split_items(self.value(path))


class Document(Values):
    """A YAML document whose top level is a mapping.

    It is immutable. Every edit returns a new document, or raises UnsafeEdit.
    """

    def __init__(self, data: bytes) -> None:
        self.data = data
        self._text = decode_text(data)
        self._line_starts = [0, *(match.end() for match in LINE_BREAK.finditer(self._text))]
        self._newline = "\r\n" if "\r\n" in self._text else "\n"
        root = parse_yaml(self._text, _raise_unsafe_edit)
        if not isinstance(root, nodes.Mapping):
            raise UnsafeEdit
        super().__init__(root)

    def line_numbers(self, path: KeyPath) -> range:
        """Return the lines of a key and its value, counted from 1. Comments above the key are not included."""
        key_start = self._find_key_node(path).mark
        last_line = key_start.line
        for number in range(key_start.line + 1, len(self._line_starts) + 1):
            line = self._text[self._line_start(number) : self._line_start(number + 1)]
            # The value ends before the first line that is indented no more than the key.
            if line.strip() and len(line) - len(line.lstrip()) < key_start.column:
                break
            if line.strip():
                last_line = number
        return range(key_start.line, last_line + 1)

    def with_value(self, path: KeyPath, value: str, *, written: str = "") -> Document:
        """Return the document with a new scalar value for an existing key.

        Pass `written` if the value must be written differently in YAML, for example in quotes.
        """
        node = self.node(path)
        if not isinstance(node, nodes.Scalar):
            raise UnsafeEdit
        start, end = self._offset(node.mark), self._offset(node.end)
        # An empty value has no space after its colon yet.
        gap = " " if start == end else ""
        return self._apply_splices([_Splice(start, end, gap + (written or value))], {path: value})

    def with_block(self, path: KeyPath, values: Mapping[str, str], format_value: Callable[[str], str]) -> Document:
        """Return the document with a key's scalar value replaced by a mapping, which has a line for each entry."""
        node, key = self.node(path), self._find_key_node(path)
        if not isinstance(node, nodes.Scalar):
            raise UnsafeEdit

        # A comment after the old value stays in the key's line.
        after_colon = self._text.index(":", self._offset(key.end)) + 1
        next_line = self._line_start(node.end.line + 1)
        rest_of_line = self._text[self._offset(node.end) : next_line] + self._line_end_before(next_line)

        indent = " " * (key.mark.column + 1)
        block = "".join(f"{indent}{name}: {format_value(value)}{self._newline}" for name, value in values.items())
        return self._apply_splices([_Splice(after_colon, next_line, rest_of_line + block)], {path: dict(values)})

    def with_key(self, path: KeyPath, value: Any, written: str, *, line: int = 0) -> Document:
        """Return the document with a new key. `value` is the key's value, and `written` is the YAML text of that value.

        The key is inserted at `line`, or by default before the other keys of its mapping. In a mapping that is written
        in braces, the new key always comes first.
        """
        mapping = self.node(path[:-1])
        if not isinstance(mapping, nodes.Mapping):
            raise UnsafeEdit
        if self.is_in_braces(path):
            start = self._text.index("{", self._offset(mapping.mark)) + 1
            entry = f"{format_flow(str(path[-1]))}: {written}{', ' if mapping.entries else ''}"
            return self._apply_splices([_Splice(start, start, entry)], {path: value})

        start = self._line_start(line or mapping.mark.line)
        lines = f"{path[-1]}: {written}".split("\n")
        text = "".join(f"{' ' * (mapping.mark.column - 1)}{line.rstrip()}{self._newline}" for line in lines)
        return self._apply_splices([_Splice(start, start, self._line_end_before(start) + text)], {path: value})

    def with_line(self, path: KeyPath, text: str) -> Document:
        """Return the document with a line for a key, and with those of its sections that are missing."""
        depth = next((depth for depth in range(1, len(path)) if not self.node(path[:depth])), len(path))
        key, inner_keys = path[:depth], path[depth:]
        value = Document(f"value: {text}".encode()).value(("value",))
        if self.node(key):
            return self.with_value(key, value, written=text)

        for name in reversed(inner_keys):
            value = {name: value}
        if self.is_in_braces(key):
            uncommented = text.partition("  #")[0]
            written = "".join(f"{{{name}: " for name in inner_keys) + uncommented + "}" * len(inner_keys)
            return self.with_key(key, value, written)

        written = "".join(f"\n{'  ' * level}{name}:" for level, name in enumerate(inner_keys, start=1))
        line = self.line_numbers(key[:-1]).stop if key[:-1] else self.end_line
        return self.with_key(key, value, f"{written} {text}" if written else text, line=line)

    @property
    def end_line(self) -> int:
        """The line number just past the end of the document. Pass it to `with_key` to append a key."""
        return len(self._line_starts) + 1

    def without_key(self, path: KeyPath) -> Document:
        """Return the document without a key and its value."""
        start, end = self._locate_entry(path)
        is_only_key = len(self.value(path[:-1])) == 1
        if not self.is_in_braces(path):
            if not (is_only_key and path[:-1] and self.value((EXTENDS,))):
                return self._apply_splices([_Splice(start, end, "")], {path: _REMOVED})

            # A section without keys would be `null`, and so replace the section of the shared file.
            after_colon = self._text.index(":", self._offset(self._find_key_node(path[:-1]).end)) + 1
            splices = [_Splice(start, end, ""), _Splice(after_colon, after_colon, " {}")]
            return self._apply_splices(splices, {path[:-1]: {}})

        changes = {path[:-1]: {}} if is_only_key else {path: _REMOVED}
        # An entry in braces is removed like an item of a list, together with its comma.
        return self._apply_splices([self._splice_item(start, end, [], is_string_list=False)], changes)

    def with_sibling(
        self, path: KeyPath, key: str, value: Any, rewrite: Callable[[str], str] = str, *, keep: bool
    ) -> Document:
        """Return the document with a copy of the entry at `path` under the new name `key`.

        With `keep`, the copy is inserted after the original. Otherwise the copy replaces the original. `rewrite` is a
        function that may change the YAML text of the copy. `value` is the value that the copy must have in the end.
        """
        start, end = self._locate_entry(path)
        old_key = self._find_key_node(path)
        copied_text = (
            self._text[start : self._offset(old_key.mark)]
            + format_flow(key)
            + self._text[self._offset(old_key.end) : end]
        )

        changes = {(*path[:-1], key): value}
        if keep:
            separator = ", " if self.is_in_braces(path) else self._line_end_before(end)
            return self._apply_splices([_Splice(end, end, separator + rewrite(copied_text))], changes)
        return self._apply_splices([_Splice(start, end, rewrite(copied_text))], {path: _REMOVED, **changes})

    def with_items(self, changes: Mapping[KeyPath, ItemChange]) -> Document:
        """Return the document with the items of some lists replaced.

        `changes` maps the path of each list to a function, which is applied to every item of that list. All lists are
        edited in one call, because one list may be a YAML alias of another list. The two lists then share their text,
        and that text must be changed only once.
        """
        splices_by_node: dict[int, list[_Splice]] = {}
        expected = {}
        for path, change in changes.items():
            before = self.items(path)
            after = [new for item in before for new in change(item)]
            if after != before:
                expected[path] = after
                node_id = id(self.node(path))  # An alias is the same node as its anchor.
                if node_id not in splices_by_node:
                    splices_by_node[node_id] = (
                        self._splice_items(path, change) if after else self._splice_to_empty_list(path)
                    )

        splices = [splice for list_splices in splices_by_node.values() for splice in list_splices]
        return self._apply_splices(splices, expected)

    def with_last_item(self, key: str, item: str) -> Document:
        """Return the document with an item appended to a top-level list, unless the list already has it.

        A missing list is created at the end of the document.
        """
        node, items = self.node((key,)), self.items((key,))
        if item in items:
            return self
        if items:
            return self.with_items({(key,): lambda old: [old, item] if old == items[-1] else [old]})
        if node is None:
            return self.with_key((key,), [item], format_flow((item,)), line=self.end_line)

        # The key exists, but has no items: its value is `[]`, `null` or empty.
        start = self._offset(node.mark)
        if isinstance(node, nodes.Sequence):
            return self._apply_splices([_Splice(start + 1, start + 1, format_flow(item))], {(key,): [item]})
        end = self._offset(node.end) if isinstance(node, nodes.Scalar) else start
        gap = " " if start == end else ""
        return self._apply_splices([_Splice(start, end, gap + format_flow((item,)))], {(key,): [item]})

    def _splice_items(self, path: KeyPath, change: ItemChange) -> list[_Splice]:
        """Return the splices that apply `change` to each item of the list at `path`."""
        is_string_list = isinstance(self.node(path), nodes.Scalar)
        splices = []
        for item, start, end in self._locate_items(path):
            replacement = list(change(item))
            if replacement == [item]:
                continue
            as_yaml = str if is_string_list else format_flow
            new_texts = [self._text[start:end] if new == item else as_yaml(new) for new in replacement]
            splices.append(self._splice_item(start, end, new_texts, is_string_list=is_string_list))
        return splices

    def _splice_item(self, start: int, end: int, new_texts: Sequence[str], *, is_string_list: bool) -> _Splice:
        """Return the splice that replaces the list item from `start` to `end` by the YAML texts in `new_texts`.

        If `new_texts` is empty, the item is removed. A comment after the item stays with the first replacement.
        """
        line_start = self._text.rfind("\n", 0, start) + 1
        line_end = self._text.find("\n", end) + 1 or len(self._text)
        before, after = self._text[line_start:start], self._text[end:line_end]
        # The line may also have a leading dash, a trailing comma and a comment.
        is_alone_in_line = re.fullmatch(r"\s*(- +)?", before) and re.fullmatch(r"\s*,?\s*(#.*\s*)?", after)

        if is_alone_in_line and not new_texts:
            return _Splice(line_start, line_end, "")

        # If the list has one item on each line and no commas, give each further item a line of its own.
        has_item_per_line = (
            is_alone_in_line and (is_string_list or "-" in before) and not after.lstrip().startswith(",")
        )
        if has_item_per_line:
            first_item, *further_items = new_texts
            further_lines = "".join(f"{before}{item}{self._newline}" for item in further_items)
            if further_lines:
                further_lines = self._line_end_before(line_end) + further_lines
            return _Splice(start, line_end, first_item + after + further_lines)
        if new_texts:
            return _Splice(start, end, ", ".join(new_texts))

        # Remove the item together with the separator after it. The pattern has three alternatives: a comma and the
        # spaces up to the next item, a comma alone, or only the spaces up to the next item.
        if separator := re.match(r"[ \t]*,[ \t]*(?=[^\s#])|[ \t]*,|[ \t]+(?=[^\s#\]])", after):
            return _Splice(start, end + separator.end(), "")

        # No separator follows the item, so remove the separator before the item.
        before_without_separator = re.sub(r"(?<=\S)[ \t]*,?[ \t]*$", "", before)
        return _Splice(line_start + len(before_without_separator), end, "")

    def _splice_to_empty_list(self, path: KeyPath) -> list[_Splice]:
        """Return the splices that remove all items of a list.

        The empty list is written `[]`, because a key without a value is `null`, which may mean something else.
        """
        node = self.node(path)
        if isinstance(node, nodes.Scalar):
            start, end = self._offset(node.mark), self._offset(node.end)
            return [_Splice(start, end, "[]" + (self._newline if self._text[:end].endswith("\n") else ""))]

        splices = self._splice_items(path, lambda item: [])
        after_colon = self._text.index(":", self._offset(self._find_key_node(path).end)) + 1
        # Spaces, comments and an anchor may stand between the colon and the opening bracket.
        is_flow = re.match(r"(\s|#.*|&\S+)*\[", self._text[after_colon:])
        return splices if is_flow else [*splices, _Splice(after_colon, after_colon, " []")]

    def _locate_items(self, path: KeyPath) -> list[tuple[str, int, int]]:
        """Return each item of a list with its start and its end in the text."""
        node = self.node(path)
        if isinstance(node, nodes.Sequence):
            scalars = (item for item in node.items if isinstance(item, nodes.Scalar))
            return [(item.text, self._offset(item.mark), self._offset(item.end)) for item in scalars]

        # The list is written as one string, so search for its words in order.
        assert isinstance(node, nodes.Scalar)
        spans, position = [], self._offset(node.mark)
        # Skip the header line of a block scalar, because it may have a comment.
        if self._text[position] in "|>":
            position = self._line_start(node.mark.line + 1)
        for word in self.items(path):
            start = self._text.find(word, position, self._offset(node.end))
            if start < 0:
                raise UnsafeEdit
            position = start + len(word)
            spans.append((word, start, position))
        return spans

    def _apply_splices(self, splices: Sequence[_Splice], changes: Mapping[KeyPath, Any]) -> Document:
        """Apply the splices, and return the new document.

        `changes` has the expected new value for each path, or `_REMOVED`. Raises UnsafeEdit if the edit has not had
        exactly these effects.
        """
        text = self._text
        # Start at the end of the text, so that the offsets of the remaining splices stay valid.
        for splice in sorted(splices, reverse=True):
            text = text[: splice.start] + splice.text + text[splice.end :]
        edited = Document(text.encode())

        expected, actual = self.value(()), edited.value(())
        for path, value in changes.items():
            expected = _with_change(expected, path, value)
            # A list may be written as one string, so compare its items.
            if isinstance(value, list):
                actual = _with_change(actual, path, edited.items(path))
        if actual != expected:
            raise UnsafeEdit
        return edited

    def _find_key_node(self, path: KeyPath) -> nodes.Scalar:
        parent = self.node(path[:-1])
        if not isinstance(parent, nodes.Mapping) or path[-1] not in parent.entries:
            raise UnsafeEdit
        return parent.entries[path[-1]][0]

    def is_in_braces(self, path: KeyPath) -> bool:
        """Return whether a key is in a mapping such as `{a: 1, b: 2}`. A top-level key never counts as being in
        braces.
        """
        parent = self.node(path[:-1])
        return len(path) > 1 and isinstance(parent, nodes.Mapping) and parent.is_flow

    def _locate_entry(self, path: KeyPath) -> tuple[int, int]:
        """Return the start and end offsets of a key with its value.

        The range consists of whole lines, unless the key is in braces.
        """
        if self.is_in_braces(path):
            key = self._find_key_node(path).mark
            return self._offset(key), self._offset(find_end_of_flow_entry(self._text, key))
        lines = self.line_numbers(path)
        return self._line_start(lines.start), self._line_start(lines.stop)

    def _line_start(self, number: int) -> int:
        return self._line_starts[number - 1] if number <= len(self._line_starts) else len(self._text)

    def _line_end_before(self, offset: int) -> str:
        """Return the line end that must be inserted at `offset` to start a new line, or "" if a line starts there.

        This matters at the end of a file whose last line is not terminated.
        """
        return self._newline if offset and self._text[offset - 1] not in "\r\n" else ""

    def _offset(self, mark: nodes.Mark) -> int:
        return self._line_start(mark.line) + mark.column - 1


_REMOVED = object()
"""Stands for a removed key in the expected changes of an edit."""


def _raise_unsafe_edit(mark: nodes.Mark, message: str) -> None:
    """Handle a problem that the YAML parser reports."""
    raise UnsafeEdit


def _to_plain_value(node: nodes.Node) -> Any:
    if isinstance(node, nodes.Mapping):
        return {key: _to_plain_value(value) for key, (_, value) in node.entries.items()}
    if isinstance(node, nodes.Sequence):
        return [_to_plain_value(item) for item in node.items]
    return None if node.null else node.text


def _with_texts(value: Any) -> Any:
    """Return a value as `_to_plain_value` would read it back, with texts for its numbers and booleans."""
    if isinstance(value, dict):
        return {key: _with_texts(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_with_texts(item) for item in value]
    return format_flow(value) if isinstance(value, int | float) else value


def _split_items(value: Any) -> list[str]:
    if isinstance(value, str):
        return value.replace(",", " ").split()
    return list(value) if isinstance(value, list) else []


def _with_change(mapping: Any, path: KeyPath, value: Any) -> Any:
    """Return a copy of nested dictionaries with the value at `path` set, or removed if `value` is `_REMOVED`.

    A mapping that loses its last key becomes None, because its YAML text then means `null`.
    """
    if not isinstance(mapping, dict | None):
        raise UnsafeEdit
    changed = copy.copy(mapping) or {}
    if len(path) > 1:
        changed[path[0]] = _with_change(changed.get(path[0]), path[1:], value)
    elif value is _REMOVED:
        del changed[path[0]]
    else:
        changed[path[0]] = _with_texts(value)
    return changed or None
