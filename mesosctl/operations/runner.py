"""Performs an operation: everything around its `plan` and `apply`. The package's docstring has the order."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from typing import Generic

from mesosctl.engine import audit
from mesosctl.engine.lock import ClusterLock
from mesosctl.engine.run import Run
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inventory import naming
from mesosctl.mask import Mask
from mesosctl.model import Cluster, Host, origins
from mesosctl.operations.base import Operation, P, R
from mesosctl.operations.context import Context, Ledger
from mesosctl.operations.dependents.rule import Dependents
from mesosctl.operations.refusals import SafetyRefusal
from mesosctl.report import HostReport, Report, new_run_id
from mesosctl.tasks import identity, settle
from mesosctl.tasks.safety_checks import authority

CONTINUE = "Completed steps stay in place. Run the command again to continue."


@dataclass(frozen=True, slots=True)
class Performed(Generic[P, R]):
    plan: P
    outcome: R | None
    """None after a dry run, and if there was nothing to do."""

    @property
    def report(self) -> Report | None:
        """The report that stands for the operation."""
        return self.outcome.report if self.outcome else self.plan.report


def perform(
    operation: Operation[P, R],
    context: Context,
    *,
    dry_run: bool = False,
    yes: bool = False,
    show: Callable[[P], None] = lambda plan: None,
) -> Performed[P, R]:
    """Plan an operation, `show` the plan, ask unless `yes` is given, and apply it unless this is a `dry_run`.

    Raises RefusedError only if nothing was changed. Raises any other MesosctlError, and KeyboardInterrupt.
    """
    ledger = Ledger(sources=context.ledger.sources)
    context = replace(context, action=operation.action, preview=dry_run or not yes, ledger=ledger)
    context = replace(context, works_without_vault=operation.works_without_vault).accepting(*operation.accepts)
    hosts = operation.hosts(context)
    with ExitStack() as stack:
        stack.callback(ledger.end_survey)
        if not dry_run:
            stack.enter_context(_locked_and_audited(context, hosts))
        witnesses = [host for host in _witnesses(context.cluster) if host.name not in operation.lost()]
        context.survey(hosts, witnesses, may_shrink=operation.may_shrink)
        context = context.settled()
        if operation.shows_left_out:
            for note in origins.notes(context.cluster.origins.left_out):
                context.events.warn(f"note: {note}")
        for precondition in operation.preconditions():
            precondition(context)
        plan = operation.plan(context)
        dependents = Dependents(context, operation.impact(plan, context), operation.lost())
        losses = dependents.losses(command=operation.accepts_with) if plan.pending else []
        show(plan)
        for loss in losses:
            context.events.warn(f"warning: {loss}")
        if not (dry_run or plan.pending):
            settle.remember(context.cluster)
        if dry_run or not plan.pending:
            ledger.reports += [plan.report] if plan.report else []
            return Performed(plan, None)
        asks = bool(plan.question) and not yes
        if asks:
            context.events.confirm(plan.question, plan.answer)
            ledger.end_survey()  # the operator may have taken a long time
        dependents.note_working(afresh=asks)
        outcome = _apply(operation, plan, context)
        has_failed = outcome.report is not None and (outcome.report.failed or outcome.report.interrupted)
        if ledger.has_changed and not has_failed:
            dependents.await_working()
        return Performed(plan, outcome)


def _witnesses(cluster: Cluster) -> Sequence[Host]:
    """The hosts that are surveyed even if they are not selected. Before new secrets are made, no host may have any."""
    return cluster.hosts if cluster.vault and not authority.has_secrets(cluster) else identity.servers(cluster)


def _apply(operation: Operation[P, R], plan: P, context: Context) -> R:
    context.ledger.writable = True
    try:
        return operation.apply(plan, context)
    except KeyboardInterrupt:
        context.events.warn(f"\n{CONTINUE}")
        raise
    except RefusedError as error:
        if not context.ledger.has_changed:
            raise
        # Exit code 4 promises that nothing was changed.
        what = error.text("stopped before the next step") if isinstance(error, SafetyRefusal) else error.what
        raise MesosctlError(what, where=error.where, fix="\n  ".join(filter(None, (error.fix, CONTINUE)))) from None
    finally:
        if context.ledger.has_changed:
            _remember(context)


def _remember(context: Context) -> None:
    """Note on this machine what later commands need. That comes last, so that a refused run leaves no trace."""
    cluster = context.ledger.declared or context.cluster
    try:
        settle.remember(cluster)
        if note := naming.claim(cluster, is_new=context.cluster.origins.is_unnamed):
            context.events.warn(f"note: {note}")
    except MesosctlError as error:  # it must not hide the operation's own result
        context.events.warn(f"warning: {error}")


@contextmanager
def _locked_and_audited(context: Context, hosts: Sequence[Host]) -> Iterator[None]:
    cluster, ledger, started = context.cluster, context.ledger, time.monotonic()
    record = Report(run_id=new_run_id(), cluster=cluster.name, action=context.action)
    record.hosts = {host.name: HostReport(host=host.name) for host in hosts}
    seconds = int(context.options.host_timeout) + 60
    lock = ledger.lock = ClusterLock(cluster, record.run_id, record.action, seconds, context.events.warn)
    mask = Mask(cluster)
    failure: BaseException | None = None
    with ExitStack() as stack:
        stack.callback(lock.release)
        audit.begin(cluster, record, mask)
        try:
            yield
        except BaseException as error:
            failure = error
            # a prompt turns Ctrl-C into an exception of its own
            record.interrupted = any(isinstance(raised, KeyboardInterrupt) for raised in (error, error.__context__))
            raise
        finally:
            for report in ledger.reports:
                record.add(report)
            record.seconds = time.monotonic() - started
            stack.callback(_unlock_hosts, context, lock)
            audit.end(cluster, record, mask, failure)


def _unlock_hosts(context: Context, lock: ClusterLock) -> None:
    if not lock.hosts:
        return
    survey = context.ledger.survey
    if survey and survey.report.interrupted:
        survey = None
    transport = survey.transport if survey else context.connect(context.cluster)
    hosts = list(lock.hosts.values())
    run = Run(
        context.cluster, transport, action=context.action, lock=lock, final=True, hosts=hosts, options=context.options
    )
    if survey:
        run.follow(survey)
    run.close()
