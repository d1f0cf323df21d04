"""Parses YAML into a tree of nodes that record their line and column, for error messages and edits.

The tree is built directly from libyaml's events, so that this module can detect duplicate keys and bad aliases. An
alias becomes the node that it refers to, and an alias inside its own anchor is an error. Merge keys (`<<`) are applied,
and tags are refused. Scalars stay text, and are interpreted later according to the type of their key.

These are the rules for an inventory. Files with definitions of apps are read by a subclass of `TreeBuilder`.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from mesosctl.settings.nodes import Mapping, Mark, Node, Scalar, Sequence
from mesosctl.support.file_structure import TOO_DEEP, check_yaml_limits
from mesosctl.support.user_files import LimitExceeded

_SYNTAX_MESSAGES = {
    "found character that cannot start any token": "this character cannot start a value; quote the value",
    "mapping values are not allowed in this context": "unexpected `: `; quote a value that contains one",
    "could not find expected ':'": "a key without `:`",
    "did not find expected key": "neither a key nor the end of the block: check the indentation and the quotes",
    "did not find expected '-' indicator": "neither `- ` nor the end of the list: check the indentation",
    "did not find expected ',' or ']'": "a list that is not closed with `]`",
    "did not find expected ',' or '}'": "a mapping that is not closed with `}`",
    "found unexpected ':'": "unexpected `:`; quote a value that ends with one",
    "did not find expected alphabetic or numeric character": "unexpected `*` or `&`; quote a value that has one",
    "found unexpected end of stream": "a quote that is not closed",
    "exceeded maximum nesting depth": TOO_DEEP,
}
"""Clearer wordings for libyaml's syntax errors."""


Complain = Callable[[Mark, str], object]
"""A callback that reports an error, given its position and a message."""


def parse_yaml(text: str, complain: Complain, file: Path | None = None) -> Node | None:
    """Return the tree of the only document in `text`, and call `complain` for each error in the document.

    Return None if the text is empty, or after a fatal error such as a syntax error or an exceeded limit. All marks get
    `file`.
    """
    try:
        check_yaml_limits(text, "", yaml.parse(text, yaml.CSafeLoader))
    except LimitExceeded as error:
        line, column = error.position or (1, 1)
        complain(Mark(line, column, file), f"the file {error.what}")
        return None

    builder = TreeBuilder(complain, file)
    loader: Any = yaml.CSafeLoader(text)
    try:
        while builder.can_continue and loader.check_event():
            builder.feed(loader.get_event())
    except yaml.MarkedYAMLError as error:
        complain(locate_syntax_error(error)._replace(file=file), describe_syntax_error(error, text))
        return None
    finally:
        loader.dispose()
    return builder.root if builder.can_continue else None


def find_end_of_flow_entry(text: str, key_position: Mark) -> Mark:
    """Return where the value of a key ends, in a mapping that is written in braces ("flow style").

    `key_position` is where the key begins. `text` must be a valid document.
    """
    end, depth = key_position, 0
    for token in yaml.scan(text, yaml.CSafeLoader):
        if convert_mark(token.start_mark) < key_position:
            continue
        # The value ends at the next `,` or `}` that is not inside a nested list or mapping.
        if depth == 0 and isinstance(token, yaml.FlowEntryToken | yaml.FlowMappingEndToken):
            break
        if isinstance(token, yaml.FlowMappingStartToken | yaml.FlowSequenceStartToken):
            depth += 1
        elif isinstance(token, yaml.FlowMappingEndToken | yaml.FlowSequenceEndToken):
            depth -= 1
        end = convert_mark(token.end_mark)
    return end


def is_merge_key(key: Scalar) -> bool:
    return key.text == "<<" and (key.plain or key.tag == "tag:yaml.org,2002:merge")


def convert_mark(mark: Any, file: Path | None = None) -> Mark:
    """Convert a position of libyaml, which counts from 0, to a `Mark`, which counts from 1."""
    return Mark(mark.line + 1, mark.column + 1, file)


def locate_syntax_error(error: yaml.MarkedYAMLError) -> Mark:
    mark = error.problem_mark or error.context_mark
    return convert_mark(mark) if mark else Mark(1, 1)


def describe_syntax_error(error: yaml.MarkedYAMLError, text: str) -> str:
    """Return a message for a syntax error. The faulty line is examined to recognize some common mistakes."""
    problem = error.problem or "not YAML"
    mark = error.problem_mark
    lines = text.splitlines()
    if mark is not None and mark.line < len(lines):
        line = lines[mark.line]
        if "cannot start any token" in problem and line[mark.column : mark.column + 1] == "\t":
            return "a tab; YAML is indented with spaces"
        if line.lstrip().startswith("```"):
            return "remove the lines with ```, which are Markdown"
        if "mapping values are not allowed" in problem and re.fullmatch(r" +[\w.-]+", line[: mark.column]):
            return "a key that is indented below a value; a key has either a value or further keys, not both"

    return _SYNTAX_MESSAGES.get(problem, problem)


