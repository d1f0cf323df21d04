"""Decodes the text of an inventory file, and attaches the faulty line to each problem that was found in the file.

The inventory's checks report each problem as a `RawProblem`, which has only a message and a position (a `Mark`, with
line and column). This module converts a `RawProblem` to an `InventoryProblem`, which also has the file's path and the
text of the line. The code calls that "placing" the problem. Error messages quote the line, so anything in the line that
may be a secret is masked first.
"""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from mesosctl.inventory.masked_line import MASK, MaskedLine
from mesosctl.settings.nodes import Mark
from mesosctl.settings.problem import InventoryProblem
from mesosctl.settings.reader import RawProblem, SettingsReader
from mesosctl.support.text import NotUtf8Error, decode_text, normalize_invisible_characters

LINE_BREAK = re.compile("\r\n|[\r\n\x85\u2028\u2029]")
"""Matches the line ends of YAML 1.1."""
_ILLEGAL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f\ud800-\udfff\ufffe\uffff]")
"""Matches the characters that YAML 1.1 forbids."""
_MAX_REPORTED_CHARACTERS = 10
_MAX_SOURCE_WIDTH = 160


class Source:
    """The text of an inventory file, and its lines.

    `text` is None if the file is not UTF-8 or has characters that YAML forbids. The error is then reported to `reader`,
    which collects the problems of the file. With `normalizes`, invisible characters are replaced or dropped.
    """

    def __init__(
        self, path: Path, data: bytes, reader: SettingsReader, *, is_shared: bool = False, normalizes: bool = False
    ) -> None:
        self.path = path
        self.file = path if is_shared else None
        """What the marks in this text have as their `file`."""
        self._hidden = reader.hidden
        """Maps a file and a line number to the column at which `reader` has found a secret while it read the settings.

        The rest of that line is never shown, even if the patterns above do not recognize the secret.
        """
        self._masked_lines: dict[int, MaskedLine] = {}
        self.text: str | None = None

        try:
            text = decode_text(data)
        except NotUtf8Error as error:
            self.lines = [""] * error.line  # there is no text to quote
            reader.error(Mark(error.line, 1, self.file), f"the file cannot be read: {error}")
            return

        if normalizes:
            text = normalize_invisible_characters(text)
        self.lines = LINE_BREAK.split(text)
        illegal = [match.start() for match in _ILLEGAL.finditer(text)]
        for start in illegal[:_MAX_REPORTED_CHARACTERS]:
            mark = _find_end_mark(text[:start])._replace(file=self.file)
            reader.error(mark, f"the character U+{ord(text[start]):04X} is not allowed in YAML")
        if not illegal:
            self.text = text

    def place_problem(self, unplaced: RawProblem) -> InventoryProblem:
        """Return one problem with the text of its line, in which secrets are masked.

        If the problem's position lies outside the text, the nearest position inside the text is used.
        """
        line = min(max(unplaced.mark.line, 1), len(self.lines))
        text = self.lines[line - 1]
        column = min(max(unplaced.mark.column, 1), len(text) + 1)
        if unplaced.mark.line > len(self.lines):
            column = len(text) + 1

        # Cut the line off at a known secret, and then mask anything else that looks like a secret. This is done once,
        # because a file of JSON may have all its problems in one line.
        if line not in self._masked_lines:
            visible_length = self._hidden.get((self.file, line), len(text) + 1) - 1
            self._masked_lines[line] = MaskedLine(text[:visible_length] + (MASK if visible_length < len(text) else ""))
        masked = self._masked_lines[line]

        source, caret = _cut_around(masked.text, masked.locate(column - 1))
        return InventoryProblem(
            severity=unplaced.severity,
            file=self.path,
            line=line,
            column=column,
            message=unplaced.message,
            expected=unplaced.expected,
            suggestion=unplaced.suggestion,
            source=source,
            caret=caret,
        )


def place_problems(sources: Sequence[Source], unplaced: Iterable[RawProblem]) -> tuple[InventoryProblem, ...]:
    """Return the problems in the order of the files, each completed with its file's path and its masked line."""
    by_file = {source.file: source for source in sources}
    paths = [source.path for source in sources]
    problems = (by_file[problem.mark.file].place_problem(problem) for problem in unplaced)
    return tuple(sorted(problems, key=lambda item: (paths.index(item.file), item.line, item.column, item.message)))


def _cut_around(line: str, caret: int) -> tuple[str, int]:
    """Return the part of a line that is shown, and the index in that part of the character at the index `caret`."""
    # Centre the caret, unless the part would then extend beyond either end of the line.
    start = max(0, min(caret - _MAX_SOURCE_WIDTH // 2, len(line) - _MAX_SOURCE_WIDTH))
    return line[start : start + _MAX_SOURCE_WIDTH], caret - start


def _find_end_mark(before: str) -> Mark:
    """Return the position right after a text."""
    lines = LINE_BREAK.split(before)
    return Mark(len(lines), len(lines[-1]) + 1)
