"""Follows the rollback of a failed release, and words the error that ends the command. Nothing is changed here."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.deployments import list_in_progress
from mesosctl.apps.inspection.diff import list_differences
from mesosctl.apps.inspection.history import find_last_crash, list_lifted_restrictions
from mesosctl.apps.inspection.judgement import ReleaseFailed
from mesosctl.apps.inspection.kept_volumes import describe_volumes_kept_by_rollback
from mesosctl.apps.inspection.waiting import DeploymentError, Snapshot, WaitGoal
from mesosctl.apps.operations.events import Advice, AppReport, RollbackBegan, RollbackEnded, RollbackResult
from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.secret_undo import SecretRollback
from mesosctl.apps.operations.tracking import DeploymentTracker
from mesosctl.clients import specs
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import Deployment
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.support.polling import retry
from mesosctl.transport import TransportError

LEADER_SECONDS = 60.0
"""How long a command waits for Marathon to respond again after a failure, for example while it elects a leader."""

_RESULT_TEXTS = {
    RollbackResult.RESTORED: "is rolled back",
    RollbackResult.DESTROYED: "was new, and is now destroyed",
    RollbackResult.SUSPENDED: "was new, and is now suspended to keep its volumes; the next apply resumes it",
    RollbackResult.KEPT: "was not rolled back",
    RollbackResult.SUPERSEDED: "was not rolled back, because someone else has changed it",
}
"""What to print after an app's id for each result of a rollback."""


def follow_rollback(
    tracker: DeploymentTracker,
    cause: DeploymentError,
    changes: Sequence[SpecChange] = (),
    *,
    cancelled: Collection[str] = (),
    secrets: tuple[SecretRollback, ...] = (),
) -> MesosctlError:
    """Wait while Marathon rolls back the release in `tracker.last`, and return the error that ends the command.

    `changes` is empty if an earlier command has sent the release. `cancelled` has the apps whose deployment this
    command has cancelled, and `secrets` the changed secrets, which keep their new values.
    """
    connection, lines = tracker.connection, [secret.text for secret in secrets]
    results: dict[str, RollbackResult] = {}
    try:
        # A snapshot takes several requests, so the last one may show only the beginning of the rollback.
        failed = retry_while_unavailable(tracker.refresh)
        changes = changes or [SpecChange(id=id, kind=ChangeKind.NONE) for id in (*failed.releases, *failed.removed)]
        undone = {*failed.undone, *cancelled}
        results = {change.id: _find_result(change, failed, is_undone=change.id in undone) for change in changes}
        tracker.emit(RollbackBegan(results=results, secrets=secrets))

        reports = _await_rollback(tracker, changes, results)
        lines += _describe_results(results, failed, reports)
        for report in reports:
            lines += describe_restored_version(connection, report.state)
        for before in (change.before for change in changes if change.id in undone):
            lines += retry_while_unavailable(partial(describe_volumes_kept_by_rollback, connection.marathon, before))
    except KeyboardInterrupt:
        # The command ends without its error, which is the only place that says why the release has failed.
        continues = f"The rollback continues in Marathon; see: {connection.format_command('list')}"
        tracker.emit(Advice(text=f"\n{cause.what}\n\n{continues}"))
        raise
    except MesosctlError as error:
        tracker.emit(RollbackEnded(is_complete=False))
        lines += [
            f"{id} {_RESULT_TEXTS[result]}" for id, result in results.items() if result is RollbackResult.DESTROYED
        ]
        if not results and (promise := tracker.describe_automatic_rollback()):
            lines.append(promise)
        return make_failed_rollback_error(connection, cause, error, lines)

    is_complete = {RollbackResult.KEPT, RollbackResult.SUPERSEDED}.isdisjoint(results.values())
    tracker.emit(RollbackEnded(is_complete=is_complete, reports=reports))
    return make_rolled_back_error(cause, lines)


def _find_result(change: SpecChange, failed: Snapshot, *, is_undone: bool) -> RollbackResult:
    app, is_new = failed.apps.get(change.id), change.kind is ChangeKind.CREATE
    if app is None:
        return RollbackResult.DESTROYED if is_new or is_undone else RollbackResult.SUPERSEDED
    if is_undone:
        return RollbackResult.SUSPENDED if is_new else RollbackResult.RESTORED
    is_replaced = change.id not in failed.releases and list_differences(
        change.after, app.spec, replaces_definition=True
    )
    return RollbackResult.SUPERSEDED if is_replaced else RollbackResult.KEPT


