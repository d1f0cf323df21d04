"""Decodes the text of an inventory file, and attaches the faulty line to each problem that was found in the file.

The inventory's checks report each problem as a `RawProblem`, which has only a message and a position (a `Mark`, with
line and column). This module converts a `RawProblem` to an `InventoryProblem`, which also has the file's path and the
text of the line. The code calls that "placing" the problem. Error messages quote the line, so anything in the line that
may be a secret is masked first.
"""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from mesosctl.settings.nodes import Mark
from mesosctl.settings.problem import InventoryProblem
from mesosctl.settings.reader import RawProblem, SettingsReader
from mesosctl.support.text import NotUtf8Error, decode_text, normalize_invisible_characters

LINE_BREAK = re.compile("\r\n|[\r\n\x85\u2028\u2029]")
"""Matches the line ends of YAML 1.1."""
_ILLEGAL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f\ud800-\udfff\ufffe\uffff]")
"""Matches the characters that YAML 1.1 forbids."""
# These patterns find possible secrets in a line, even if the line is not valid YAML. One kind of secret is the value of
# a key such as `password`, unless the value is only a reference (`env:` or `file:`). In block style that value extends
# to the end of the line, and in braces it ends at a comma or brace. The others are a URL's password and its query.
# The patterns are only compiled when needed, so that reading a valid inventory stays fast.
_SECRET_KEY = r"""(?i)(?:pas|pwd|secret|token)\w*["']?\s*:\s+(?!["']?(?:env|file):)"""
_SECRET_IN_BLOCK_STYLE = _SECRET_KEY + r"(?P<secret>[^\s#{\[&*].*)"
_SECRET_IN_FLOW_STYLE = _SECRET_KEY + r"""(?P<secret>"(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|[^\s,}][^,}]*)"""
_URL_PASSWORD = r"(?:[^\s@:/]|//):(?!//)(?P<secret>\S+)@"
_URL_QUERY = r"""://[^\s?]*\?(?P<secret>[^\s"'}\]]+)"""
_MASK = "***"
_MAX_REPORTED_CHARACTERS = 10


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

        # Cut the line off at a known secret, and then mask anything else that looks like a secret. `caret` is the
        # position in the masked line that the error message will point to. It counts from 0, whereas columns count from
        # 1.
        visible_length = self._hidden.get((self.file, line), len(text) + 1) - 1
        visible_text = text[:visible_length] + (_MASK if visible_length < len(text) else "")
        source, caret = mask_secrets_in_line(visible_text, caret=column - 1)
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


def _find_end_mark(before: str) -> Mark:
    """Return the position right after a text."""
    lines = LINE_BREAK.split(before)
    return Mark(len(lines), len(lines[-1]) + 1)


def mask_secrets_in_line(line: str, caret: int) -> tuple[str, int]:
    """Return the line with everything masked that may be a secret, and the new value of `caret`.

    `caret` is the index of the character that the error points to. Masking changes the line's length, so the index is
    adjusted to stay on that character. If the character itself is masked, the index moves to the start of the mask.
    """
    key_pattern = _SECRET_IN_FLOW_STYLE if "{" in line else _SECRET_IN_BLOCK_STYLE
    for pattern in (key_pattern, _URL_PASSWORD, _URL_QUERY):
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
