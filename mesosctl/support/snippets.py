"""Formats *snippets*: lines in a message that the user is meant to copy into a file or a shell.

A snippet is recognized by its indentation. It is never wrapped, because a line break would change its meaning. It is
also left out of JSON output, because it may quote the user's files, and those may contain secrets.
"""

from collections.abc import Iterable, Mapping

lazy import yaml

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
        # With None, PyYAML puts a mapping of plain values on one line. That must not happen to the top level.
        flow_style = None if isinstance(value, dict | list) else False
        text = yaml.safe_dump(
            {name: value}, default_flow_style=flow_style, sort_keys=False, allow_unicode=True, width=2**20
        )
        lines += text.splitlines()
    return lines