def _await_rollback(
    tracker: DeploymentTracker, changes: Sequence[SpecChange], results: Mapping[str, RollbackResult]
) -> tuple[AppReport, ...]:
    """Wait until the restored apps work and the destroyed ones are gone. Return reports on those that still exist."""
    remaining = [id for id in results if results[id] in (RollbackResult.RESTORED, RollbackResult.SUSPENDED)]
    destroyed = [id for id in results if results[id] is RollbackResult.DESTROYED]
    running = retry_while_unavailable(lambda: list_in_progress(tracker.connection.marathon, [*remaining, *destroyed]))
    deployments = [Deployment(one.id, one.version) for one in running] or tracker.list_automatic_rollbacks()

    reports: tuple[AppReport, ...] = ()
    if remaining:
        tracker.await_rollback(
            remaining, deployments, {change.id: change.before for change in changes if change.before}
        )
        reports = tracker.make_rollback_reports()
    if destroyed:
        tracker.watch(destroyed, deployments, "", WaitGoal(until_destroyed=True))
    return reports


def _describe_results(
    results: Mapping[str, RollbackResult], failed: Snapshot, reports: Sequence[AppReport]
) -> Iterator[str]:
    """Yield a line for each app that says what the rollback has done with it."""
    states = {report.id: report.state for report in reports}
    for id, result in sorted(results.items()):
        text, state, release = _RESULT_TEXTS[result], states.get(id), failed.releases.get(id)
        if result is RollbackResult.RESTORED and state and specs.is_suspended_by_rollback(state.spec):
            text = "is suspended again to keep its volumes; the next apply resumes it"
        elif state and state.desired_instances:
            text += f": {state.summary}"
        elif result is RollbackResult.KEPT and release and release.note:
            text += f", because {release.note}"
        yield f"{id} {text}"


def retry_while_unavailable[Answer](request: Callable[[], Answer]) -> Answer:
    """Call `request`, and retry for `LEADER_SECONDS` while Marathon is unreachable or is electing a leader."""
    return retry(request, on=(TransportError, Unavailable), timeout=LEADER_SECONDS, interval=1.0)


def describe_restored_version(connection: ClusterConnection, app: AppState | None) -> list[str]:
    """Return lines that say which version Marathon has restored, and warn if it is less protected or has crashed."""
    if not (app and app.release and app.is_release_undone and app.desired_instances):
        return []

    version = app.release.rollback_version
    lines = [f"{app.id} runs version {version} again"]
    lifted = list_lifted_restrictions(connection.marathon, app.spec, app.release.version, version)
    lines += [f"warning: {warning}" for warning in lifted]

    # The result of the rollback must be reported even if the history cannot be read.
    with suppress(MesosctlError):
        if crash := find_last_crash(connection.marathon, app.spec, version):
            lines.append(f"warning: that version has failed too, last at {crash.time}: {crash.message}")
            lines.append(f"if an earlier version was better, run: {connection.format_command(f'rollback {app.id}')}")
    return lines


def make_rolled_back_error(cause: MesosctlError, lines: Sequence[str]) -> MesosctlError:
    """Return the error for a failed release. `lines` has a line for each thing that was rolled back."""
    what = "\n  ".join([cause.what, *lines])
    # `cause.fix` would suggest updating the failed version, which is gone now.
    if isinstance(cause, DeploymentError) and cause.known_cause:
        return MesosctlError(what, where=cause.where, fix=str(cause.known_cause))

    # The advice for a timeout is to keep waiting, which makes no sense after a rollback.
    return MesosctlError(what, where=cause.where, fix=None if _is_timeout(cause) else cause.fix)


def _is_timeout(error: MesosctlError) -> bool:
    return isinstance(error, DeploymentError) and not isinstance(error, ReleaseFailed)


def make_failed_rollback_error(
    connection: ClusterConnection, cause: MesosctlError, error: MesosctlError, lines: Sequence[str]
) -> MesosctlError:
    """Return the error for a rollback that did not complete.

    `cause` is why the release failed, and `error` is why the rollback failed. `lines` describes each changed secret,
    because a secret's new value may break the old definition too.
    """
    what = "\n  ".join([cause.what, f"the rollback did not complete: {error.what}", *lines])
    # A timeout's advice says whether the rollback continues.
    fix = error.fix if _is_timeout(error) else None
    fix = fix or f"see what is running now: {connection.format_command('list')}"
    return MesosctlError(what, where=cause.where, fix=fix)
