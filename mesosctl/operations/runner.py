"""Performs an operation: one command's change to a cluster. `perform` lists the phases that every operation has.

The command has read the inventory, and passes an `Operation` (`base.py`), such as `Bootstrap`. The operation decides
what to do. The runner adds what no operation may leave out: locks, safety checks, a confirmation and the audit log.

    survey      the first contact with the hosts, which gathers their *facts*: packages, services, addresses and so on
    program     a sh script that is generated for one host, and run there as root over SSH
    step        what one stage, such as `packages`, must put in place on the hosts
    run         takes some hosts through some steps; `bootstrap` usually needs one, and other operations need several
    change      a run that is planned: each item of `Plan.changes` has the steps and the hosts of one run
    server      a host with ZooKeeper, a master or Marathon; the servers keep the *cluster record*, a list of members

The operation reaches the cluster through its *context* (`context.py`). Until the plan is confirmed, that is a
`ClusterReader`, which can gather facts and make dry runs. Only `Operation.apply` gets a `ClusterWriter`, which can also
apply steps (`workflow.py`). So an operation that is refused or declined has changed nothing.

Ctrl-C undoes nothing, and the command exits with 130:

- During a run of steps, it ends that run, whose report says `interrupted`. `bootstrap` returns that report, and the
  command prints what was done until then. `engine/run.py` describes what happens on the hosts.
- At any other time, KeyboardInterrupt leaves `perform`.

Either way `_lock_and_audit` completes the audit record and releases the locks. Only what differs from the inventory is
ever changed, so running the same command again continues the work.
"""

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
from mesosctl.operations import membership, proxy_gate
from mesosctl.operations.agents import agent_changes
from mesosctl.operations.base import Operation, Outcome, P, Plan, Precondition, R
from mesosctl.operations.change_log import ChangeLog
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.dependents.rule import Dependents
from mesosctl.operations.refusals import SafetyRefusal, refuse
from mesosctl.operations.survey import Survey
from mesosctl.problems.accepted import Accepted
from mesosctl.settings.mask import Mask
from mesosctl.tasks.monitoring import certificate_expiry
from mesosctl.tasks.record import cache
from mesosctl.tasks.safety_checks import authority
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.transport import certificate_ends

CONTINUE = "Completed steps stay in place. Run the command again to continue."


@dataclass(frozen=True, slots=True)
class Performed(Generic[P, R]):
    """The result of `perform`. The command prints it, and derives its exit code from `report`."""

    plan: P
    outcome: R | None
    """None after a dry run, and if there was nothing to do."""

    @property
    def report(self) -> Report | None:
        """The report that stands for the whole operation."""
        return self.outcome.report if self.outcome else self.plan.report


@dataclass(frozen=True, slots=True, kw_only=True)
class Checked:
    """The result of `check_only`."""

    context: ClusterReader
    """The resolved cluster, with the facts of all hosts that have answered."""
    surveyed_run: SurveyedRun
    """What the safety checks have seen and passed."""


def perform(
    operation: Operation[P, R],
    context: ClusterReader,
    *,
    dry_run: bool = False,
    yes: bool = False,
    show: Callable[[P], None] = lambda plan: None,
) -> Performed[P, R]:
    """Plan an operation, `show` the plan, ask unless `yes` is given, and apply it unless this is a `dry_run`.

    Raises RefusedError only if nothing was changed. Raises any other MesosctlError, and KeyboardInterrupt.
    """
    shows_preview = dry_run or not yes
    context = _prepare_context(operation, context, shows_preview=shows_preview, defers_downloads=shows_preview)
    hosts = operation.hosts(context)
    change_log = ChangeLog()

    with ExitStack() as cleanup:
        cleanup.callback(context.survey.expire)  # closes the connections
        lock = None if dry_run else cleanup.enter_context(_lock_and_audit(context, hosts, change_log))

        _survey_hosts(operation, context, hosts, lock)
        context = _resolve_cluster(operation, context)
        plan = _make_plan(operation, context)
        dependents = _check_plan(operation, plan, context)
        plan = _show_plan(operation, plan, context, dependents, show)

        if dry_run or not plan.pending:
            _finish_without_changes(plan, context, change_log, dry_run=dry_run)
            return Performed(plan, None)

        has_asked = _ask_operator(plan, context, yes=yes)

        # Note which apps work now, so that the operation can be failed if one of them stops working.
        watch_apps = dependents.note_working(afresh=has_asked)

        assert lock
        writer = ClusterWriter.from_reader(context, lock=lock, change_log=change_log, watch_apps=watch_apps)
        outcome = _apply_plan(operation, plan, writer)
        _confirm_outcome(plan, outcome, writer, dependents)
        return Performed(plan, outcome)


