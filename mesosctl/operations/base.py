"""The interface of an *operation*, which is one command's change to a cluster, such as `bootstrap` or `remove`.

An operation makes a `Plan`, and later applies that plan. The *runner* (`runner.perform`) drives every operation. The
runner locks the hosts, gathers their facts, runs the safety checks, and asks the operator to confirm the plan. The
operation reaches the cluster through a *context*, which also says which hosts are selected.

Most changes consist of steps. `StepsOperation` is a ready-made operation that makes a single run.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any

from mesosctl.engine.step import Step
from mesosctl.facts.extras import Skippable, find_unused_facts
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Report, Status
from mesosctl.operations import hooks
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.support.frozen import frozen
from mesosctl.tasks import Effect

Precondition = Callable[[ClusterReader], None]
"""A function that raises MesosctlError if the cluster's state does not allow an operation to be planned."""


@frozen()
class PlannedRun:
    """Steps that will be applied to the hosts that `context` selects. With `revert`, the steps will be undone."""

    context: ClusterReader
    steps: Sequence[Step]
    revert: bool = False

    @property
    def installs(self) -> bool:
        """Whether the steps install or configure anything, rather than only starting or removing services."""
        return bool(self._installing_steps)

    @property
    def configures(self) -> bool:
        """Whether the steps write the configuration of ZooKeeper, Mesos and Marathon, and so give hosts their roles."""
        return self.installs and any(step.stage.name == hooks.CONFIGURE for step in self.steps)

    @property
    def sets_proxy(self) -> bool:
        """Whether hosts get the inventory's proxy settings."""
        return "proxy" in self.components

    @property
    def components(self) -> set[str]:
        """The components that the steps install or configure."""
        return {name for step in self._installing_steps for name in step.stage.components}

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
    """Whether there is anything to do."""
    question: str = ""
    """What the operator has to confirm, or "" if the operation needs no confirmation."""
    answer: str = ""
    """A word that the operator has to type to confirm, or "" if a yes is enough."""
    changes: Sequence[PlannedRun] = ()
    """Everything that the operation will write to hosts. The runner checks all these runs before it starts any."""
    changes_this_machine: bool = False
    """Whether the operation changes the machine that runs mesosctl, and so has work even if no host has to change."""
    steps: Sequence[Step] = ()
    """The steps of `changes[0]`, in the order in which they run.

    An operation sets this field only if it wants to show the operator a dry run of these steps.
    """
    report: Report | None = None
    """The dry run of those steps, if one was made."""

    @property
    def configures(self) -> bool:
        """Whether any of the changes gives hosts their roles."""
        return any(change.configures for change in self.changes)

    def fields(self) -> dict[str, Any]:
        """Return the fields by name, so that they can be copied into an instance of a subclass."""
        return {field.name: getattr(self, field.name) for field in fields(self)}


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """What an operation has done. Operations add fields of their own."""

    report: Report | None = None
    """The report whose summary and exit code stand for the whole operation, if there is such a report."""


@frozen(kw_only=True)
class Impact:
    """What a plan means for the apps and jobs that run on the cluster.

    The operation declares the effects that it intends. `mesosctl.operations.dependents` then checks that the apps and
    jobs suffer no other effects.
    """

    desired_cluster: Cluster | None = None
    """The desired state of the cluster that the selected hosts will be configured for, or None if no host is
    configured.

    That state may lack a feature that running apps use. The operator then has to accept the loss explicitly.
    """
    stages: Collection[str] | None = None
    """The names of the stages that will be applied, or None for all stages."""
    leaving: Collection[str] = ()
    """The hosts that will leave the cluster. Their replacements, if any, are hosts of `desired_cluster`."""
    interrupted: Collection[str] = ()
    """The apps and pods that will stop or lose instances. The plan tells the operator so."""
    replaces_ca: bool = False
    """Whether servers get certificates from a new CA that their present clients do not trust."""
    checks_apps_afterwards: bool = True
    """Whether Marathon is asked afterwards if the apps still work.

    It is False if that is impossible, because the plan stops Marathon or changes the SSH login to Marathon's hosts.
    """

    def includes(self, stage: str) -> bool:
        return self.stages is None or stage in self.stages


