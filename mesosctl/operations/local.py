"""The interface of an operation that writes only to the control machine, and so needs no facts and no safety checks."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Generic

from mesosctl.operations.base import P, R
from mesosctl.operations.runner import Performed


class LocalOperation(ABC, Generic[P, R]):
    def scope(self, *, dry_run: bool) -> AbstractContextManager[None]:
        """Return what is held from the plan to the end, such as a lock."""
        return nullcontext()

    @abstractmethod
    def plan(self) -> P:
        """Find out what has to be done. Raises MesosctlError."""

    @abstractmethod
    def apply(self, plan: P) -> R:
        """Carry out the plan. Raises MesosctlError."""

    def leave_unchanged(self) -> None:
        """End a real run that has found nothing to do."""

    def perform(
        self, *, dry_run: bool, show: Callable[[P], None], ask: Callable[[str], None] | None
    ) -> Performed[P, R]:
        """Plan, show, ask and apply. `ask` raises unless the operator agrees; None stands for --yes."""
        with self.scope(dry_run=dry_run):
            plan = self.plan()
            show(plan)
            if dry_run:
                return Performed(plan, None)
            if not plan.pending:
                self.leave_unchanged()
                return Performed(plan, None)
            if plan.question and ask:
                ask(plan.question)
            return Performed(plan, self.apply(plan))
