"""The interface through which an operation reports progress to the operator, and asks for confirmation.

Operations never print. They call these methods on `context.events`.
"""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext

from mesosctl.errors import RefusedError
from mesosctl.model.applied_settings import SettingChange
from mesosctl.model.report import HostFailure, Report, ReportListener, SilentListener
from mesosctl.tasks import Stage


class PlanOutdated(RefusedError):
    """The operator has agreed to an edit of the inventory, so the operation must begin again."""


class Events:
    """Receives an operation's progress, warnings and questions.

    This class shows nothing and confirms nothing. The command line's `Session` overrides every method.
    """

    def watch(
        self, title: str, hosts: Sequence[str], stages: Sequence[Stage], *, quiet: bool
    ) -> AbstractContextManager[ReportListener]:
        """Return a context manager that yields a listener for the progress of one run over these hosts.

        `quiet` is true if the run's progress is of little interest to the operator, as in a dry run.
        """
        return nullcontext(SilentListener())

    def on_run_finished(self, report: Report, *, may_change_hosts: bool) -> None:
        """Receive the report of a run that has ended. `may_change_hosts` is false if the run only read from hosts."""

    def say(self, text: str) -> None:
        """Report progress."""

    def warn(self, text: str) -> None:
        """Report something that has gone wrong, or may go wrong."""

    def show_failures(self, headline: str, failures: Mapping[str, HostFailure]) -> None:
        """Report why these hosts have failed."""

    def show_setting_changes(self, since: str, changes: Sequence[SettingChange]) -> None:
        """Report how the settings differ from those of the run at the time `since`."""

    def offer(self, question: str) -> bool:
        """Return whether the operator wants an optional step."""
        return False

    def offer_inventory(self, question: str, text: bytes) -> None:
        """Offer a new text for the inventory while planning. If it is accepted, write it and raise PlanOutdated."""

    def confirm(self, question: str, answer: str) -> None:
        """Ask the operator for confirmation, and raise MesosctlError if it is not given.

        If `answer` is not empty, the operator must type that text. Otherwise a yes is enough.
        """
        raise RefusedError("nothing was changed")
