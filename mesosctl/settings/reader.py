"""The `SettingsReader`, which collects errors, warnings and the position of every key while an inventory is read.

Later checks examine the finished `Cluster`, and identify a wrong value only by its *path*, such as `("zookeeper",
"client_port")`. The reader knows where that key is written in the file. It drops a problem that involves a value which
was already reported as invalid, so that each mistake is reported once.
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
"""In a path, this stands for any name in a mapping whose names the operator chooses, such as `flags`."""


class Invalid:
    """The type of `INVALID`, which stands for a wrong value that was already reported."""


INVALID: Final = Invalid()


@frozen()
class UnplacedProblem:
    """An error or warning with its position, but without the file name and source line of an `InventoryProblem`."""

    severity: Severity
    mark: Mark
    message: str
    expected: str = ""
    suggestion: str = ""


class SettingsReader:
    """The state of reading one inventory: its problems so far, the positions of its keys, and which secrets it needs.

    Relative paths in the inventory start at `folder`.
    """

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
        """A function that helps with a key in the wrong section, by finding where a key of that name belongs.

        It returns the full path, such as `mesos.quorum` for `quorum`, or "" if there is no such key.
        """

        self.require_secrets = require_secrets
        """Whether it is an error if a reference to a secret (`env:NAME` or `file:PATH`) has no value."""
        self.require_logins = require_logins
        """Whether the secrets for SSH and sudo must have values too."""
        self.uses_proxy = uses_proxy
        """False if the proxy's password need not have a value."""
        self.copies_secrets = copies_secrets
        """False if the secrets that mesosctl only copies to hosts, such as a registry's password, need no values."""

        self.findings: dict[UnplacedProblem, None] = {}
        """The problems in the order in which they were reported. The dict serves as an ordered set."""
        self.hidden: dict[int, int] = {}
        """For each line with a secret, the column from which the line must not be shown."""
        self.files: dict[Path, None] = {}
        """The files that the inventory refers to, such as secrets, keys and certificates."""

        self._value_positions: dict[KeyPath, Mark] = {(): Mark(1, 1)}
        self._null_positions: dict[KeyPath, Mark] = {}
        self._invalid_paths: set[KeyPath] = set()
        self._invalid_yaml_positions: set[Mark] = set()

    def record_position(self, path: KeyPath, mark: Mark) -> None:
        """Remember where the value at a path is written."""
        self._value_positions[path] = mark

    def has_value(self, path: KeyPath) -> bool:
        """Whether the inventory has a value at this path, valid or not."""
        return path in self._value_positions

    def record_null(self, path: KeyPath, mark: Mark) -> None:
        """Remember that the inventory sets a key to `null`."""
        self._null_positions[path] = mark

    def mentions(self, path: KeyPath) -> bool:
        """Whether the inventory sets a key, either to a value or to `null`."""
        return self.has_value(path) or path in self._null_positions

    def get_key_lines(self) -> dict[KeyPath, int]:
        """Return the line of each key that the inventory mentions."""
        return {path: mark.line for path, mark in (self._value_positions | self._null_positions).items()}

    def is_invalid(self, path: KeyPath) -> bool:
        """Whether the value at this path was reported as invalid."""
        return path in self._invalid_paths

    def error(self, at: Mark | Scalar, message: str, *, expected: str = "", suggestion: str = "") -> Invalid:
        """Report an error at a position in the text. Return `INVALID`, which the caller can return in place of the
        value.
        """
        mark = at.mark if isinstance(at, Scalar) else at
        if mark not in self._invalid_yaml_positions:
            self.findings[UnplacedProblem(Severity.ERROR, mark, message, expected, suggestion)] = None
        return INVALID

    def report_invalid_yaml(self, mark: Mark, message: str) -> None:
        """Report invalid YAML at a position, and suppress later errors at the same position."""
        self.error(mark, message)
        self._invalid_yaml_positions.add(mark)

    def warning(self, at: Mark | Scalar, message: str, *, expected: str = "", suggestion: str = "") -> None:
        mark = at.mark if isinstance(at, Scalar) else at
        self.findings[UnplacedProblem(Severity.WARNING, mark, message, expected, suggestion)] = None

    def hide(self, mark: Mark) -> None:
        """Never show the line from this place on, because it contains a secret."""
        self.hidden[mark.line] = min(mark.column, self.hidden.get(mark.line, mark.column))

    def invalidate(self, path: KeyPath) -> None:
        """Remember that the value at a path is unusable."""
        self._invalid_paths.add(path)

    def find_position(self, path: KeyPath) -> Mark:
        """Return the position of a key, or of the nearest enclosing section if the inventory does not have the key."""
        while path not in self._value_positions:
            path = path[:-1]
        return self._value_positions[path]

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
        for key_path in (path, *involved):
            # An invalid section also makes all keys in it invalid.
            if any(key_path[:length] in self._invalid_paths for length in range(len(key_path) + 1)):
                return

        self.findings[UnplacedProblem(severity, self.find_position(path), message, expected, suggestion)] = None
