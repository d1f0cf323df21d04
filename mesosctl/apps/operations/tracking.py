"""Waits for the Marathon deployments that an `app` command has started, and reports the state of the apps.

Nothing is printed here. The tracker polls Marathon, and emits events that the CLI renders.

A "release" is a deployment that starts new code or configuration. Marathon judges it, and rolls it back if the
command has asked for that. A `FailureDetector` examines each snapshot, and ends the wait once the release has failed.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.apps.inspection.access import fetch_app_access
from mesosctl.apps.inspection.agent_access import open_logs
from mesosctl.apps.inspection.causes.cause import Cause
from mesosctl.apps.inspection.causes.finder import CauseFinder
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.logs import LogExcerpt
from mesosctl.apps.inspection.required_ports import NewInstancePorts, RequiredPorts
from mesosctl.apps.inspection.waiting import DeploymentError, DeploymentReplaced, Snapshot, WaitGoal, watch_deployments
from mesosctl.apps.inspection.waits import Wait, describe_waits
from mesosctl.apps.operations.events import (
    Advice,
    AppReport,
    AppsOutcome,
    CrashOutput,
    DeploymentSent,
    EmitAppEvent,
    LeftRunning,
    Reached,
    ReleaseHasFailed,
    StillWaiting,
    WatchBegan,
    WatchEnded,
)
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import Deployment
from mesosctl.clients.state import AppState, Instance
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.release import PATIENCE, STABLE_SECONDS, StartupCheck, find_release_failure
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.answers.verdict import Finding
from mesosctl.support.default_timeout import DefaultTimeout
from mesosctl.support.frozen import frozen
from mesosctl.support.snippets import format_snippet
lazy from mesosctl.apps.inspection.judgement import FailureDetector, ReleaseFailed
lazy from mesosctl.apps.operations.earlier_builds import require_restored_build
lazy from mesosctl.tasks.firewall.task_port_policy import describe_public_endpoints


@frozen(kw_only=True)
class WaitOptions:
    """Whether and for how long a command waits for its deployment. All times are in seconds."""

    wait: bool = True
    timeout: float = DefaultTimeout(600.0)
    patience: float = PATIENCE
    """How long an instance may have a problem before the release counts as failed.

    The problems are that the instance is not placed on an agent, is unhealthy, or is unreachable at its URL.
    """
    stable: float = STABLE_SECONDS
    """How long the new instances must keep running before the release counts as successful."""

    @property
    def is_stable_within_timeout(self) -> bool:
        return not self.wait or self.stable < self.timeout


class DeploymentTracker:
    """Follows the deployments of one command, and collects a report for each of its apps and pods.

    The optional arguments refine the checks and the reports:

    - `apps_with_unserved_urls`: the apps that ask for a URL which the cluster is known not to serve. Such a URL does
      not fail a release.
    - `zero_instance_apps`: the apps that are meant to have zero instances. Any other app without instances gets a hint
      that it is suspended.
    - `lost_fields`: warnings about fields of the definitions that Marathon ignores or drops.
    - `risks`: warnings about possible loss of data that were shown before the change. The final report repeats them.
    """

    def __init__(
        self,
        connection: ClusterConnection,
        emit: EmitAppEvent,
        options: WaitOptions,
        *,
        apps_with_unserved_urls: Collection[str] = (),
        zero_instance_apps: Collection[str] = (),
        lost_fields: Sequence[Finding] = (),
        risks: Sequence[Finding] = (),
    ) -> None:
        self.connection = connection
        self.emit = emit
        self.options = options
        self._apps_with_unserved_urls = apps_with_unserved_urls
        self._zero_instance_apps = zero_instance_apps
        self._lost_fields = lost_fields
        self._risks = risks
        self._reports: list[AppReport] = []
        self.ports = RequiredPorts(connection.marathon)
        """The ports that must accept connections after a release."""
        self._causes = CauseFinder(connection.marathon)
        self.last = Snapshot({})
        """The latest snapshot of the apps."""
        self.before_rollback: dict[str, AppState] = {}
        """The latest state of each app in which Marathon had not rolled it back. It may show why the release failed."""
        self._new_ports: NewInstancePorts | None = None
        self._watched: tuple[Sequence[str], Sequence[Deployment]] = (), ()

    def make_check(self, *, rolls_back: bool = False, starts_new_code: bool = True) -> StartupCheck:
        """Return the policy by which Marathon is to judge a release."""
        options = self.options
        # Instances that still run at the timeout count as stable. By then, the old instances must have been stopped.
        stable_seconds = options.stable if options.is_stable_within_timeout else options.timeout / 2
        return StartupCheck(
            stable_seconds=stable_seconds if starts_new_code else 0.0,
            rolls_back=rolls_back,
            patience_seconds=options.patience,
            timeout_seconds=float(options.timeout) if rolls_back else 0.0,
            extends_timeout=rolls_back and isinstance(options.timeout, DefaultTimeout),
            allows_unserved=bool(self._apps_with_unserved_urls),
        )

    def conclude(self) -> AppsOutcome:
        """Return the emitted reports, or raise MesosctlError if a live host still routes only to an app's old tasks.

        That error causes no rollback, because the host would not learn of the restored tasks either.
        """
        stale = [(report.id, warning) for report in self._reports for warning in report.stale_balancer_warnings]
        if stale:
            lines = [f"{id}: {warning.message}" for id, warning in stale]
            fixes = dict.fromkeys(warning.fix for _, warning in stale)
            what = "\n  ".join([*lines, "The new tasks are running, and nothing was rolled back."])
            raise MesosctlError(what, fix="\n  ".join(fixes))
        return tuple(self._reports)

    def follow(
        self,
        ids: Sequence[str],
        deployment: Deployment | None,
        title: str,
        target_state: Reached,
        *,
        killed_tasks: Collection[str] = (),
        before: AppState | None = None,
    ) -> None:
        """Wait for a change that starts no new code, such as scaling or destroying, and then report on the apps.

        Unlike `follow_release`, this method does not give up early when instances fail. `title` is the heading of the
        progress output, and `target_state` is the state that the apps should end up in. The wait lasts until the apps
        are ready without the tasks whose ids are in `killed_tasks`. If the app's state `before` the change is given,
        its new instances must also open their ports. Raises DeploymentError, for example after the timeout.
        """
        title = self._announce_deployment(ids, deployment, title)
        if not self.options.wait:
            return

        goal = WaitGoal(until_destroyed=target_state is Reached.DESTROYED, killed_tasks=killed_tasks)
        if before:
            self._new_ports = NewInstancePorts(self.connection.marathon, before)
            goal = replace(goal, awaited_ports=self._new_ports.list_awaited_ports)
        try:
            self.watch(ids, [deployment] if deployment else [], title, goal, explains_crashes=not goal.until_destroyed)
        except KeyboardInterrupt:
            if deployment:
                self._advise_after_interrupt(deployment, () if goal.until_destroyed else ids)
            raise
        self.report(ids, target_state)

    def follow_release(
        self,
        definition: Spec,
        deployment: Deployment,
        title: str,
        target_state: Reached,
        *,
        starts_new_code: bool = True,
    ) -> None:
        """Wait until the release of one app or pod works, and then report on that app or pod.

        With `starts_new_code`, the new instances must also keep running for `options.stable` seconds (`--stable`).
        Raises DeploymentError as soon as the release has failed.
        """
        ids = [definition["id"]]
        title = self._announce_deployment(ids, deployment, title)
        if not self.options.wait:
            return

        stable_seconds = self.options.stable if starts_new_code else 0.0
        try:
            self.await_working_release(
                {definition["id"]: definition}, [deployment], title, stable_seconds=stable_seconds
            )
        except KeyboardInterrupt:
            self._advise_after_interrupt(deployment, ids)
            raise
        self.report(ids, target_state)

    def await_working_release(
        self,
        definitions: Mapping[str, Spec],
        deployments: Sequence[Deployment],
        title: str,
        *,
        stable_seconds: float = 0.0,
        is_resumed: bool = False,
    ) -> None:
        """Wait until these apps and pods are running, healthy and served at their URLs, for `stable_seconds` in a row.

        `is_resumed` says that an earlier command sent the deployments. On a failure, this method emits the reason and
        then raises DeploymentError.
        """
        failure_detector = FailureDetector(
            definitions,
            self.options.patience,
            apps_with_unserved_urls=self._apps_with_unserved_urls,
            awaited_ports=self.ports.list_awaited_ports,
            is_resumed=is_resumed,
        )
        # The goal calls these two functions at each poll.
        goal = WaitGoal(
            stable_seconds=stable_seconds,
            trusts_trial=self.options.is_stable_within_timeout,
            awaits_rollback=True,
            list_unserved_urls=failure_detector.list_blocking_urls,
            awaited_ports=self.ports.list_awaited_ports,
        )
        self._judge(list(definitions), deployments, title, goal, failure_detector)

    def await_others_release(self, ids: Sequence[str], deployments: Sequence[Deployment], title: str) -> None:
        """Wait until these apps and pods are ready and stable, after `deployments` that another command has started.

        Only crashes, a rollback and a cancellation end the wait before the timeout. Raises DeploymentError.
        """
        goal = WaitGoal(stable_seconds=self.options.stable, counts_uptime=True, is_patient=True, awaits_rollback=True)
        failure_detector = FailureDetector({}, self.options.patience, only_crashes=True, is_resumed=True)
        self._judge(ids, deployments, title, goal, failure_detector)

    def _judge(
        self,
        ids: Sequence[str],
        deployments: Sequence[Deployment],
        title: str,
        goal: WaitGoal,
        failure_detector: FailureDetector,
    ) -> None:
        """Watch a release until it reaches `goal`. If it fails, emit the reason and raise DeploymentError."""
        try:
            self.watch(ids, deployments, title, goal, failure_detector=failure_detector, finds_causes=True)
        except DeploymentReplaced:
            # Someone else's deployment has replaced ours, so there is no failure to explain.
            raise
        except DeploymentError as error:
            if isinstance(error, ReleaseFailed):
                self.emit(ReleaseHasFailed(id=error.id, reason=error.reason))
            elif not goal.is_patient:  # The timeout of a command that only waits says nothing about the release.
                self.emit(ReleaseHasFailed())
            self._explain_failure(error)
            raise

    def follow_rollback(self, ids: Sequence[str], deployment: Deployment) -> None:
        """Wait until the versions that a deployment restores work, and report on the apps. Raises DeploymentError."""
        title = self._announce_deployment(ids, deployment, f"roll back {', '.join(ids)}")
        if not self.options.wait:
            return

        try:
            self.await_rollback(ids, [deployment], {}, title)
        except KeyboardInterrupt:
            self._advise_after_interrupt(deployment, ())
            raise
        except ReleaseFailed as error:
            self._explain_failure(error)
            fix = error.fix or "the restored version does not work either; check its secrets and what it depends on"
            command = self.connection.format_command(f"rollback {error.id} --to VERSION")
            error.fix = f"{fix}\n  To go further back, look up a version with `app history`, and run: {command}"
            raise
        self.report(ids, Reached.ROLLED_BACK)

    def await_rollback(
        self, ids: Sequence[str], deployments: Sequence[Deployment], definitions: Mapping[str, Spec], title: str = ""
    ) -> None:
        """Wait until these apps work with their earlier `definitions` and builds again. Raises MesosctlError."""
        goal = WaitGoal(
            stable_seconds=min(self.options.stable, STABLE_SECONDS), counts_uptime=True, awaits_rollback=True
        )
        # A URL that the earlier labels make unservable was not served before either.
        detector = FailureDetector(definitions, self.options.patience, apps_with_unserved_urls=ids)
        self.watch(ids, deployments, title or f"roll back {', '.join(ids)}", goal, failure_detector=detector)
        for app in self.last.apps.values():
            require_restored_build(self.connection.marathon, app.spec)

    def watch(
        self,
        ids: Sequence[str],
        deployments: Sequence[Deployment],
        title: str,
        goal: WaitGoal,
        *,
        failure_detector: FailureDetector | None = None,
        explains_crashes: bool = False,
        finds_causes: bool = False,
    ) -> None:
        """Poll Marathon and emit each snapshot until the goal is reached. Raises DeploymentError.

        A `failure_detector` checks each snapshot, and ends the wait early if the release has failed. With
        `explains_crashes`, the output of a crashed task is emitted once for each app. With `finds_causes`, the apps
        that hold up the wait are examined for common mistakes.
        """
        explained: set[str] = set()
        succeeded = is_interrupted = False

        self._watched = ids, deployments
        self.emit(WatchBegan(title=title, ids=tuple(ids)))
        try:
            for snapshot in watch_deployments(
                self.connection.marathon, ids, deployments, goal, timeout=self.options.timeout
            ):
                self.last = snapshot
                # The counts of a restored version would read as if the release had succeeded.
                if not snapshot.undone:
                    self.before_rollback.update(snapshot.apps)
                    self.emit(snapshot)
                if explains_crashes:
                    explained.update(self._emit_crash_output(skipped=explained))
                self._check_new_ports(snapshot)
                limits = failure_detector.check(snapshot) if failure_detector else {}
                waits = describe_waits(snapshot, goal, limits, self.connection.format_command)
                self.emit(StillWaiting(waits=waits, hints=self._make_hints(waits) if finds_causes else {}))
            succeeded = True
        except KeyboardInterrupt:
            is_interrupted = True
            raise
        finally:
            self.emit(WatchEnded(succeeded=succeeded, is_interrupted=is_interrupted))

    def refresh(self) -> Snapshot:
        """Poll the apps of the latest wait once more, and return `last`. Raises Unavailable."""
        snapshot = next(watch_deployments(self.connection.marathon, *self._watched, WaitGoal(), timeout=0))
        if snapshot.outage:
            raise Unavailable(snapshot.outage)
        self.last = snapshot
        return snapshot

    def _check_new_ports(self, snapshot: Snapshot) -> None:
        """Raise DeploymentError if an instance that scaling or a kill has started crashes, or does not listen."""
        if not self._new_ports or snapshot.outage:
            return
        for id, app in snapshot.apps.items():
            self._new_ports.update(app, is_last_poll=snapshot.seconds_left <= 0)
            if failure := find_release_failure(self._new_ports.crashes):
                fix = f"if its latest version is at fault, run: {self.connection.format_command(f'rollback {id}')}"
                raise DeploymentError(f"{id} {failure.message}", fix=fix)
            if failure := find_release_failure(self._new_ports.closed):
                fix = f"it keeps running, and may only be slow; see: {self.connection.format_command(f'logs {id}')}"
                raise DeploymentError(f"a new instance of {id} does not listen: {failure.symptom.reason}", fix=fix)

    def _make_hints(self, waits: Mapping[str, Wait]) -> dict[str, str]:
        """Return a text for each waiting app whose mistake has been recognized, by id."""
        held_up = {id: self.last.apps[id] for id, wait in waits.items() if wait.is_problem}

        hints = {}
        for id, cause in self._causes.examine_waiting_apps(held_up).items():
            if cause.is_guess:
                hints[id] = str(cause)
                continue
            how = "If that holds up the release, you need not wait. Apply the corrected file with --force"
            command = self._format_update_command(id, cause)
            hints[id] = f"{cause}\n  {how}, or run:{command}" if command else f"{cause}\n  {how}."
            if not command and held_up[id].outdated:
                hints[id] += f" To keep the old version, run: {self.connection.format_command(f'cancel {id}')}"
        return hints

    def _format_update_command(self, id: str, cause: Cause) -> str:
        """Return the `app update` command that corrects a mistake as a snippet, or "" if there is no such command."""
        if not cause.changes:
            return ""
        return format_snippet([self.connection.format_command(f"update {id} --force {cause.format_assignments()}")])

    def report(self, ids: Sequence[str], target_state: Reached) -> None:
        """Emit a report on each of these apps, with its state and how to reach it, and keep it for `conclude`."""
        cluster = self.connection.cluster
        for id in ids:
            report = AppReport(id=id, reached=target_state)
            if app := self.last.apps.get(id):
                if target_state is Reached.ROLLED_BACK:
                    require_restored_build(self.connection.marathon, app.spec)
                access = fetch_app_access(self.connection.marathon, cluster, id)
                # The failed requests of the last minute may be those that this release has just fixed.
                warnings = [warning for warning in access.warnings if warning.code != WarningCode.REQUESTS_FAILING]
                port_mistake = self._causes.examine_deployed_app(app) if self.ports.has_closed_port(id) else None
                report = AppReport(
                    id=id,
                    reached=target_state,
                    state=app,
                    addresses=self._list_addresses(app),
                    address_note=describe_public_endpoints(cluster, self._list_addresses(app)) if cluster else "",
                    access=replace(access, warnings=(*warnings, *self._list_data_risk_warnings(id))),
                    doubts=(*self._describe_doubts(app, port_mistake), *access.no_response_warnings),
                    port_mistake=port_mistake,
                )
            self._reports.append(report)
            self.emit(report)

    def make_rollback_reports(self) -> tuple[AppReport, ...]:
        """Return a report on each app in the latest snapshot, marked as rolled back."""
        return tuple(
            AppReport(id=id, reached=Reached.ROLLED_BACK, state=app, addresses=self._list_addresses(app))
            for id, app in self.last.apps.items()
        )

    def _list_addresses(self, app: AppState) -> tuple[str, ...]:
        """Return the addresses at which the user can reach the app.

        The result is empty if the app has only the port that Marathon assigns by default, and does not use that port.
        """
        if self.ports.has_only_unused_default_port(app.id):
            return ()
        return tuple(map(self.connection.resolve_task_address, app.addresses))

    def _list_data_risk_warnings(self, id: str) -> list[AppWarning]:
        return [AppWarning(code=risk.code, message=risk.message, fix=risk.fix) for risk in self._risks if risk.id == id]

    def _describe_doubts(self, app: AppState, port_mistake: Cause | None) -> Iterator[str]:
        """Yield the reasons why an app may not do what the user expects, although its deployment has succeeded."""
        if app.crash_loop and (crashes := self.last.describe_crashes(app)):
            yield f"it is running at the moment, but {crashes}; see: {self.connection.format_command(f'logs {app.id}')}"
        # An app gets a port by default. If its author has not asked for that port, leaving it unused may be intended.
        if port_mistake and not self.ports.has_only_unused_default_port(app.id):
            yield "it does not answer at its address"
        for symptom in self._new_ports.standbys if self._new_ports else ():
            yield f"{symptom.reason}; that is fine if the new instance is a standby"
        for lost in self._lost_fields:
            if lost.id == app.id:
                yield f"it does not do what you wrote, because {lost.field} has no effect; {lost.fix}"
        if app.diagnosis and app.diagnosis.is_only_awaiting_restore:
            yield app.cause
        if not app.desired_instances and app.id not in self._zero_instance_apps:
            yield f"it is suspended; to start it, run: {self.connection.format_command(f'scale {app.id} 1')}"

    def _announce_deployment(self, ids: Sequence[str], deployment: Deployment | None, title: str) -> str:
        """Emit that a deployment was sent, and return `title` with the deployment's id appended.

        If the command does not wait, also emit that the deployment is left running.
        """
        if deployment:
            self.emit(DeploymentSent(deployment=deployment.id, ids=tuple(ids)))
            title = f"{title}, deployment {deployment.id}"
        if not self.options.wait:
            self.emit(LeftRunning(title=title))
        return title

    def _advise_after_interrupt(self, deployment: Deployment, app_ids: Sequence[str]) -> None:
        """Tell the user after Ctrl-C that the deployment continues, and how to cancel it.

        `app_ids` are the deployment's apps. `mesosctl app cancel` accepts any one of them, so the first is suggested.
        If `app_ids` is empty, no command is suggested.
        """
        undo = f"; to roll it back: {self.connection.format_command(f'cancel {app_ids[0]}')}" if app_ids else ""
        self.emit(Advice(text=f"the deployment {deployment.id} continues{undo}"))
        if promise := self.describe_automatic_rollback():
            self.emit(Advice(text=promise))

    def describe_automatic_rollback(self) -> str:
        """Return a sentence with the apps that Marathon will roll back without this command, or "" if there is none."""
        ids = [id for id, release in self.last.releases.items() if release.may_roll_back]
        return f"If the release fails, Marathon will roll back {', '.join(ids)}." if ids else ""

    def list_automatic_rollbacks(self) -> list[Deployment]:
        """Return the deployments with which Marathon is rolling back the awaited release."""
        last = self.last
        restored = last.releases.keys() & last.undone
        return list({Deployment(last.releases[id].deployment, last.apps[id].version) for id in restored})

    def _explain_failure(self, error: DeploymentError) -> None:
        """Emit the output of the tasks that may show why a release does not work.

        If the cause is a common mistake, its correction replaces the general advice in `error`.
        """
        if isinstance(error, ReleaseFailed):
            outputs = {error.id: self._emit_output(error.id, error.instance) if error.instance else LogExcerpt()}
        else:
            # The error, such as a timeout, does not name an app. So show the crashes of all apps.
            unready = {id: LogExcerpt() for id, app in self.last.apps.items() if not app.ready}
            outputs = unready | self._emit_crash_output()

        for id, output in outputs.items():
            app = self.before_rollback.get(id)
            if app and (cause := self._causes.examine_failed_app(app, output)):
                # The error may be about several apps, so say which one is meant.
                error.known_cause = replace(cause, problem=f"{id}: {cause.problem}") if len(outputs) > 1 else cause
                command = self._format_update_command(id, cause)
                error.fix = str(error.known_cause) + (f"\n  Or correct it in Marathon:{command}" if command else "")
                return

    def _emit_crash_output(self, skipped: Collection[str] = ()) -> dict[str, LogExcerpt]:
        """Emit the output of a failed task for each app that has such a task, and return these outputs by app id.

        The apps in `skipped` are left out.
        """
        outputs = {}
        for id, app in self.last.apps.items():
            if id not in skipped and (failure := self.last.find_failure(app)):
                outputs[id] = self._emit_output(id, failure.instance)
        return outputs

    def _emit_output(self, id: str, instance: Instance) -> LogExcerpt:
        excerpt = open_logs(self.connection).read_excerpt(id, instance)
        self.emit(CrashOutput(id=id, excerpt=excerpt))
        return excerpt
