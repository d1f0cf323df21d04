"""The text of an inventory file: decoding, and the lines that problems point into, with secrets masked."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from mesosctl.settings.nodes import Mark
from mesosctl.settings.problem import InventoryProblem
from mesosctl.settings.reader import SettingsReader, UnplacedProblem
from mesosctl.support.text import decoded

LINE_BREAK = re.compile("\r\n|[\r\n\x85\u2028\u2029]")
"""Line ends of YAML 1.1."""
_ILLEGAL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f\ud800-\udfff\ufffe\uffff]")
"""Characters that YAML 1.1 forbids."""
_KEY = r"""(?i)(?:pas|pwd|secret|token)\w*["']?\s*:\s+(?!["']?(?:env|file):)"""
_IN_BLOCK = _KEY + r"(?P<secret>[^\s#{\[&*].*)"
_IN_FLOW = _KEY + r"""(?P<secret>"(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|[^\s,}][^,}]*)"""
_CREDENTIALS = r"(?:[^\s@:/]|//):(?!//)(?P<secret>\S+)@"
"""Possible secrets in a text that may not be valid YAML. Only an inventory with problems pays for compiling them."""
_MASK = "***"


class Source:
    """The decoded text, or None if it is not text, and its lines."""

    def __init__(self, path: Path, data: bytes, reader: SettingsReader) -> None:
        self.path = path
        self._hidden = reader.hidden
        self.text: str | None = None
        try:
            text = decoded(data)
        except UnicodeDecodeError as error:
            before = decoded(data[: error.start], "replace")
            self.lines = LINE_BREAK.split(decoded(data, "replace"))
            reader.error(_mark(before), "this is not UTF-8 text")
            return
        self.lines = LINE_BREAK.split(text)
        illegal = [match.start() for match in _ILLEGAL.finditer(text)]
        for start in illegal[:10]:
            reader.error(_mark(text[:start]), f"the character U+{ord(text[start]):04X} is not allowed in YAML")
        if not illegal:
            self.text = text

    def problems(self, findings: Iterable[UnplacedProblem]) -> tuple[InventoryProblem, ...]:
        """The findings with file, place and line, in the order of the file."""
        return tuple(sorted((self._problem(f) for f in findings), key=lambda p: (p.line, p.column, p.message)))

    def _problem(self, finding: UnplacedProblem) -> InventoryProblem:
        line = min(max(finding.mark.line, 1), len(self.lines))
        text = self.lines[line - 1]
        column = min(max(finding.mark.column, 1), len(text) + 1)
        if finding.mark.line > len(self.lines):
            column = len(text) + 1
        shown = self._hidden.get(line, len(text) + 1) - 1
        source, caret = _masked(text[:shown] + (_MASK if shown < len(text) else ""), column - 1)
        return InventoryProblem(
            severity=finding.severity,
            file=self.path,
            line=line,
            column=column,
            message=finding.message,
            expected=finding.expected,
            suggestion=finding.suggestion,
            source=source,
            caret=caret,
        )


def _mark(before: str) -> Mark:
    """The place right after a text."""
    lines = LINE_BREAK.split(before)
    return Mark(len(lines), len(lines[-1]) + 1)


def _masked(line: str, caret: int) -> tuple[str, int]:
    """A line with masked secrets, and the new position of the caret."""
    for pattern in (_IN_FLOW if "{" in line else _IN_BLOCK, _CREDENTIALS):
        position = 0
        while match := re.compile(pattern).search(line, position):
            start, end = match.span("secret")
            line = line[:start] + _MASK + line[end:]
            if caret >= end:
                caret += len(_MASK) - (end - start)
            elif caret > start:
                caret = start
            position = start + len(_MASK)
    return line, min(caret, len(line))
