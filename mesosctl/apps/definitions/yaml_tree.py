"""Parses the YAML of a file with definitions into nodes, with the inventory's parser and its advice.

Such a file may do three things that an inventory may not: have several documents, repeat a key, and use the tags of
JSON's types, such as `!!int`.
"""

from typing import Any

import yaml

from mesosctl.apps.definitions.quoting import suggest_quotes
from mesosctl.apps.definitions.report import FileReport
from mesosctl.apps.definitions.yaml_events import read_events
from mesosctl.errors import UsageError
from mesosctl.settings.nodes import Mapping, Mark, Node, Scalar
from mesosctl.settings.yaml_parser import TreeBuilder, convert_mark, describe_syntax_error, locate_syntax_error
from mesosctl.support.file_structure import check_yaml_limits

TAG_PREFIX = "tag:yaml.org,2002:"
_TAG_NAMES = ("str", "int", "float", "bool", "null", "timestamp", "map", "seq", "merge")
_ALLOWED_TAGS = {None, "!", *(TAG_PREFIX + name for name in _TAG_NAMES)}
_PROBLEMS_OF_UNQUOTED_VALUES = (
    *("cannot start a value", "unexpected `", "is not closed with", "neither a key"),
    *("not allowed in this context", "expected comment or line break", "expected node content", "tag"),
    *("is not defined above", "as a key"),
)
"""Parts of the messages that the parser gives if a value begins with, or contains, a character of YAML's syntax."""


def parse_yaml_documents(report: FileReport) -> list[Node]:
    """Return the root of each document in the report's text. Raises UsageError at the first error."""
    check_yaml_limits(report.text, report.name, read_events(report.text))

    def raise_error(mark: Mark, problem: str) -> None:
        raise _explain_error(report, mark, problem)

    builder = _DefinitionTreeBuilder(raise_error)
    documents = []
    open_brackets: list[Mark] = []
    try:
        for event in read_events(report.text):
            builder.feed(event)
            if isinstance(event, yaml.CollectionStartEvent) and event.flow_style:
                open_brackets.append(convert_mark(event.start_mark))
            elif isinstance(event, yaml.CollectionEndEvent) and open_brackets:
                open_brackets.pop()
            elif isinstance(event, yaml.DocumentEndEvent) and builder.root is not None:
                documents.append(builder.root)
    except yaml.MarkedYAMLError as error:
        raise _explain_syntax_error(report, error, open_brackets[-1] if open_brackets else None) from None
    except yaml.reader.ReaderError as error:
        mark = report.find_mark(report.text.find(chr(error.character)))
        what = f"the character U+{error.character:04X} is not allowed in YAML"
        raise report.make_error(mark, what, "remove it") from None
    return documents


def _explain_syntax_error(report: FileReport, error: yaml.MarkedYAMLError, open_bracket: Mark | None) -> UsageError:
    """Convert the parser's error. `open_bracket` is the innermost `{` or `[` that was not closed before the error."""
    mark, problem = locate_syntax_error(error), describe_syntax_error(error, report.text)
    character = report.text[report.find_offset(mark) :][:1]
    if character == "\t":
        return report.make_error(mark, f"is not valid YAML: {problem}", "use spaces instead of tabs")

    # The parser notices a missing quote or bracket only in a later line, which is then not at fault.
    if "a quote that" in problem and error.context_mark:
        return report.make_error(convert_mark(error.context_mark), f"is not valid YAML: {problem}")
    if open_bracket and open_bracket.line < mark.line and character not in ("{", "[", "*", "&", "@", "%"):
        fix = f"the bracket in line {open_bracket.line} is still open"
        if "#" in report.get_line(open_bracket.line):
            fix += "; # begins a comment, so put a value with # in quotes"
        return report.make_error(mark, f"is not valid YAML: {problem}", fix)
    return _explain_error(report, mark, problem)


def _explain_error(report: FileReport, mark: Mark, problem: str) -> UsageError:
    may_need_quotes = any(part in problem for part in _PROBLEMS_OF_UNQUOTED_VALUES)
    fix = suggest_quotes(report.get_line(mark.line), mark.column) if may_need_quotes else None
    return report.make_error(mark, f"is not valid YAML: {problem}", fix)


class _DefinitionTreeBuilder(TreeBuilder):
    def _begin_document(self, mark: Mark) -> None:
        self._anchors.clear()

    def _refuse_tag(self, event: Any, mark: Mark) -> None:
        if event.tag not in _ALLOWED_TAGS:
            super()._refuse_tag(event, mark)

    def _add_merge(self, merges: list[Node], key: Scalar, value: Node) -> None:
        if isinstance(value, Scalar):
            self._complain(key.mark, "`<<` takes a mapping, or a list of mappings")
        # As with any repeated key, the last one wins.
        merges.insert(0, value)

    def _repeat_key(self, mapping: Mapping, key: Scalar, value: Node) -> None:
        mapping.entries[key.text] = (key, value)