class Operation[P: Plan, R: Outcome](ABC):
    """One command's change to a cluster. If it is interrupted at any point, running it again must finish the change.

    `P` is the type of the operation's plan, and `R` is the type of its outcome. The runner calls `preconditions`,
    `plan`, `impact`, `check`, `preview` and `apply`, in this order. Only `apply` gets a context that can write.
    """

    action: str
    """The operation's name in locks, reports and the audit log."""
    locks_hosts = True
    """Whether the selected hosts are locked and surveyed before the plan is made."""
    may_shrink = False
    """Whether the inventory may list a single server although that server belongs to a cluster of several servers.

    Normally such an inventory is refused, because the operator has probably listed a server of another cluster.
    """
    shows_left_out = False
    """Whether to tell the operator about default settings that are skipped because this cluster cannot support them."""
    works_without_vault = False
    """Whether the operation can run without the current vault.

    The operator must still agree to go on without the vault. So the operation's command must have the option
    `--accept`, which overrides a safety check.
    """
    works_on_old_clusters = False
    """Whether the operation also runs on a cluster that is too old for an upgrade; see `oldest_release.py`."""
    checks_services = False
    """Whether the cluster must afterwards be able to do all that it could before. See `operations/regressions`.

    Any other operation makes these checks if it applies edits of the inventory along with its own change.
    """
    requested_settings: tuple[str, ...] = ()
    """The beginnings of the inventory keys that the operator has asked to apply, by running this operation.

    An edit of another key is refused if it has a caution.
    """
    tries_proxy = False
    """Whether the operation's `check` tests the proxy.

    If not, the runner tests the proxy whenever a host's proxy settings would change.
    """
    command_for_accept_hint = "bootstrap"
    """The command that error messages suggest for overriding a failed safety check, as in `bootstrap --accept ID`.

    It is "" if the operator cannot override the checks.
    """
    waived_checks: Sequence[str] = ()
    """The ids of the safety checks that this operation ignores, because they would forbid the operation's very
    purpose.
    """
    when_interrupted = ""
    """The message after Ctrl-C, for an operation that cannot be resumed."""

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        """Return the hosts that are locked and surveyed before the plan is made."""
        return context.limit.hosts if self.locks_hosts else ()

    def list_lost_hosts(self) -> Sequence[str]:
        """Return the names of the hosts that must not be contacted at all."""
        return ()

    def list_unused_facts(self, context: ClusterReader) -> frozenset[Skippable]:
        """Return the groups of facts that need not be gathered. Using one of them then raises an error."""
        return frozenset()

    def preconditions(self) -> Sequence[Precondition]:
        """Return the functions that check the cluster's state after the survey, before `plan` is called."""
        return ()

    @abstractmethod
    def plan(self, context: ClusterReader) -> P:
        """Find out what has to be done, and change nothing. Raises RefusedError if it must not be done."""

    def impact(self, plan: P, context: ClusterReader) -> Impact:
        """Return what the plan means for apps and jobs.

        The default is that the plan's steps configure hosts as the inventory declares, and that all apps keep working.
        """
        installing = {step.stage.name for step in plan.steps if step.effect is Effect.INSTALL}
        return Impact(desired_cluster=context.cluster, stages=installing)

    def list_applied_runs(self, plan: P) -> Sequence[PlannedRun]:
        """Return the runs whose settings the hosts will have afterwards."""
        return plan.changes

    def check(self, plan: P, context: ClusterReader) -> None:  # noqa: B027
        """Raise RefusedError for dangers that are specific to this operation.

        The runner itself runs the general safety checks for the plan's steps.
        """

    def preview(self, plan: P, context: ClusterReader) -> P:
        """Return the plan with a dry run of its steps added. This is called after the safety checks have passed.

        A dry run doubles the operation's time, so it is skipped if nobody would read the result.
        """
        lacks_dry_run = plan.steps and not plan.report
        return add_dry_run(plan) if context.shows_preview and lacks_dry_run else plan

    @abstractmethod
    def apply(self, plan: P, context: ClusterWriter) -> R:
        """Carry out the plan. A failure either raises MesosctlError, or is in the outcome's report."""


@dataclass(kw_only=True)
class StepsOperation(Operation[Plan, Outcome]):
    """An operation that applies steps to the selected hosts in a single run, or undoes them with `revert`."""

    action: str
    steps: Sequence[Step]
    question: str = ""
    revert: bool = False

    def list_unused_facts(self, context: ClusterReader) -> frozenset[Skippable]:
        return find_unused_facts(step.stage.name for step in self.steps)

    def plan(self, context: ClusterReader) -> Plan:
        return plan_steps(context, self.steps, self.question, revert=self.revert)

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        report = context.apply_steps(
            self.steps, revert=self.revert, diff=context.diff, release_locks=True, guarded=True
        )
        return Outcome(report=report)


def plan_steps(context: ClusterReader, steps: Sequence[Step], question: str, *, revert: bool = False) -> Plan:
    """Return a plan that applies the steps to the selected hosts, or undoes them with `revert`."""
    return Plan(question=question, changes=[PlannedRun(context, steps, revert)], steps=steps[::-1] if revert else steps)


def add_dry_run[P: Plan](plan: P) -> P:
    """Return the plan with a dry run of `changes[0]`.

    The dry run also sets the plan's field `pending`, which says whether there is anything to do.
    """
    change = plan.changes[0]
    report = change.context.dry_run_steps(change.steps, revert=change.revert, diff=change.context.diff)

    has_work = plan.changes_this_machine or bool(report.count(Status.PENDING))
    return replace(plan, pending=has_work and not report.interrupted, report=report)
