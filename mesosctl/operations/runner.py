"""Performs an operation: survey, complete, plan, check, ask, apply, confirm."""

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
from mesosctl.inventory import edition_choice, naming
from mesosctl.model import Host, origins
from mesosctl.model.report import HostReport, Report, new_run_id
from mesosctl.operations import hooks, membership, proxy_gate
from mesosctl.operations.agents import agent_changes
from mesosctl.operations.base import Operation, Outcome, P, Plan, PlannedRun, R
from mesosctl.operations.context import Context, Ledger
from mesosctl.operations.dependents.rule import Dependents
from mesosctl.operations.refusals import SafetyRefusal, refuse
from mesosctl.problems.accepted import Accepted
from mesosctl.settings.mask import Mask
from mesosctl.tasks.monitoring import certificate_expiry
from mesosctl.tasks.record import cache
from mesosctl.tasks.safety_checks import authority
from mesosctl.transport import certificate_ends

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
    context = _context_of(operation, context, preview=dry_run or not yes)
    with ExitStack() as stack:
        stack.callback(context.ledger.end_survey)
        if not dry_run:
            stack.enter_context(_locked_and_audited(context, operation.hosts(context)))

        _survey(operation, context)
        context = _complete(operation, context)
        plan = _plan(operation, context)
        dependents = _check(operation, plan, context)
        plan = _present(operation, plan, context, dependents, show)
        if dry_run or not plan.pending:
            return _leave_unchanged(plan, context, dry_run=dry_run)
        _ask(plan, context, dependents, yes=yes)
        outcome = _apply(operation, plan, context)
        _note_certificates(plan, outcome)
        _confirm(outcome, context, dependents)
        return Performed(plan, outcome)


def _survey(operation: Operation[P, R], context: Context) -> None:
    """Lock the operation's hosts, and gather their facts and those of the cluster's servers."""
    cluster = context.cluster
    makes_secrets = cluster.vault and not authority.has_secrets(cluster)  # then no host at all may have any
    may_be_new = makes_secrets or edition_choice.is_undecided(cluster)
    witnesses = [host for host in cluster.hosts if may_be_new or host.is_server]
    context.gather(operation.hosts(context), [host for host in witnesses if host.name not in operation.lost()])


def _complete(operation: Operation[P, R], context: Context) -> Context:
    """Add what the hosts know to the inventory, provided that they are this cluster's."""
    context = context.completed()
    context.check_identity(may_shrink=operation.may_shrink)
    cache.refresh(context.cluster, context.facts)
    has_new_hosts = not all(facts.enabled for facts in context.facts.values())
    if operation.shows_left_out and has_new_hosts:  # later, `check` and `validate` still say it
        for note in origins.notes(context.cluster.origins.left_out):
            context.events.warn(f"note: {note}")
    return context


def _plan(operation: Operation[P, R], context: Context) -> P:
    for precondition in operation.preconditions():
        precondition(context)
    return operation.plan(context)


def _check(operation: Operation[P, R], plan: P, context: Context) -> Dependents:
    """Refuse a plan that would lose data, cannot work, or takes away what apps use. Returns those apps."""
    dependents = Dependents(context, operation.impact(plan, context), operation.lost())
    if plan.pending:
        if any(change.installs for change in plan.changes):
            refuse(
                membership.refusals(context, operation.lost(), configures=any(map(_configures, plan.changes))),
                context.accepted,
            )
        operation.check(plan, context)
        for change in plan.changes:
            change.check()
            if _configures(change):
                refuse(agent_changes.refusals(change.context), context.accepted)
        dependents.check()
        if not operation.tries_proxy:
            _try_proxy(plan)
    return dependents


def _try_proxy(plan: Plan) -> None:
    """Once for the whole plan: each attempt with a wrong password brings the account closer to being locked."""
    if change := next((change for change in plan.changes if change.sets_proxy), None):
        proxy_gate.try_changed_settings(change.context)


def _configures(change: PlannedRun) -> bool:
    return change.installs and any(step.stage.name == hooks.CONFIGURE for step in change.steps)


def _present(
    operation: Operation[P, R], plan: P, context: Context, dependents: Dependents, show: Callable[[P], None]
) -> P:
    """Show the plan with its dry run, and everything that it gives up."""
    if plan.pending:
        if any(map(_configures, plan.changes)):
            membership.announce(context, operation.lost())
        plan = operation.preview(plan, context)
    show(plan)
    if plan.pending:
        for loss in dict.fromkeys([*map(str, context.accepted.problems), *dependents.losses]):
            context.events.warn(f"warning: {loss}")
    return plan


def _leave_unchanged(plan: P, context: Context, *, dry_run: bool) -> Performed[P, R]:
    if not dry_run:
        cache.remember(context.cluster)
    if plan.report:
        context.ledger.reports.append(plan.report)
    _warn_of_unmatched(context)
    return Performed(plan, None)


def _ask(plan: Plan, context: Context, dependents: Dependents, *, yes: bool) -> None:
    asks = bool(plan.question) and not yes
    if asks:
        context.events.confirm(plan.question, plan.answer)
        context.ledger.end_survey()  # the operator may have taken a long time
    dependents.note_working(afresh=asks)


def _apply(operation: Operation[P, R], plan: P, context: Context) -> R:
    """Carry out the plan. Each of its runs passes the gate again, with the facts that hold by then."""
    context = replace(context, accepted=context.accepted.as_announced())
    context.ledger.writable = True
    try:
        return operation.apply(plan, context)
    except KeyboardInterrupt:
        context.events.warn(f"\n{operation.when_interrupted or CONTINUE}")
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


def _note_certificates(plan: Plan, outcome: Outcome) -> None:
    """Hosts that have been configured have the declared certificates now. Those of the survey are no longer news."""
    if outcome.report and (outcome.report.failed or outcome.report.interrupted):
        return
    for change in filter(_configures, plan.changes):
        for host in change.context.limit.hosts:
            certificate_ends.note(host.address, ())
            certificate_ends.note(host.name, certificate_expiry.declared(change.context.cluster, host))


def _confirm(outcome: Outcome, context: Context, dependents: Dependents) -> None:
    """Raise MesosctlError unless the apps that worked before still do."""
    if outcome.report and (outcome.report.failed or outcome.report.interrupted):
        return
    _warn_of_unmatched(context)
    if context.ledger.has_changed:
        dependents.await_working()


def _warn_of_unmatched(context: Context) -> None:
    """Name the useless ids. That is known only at the end, because a later run may be the first to need one."""
    for id in context.accepted.unmatched:
        context.events.warn(f"warning: --accept {id} matched no refusal, and had no effect")


def _context_of(operation: Operation[P, R], context: Context, *, preview: bool) -> Context:
    return replace(
        context,
        action=operation.action,
        accepted=Accepted(context.accepted.ids, waived=operation.accepts, command=operation.accepts_with),
        works_without_vault=operation.works_without_vault,
        preview=preview,
        ledger=Ledger(sources=context.ledger.sources),
    )


def _remember(context: Context) -> None:
    """Note on this machine what later commands need. That comes last, so that a refused run leaves no trace."""
    cluster = context.ledger.declared or context.cluster
    try:
        cache.remember(cluster)
        named = naming.claim(cluster, is_new=context.cluster.origins.is_unnamed)
        for note in filter(None, (named, edition_choice.write_to_inventory(cluster, context.facts))):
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
