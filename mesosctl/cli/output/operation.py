"""What every view of an operation on Marathon has in common."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import Generic

from mesosctl.errors import ExitCode
from mesosctl.operations.apps.base import E, P, R


class OperationView(ABC, Generic[P, E, R]):
    """How the plan, the events and the outcome of an operation look. It sends no request and decides nothing."""

    def show_plan(self, plan: P, *, dry_run: bool) -> None:
        """Print what will be done, or would be."""

    def show_event(self, event: E) -> None:
        """Print what has just happened."""

    def show_outcome(self, outcome: R) -> None:
        """Print what has been done."""

    def exit_code(self, outcome: R) -> ExitCode:
        return ExitCode.OK

    def is_recorded(self, event: E) -> bool:
        """Whether `document` needs the event. Frequent reports of progress are not worth their memory."""
        return True

    def close(self) -> None:
        """End a live display. Called however the operation ends."""

    @abstractmethod
    def document(self, plan: P | None, events: Sequence[E], outcome: R | None) -> Mapping[str, object]:
        """The command's own fields for programs, without secrets. What the operation did not reach is None."""
