"""Collects problems, and the place of every key, while an inventory is read.

Checks examine the finished `Cluster` and name a wrong value by its path, e.g. `("zookeeper", "client_port")`; the
reader knows where it is written. A problem that involves an invalid value is dropped, so that one mistake is reported
once.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Final

from mesosctl.errors import Severity
from mesosctl.settings.nodes import Mark, Scalar
from mesosctl.support.frozen import frozen

KeyPath = tuple[str, ...]
ANY = "*"
"""Stands for any name of a free mapping."""


class Invalid:
    """The type of `INVALID`, which stands for a wrong value that was already reported."""


INVALID: Final = Invalid()


@frozen()
class UnplacedProblem:
    """A problem before it is given the text of its line."""

    severity: Severity
    mark: Mark
    message: str
    expected: str = ""
    suggestion: str = ""


class SettingsReader:
    """Collects the problems of an inventory. Its relative paths start at `folder`."""

    def __init__(
        self,
        folder: Path,
        *,
        require_secrets: bool = True,
        require_logins: bool = False,
        uses_proxy: bool = True,
        copies_secrets: bool = True,
        elsewhere: Callable[[str], str] = lambda _: "",
    ) -> None:
        self.folder = folder
        self.elsewhere = elsewhere
        """The full path of a key of that name, e.g. `mesos.quorum`, or ""."""
        self.require_secrets = require_secrets
        self.require_logins = require_logins
        """Whether the secrets for SSH and sudo must have values too."""
        self.uses_proxy = uses_proxy
        """False if the proxy's password need not have a value."""
        self.copies_secrets = copies_secrets
        """False if the secrets that mesosctl only copies to hosts, such as a registry's password, need no values."""
        self.findings: dict[UnplacedProblem, None] = {}
        self.hidden: dict[int, int] = {}
        """Lines of the text with the column from which on they are not to be shown."""
        self.files: dict[Path, None] = {}
        """Files that the inventory names: secrets, keys and certificates."""
        self._places: dict[KeyPath, Mark] = {(): Mark(1, 1)}
        self._cleared: dict[KeyPath, Mark] = {}
        self._broken: set[KeyPath] = set()
        self._malformed: set[Mark] = set()

    def place(self, path: KeyPath, mark: Mark) -> None:
        """Remember the place of a key's value."""
        self._places[path] = mark

    def given(self, path: KeyPath) -> bool:
        """Whether the inventory has a value at this path, valid or not."""
        return path in self._places

    def clear(self, path: KeyPath, mark: Mark) -> None:
        """Remember that the inventory sets a key to `null`."""
        self._cleared[path] = mark

    def mentions(self, path: KeyPath) -> bool:
        """Whether the inventory decides about a key, with a value or with `null`."""
        return self.given(path) or path in self._cleared

    def lines(self) -> dict[KeyPath, int]:
        """Return the line of each key that the inventory mentions."""
        return {path: mark.line for path, mark in (self._places | self._cleared).items()}

    def broken(self, path: KeyPath) -> bool:
        """Whether the value at this path was reported as invalid."""
        return path in self._broken

    def error(self, at: Mark | Scalar, message: str, *, expected: str = "", suggestion: str = "") -> Invalid:
        """Report an error at a place in the text. Return `INVALID`, so that a kind can return the result."""
        mark = at.mark if isinstance(at, Scalar) else at
        if mark not in self._malformed:
            self.findings[UnplacedProblem(Severity.ERROR, mark, message, expected, suggestion)] = None
        return INVALID

    def malformed(self, mark: Mark, message: str) -> None:
        """Report invalid YAML at a place. Nothing else is reported there."""
        self.error(mark, message)
        self._malformed.add(mark)

    def warning(self, at: Mark | Scalar, message: str, *, expected: str = "", suggestion: str = "") -> None:
        mark = at.mark if isinstance(at, Scalar) else at
        self.findings[UnplacedProblem(Severity.WARNING, mark, message, expected, suggestion)] = None

    def hide(self, mark: Mark) -> None:
        """Never show the line from this place on, because it contains a secret."""
        self.hidden[mark.line] = min(mark.column, self.hidden.get(mark.line, mark.column))

    def invalidate(self, path: KeyPath) -> None:
        """Remember that the value at a path is unusable."""
        self._broken.add(path)

    def where(self, path: KeyPath) -> Mark:
        """Return the place of a key, or of the nearest section around it."""
        while path not in self._places:
            path = path[:-1]
        return self._places[path]

    def complain(
        self,
        path: KeyPath,
        message: str,
        *,
        involved: tuple[KeyPath, ...] = (),
        severity: Severity = Severity.ERROR,
        expected: str = "",
        suggestion: str = "",
    ) -> None:
        """Report a problem with the value at a path.

        Nothing is reported if that value, or one at the paths in `involved`, was already reported as invalid.
        """
        if any(other[:length] in self._broken for other in (path, *involved) for length in range(len(other) + 1)):
            return
        self.findings[UnplacedProblem(severity, self.where(path), message, expected, suggestion)] = None
