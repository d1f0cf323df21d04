"""The `SettingsReader`, which collects errors, warnings and the position of every key while an inventory is read.

Some checks run only after the whole inventory has been read. They identify a wrong value by its *path*, such as
`("zookeeper", "client_port")`, and the reader looks up where that key is written in the file.

The reader also remembers which values were invalid. It drops later problems about those values, so that each mistake is
reported once.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Final

from mesosctl.errors import Severity
from mesosctl.settings.nodes import Mark, Scalar
from mesosctl.support.frozen import frozen

KeyPath = tuple[str, ...]
ANY = "*"
"""A wildcard for paths. `(…, "flags", ANY)` stands for any entry of `flags`, whose names the operator chooses."""


class Invalid:
    """The type of `INVALID`, which stands for a wrong value that was already reported."""


INVALID: Final = Invalid()


@frozen()
class RawProblem:
    """An error or a warning, with its line and column (`mark`).

    Before it is printed, it is converted to an `InventoryProblem`, which adds the file's name and the text of the line.
    """

    severity: Severity
    mark: Mark
    message: str
    expected: str = ""
    suggestion: str = ""
    is_refusal: bool = False
    """Whether this warning keeps the inventory from being applied. See `SettingsReader.refuse`."""


class SettingsReader:
    """The state of reading one inventory: its problems so far, the positions of its keys, and which secrets it needs.

    Relative paths in the inventory start at `folder`, and those in a shared file at that file's folder. Not every
    command needs every secret, so four boolean arguments say which secrets must have a value.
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
        find_nested_key: Callable[[str], str] = lambda _: "",
    ) -> None:
        self.folder = folder
        self.elsewhere = elsewhere
        """A function that finds where a key belongs, to help an operator who has put the key in the wrong section.

        It returns the full path, such as `mesos.quorum` for `quorum`, or "" if there is no key of that name.
        """
        self.find_nested_key = find_nested_key
        """A function that returns the `SECTION.KEY` which a word usually means, such as `ssh.user` for `user`, or "".

        Where that section is allowed, this advice wins over a key that is merely spelled alike.
        """

        self.require_secrets = require_secrets
        """Whether it is an error if a reference to a secret (`env:NAME` or `file:PATH`) has no value."""
        self.require_logins = require_logins
        """Whether the secrets for SSH and sudo must have values."""
        self.uses_proxy = uses_proxy
        """Whether the command uses the proxy's password. If not, that password may lack a value."""
        self.copies_secrets = copies_secrets
        """Whether the command copies secrets, such as a registry's password, to hosts.

        If not, such secrets may lack a value.
        """

        self.findings: dict[RawProblem, None] = {}
        """The problems, in the order in which they were reported. The dict serves as an ordered set."""
        self.hidden: dict[tuple[Path | None, int], int] = {}
        """For each file and line with a secret, the column from which the line must not be shown."""
        self.files: dict[Path, None] = {}
        """The files that the inventory refers to, such as secrets, keys and certificates."""
        self.files_by_shared_file: dict[Path, set[Path]] = {}
        """Those of `files` that each shared file refers to."""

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

    def get_key_positions(self) -> dict[KeyPath, Mark]:
        """Return the position of each key that the inventory mentions."""
        return self._value_positions | self._null_positions

    def is_invalid(self, path: KeyPath) -> bool:
        """Whether the value at this path was reported as invalid."""
        return path in self._invalid_paths

    def error(self, at: Mark | Scalar, message: str, *, expected: str = "", suggestion: str = "") -> Invalid:
        """Report an error at a position in the text. Return `INVALID`, for the caller to return instead of a value."""
        mark = at.mark if isinstance(at, Scalar) else at
        if mark not in self._invalid_yaml_positions:
            self.findings[RawProblem(Severity.ERROR, mark, message, expected, suggestion)] = None
        return INVALID

    def report_invalid_yaml(self, mark: Mark, message: str) -> None:
        """Report invalid YAML at a position, and suppress later errors at the same position."""
        self.error(mark, message)
        self._invalid_yaml_positions.add(mark)

    def warning(self, at: Mark | Scalar, message: str, *, expected: str = "", suggestion: str = "") -> None:
        mark = at.mark if isinstance(at, Scalar) else at
        self.findings[RawProblem(Severity.WARNING, mark, message, expected, suggestion)] = None

    def refuse(self, at: Mark | Scalar, message: str, *, expected: str) -> None:
        """Report a value that can be read, but must not be applied, because it would be ignored or do harm.

        `validate` fails, and a safety check refuses every run that applies settings. Other commands only warn, so that
        a cluster which already has the value can still be inspected, backed up and rolled back.
        """
        mark = at.mark if isinstance(at, Scalar) else at
        self.findings[RawProblem(Severity.WARNING, mark, message, expected, is_refusal=True)] = None

    def hide_rest_of_line(self, mark: Mark) -> None:
        """Remember that a secret begins at this position. Messages that quote the line will hide the rest of the
        line.
        """
        line = (mark.file, mark.line)
        self.hidden[line] = min(mark.column, self.hidden.get(line, mark.column))

    def invalidate(self, path: KeyPath) -> None:
        """Remember that the value at a path is unusable."""
        self._invalid_paths.add(path)

    def find_position(self, path: KeyPath) -> Mark:
        """Return the position of a key, or of the nearest enclosing section if the inventory does not have the key."""
        while path not in self._value_positions:
            path = path[:-1]
        return self._value_positions[path]

    def report_at_path(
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

        `involved` has the paths of other values that the problem depends on. Nothing is reported if the value at
        `path`, or any involved value, was already reported as invalid.
        """
        if not self._has_invalid_value(path, *involved):
            self.findings[RawProblem(severity, self.find_position(path), message, expected, suggestion)] = None

    def refuse_at_path(self, path: KeyPath, message: str, *, involved: tuple[KeyPath, ...] = (), expected: str) -> None:
        """Like `refuse`, but for the value at a path. `involved` is as for `report_at_path`."""
        if not self._has_invalid_value(path, *involved):
            self.refuse(self.find_position(path), message, expected=expected)

    def _has_invalid_value(self, *paths: KeyPath) -> bool:
        # An invalid section also makes all keys in it invalid.
        return any(path[:length] in self._invalid_paths for path in paths for length in range(len(path) + 1))
