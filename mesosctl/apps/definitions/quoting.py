"""Writes the corrected YAML that messages suggest when a value needs quotes.

Messages end up in the logs of pipelines, so a suggestion never shows a value that looks like a password.
"""

import json
import re

from mesosctl.inventory.masked_line import MaskedLine

_MAX_WIDTH = 200
"""A longer line or value is not repeated in a message."""
_BLOCK_ENTRY = re.compile(r"(?P<start>\s*(?:- +)*(?:[^\s:{\[\"']+: +|- +))(?P<value>\S.*?)(?P<comment>\s+#.*)?")
_FLOW_START = re.compile(r"\s*(?:- +)*(?:[^\s:{\[]+: +)?[{\[](?!\{)")
# One entry between commas and brackets. Its value may contain `${NAME}`, `{{ name }}`, and a comma that is followed by
# neither a space nor a key.
_FLOW_ENTRY = re.compile(
    r"""(?P<start>(?<=[{\[,])\s*(?:[^\s:,{}\[\]]+: +)?)"""
    r"""(?:"(?:[^"\\]|\\.)*"|'[^']*'|(?P<value>(?:\$\{[^{}]*\}|\{\{[^{}]*\}\}|,(?!\s|[\w.-]+: )|[^,{}\[\]])+))"""
)


def quote(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)


def can_show(line: str) -> bool:
    """Return whether a line of YAML is short enough for a message, and has nothing that looks like a secret."""
    return len(line) <= _MAX_WIDTH and MaskedLine(line).text == line


def format_entry(start: str, value: str) -> str:
    """Return `start`, such as `cmd: `, followed by the value in quotes. A value that cannot be shown becomes "…"."""
    entry = start + quote(value)
    return entry if can_show(entry) else start + quote("…")


def suggest_quotes(line: str, column: int) -> str | None:
    """Return the advice for a line in which the value at `column` is a syntax error unless it is quoted.

    Return None if no such value can be made out.
    """
    if len(line) > 10 * _MAX_WIDTH:
        return None
    index = column - 1
    corrected = _quote_flow_values(line, index) if _FLOW_START.match(line) else None
    if not corrected and (entry := _BLOCK_ENTRY.fullmatch(line)) and entry.start("value") <= index:
        # A value in braces is a mapping with a mistake, whereas one in brackets can be a shell's `[ -f x ] && y`.
        is_mapping = re.match(r"\{(?!\{)", entry["value"])
        corrected = None if is_mapping else format_entry(entry["start"], entry["value"]).strip()
    return corrected and f"put the value in quotes: {corrected}"


def _quote_flow_values(line: str, index: int) -> str | None:
    """Return a line with braces or brackets, with quotes around the value at `index` and those that contain `${`."""
    faulty_entries = []

    def correct(entry: re.Match[str]) -> str:
        value = (entry["value"] or "").rstrip()
        if not value or not (entry.start("value") <= index < entry.end("value") or "${" in value):
            return entry[0]
        faulty_entries.append(format_entry(entry["start"], value))
        return faulty_entries[-1] + entry["value"][len(value) :]

    corrected = _FLOW_ENTRY.sub(correct, line).strip()
    if not faulty_entries:
        return None
    return corrected if can_show(corrected) else faulty_entries[0].strip()
