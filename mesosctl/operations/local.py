"""The base class of operations that write only to the control machine, where mesosctl runs.

Such an operation, for example `bundle create`, contacts no host to check that it is safe. Its plan has the attributes
`pending`, which is whether there is anything to do, and `question`, which the operator has to confirm unless it is
empty.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Generic

from mesosctl.operations.base import P, R
from mesosctl.operations.runner import Performed


class LocalOperation(ABC, Generic[P, R]):
    """An operation that changes no host. `P` is the type of its plan, and `R` that of its outcome."""

    def scope(self, *, dry_run: bool) -> AbstractContextManager[None]:
        """Return a context manager that stays open from the plan to the end, for example to hold a lock."""
        return nullcontext()

    @abstractmethod
    def plan(self) -> P:
        """Find out what has to be done. Raises MesosctlError."""

    @abstractmethod
    def apply(self, plan: P) -> R:
        """Carry out the plan. Raises MesosctlError."""

    def leave_unchanged(self) -> None:
        """Called instead of `apply` if this is no dry run and the plan has nothing to do."""

    def perform(
        self, *, dry_run: bool, show: Callable[[P], None], ask: Callable[[str], None] | None
    ) -> Performed[P, R]:
        """Make the plan, show it, ask for confirmation and apply it. Returns the plan, and the outcome if there is one.

        `ask` raises unless the operator agrees. It is None with `--yes`.
        """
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
