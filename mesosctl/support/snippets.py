"""Formats *snippets*: lines in a message that the user is meant to copy into a file or a shell.

A snippet is recognized by its indentation. It is never wrapped, because a line break would change its meaning. It is
also left out of JSON output, because it may quote the user's files, and those may contain secrets.
"""

from collections.abc import Iterable, Mapping

lazy from mesosctl.support.yaml_writer import format_yaml

_INDENT = " " * 8


def format_snippet(lines: Iterable[str]) -> str:
    """Return the lines as a snippet, which begins with a line break. Append it to the text that introduces it."""
    return "".join(f"\n{_INDENT}{line}" for line in lines)


def is_snippet_line(line: str) -> bool:
    return line.startswith(_INDENT)


def remove_snippets(text: str) -> str:
    return "\n".join(line for line in text.split("\n") if not is_snippet_line(line))


def format_yaml_lines(fields: Mapping[str, object]) -> list[str]:
    """Return these fields of a definition as lines of YAML. A nested list or mapping of plain values takes one line."""
    lines: list[str] = []
    for name, value in fields.items():
        # The top level must not be put in brackets.
        lines += format_yaml({name: value}, width=2**20, is_compact=isinstance(value, dict | list)).splitlines()
    return lines
