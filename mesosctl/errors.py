"""The errors that mesosctl raises, and the exit codes of its commands.

Every error says what happened, where, and what to do about it. Only `mesosctl.cli` prints them.
"""

from enum import IntEnum, StrEnum


class ExitCode(IntEnum):
    """The exit codes of commands. A test checks that docs/reference/commands.md lists the same ones."""

    OK = 0
    FAILED = 1
    """At least one host failed, or a check found a problem."""
    CHANGES_PENDING = 2
    """`plan` (or another dry run) found changes that are not applied yet."""
    INVALID_INVENTORY = 3
    REFUSED = 4
    """The command stopped before changing any host: data would be lost, the cluster is locked, or the user said no."""
    USAGE = 64
    """The command line is wrong (EX_USAGE of sysexits.h)."""
    INTERNAL = 70
    """An internal error of mesosctl (EX_SOFTWARE of sysexits.h)."""
    NOT_EXECUTED = 125
    """`app exec` could not run its command, or lost the connection. Docker and env(1) use the same code."""
    INTERRUPTED = 130
    """Stopped by Ctrl-C (128 + SIGINT)."""


class Severity(StrEnum):
    """How serious a problem in a cluster or in its inventory is."""

    OK = "ok"
    """Not a problem. This value exists for `mesosctl check`, which also reports the checks that passed."""
    WARNING = "warning"
    """The cluster will work, or `mesosctl bootstrap` will fix the problem, but the operator should know about it."""
    ERROR = "error"
    """A serious problem: for example, the cluster does not work, the inventory is invalid, or a run would lose data."""


class MesosctlError(Exception):
    """An error that a user can understand and act on.

    `what` says in one sentence what happened. `where` is a host, a command, or a file with line and column. `fix` says
    what to do about it.
    """

    exit_code = ExitCode.FAILED

    def __init__(self, what: str, *, where: str | None = None, fix: str | None = None) -> None:
        self.what = what
        self.where = where
        self.fix = fix
        super().__init__(str(self))

    def __str__(self) -> str:
        text = f"{self.where}: {self.what}" if self.where else self.what
        return f"{text}\n  {self.fix}" if self.fix else text


class InventoryError(MesosctlError):
    """The inventory is not valid. The error lists every problem that was found, not just the first."""

    exit_code = ExitCode.INVALID_INVENTORY


class RefusedError(MesosctlError):
    """An action was refused because it would lose data or disturb another run. No host was changed."""

    exit_code = ExitCode.REFUSED


class UsageError(MesosctlError):
    """The command's arguments are invalid, or contradict each other."""

    exit_code = ExitCode.USAGE
