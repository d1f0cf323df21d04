"""The interface of an operation, and a ready-made operation that only takes hosts through steps."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, Generic, TypeVar

from mesosctl.engine.step import Step
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Report, Status
from mesosctl.operations import hooks
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.tasks import Effect

Precondition = Callable[[ClusterReader], None]
"""Raises MesosctlError if the surveyed cluster is in no state to plan an operation."""


@dataclass(frozen=True, slots=True)
class PlannedRun:
    """Steps that the selected hosts of a context will take, or undo with `revert`."""

    context: ClusterReader
    steps: Sequence[Step]
    revert: bool = False

    @property
    def installs(self) -> bool:
        """Whether hosts get anything from the inventory."""
        return bool(self._installing_steps)

    @property
    def configures(self) -> bool:
        """Whether hosts get their roles, with the configuration of ZooKeeper, Mesos and Marathon."""
        return self.installs and any(step.stage.name == hooks.CONFIGURE for step in self.steps)

    @property
    def sets_proxy(self) -> bool:
        """Whether hosts get the inventory's proxy settings."""
        return any("proxy" in step.stage.components for step in self._installing_steps)

    @property
    def _installing_steps(self) -> list[Step]:
        return [] if self.revert else [step for step in self.steps if step.effect is Effect.INSTALL]

    def check(self) -> None:
        """Raise RefusedError if the safety checks refuse these steps."""
        self.context.check_steps(self.steps, revert=self.revert)


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What an operation will do. Operations add fields of their own."""

    pending: bool = True
    """False if there is nothing to do."""
    question: str = ""
    """What the operator has to confirm, or "" if the operation needs no confirmation."""
    answer: str = ""
    """A word that the operator has to type instead of yes."""
    changes: Sequence[PlannedRun] = ()
    """Everything that the operation will write to hosts. The runner checks all of it before the first change."""
    changes_this_machine: bool = False
    """Whether there is something to do even if no host has to change."""
    steps: Sequence[Step] = ()
    """The steps of the first change, in the order in which they run. Empty unless the plan is to show their dry run."""
    report: Report | None = None
    """The dry run of those steps, if one was made."""

    @property
    def configures(self) -> bool:
        """Whether any of the changes gives hosts their roles."""
        return any(change.configures for change in self.changes)

    def fields(self) -> dict[str, Any]:
        """Return the fields by name, to build a plan of a class that has more of them."""
        return {field.name: getattr(self, field.name) for field in fields(self)}


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """What an operation has done. Operations add fields of their own."""

    report: Report | None = None
    """The run whose summary and exit code stand for the whole operation, if there is one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Impact:
    """What a plan means for apps and jobs. `mesosctl.operations.dependents` checks that nothing else affects them."""

    applies: Cluster | None = None
    """The cluster that the selected hosts are configured for. Whatever it takes away from apps must be accepted."""
    stages: Collection[str] | None = None
    """The stages that apply that cluster, or None for all."""
    leaving: Collection[str] = ()
    """The hosts that the plan gives up. `applies` has their successors."""
    ends: Collection[str] = ()
    """The roles that no host will have any more, as the plan announces."""
    interrupted: Collection[str] = ()
    """The apps and pods that will stop or lose instances, as the plan announces."""
    replaces_authority: bool = False
    """Whether servers get certificates that their present clients do not trust."""
    is_watched: bool = True
    """False if Marathon cannot be asked afterwards: the plan stops it, or changes the login to its hosts."""

    def includes(self, stage: str) -> bool:
        return self.stages is None or stage in self.stages


P = TypeVar("P", bound=Plan)
R = TypeVar("R", bound=Outcome)


class Operation(ABC, Generic[P, R]):
    """One command's change to a cluster. If it is interrupted anywhere, performing it again must finish it.

    `runner.perform` calls `preconditions`, `plan`, `impact`, `check`, `preview` and `apply`, in this order. Only
    `apply` gets a context that can write.
    """

    action: str
    """The operation's name in locks, reports and the audit log."""
    may_shrink = False
    """Whether it applies an inventory from which all hosts but a single server may have been deleted."""
    shows_left_out = False
    """Whether the operator is told of the defaults that the cluster cannot have."""
    works_without_vault = False
    """Whether the operator may accept that this machine lacks the current secrets of a secured cluster. The
    operation's command must then have `--accept`."""
    tries_proxy = False
    """Whether its `check` tests the proxy. Otherwise the runner does, if a host's proxy settings would change."""
    accepts_with = "bootstrap"
    """The command whose `--accept` overrides its refusals, or "" if there is none."""
    accepts: Sequence[str] = ()
    """The ids of refusals that do not concern it."""
    when_interrupted = ""
    """The message after Ctrl-C, for an operation that cannot be resumed."""

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        """Return the hosts that are locked and surveyed before the plan is made."""
        return context.limit.hosts

    def list_lost_hosts(self) -> Sequence[str]:
        """Return the names of the hosts that must not be contacted at all."""
        return ()

    def preconditions(self) -> Sequence[Precondition]:
        """Return what the surveyed cluster must satisfy before `plan` is called."""
        return ()

    @abstractmethod
    def plan(self, context: ClusterReader) -> P:
        """Find out what has to be done, and change nothing. Raises RefusedError if it must not be done."""

    def impact(self, plan: P, context: ClusterReader) -> Impact:
        """Return what the plan means for apps. By default its steps apply the inventory, and all apps keep working."""
        installing = {step.stage.name for step in plan.steps if step.effect is Effect.INSTALL}
        return Impact(applies=context.cluster, stages=installing)

    def check(self, plan: P, context: ClusterReader) -> None:
        """Raise RefusedError for dangers that only this operation has. The runner adds the checks of its stages."""

    def preview(self, plan: P, context: ClusterReader) -> P:
        """Return the checked plan with a dry run of its steps.

        There is none if nobody would read it, because it doubles the time.
        """
        lacks_dry_run = plan.steps and not plan.report
        return add_dry_run(plan) if context.shows_preview and lacks_dry_run else plan

    @abstractmethod
    def apply(self, plan: P, context: ClusterWriter) -> R:
        """Carry out the plan. A failure either raises MesosctlError, or is in the outcome's report."""


@dataclass(kw_only=True)
class StepsOperation(Operation[Plan, Outcome]):
    """Takes the selected hosts through steps in one run."""

    action: str
    steps: Sequence[Step]
    question: str = ""
    revert: bool = False
    known_impact: Impact | None = None
    """Replaces the default for steps that do not apply the inventory, although they have the names of its stages."""

    def plan(self, context: ClusterReader) -> Plan:
        return plan_steps(context, self.steps, self.question, revert=self.revert)

    def impact(self, plan: Plan, context: ClusterReader) -> Impact:
        return self.known_impact or super().impact(plan, context)

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        report = context.apply_steps(self.steps, revert=self.revert, diff=context.diff, release_locks=True)
        return Outcome(report=report)


def plan_steps(context: ClusterReader, steps: Sequence[Step], question: str, *, revert: bool = False) -> Plan:
    """Return the plan to take the selected hosts through steps, or to undo them with `revert`."""
    return Plan(question=question, changes=[PlannedRun(context, steps, revert)], steps=steps[::-1] if revert else steps)


def add_dry_run(plan: P) -> P:
    """Return the plan with a dry run of its first change, which also shows whether there is anything to do."""
    change = plan.changes[0]
    report = change.context.dry_run_steps(change.steps, revert=change.revert, diff=change.context.diff)

    has_work = plan.changes_this_machine or bool(report.count(Status.PENDING))
    return replace(plan, pending=has_work and not report.interrupted, report=report)
