"""Views, which show an operation to the user, and the `Presenter`, which calls a view's methods in order.

An operation decides and acts, and returns data: first a plan, then an outcome. Its view turns that data into text for
people, a document (JSON or YAML) for programs, and an exit code. A view contacts nothing and asks nothing.

Every command that changes something has a view of this family:

    View                 the base; enough for an operation that only writes files on this machine
      ClusterView        for an operation on hosts (`cluster_view.py`)
        ReportView       for an operation that reports what changed on each host, such as `bootstrap`
      MarathonView       for an operation on apps, jobs or secrets, which also emits events while it runs
"""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import ClassVar, Protocol

from mesosctl.cli import envelope
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode, MesosctlError, RefusedError


class ShownPlan(Protocol):
    """The one property that a view needs from every plan."""

    @property
    def pending(self) -> bool:
        """Whether the operation has anything to change."""


class View[P: ShownPlan, R]:
    """Decides how one operation is shown to the user. A subclass overrides only the methods that it needs.

    `P` is the type of the operation's plan, and `R` the type of its outcome.

    If a method's `outcome` is None, the plan was not applied: this was a dry run, or there was nothing to do.
    `document` also gets None if the command has failed.
    """

    diff = False
    """Whether --diff was given."""
    needs_operator: ClassVar[bool] = False
    """Whether to check at the very start that somebody is at the terminal to confirm the operation.

    If this is False, a command that nobody can confirm fails only after it has shown the plan.
    """
    yes_option: ClassVar[str] = "--yes"
    """The option that skips the confirmation. The error message recommends it if nobody is at the terminal."""
    failure: MesosctlError | None = None
    """The document's `error`, if the operation has raised none although its outcome is a failure."""

    def show_plan(self, plan: P, *, dry_run: bool) -> None:
        """Print what will be done. In a dry run, print what would be done."""

    def show_result(self, plan: P, outcome: R | None) -> None:
        """Print how the operation has ended.

        After a dry run with pending changes, this prints nothing, because `show_plan` has already listed the changes.
        """
        if outcome is not None:
            self.show_outcome(plan, outcome)
        elif not plan.pending:
            self.show_nothing_to_do(plan)

    def show_outcome(self, plan: P, outcome: R) -> None:
        """Print what has been done."""

    def show_nothing_to_do(self, plan: P) -> None:
        """Print that everything is already as requested."""

    def exit_code(self, plan: P, outcome: R | None) -> ExitCode:
        """Return the exit code of an operation that has raised no error."""
        return ExitCode.CHANGES_PENDING if plan.pending and outcome is None else ExitCode.OK

    def document(self, plan: P | None, outcome: R | None) -> Fields:
        """Return the command's own fields for --output, without secrets.

        `plan` is None if the command ended before it had a plan. `outcome` is None if the command has no outcome.
        """
        return {}

    def refused_plan(self, refusal: RefusedError) -> P | None:
        """Return the plan that is attached to a RefusedError, if any.

        An operation raises that error when it declines to act, for example to avoid losing data. The refused plan
        appears in the document, but is not printed as text.
        """
        return None

    def close(self) -> None:
        """Stop any live display, such as a progress table. This is called after success, failure and Ctrl-C alike."""


class MarathonView[P: ShownPlan, E, R](View[P, R]):
    """The view of an operation on Marathon, which emits events of type `E` between its plan and its outcome."""

    def __init__(self, *, quiet: bool = False) -> None:
        self.quiet = quiet
        self.events: list[E] = []
        """The events so far. `document` uses them to report how far a failed operation got."""

    def receive_event(self, event: E) -> None:
        if self.is_recorded(event):
            self.events.append(event)
        self.show_event(event)

    def is_recorded(self, event: E) -> bool:
        """Return whether to keep the event for `document`. Override this to drop frequent progress reports."""
        return True

    def show_event(self, event: E) -> None:
        """Print what has just happened."""

    def show_unless_quiet(self, line: str, colour: str | None = None) -> None:
        if not self.quiet:
            echo(line, escape=True, colour=colour)


class Presenter[P: ShownPlan, R]:
    """Calls a view's methods for one operation, and prints the requested document even if the operation fails.

        with presenter.reporting_errors():
            presenter.show_plan(plan)
            ...
            presenter.show_result(plan, outcome)
        return presenter.conclude()

    `shared_fields` returns extra fields for the document, in addition to the view's own fields.
    """

    def __init__(self, view: View[P, R], *, dry_run: bool, shared_fields: Callable[[], Fields] = dict) -> None:
        self._view = view
        self._dry_run = dry_run
        self._shared_fields = shared_fields
        self._plan: P | None = None
        self._outcome: R | None = None
        self._exit_code = ExitCode.FAILED

    @contextmanager
    def reporting_errors(self) -> Iterator[None]:
        """If the `with` block raises or is interrupted, print the document as far as it is known, and raise again."""
        with envelope.reporting_errors(self._collect_fields), closing(self._view):
            try:
                yield
            except RefusedError as refusal:
                self._plan = self._view.refused_plan(refusal) or self._plan
                raise

    def show_plan(self, plan: P, *, is_refused: bool = False) -> None:
        """Print the plan. A refused plan will not be applied, so it is worded like a dry run."""
        self._plan = plan
        self._view.show_plan(plan, dry_run=self._dry_run or is_refused)

    def show_result(self, plan: P, outcome: R | None) -> None:
        self._outcome = outcome
        self._view.show_result(plan, outcome)
        self._exit_code = self._view.exit_code(plan, outcome)

    def conclude(self) -> ExitCode:
        """Print the document, if one was requested, and return the command's exit code."""
        return envelope.conclude(self._exit_code, self._collect_fields, self._view.failure)

    def _collect_fields(self) -> Fields:
        return self._view.document(self._plan, self._outcome) | self._shared_fields()