@contextmanager
def check_only(
    operation: Operation[P, R],
    context: ClusterReader,
    *,
    preconditions: Sequence[Precondition] = (),
    download: bool = False,
) -> Iterator[Checked]:
    """Plan and check an operation whose steps somebody else will apply, as the tasks of an Ansible playbook do.

    This surveys all hosts of the cluster, locks none, and makes no dry run. `preconditions` are called before the
    operation's own. With `download`, the inventory's tarballs are downloaded, so that the safety checks see them.

    The body of the `with` statement can make further checks over the survey's connections. When it ends, the operator
    is warned of everything that was accepted. Raises RefusedError, and any other MesosctlError.
    """
    context = _prepare_context(operation, context, shows_preview=False, defers_downloads=True)
    try:
        _survey_hosts(operation, context, context.cluster.hosts, lock=None)
        context = _resolve_cluster(operation, context)
        plan = _make_plan(operation, context, preconditions)
        dependents = _check_plan(operation, plan, context, download=download)
        _announce_members(operation, plan, context)

        assert context.survey.verdict, "the operation has no steps that a safety check protects"
        yield Checked(context=context, surveyed_run=context.survey.verdict.survey)

        _warn_of_losses(context, dependents)
        _warn_of_unmatched_ids(context)
    finally:
        context.survey.expire()


# The phases, in their order


def _prepare_context(
    operation: Operation[P, R], context: ClusterReader, *, shows_preview: bool, defers_downloads: bool
) -> ClusterReader:
    """Return the command's context with the operation's settings and an empty survey."""
    # `accepts` lists the refusals that never concern this operation. `accepts_with` is the command whose --accept a
    # refusal will recommend.
    return replace(
        context,
        action=operation.action,
        accepted=Accepted(context.accepted.ids, waived=operation.accepts, command=operation.accepts_with),
        works_without_vault=operation.works_without_vault,
        shows_preview=shows_preview,
        defers_downloads=defers_downloads,
        survey=Survey(),
    )


@contextmanager
def _lock_and_audit(context: ClusterReader, hosts: Sequence[Host], change_log: ChangeLog) -> Iterator[ClusterLock]:
    """Lock the cluster on this machine, and begin an audit record. Each host is locked later, by its first program.

    However the body ends, this completes the audit record, unlocks the hosts, and then unlocks this machine.
    """
    cluster, started = context.cluster, time.monotonic()
    audit_record = Report(run_id=new_run_id(), cluster=cluster.name, action=context.action)
    audit_record.hosts = {host.name: HostReport(host=host.name) for host in hosts}

    # A host's lock expires unless a program renews it, so it has to outlast the longest program.
    lock_seconds = int(context.options.host_timeout) + 60
    lock = ClusterLock(cluster, audit_record.run_id, context.action, lock_seconds, context.events.warn)

    mask = Mask(cluster)  # hides secrets
    failure: BaseException | None = None
    with ExitStack() as cleanup:
        cleanup.callback(lock.release)
        audit.record_begin(cluster, audit_record, mask)
        try:
            yield lock
        except BaseException as error:
            failure = error
            # A prompt turns Ctrl-C into an exception of its own.
            audit_record.interrupted = any(isinstance(cause, KeyboardInterrupt) for cause in (error, error.__context__))
            raise
        finally:
            for report in change_log.reports:
                audit_record.add(report)
            audit_record.seconds = time.monotonic() - started

            cleanup.callback(_unlock_hosts, context, lock)  # also if the audit log cannot be written
            audit.record_end(cluster, audit_record, mask, failure)


