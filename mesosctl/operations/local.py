"""The base class of operations that write only to the machine that runs mesosctl, such as `bundle create`.

Like every operation, such an operation first makes a plan, and applies the plan once the operator has agreed. But it
needs no safety checks on the hosts. A plan's `pending` says whether there is anything to do. Its `question` is what the
operator has to confirm, or "" if no confirmation is needed.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.runner import Performed


class LocalOperation[P: Plan, R: Outcome](ABC):
    """An operation that changes no host. `P` is the type of its plan, and `R` is the type of its outcome."""

    def scope(self, *, dry_run: bool) -> AbstractContextManager[None]:
        """Return a context manager that stays open from the plan to the end, for example to hold a lock."""
        return nullcontext()

    @abstractmethod
    def plan(self) -> P:
        """Find out what has to be done. Raises MesosctlError."""

    @abstractmethod
    def apply(self, plan: P) -> R:
        """Carry out the plan. Raises MesosctlError."""

    def leave_unchanged(self) -> None:  # noqa: B027
        """Called instead of `apply` if the plan has nothing to do. It is not called in a dry run."""

    def perform(
        self, *, dry_run: bool, show: Callable[[P], None], ask: Callable[[str], None] | None
    ) -> Performed[P, R]:
        """Make the plan, show it, ask for confirmation and apply it. Returns the plan, and the outcome if there is one.

        `ask` puts a question to the operator, and raises an error unless the operator agrees. With `--yes`, `ask` is
        None.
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
