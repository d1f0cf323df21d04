"""Finds text in a definition that YAML may read differently than its author meant.

Text that is very likely misread is refused, and the message has the line to write. A comma that YAML most likely reads
as it was meant gets a warning.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple, TypeGuard

from mesosctl.apps.definitions.report import Doubt, FileReport
from mesosctl.settings.nodes import Mapping, Mark, Node, Scalar, Sequence
from mesosctl.settings.yaml_parser import is_merge_key
lazy from mesosctl.apps.definitions.field_types import FieldPath, find_field_types, is_definition
lazy from mesosctl.apps.definitions.quoting import can_show, format_entry, quote
lazy from mesosctl.shared.marathon_model.admission import COMMENT_PREFIXES

_COLON = re.compile(r"\s*:")
_COMMENT = re.compile(r"[ \t]+(#[^\r\n]*)")
_COMMENT_AS_LAST_VALUE = re.compile(r":[ \t]+(#[^\r\n]*+)\s+$")
_COMMA_BEFORE_BRACE = re.compile(r"[ \t]*,[ \t]*\}")
_NUMBER_WITH_COMMA = re.compile(r"[0-9]+(,[0-9]+)+")
_NUMBER_WITH_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}(,[0-9]{3})+")


class _CutValue(NamedTuple):
    """A value inside braces that YAML ends at a comma. It reads each further part as a key without a value."""

    key: Scalar
    start: Mark
    end: Mark


def check_mapping(mapping: Mapping, path: FieldPath, report: FileReport) -> None:
    """Report repeated keys and values that are cut at a comma, also in the mappings that `<<` merges into this one."""
    _check_repeated_keys(mapping, path, report)
    if mapping.is_flow:
        _report_cut_values(list(_find_cut_values(mapping, report)), path, report)
        _warn_about_commas_in_braces(mapping, report)

    for key, value in mapping.written:
        if is_merge_key(key):
            for source in value.items if isinstance(value, Sequence) else [value]:
                if isinstance(source, Mapping):
                    check_mapping(source, path, report)


def check_text_list(sequence: Sequence, path: FieldPath, report: FileReport) -> None:
    """Report a comma without a space in a list such as `args: [--tables, users,orders]`.

    It is suspicious in a command's arguments, and if other commas do have a space. Both together are an error.
    """
    pairs = list(pairwise(sequence.items))
    tight_items = [item for item, following in pairs if _is_unquoted(item) and _is_tight(item, following)]
    has_arguments, has_spaces = path[-1] in ("args", "argv"), len(tight_items) < len(pairs)
    what = f"a comma separates two items of {path[-1]}"
    fix = "put a value that contains a comma in quotes, or add a space after the comma"
    for item in tight_items[:1]:
        if has_arguments and has_spaces:
            report.add_error(item.mark, what, fix)
        elif has_arguments or has_spaces:
            report.warn(item.mark, f"{what}; {fix}")


def check_empty_value(scalar: Scalar, path: FieldPath, report: FileReport, *, is_text: bool) -> None:
    """Report a text that is empty because YAML has taken what was written for a comment, an anchor or the like.

    `is_text` is false if it takes the field's type to tell whether the value is a text.
    """
    if not path or (scalar.mark == scalar.end and not scalar.plain):
        return
    mark, written = scalar.mark, report.get_text(scalar.mark, scalar.end).strip()
    if not written:
        # The parser places a missing value right after the colon, but inside braces at the next comma or brace.
        offset = report.find_offset(scalar.end)
        comment = _COMMENT.match(report.text, offset)
        if not comment and report.text.startswith((",", "}"), offset):
            comment = _COMMENT_AS_LAST_VALUE.search(report.text, max(offset - 500, 0), offset)
        if comment:
            mark, written = report.find_mark(comment.start(1)), comment[1]

    meanings = {"#": "a comment", "&": "an anchor", "!": "a tag", "|": "a block of text", ">": "a block of text"}
    meaning = meanings.get(written[:1])
    if meaning and not written.endswith(('""', "''")) and (is_text or str in find_field_types(path)):
        # Do not show what was written, because it may be a password.
        what = f"{path[-1]} is empty, because {written[0]} begins {meaning}"
        report.add_doubt(mark, Doubt("empty-value", what, 'put the value in quotes, or write "" for an empty one'))


def check_number(scalar: Scalar, value: float, path: FieldPath, report: FileReport) -> None:
    """Refuse a number that YAML reads in base 8, as it does `010`, or in base 60, as it does `22:22`.

    An unknown field may only hold an anchor for use in `env`, where the spelling is kept. So it is not checked.
    """
    digits = scalar.text.replace("_", "")
    is_octal = re.fullmatch(r"[-+]?0[0-7]+", digits) and int(digits) != value
    if not (is_octal or ":" in digits) or not (field_types := find_field_types(path)):
        return

    name = path[-1]
    if not field_types & {int, float}:
        fix = f"put the value in quotes: {name}: {quote(scalar.text)}"
    elif is_octal:
        fix = f"write {name}: {int(digits)}, or {name}: {value} if you mean that"
    else:
        fix = "write one number, without a colon"
    cause = "its leading zero" if is_octal else "its colon"
    report.add_error(scalar.mark, f"YAML reads {name}: {scalar.text} as {value}, because of {cause}", fix)


def _check_repeated_keys(mapping: Mapping, path: FieldPath, report: FileReport) -> None:
    """Refuse a key that would replace an earlier value with another one."""
    earlier_entries: dict[str, tuple[Scalar, Node]] = {}
    for key, value in mapping.written:
        earlier_key, earlier = earlier_entries.setdefault(key.text, (key, value))
        if earlier_key is key or is_merge_key(key) or _strip_positions(earlier) == _strip_positions(value):
            continue
        # A variable's name may begin like a comment, as `_JAVA_OPTIONS` does.
        if key.text.startswith(COMMENT_PREFIXES) and not (key.text[0] == "_" and find_field_types((*path, key.text))):
            continue

        ids = [node.text for node in (earlier, value) if isinstance(node, Scalar) and not node.null]
        if key.text == "id" and is_definition(path) and len(ids) == 2:
            _refuse_second_id(key, ids[0], ids[1], report)
        else:
            what = f"{key.text} is given twice, first in line {earlier_key.mark.line}"
            report.add_error(key.mark, what, "join the two, or remove one")


def _strip_positions(node: Node) -> object:
    if isinstance(node, Mapping):
        return {name: _strip_positions(value) for name, (_, value) in node.entries.items()}
    return node.text if isinstance(node, Scalar) else list(map(_strip_positions, node.items))


def _refuse_second_id(key: Scalar, first_id: str, second_id: str, report: FileReport) -> None:
    if not key.plain:
        fix = f'write a list with an object for each: [{{"id": "{first_id}", …}}, {{"id": "{second_id}", …}}]'
    elif key.mark.column == 1:
        fix = f"if these are two definitions, write this line above the first field of {second_id}: ---"
    else:
        fix = f"if these are two definitions, begin a new item of the list: - id: {second_id}"
    report.add_error(key.mark, f"one definition has two ids, {first_id} and {second_id}", fix)


def _find_cut_values(mapping: Mapping, report: FileReport) -> Iterator[_CutValue]:
    """Yield each unquoted value that is followed by keys without a colon. Report other such keys."""
    cut: _CutValue | None = None
    is_followed = False
    for key, value in mapping.written:
        if _has_colon(key, value, report):
            if cut and is_followed:
                yield cut
            # An alias has the position of its anchor, which is above the key.
            can_be_cut = _is_unquoted(value) and value.mark > key.mark
            cut, is_followed = (_CutValue(key, value.mark, value.mark) if can_be_cut else None), False
        elif cut:
            cut, is_followed = cut._replace(end=max(key.end, cut.end)), True
        else:
            what = f"{key.text} has no colon, so it is a key without a value"
            doubt = Doubt("empty-value", what, "give it a value, or use quotes if it is part of one")
            report.add_doubt(max(key.mark, mapping.mark), doubt)
    if cut and is_followed:
        yield cut


def _report_cut_values(cut_values: list[_CutValue], path: FieldPath, report: FileReport) -> None:
    """Report one error for each line that has cut values."""
    by_line = defaultdict(list)
    for cut in cut_values:
        by_line[cut.start.line].append(cut)

    for number, cuts in by_line.items():
        line = report.get_line(number)
        entries: list[str] = []
        # Start at the end of the line, so that the columns of the other values stay valid.
        for cut in reversed(cuts):
            text = re.sub(r"\s*\n\s*", " ", report.get_text(cut.start, cut.end)).strip()
            corrected_number = _correct_number(text, (*path, cut.key.text))
            line = line[: cut.start.column - 1] + (corrected_number or quote(text)) + line[cut.end.column - 1 :]
            start = f"{cut.key.text}: "
            entries.insert(0, start + corrected_number if corrected_number else format_entry(start, text))

        is_one_line = all(cut.end.line == number for cut in cuts)
        corrected = line.strip() if is_one_line and can_show(line) else ", ".join(entries)
        names = " and ".join(cut.key.text for cut in cuts)
        what = f"a comma cuts the value of {names}, because commas separate the entries inside braces"
        report.add_error(cuts[0].start, what, f"write: {corrected}")


def _correct_number(text: str, path: FieldPath) -> str | None:
    """Return a number such as `0,5` or `1,024` as YAML writes it, or None if the field or the text is no number."""
    if not _NUMBER_WITH_COMMA.fullmatch(text) or not find_field_types(path) & {int, float}:
        return None
    return text.replace(",", "" if _NUMBER_WITH_THOUSANDS.fullmatch(text) else ".")


def _warn_about_commas_in_braces(mapping: Mapping, report: FileReport) -> None:
    """Warn about a comma that is valid YAML but may belong to a text, as in `{cmd: echo a,b: c}` or `{SEP: ,}`."""
    for index, (key, value) in enumerate(mapping.written):
        if not _is_unquoted(value) or value.mark < key.mark or not _has_colon(key, value, report):
            continue
        if index + 1 < len(mapping.written):
            is_suspicious = _is_tight(value, mapping.written[index + 1][0])
        else:
            is_suspicious = bool(_COMMA_BEFORE_BRACE.match(report.text, report.find_offset(value.end)))
        if is_suspicious:
            report.warn(
                value.mark, f"the value of {key.text} ends at the comma; if the comma belongs to it, use quotes"
            )


def _has_colon(key: Scalar, value: Node, report: FileReport) -> bool:
    is_omitted = isinstance(value, Scalar) and value.mark == value.end and value.mark >= key.end
    return not is_omitted or bool(_COLON.match(report.text, report.find_offset(key.end)))


def _is_unquoted(node: Node) -> TypeGuard[Scalar]:
    return isinstance(node, Scalar) and node.plain


def _is_tight(scalar: Scalar, following: Node) -> bool:
    """Return whether only one character, which is a comma, stands between two nodes."""
    return following.mark == Mark(scalar.end.line, scalar.end.column + 1)