def _survey_hosts(
    operation: Operation[P, R], context: ClusterReader, hosts: Sequence[Host], lock: ClusterLock | None
) -> None:
    """Gather the facts of the operation's hosts, and lock them in the same round trip if there is a `lock`.

    The cluster's servers are asked too, without being locked, because they keep the cluster record.
    """
    cluster = context.cluster

    # New secrets, or a choice of defaults, are right only for a new cluster. Any host could show that this is not one.
    creates_secrets = cluster.vault and not authority.has_secrets(cluster)
    may_be_new = creates_secrets or edition_choice.is_undecided(cluster)
    other_hosts_to_ask = [host for host in cluster.hosts if may_be_new or host.is_server]

    lost = operation.list_lost_hosts()
    context.gather_facts(hosts, [host for host in other_hosts_to_ask if host.name not in lost], lock=lock)


def _resolve_cluster(operation: Operation[P, R], context: ClusterReader) -> ClusterReader:
    """Complete the inventory with what the hosts report. Raises RefusedError if they belong to another cluster."""
    context = context.with_resolved_cluster()  # calls `resolve_cluster` in inventory/resolve.py
    context.check_identity(may_shrink=operation.may_shrink)
    cache.refresh(context.cluster, context.facts)

    # Once all hosts are set up, only `check` and `validate` repeat these notes.
    has_new_hosts = not all(facts.enabled for facts in context.facts.values())
    if operation.shows_left_out and has_new_hosts:
        for note in origins.describe_left_out(context.cluster.origins.left_out):
            context.events.warn(f"note: {note}")
    return context


def _make_plan(operation: Operation[P, R], context: ClusterReader, preconditions: Sequence[Precondition] = ()) -> P:
    for precondition in (*preconditions, *operation.preconditions()):
        precondition(context)
    return operation.plan(context)


def _check_plan(operation: Operation[P, R], plan: P, context: ClusterReader, *, download: bool = False) -> Dependents:
    """Raise RefusedError if the plan would lose data, cannot work, or takes away something that apps use.

    Returns the apps and jobs that depend on the cluster, so that they can be checked again afterwards.
    """
    dependents = Dependents(context, operation.impact(plan, context), operation.list_lost_hosts())
    if not plan.pending:
        return dependents

    # Does the inventory agree with the members in the cluster's record?
    if any(change.installs for change in plan.changes):
        refuse(
            membership.find_refusals(context, operation.list_lost_hosts(), configures=plan.configures), context.accepted
        )

    # The dangers that only this operation has.
    operation.check(plan, context)

    if download:
        from mesosctl.distribution import tarball  # also imports everything that downloads

        tarball.ensure_declared(context.cluster)

    # The safety checks of the planned stages, which hold for every operation: see `workflow.check_and_prepare`.
    for change in plan.changes:
        change.check()
        if change.configures:
            refuse(agent_changes.find_agent_refusals(change.context), context.accepted)

    # Do apps or jobs use something that the plan takes away, such as a secret or the ingress?
    dependents.check()

    # An operation with `tries_proxy` has already tested the proxy in its own `check`.
    if not operation.tries_proxy:
        _test_proxy(plan)
    return dependents


def _test_proxy(plan: Plan) -> None:
    """Test new proxy settings, once for the whole plan: each attempt with a wrong password may lock the account."""
    for change in plan.changes:
        if change.sets_proxy:
            proxy_gate.try_changed_settings(change.context)
            return


def _show_plan(
    operation: Operation[P, R], plan: P, context: ClusterReader, dependents: Dependents, show: Callable[[P], None]
) -> P:
    """Add the dry run to the plan, and show it with a warning for each accepted danger. Returns that plan."""
    if plan.pending:
        _announce_members(operation, plan, context)
        plan = operation.preview(plan, context)

    show(plan)

    # The dry run may have found that there is nothing to do.
    if plan.pending:
        _warn_of_losses(context, dependents)
    return plan


def _finish_without_changes(plan: Plan, context: ClusterReader, change_log: ChangeLog, *, dry_run: bool) -> None:
    """End a dry run, or an operation that has found nothing to do."""
    if not dry_run:
        cache.store_learned(context.cluster)
    if plan.report:
        change_log.reports.append(plan.report)  # for the audit record
    _warn_of_unmatched_ids(context)


def _ask_operator(plan: Plan, context: ClusterReader, *, yes: bool) -> bool:
    """Raise MesosctlError unless the operator confirms the plan. Returns whether there was a question."""
    if yes or not plan.question:
        return False

    context.events.confirm(plan.question, plan.answer)

    # The operator may have taken a long time, so the next run gathers new facts.
    context.survey.expire()
    return True


