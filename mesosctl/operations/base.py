"""The interface of an operation, and the operation that only takes hosts through steps."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, Generic, TypeVar

from mesosctl.engine.step import Step
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Report, Status
from mesosctl.operations.context import Context
from mesosctl.resources.program import Mode
from mesosctl.tasks import Effect

Precondition = Callable[[Context], None]
"""Raises MesosctlError if the surveyed cluster is in no state to plan an operation."""


@dataclass(frozen=True, slots=True)
class PlannedRun:
    """Steps that the selected hosts of a context will take."""

    context: Context
    steps: Sequence[Step]
    revert: bool = False

    @property
    def installs(self) -> bool:
        """Whether hosts get anything from the inventory."""
        return not self.revert and any(step.effect is Effect.INSTALL for step in self.steps)

    @property
    def sets_proxy(self) -> bool:
        installing = (step for step in self.steps if step.effect is Effect.INSTALL and not self.revert)
        return any("proxy" in step.stage.components for step in installing)

    def check(self) -> None:
        self.context.check(self.steps, revert=self.revert)


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What an operation will do. Operations add fields of their own."""

    pending: bool = True
    """False if there is nothing to do."""
    question: str = ""
    """What the operator has to confirm; "" if the operation needs no confirmation."""
    answer: str = ""
    """A word that the operator has to type instead of yes."""
    changes: Sequence[PlannedRun] = ()
    """What it will write to hosts. The runner checks all of it before the first change."""
    changes_this_machine: bool = False
    """Whether there is something to do even if no host has to change."""
    steps: Sequence[Step] = ()
    """Those of the first change, in the order in which they run, if the operator is to see a dry run of them."""
    report: Report | None = None
    """The dry run of the steps, if one was made."""

    def fields(self) -> dict[str, Any]:
        """The fields, to build a plan that has more of them."""
        return {field.name: getattr(self, field.name) for field in fields(self)}


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """What an operation has done. Operations add fields of their own."""

    report: Report | None = None
    """The run whose summary and exit code stand for the whole operation, if there is one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Impact:
    """What a plan means for apps and jobs. `mesosctl.operations.dependents` holds the operation to it."""

    applies: Cluster | None = None
    """The inventory that the selected hosts are configured from. Whatever it takes away from apps must be accepted."""
    stages: Collection[str] | None = None
    """The stages that do so; None for all."""
    leaving: Collection[str] = ()
    """The hosts that the plan gives up. `applies` has their successors."""
    ends: Collection[str] = ()
    """The roles of which the plan says that no host will have them any more."""
    interrupted: Collection[str] = ()
    """The apps and pods of which the plan says that they stop, or lose instances."""
    replaces_authority: bool = False
    """Whether servers get certificates that their present clients do not trust."""
    is_watched: bool = True
    """False if Marathon cannot be asked afterwards: the plan stops it, or changes the login to its hosts."""

    def includes(self, stage: str) -> bool:
        return self.stages is None or stage in self.stages


P = TypeVar("P", bound=Plan)
R = TypeVar("R", bound=Outcome)


class Operation(ABC, Generic[P, R]):
    """One command's change to a cluster. If it is interrupted anywhere, performing it again must finish it."""

    action: str
    """Its name in locks, reports and the audit log."""
    may_shrink = False
    """Whether it applies an inventory from which all hosts but a single server may have been deleted."""
    shows_left_out = False
    """Whether the operator is told of the defaults that the cluster cannot have."""
    works_without_vault = False
    """Whether the operator may accept that this machine lacks the current secrets of a secured cluster. Its
    command must have `--accept`."""
    tries_proxy = False
    """Whether its `check` tries the proxy. Otherwise the runner does, if a host's proxy settings would change."""
    accepts_with = "bootstrap"
    """The command whose `--accept` overrides its refusals; "" if there is none."""
    accepts: Sequence[str] = ()
    """The ids of refusals that do not concern it."""
    when_interrupted = ""
    """The message after Ctrl-C, for an operation that cannot be resumed."""

    def hosts(self, context: Context) -> Sequence[Host]:
        """The hosts that are locked before the plan is made."""
        return context.limit.hosts

    def lost(self) -> Sequence[str]:
        """The hosts that must not be contacted at all."""
        return ()

    def preconditions(self) -> Sequence[Precondition]:
        return ()

    @abstractmethod
    def plan(self, context: Context) -> P:
        """Find out what has to be done, and change nothing. Raises RefusedError if it must not be done."""

    def check(self, plan: P, context: Context) -> None:
        """Raise RefusedError for dangers that only this operation has. The runner adds the checks of its stages."""

    def preview(self, plan: P, context: Context) -> P:
        """Return the checked plan with its dry run. There is none if nobody would read it: it doubles the time."""
        return with_dry_run(plan) if context.preview and plan.steps and not plan.report else plan

    def impact(self, plan: P, context: Context) -> Impact:
        """By default all apps must keep working, and the steps of the plan apply the inventory."""
        installing = {step.stage.name for step in plan.steps if step.effect is Effect.INSTALL}
        return Impact(applies=context.cluster, stages=installing)

    @abstractmethod
    def apply(self, plan: P, context: Context) -> R:
        """Carry out the plan. Raises MesosctlError, unless the outcome's report tells of the failure."""


@dataclass(kw_only=True)
class StepsOperation(Operation[Plan, Outcome]):
    """Takes the selected hosts through steps in one run."""

    action: str
    steps: Sequence[Step]
    question: str = ""
    revert: bool = False
    known_impact: Impact | None = None
    """For steps that do not apply the inventory, although they have the names of its stages."""

    def plan(self, context: Context) -> Plan:
        return planned(context, self.steps, self.question, revert=self.revert)

    def impact(self, plan: Plan, context: Context) -> Impact:
        return self.known_impact or super().impact(plan, context)

    def apply(self, plan: Plan, context: Context) -> Outcome:
        mode = Mode(write=True, revert=self.revert, diff=context.diff)
        return Outcome(report=context.execute(self.steps, mode, final=True))


def planned(context: Context, steps: Sequence[Step], question: str, *, revert: bool = False) -> Plan:
    """Return the plan to take the selected hosts through steps."""
    return Plan(question=question, changes=[PlannedRun(context, steps, revert)], steps=steps[::-1] if revert else steps)


def with_dry_run(plan: P) -> P:
    """Return the plan with a dry run of its first change, which shows whether there is anything to do."""
    change = plan.changes[0]
    report = change.context.execute(change.steps, Mode(write=False, revert=change.revert, diff=change.context.diff))
    has_work = plan.changes_this_machine or bool(report.count(Status.PENDING))
    return replace(plan, pending=has_work and not report.interrupted, report=report)