class TreeBuilder:
    """Builds the tree of nodes from YAML events, which are passed to `feed` one by one."""

    def __init__(self, complain: Complain, file: Path | None = None) -> None:
        self.root: Node | None = None
        self.can_continue = True
        """False after an error that ends the parsing."""
        self._complain = complain
        self._file = file
        self._open_frames: list[_Frame] = []
        """The lists and mappings that have begun and not yet ended, the innermost last."""
        self._anchors: dict[str, Node] = {}

    def feed(self, event: Any) -> None:
        """Add what one YAML event describes to the tree."""
        mark = convert_mark(event.start_mark, self._file)
        if isinstance(event, yaml.DocumentStartEvent):
            self._begin_document(mark)
        elif isinstance(event, yaml.AliasEvent):
            self._attach_node(self._resolve_alias(event.anchor, mark))
        elif isinstance(event, yaml.ScalarEvent):
            self._refuse_tag(event, mark)
            is_plain = not event.style and event.tag is None
            end = convert_mark(event.end_mark, self._file)
            self._begin_node(event, Scalar(mark, end, event.value, is_plain, event.tag))
        elif isinstance(event, yaml.SequenceStartEvent):
            self._refuse_tag(event, mark)
            self._open_frames.append(_Frame(self._begin_node(event, Sequence(mark))))
        elif isinstance(event, yaml.MappingStartEvent):
            self._refuse_tag(event, mark)
            self._open_frames.append(_Frame(self._begin_node(event, Mapping(mark, is_flow=bool(event.flow_style)))))
        elif isinstance(event, yaml.CollectionEndEvent):
            frame = self._open_frames.pop()
            if isinstance(frame.node, Mapping):
                self._apply_merges(frame.node, frame.merges)

    def _begin_document(self, mark: Mark) -> None:
        if self.root is not None:
            self._complain(mark, "a second YAML document; an inventory has only one")
            self.can_continue = False

    def _refuse_tag(self, event: Any, mark: Mark) -> None:
        """Report an error if the event has a YAML tag.

        The tags `!` and `!!str` are allowed, because they only mean "text".
        """
        if event.tag not in (None, "!", "tag:yaml.org,2002:str"):
            self._complain(mark, "YAML tags (`!…`) are not supported")

    def _resolve_alias(self, anchor: str | None, mark: Mark) -> Node:
        """Return the node that an alias refers to. If the alias is invalid, report that and return an empty scalar."""
        node = self._anchors.get(anchor or "")
        if node is None:
            self._complain(mark, f"`*{anchor}` refers to an anchor `&{anchor}` that is not defined above")
        elif any(frame.node is node for frame in self._open_frames):
            self._complain(mark, f"`*{anchor}` contains itself")
        else:
            return node
        return Scalar(mark, mark, "", plain=True)

    def _begin_node(self, event: Any, node: Node) -> Node:
        """Add a new node to the tree, remember its anchor if it has one, and return the node."""
        if event.anchor:
            self._anchors[event.anchor] = node
        self._attach_node(node)
        return node

    def _attach_node(self, node: Node) -> None:
        """Add a node to the innermost open collection: as an item of a list, or as a key or a value of a mapping."""
        if not self._open_frames:
            self.root = node
            return
        frame = self._open_frames[-1]
        if isinstance(frame.node, Sequence):
            frame.node.items.append(node)
        elif frame.key is None:
            frame.key = node
        else:
            self._add_entry(frame, frame.key, node)
            frame.key = None

    def _add_entry(self, frame: _Frame, key: Node, value: Node) -> None:
        """Add a key and its value to an open mapping. Report an error if the key is a duplicate or is not a scalar.

        The value of `<<` is kept aside until the mapping ends.
        """
        assert isinstance(frame.node, Mapping)
        if not isinstance(key, Scalar):
            self._complain(key.mark, "a list or mapping as a key")
            return

        frame.node.written.append((key, value))
        if is_merge_key(key):
            self._add_merge(frame.merges, key, value)
        elif key.text in frame.node.entries:
            self._repeat_key(frame.node, key, value)
        else:
            frame.node.entries[key.text] = (key, value)

    def _add_merge(self, merges: list[Node], key: Scalar, value: Node) -> None:
        if merges:
            self._complain(key.mark, "`<<` is given twice; use a list: `<<: [*one, *two]`")
        merges.append(value)

    def _repeat_key(self, mapping: Mapping, key: Scalar, value: Node) -> None:
        first_key, _ = mapping.entries[key.text]
        self._complain(key.mark, f"the key `{key.text}` is given twice, first in line {first_key.mark.line}")

    def _apply_merges(self, node: Mapping, merges: list[Node]) -> None:
        """Copy the entries of the mappings that `<<` refers to into `node`.

        A key that `node` already has is not overwritten. So the keys of `node` itself take precedence. In a list such
        as `<<: [*one, *two]`, the earlier mapping takes precedence.
        """
        for merge in merges:
            sources = merge.items if isinstance(merge, Sequence) else [merge]
            for source in sources:
                if not isinstance(source, Mapping):
                    self._complain(source.mark, "`<<` takes a mapping, or a list of mappings")
                    continue
                for key, entry in source.entries.items():
                    node.entries.setdefault(key, entry)


@dataclass(slots=True)
class _Frame:
    """A list or a mapping whose end has not been reached yet."""

    node: Node
    key: Node | None = None
    """In a mapping, the key whose value comes next."""
    merges: list[Node] = field(default_factory=list)
    """The values of the mapping's `<<` keys."""