def _apply_plan(operation: Operation[P, R], plan: P, context: ClusterWriter) -> R:
    """Carry out the plan. Each of its runs passes the safety checks again, with the facts that hold by then."""
    # The operator has accepted a refusal for the hosts and apps that the plan named. If the same refusal now arises for
    # another host or app, it must stop the operation.
    context = replace(context, accepted=context.accepted.as_announced())

    try:
        return operation.apply(plan, context)
    except KeyboardInterrupt:
        context.events.warn(f"\n{operation.when_interrupted or CONTINUE}")
        raise
    except RefusedError as error:
        if not context.change_log.has_changes:
            raise

        # The exit code of a refusal promises that nothing was changed, so this one becomes a failure.
        what = error.format_message("stopped before the next step") if isinstance(error, SafetyRefusal) else error.what
        raise MesosctlError(what, where=error.where, fix="\n  ".join(filter(None, (error.fix, CONTINUE)))) from None
    finally:
        if context.change_log.has_changes:
            _remember_cluster(context)


def _remember_cluster(context: ClusterWriter) -> None:
    """Store on this machine what later commands need. This comes last, so that a refused run leaves no trace."""
    cluster = context.change_log.edited_cluster or context.cluster
    try:
        cache.store_learned(cluster)
        name_note = naming.persist_name(cluster, is_new=context.cluster.origins.is_unnamed)
        edition_note = edition_choice.write_to_inventory(cluster, context.facts)
        for note in filter(None, (name_note, edition_note)):
            context.events.warn(f"note: {note}")
    except MesosctlError as error:
        # This error must not hide the operation's own result.
        context.events.warn(f"warning: {error}")


def _confirm_outcome(plan: Plan, outcome: Outcome, context: ClusterWriter, dependents: Dependents) -> None:
    """Raise MesosctlError unless the apps that worked before still do. Does nothing after a failure or Ctrl-C."""
    report = outcome.report
    if report and (report.failed or report.interrupted):
        return

    _note_new_certificates(plan)
    _warn_of_unmatched_ids(context)
    if context.change_log.has_changes:
        dependents.await_working(context.change_log.edited_cluster)


def _unlock_hosts(context: ClusterReader, lock: ClusterLock) -> None:
    """Release the locks that no run has released, for example after a refusal or Ctrl-C.

    A host whose program is still working keeps its lock, and releases it itself when that program ends.
    """
    if not lock.hosts:
        return

    # Closing a run with `release_locks` is what unlocks its hosts, so this run does nothing else.
    shared_transport = context.survey.open_transport
    run = Run(
        context.cluster,
        shared_transport or context.connect(context.cluster),
        action=context.action,
        lock=lock,
        release_locks=True,
        hosts=list(lock.hosts.values()),
        options=context.options,
    )
    if shared_transport:
        context.survey.share_with(run)
    run.close()


# Messages for the operator


def _announce_members(operation: Operation[P, R], plan: Plan, context: ClusterReader) -> None:
    if plan.configures:
        membership.announce_changes(context, operation.list_lost_hosts())


def _warn_of_losses(context: ClusterReader, dependents: Dependents) -> None:
    """Print each accepted refusal, and each thing that apps will lose, once."""
    losses = [*map(str, context.accepted.problems), *dependents.losses]
    for loss in dict.fromkeys(losses):
        context.events.warn(f"warning: {loss}")


def _warn_of_unmatched_ids(context: ClusterReader) -> None:
    """Print the useless ids of --accept. They are known only at the end: a later run may be the first to need one."""
    for id in context.accepted.unmatched:
        context.events.warn(f"warning: --accept {id} matched no refusal, and had no effect")


def _note_new_certificates(plan: Plan) -> None:
    """Base the command's warning of expiring certificates on those that were installed, not those of the survey."""
    for change in plan.changes:
        if not change.configures:
            continue
        for host in change.context.limit.hosts:
            # Forget what a connection to the host's address has seen of the old certificate.
            certificate_ends.record_expiries(host.address, ())
            certificate_ends.record_expiries(
                host.name, certificate_expiry.list_declared_expiries(change.context.cluster, host)
            )
