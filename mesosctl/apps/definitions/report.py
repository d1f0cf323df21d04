"""Collects the errors, doubts and warnings about the text of one file with definitions."""

from bisect import bisect_right
from functools import cached_property
from typing import Literal, NamedTuple

from mesosctl.errors import UsageError
from mesosctl.settings.nodes import Mark
from mesosctl.support.text import printable
lazy from mesosctl.inventory.source import LINE_BREAK

_MAX_ERRORS = 10
_MAX_WARNINGS = 50


class Doubt(NamedTuple):
    """A value that is probably not what its author meant. A command refuses it, unless `--accept` has its code."""

    code: Literal["placeholder", "empty-value"]
    message: str
    """What is wrong, beginning with the file, the line and the column."""
    fix: str
    text: str = ""
    """The value as it is sent, if a stored definition may have that value already."""


class FileReport:
    """The problems of the file `name`, whose content is `text`.

    An alias can lead to the same text several times. Its problem is reported once.
    """

    def __init__(self, text: str, name: str) -> None:
        self.text = text
        self.name = name
        self.doubts: dict[Doubt, None] = {}
        self._errors: dict[tuple[Mark, str], str | None] = {}
        self._warnings: dict[tuple[Mark, str], None] = {}

    @cached_property
    def _line_starts(self) -> list[int]:
        return [0, *(match.end() for match in LINE_BREAK.finditer(self.text)), len(self.text)]

    def find_offset(self, mark: Mark) -> int:
        """Return the index in `text` of a position."""
        return self._line_starts[min(mark.line, len(self._line_starts)) - 1] + mark.column - 1

    def find_mark(self, offset: int) -> Mark:
        """Return the position of the character at an index in `text`."""
        line = bisect_right(self._line_starts, offset)
        return Mark(line, offset - self._line_starts[line - 1] + 1)

    def get_text(self, start: Mark, end: Mark) -> str:
        return self.text[self.find_offset(start) : self.find_offset(end)]

    def get_line(self, number: int) -> str:
        return self.get_text(Mark(number, 1), Mark(number + 1, 1)).rstrip()

    def make_error(self, mark: Mark, what: str, fix: str | None = None) -> UsageError:
        return UsageError(printable(what), where=self.format_place(mark), fix=fix and printable(fix))

    def add_error(self, mark: Mark, what: str, fix: str | None = None) -> None:
        """Record an error. Once there are as many errors as are worth printing, raise them."""
        self._errors.setdefault((mark, what), fix)
        if len(self._errors) >= _MAX_ERRORS:
            self.raise_errors()

    def add_doubt(self, mark: Mark, doubt: Doubt) -> None:
        self.doubts[doubt._replace(message=printable(f"{self.format_place(mark)}: {doubt.message}"))] = None

    def warn(self, mark: Mark, message: str) -> None:
        self._warnings[mark, message] = None

    def raise_errors(self) -> None:
        """Raise one UsageError with all recorded errors in the order of the file, if there are any."""
        errors = [self.make_error(mark, what, self._errors[mark, what]) for mark, what in sorted(self._errors)]
        if not errors:
            return
        first, *others = errors
        if not others:
            raise first
        text = "\n".join(map(str, errors))
        raise UsageError(text.removeprefix(f"{first.where}: "), where=first.where)

    def list_warnings(self) -> tuple[str, ...]:
        warnings = [printable(f"{self.format_place(mark)}: {message}") for mark, message in sorted(self._warnings)]
        if len(warnings) > _MAX_WARNINGS:
            return (*warnings[:_MAX_WARNINGS], f"{self.name}: {len(warnings) - _MAX_WARNINGS} more warnings")
        return tuple(warnings)

    def format_place(self, mark: Mark) -> str:
        return f"{self.name}:{mark.line}:{mark.column}"
