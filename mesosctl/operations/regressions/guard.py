"""Takes a running cluster's baseline before a change, checks it after each stage, and stops a run that does harm.

A run may find the baseline of an earlier run that failed or was interrupted. Two cases then differ:

- The run changes no service's files, so it *repeats* the earlier one. It must not spread the damage, and therefore
  checks the whole baseline before it restarts anything.
- The run changes files of a broken cluster, so it may be the repair. The faults that it has inherited then fail it only
  at its end. If the earlier change was merely unchecked and proves harmless, the run has all the usual stops.

A question that gets no answer stops any run but a repair, and its subject stays in the baseline for the next run.
"""

from collections.abc import Collection, Sequence
from copy import deepcopy
from dataclasses import replace

from mesosctl.engine.drift_check import ServiceChanges
from mesosctl.engine.run import Run
from mesosctl.engine.stage import StageRun
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.applied_settings import SettingChange
from mesosctl.model.report import Action, HostFailure, Report, Status
from mesosctl.operations import hooks
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.dependents import after
from mesosctl.operations.dependents.listing import WorkingApp
from mesosctl.operations.dependents.rule import Dependents
from mesosctl.operations.regressions import baseline as baselines
from mesosctl.operations.regressions import messages
from mesosctl.operations.regressions.agents import AgentRestarts
from mesosctl.operations.regressions.baseline import OFFER_KINDS, Ability, Baseline, Faults, Kind
from mesosctl.operations.regressions.expectations import Expectations
from mesosctl.operations.regressions.judge import Judge
from mesosctl.operations.regressions.observer import Observer
from mesosctl.operations.regressions.user_checks import UserChecks
from mesosctl.operations.stage_guard import CONFIRM, NOT_CHECKED, RunStopped
from mesosctl.problems import Problem
from mesosctl.resources.types import Resource, Service
from mesosctl.tasks import Stage, identity
from mesosctl.tasks.mesos.service import AGENT, MASTER
from mesosctl.tasks.record.revision import BASELINE


class Guard:
    """The `StageGuard` of one operation. Creating it takes the baseline, and stores it on the servers."""

    def __init__(
        self,
        context: ClusterReader,
        dependents: Dependents,
        run: Run,
        changes: ServiceChanges,
        edit: Sequence[SettingChange],
    ) -> None:
        stored = baselines.find_stored(run.cluster, context.facts)
        self._context, self._dependents = context, dependents
        self._baseline = deepcopy(stored) or Baseline(id=run.report.run_id, has_failed=False)
        self._stored = stored
        self._has_inherited = stored is not None
        self._is_repeat = self._has_inherited and not changes.reconfigured

        self._observer = Observer(context, run, run.cluster, edit)
        self._expectations = Expectations(self._observer, self._baseline)
        self._judge = Judge(self._observer, self._baseline, self._expectations)
        self._agents = AgentRestarts(self._judge, self._store, self._lacks_answers)
        self._user_checks = UserChecks(self._observer, self._baseline, self._expectations)
        self._needs_check = False
        self._has_passed = False
        self._take_baseline(changes)

        is_further_edit = self._has_inherited and not self._is_repeat
        self._may_be_repair = is_further_edit and self._check_earlier_change(changes)
        self._store()
        # The earlier change itself may be why there is no answer, and that must not block its revert.
        self._needs_answers = not (self._may_be_repair or (is_further_edit and self._observer.unanswered))

        # If this is interrupted, the stored baseline makes the next run delete the test app.
        self._user_checks.complete_baseline(changes, dependents.listed)
        self._store()

    def _take_baseline(self, changes: ServiceChanges) -> None:
        context, baseline = self._context, self._baseline
        affected = changes.reconfigured | changes.restarted

        def rank(name: str) -> tuple[bool, bool, int]:
            # Prefer an agent with few tasks. It needs at least one to show whether tasks survive the restart.
            tasks = len(context.facts[name].mesos.started_tasks) if name in context.facts else 0
            return (name, AGENT) not in affected, not tasks, tasks

        restarts_servers = any(service in (MASTER, "zookeeper") for _, service in affected)
        self._judge.complete_baseline(sorted(self._list_agents(), key=rank), restarts_servers=restarts_servers)
        if any(problem.id in after.APP_LOSING_REFUSALS for problem in context.accepted.problems):
            # The ingress and the names do not follow a Marathon that has suddenly lost its apps.
            baseline.abilities -= {
                Ability(role, Kind.CONNECTS, name) for role in (Role.INGRESS, Role.NAMES) for name in context.facts
            }

        # Tasks that an earlier run's settings have killed must not fail the run that replaces those settings.
        for name in baseline.unchecked_agents:
            if (name, AGENT) in changes.reconfigured:
                baseline.unchecked_agents[name] = []

        self._dependents.lost = {*self._dependents.lost, *self._observer.dead_agents}
        if baseline.apps and self._accepts(messages.LOST_APPS):
            self._dependents.inherited = {}
        baseline.apps = self._dependents.select_working()

    def _check_earlier_change(self, changes: ServiceChanges) -> bool:
        """Return whether the earlier change has done harm.

        If it has not, the agents that this run reconfigures are removed from the baseline's `unchecked_agents`. They
        may then no longer restart after a fault.
        """
        baseline, judge = self._baseline, self._judge
        if baseline.has_failed or judge.inherited_faults:
            return True
        if judge.await_launch(list(baseline.unchecked_agents) or self._list_agents()):
            return True

        judge.has_launched = False  # the new settings need their own test
        baseline.unchecked_agents = {
            name: tasks
            for name, tasks in baseline.unchecked_agents.items()
            if (name, AGENT) not in changes.reconfigured
        }
        return False

    # During a run

    def advance(self, run: Run, cluster: Cluster, stages_ahead: Collection[str]) -> None:
        observer = self._observer
        if hooks.CONFIGURE in self._expectations.stages_ahead and hooks.CONFIGURE not in stages_ahead:
            observer.configured |= {host.name for host in run.alive}
        observer.run, observer.cluster, self._expectations.stages_ahead = run, cluster, stages_ahead
        self._has_passed = False

    def check_progress(self) -> None:
        if self._needs_check:
            self._needs_check = False
            excused = () if self._is_repeat else self._judge.inherited_faults
            self._stop_for(self._judge.await_services(self._baseline.abilities.difference(excused)))

    def apply_stage(self, stage: Stage, stage_run: StageRun) -> None:
        resources, wants_diffs = stage_run.resources, stage_run.mode.diff
        if self._is_repeat and (stage.quorum_role or stage.rolling_role or stage.canary):
            self._needs_check = True
            self.check_progress()
            resources = {name: self._require_readiness(name, items) for name, items in resources.items()}

        services = {item.name for items in resources.values() for item in items if isinstance(item, Service)}
        if services and AGENT not in services:
            self._store()
        self._stop_if_unanswered(stage)
        self._judge.expect_restarts()

        # The diffs show which settings change.
        stage_run = replace(
            stage_run,
            resources=resources,
            mode=replace(stage_run.mode, diff=True),
            watch=self._agents if AGENT in services else None,
        )
        try:
            stage_run.apply(quorum_role=stage.quorum_role, rolling_role=stage.rolling_role, canary=stage.canary)
        finally:
            failed_hosts = self._read_results(stage_run, keeps_diffs=wants_diffs)

        self._add_change_to_failures(failed_hosts)
        if not self._may_be_repair:
            self._stop_for(self._agents.faults, stage)
            if failed_hosts:
                self._store(has_failed=True)
                raise RunStopped
        if self._agents.has_held_back:
            self._stop_if_unanswered(stage)

    def check_result(self) -> None:
        judge, baseline = self._judge, self._baseline
        failed_hosts = self._observer.run.report.failures
        if not self._agents.faults:
            self._agents.confirm([name for name in baseline.unchecked_agents if name not in failed_hosts])
        self._stop_for(self._agents.faults)

        self._stop_for(judge.await_services(baseline.abilities))
        self._stop_for(judge.await_launch(self._list_agents()))
        # A service that keeps exiting or reconnecting looks well at times, but differs when it is asked again.
        self._stop_for(judge.await_services(baseline.abilities, at_a_glance=True))
        if judge.why_untested:
            self._observer.note(f"it was not checked whether a new task starts: {judge.why_untested}")
        self._needs_check, self._has_passed = False, True

    @property
    def disconnected(self) -> dict[str, HostFailure]:
        return self._observer.disconnected

    def _require_readiness(self, host: str, resources: Sequence[Resource]) -> list[Resource]:
        """Return the resources, with the baseline's services marked so that they must become ready.

        A service that is not ready before its restart normally only has to stay up. The member that an earlier run has
        broken would pass that test, and the next member would follow.
        """
        return [
            replace(item, start=True)
            if isinstance(item, Service) and self._expectations.is_meant_to_run(item.name, host)
            else item
            for item in resources
        ]

    def _read_results(self, stage_run: StageRun, *, keeps_diffs: bool) -> list[str]:
        """Add a stage's changes to the baseline. Return the hosts on which a service of the baseline did not start."""
        run, baseline, failed_hosts = stage_run.run, self._baseline, []
        for name, resources in stage_run.resources.items():
            service_files = {item.id for item in resources if item.notify or item.reread_by}
            report = run.report.hosts[name].stages[-1]
            for result in report.results if report.stage == stage_run.name else ():
                if result.status is Status.FAILED and self._expectations.is_meant_to_run(result.subject, name):
                    failed_hosts.append(name)
                if result.status is not Status.CHANGED or run.facts[name].is_new_host:
                    continue

                # The services that read the files of the stage `configure` have stages of their own.
                is_service_change = result.resource in service_files or Action.RESTART in result.actions
                self._needs_check |= is_service_change and stage_run.name != hooks.CONFIGURE
                if is_service_change and result.resource != Service(name=result.subject).id:
                    settings = baseline.changed_files.setdefault(result.resource.removeprefix("file "), set())
                    settings |= messages.find_setting_names(result.diff)
                    baseline.changed_hosts.add(name)

            if not keeps_diffs:
                report.results = [replace(result, diff="") if result.diff else result for result in report.results]
        return failed_hosts

    def _add_change_to_failures(self, names: Sequence[str]) -> None:
        for name in names:
            host = self._observer.run.report.hosts[name]
            if host.failure:
                lines = [host.failure.message, *messages.describe_change(self._observer, self._baseline)]
                host.failure = replace(host.failure, message="\n".join(lines))

    def _stop_for(self, faults: Faults, stage: Stage = CONFIRM) -> None:
        """If there are faults, fail their hosts and raise RunStopped. Faults outside the run fail all its hosts."""
        if not faults:
            return

        run, names = self._observer.run, {ability.host for ability in faults}
        self._store(has_failed=True)
        hosts = [host for host in run.alive if host.name in names] or run.alive
        failure = messages.make_failure(self._observer, self._baseline, faults, [host.name for host in hosts])
        for host in hosts:
            run.fail(host, stage.name, failure)
        raise RunStopped

    def _lacks_answers(self) -> bool:
        return bool(self._observer.unanswered) and self._needs_answers and not self._accepts(NOT_CHECKED)

    def _stop_if_unanswered(self, stage: Stage) -> None:
        """If an unanswered question forbids further changes, fail the run's hosts and raise RunStopped."""
        if self._lacks_answers():
            self._store()
            for host in self._observer.run.alive:
                self._observer.run.fail(
                    host, stage.name, messages.make_unchecked_failure(self._observer, self._baseline)
                )
            raise RunStopped

    # After the runs

    def conclude(self, report: Report, edited_cluster: Cluster | None) -> None:
        """Check the apps, and remove all that has been confirmed from the stored baseline."""
        baseline, judge = self._baseline, self._judge
        if report.interrupted or not self._has_passed:
            return

        due = self._expectations.select_due(baseline.abilities)
        working = {ability for ability, state in judge.observations.items() if not state.fault}
        # Offers and launches leave no observation. They have passed if they were due, and the master has answered.
        probed = {ability for ability in due if ability.kind in (*OFFER_KINDS, Kind.LAUNCHES)}
        unconfirmed = baseline.abilities - working - (set() if judge.is_master_silent else probed)
        postponed = {item: judge.observations[item].fault for item in unconfirmed & judge.observations.keys()}
        for problem, _ in messages.group_faults(postponed):
            reason = "the service, or one that it needs, is waiting for a start or for new settings"
            self._context.events.warn(
                f"warning: {problem}. A later `mesosctl bootstrap` will check this, because {reason}"
            )

        if not report.failed:
            baseline.apps = self._await_apps(edited_cluster)
            if error := self._user_checks.confirm():
                self._store_after_runs(has_failed=True)
                raise error
        elif not (self._has_inherited or self._observer.unanswered):
            baseline.apps = {}

        # If a host was down from the start, the run has reported that already.
        unanswered = {item for item in unconfirmed & due if item.host not in self._context.unreachable}
        is_incomplete = bool(
            unanswered or baseline.apps or self._observer.unanswered or self._user_checks.is_unfinished
        )
        if is_incomplete and self._accepts(NOT_CHECKED):
            unconfirmed, baseline.apps, is_incomplete = unconfirmed - unanswered, {}, False
            baseline.urls, baseline.app_agent = set(), ""
        elif is_incomplete:
            self._context.events.warn(
                "warning: the change is not fully checked. The next `mesosctl bootstrap` will check the rest, or give "
                f"that up with --accept {NOT_CHECKED}"
            )

        baseline.abilities, baseline.has_failed = unconfirmed, False
        if is_incomplete or postponed or baseline.unchecked_agents or (self._has_inherited and unconfirmed):
            self._store_after_runs()
        else:
            self._delete()

    def discard(self) -> None:
        if not self._has_inherited:
            self._has_passed = False
            self._delete()

    def _await_apps(self, edited_cluster: Cluster | None) -> dict[str, WorkingApp]:
        """Wait for the apps, and return those about which Marathon could not be asked."""
        try:
            return self._dependents.await_working(edited_cluster)
        except after.BrokenAppsError as error:
            if not self._accepts(messages.LOST_APPS):
                self._store_after_runs(has_failed=True)
                what = "\n".join([error.what, *messages.describe_change(self._observer, self._baseline)])
                advice = messages.advise(self._context.action, [messages.LOST_APPS])
                raise after.BrokenAppsError(what, fix=f"{error.fix}\n  {advice}") from None
            self._context.events.warn(f"warning: accepted: {error.what}")
            return {}

    def _accepts(self, id: str) -> bool:
        return self._context.accepted.covers(Problem(id, (), "the check has not passed", may_be_accepted=True))

    def _list_agents(self) -> list[str]:
        return [host.name for host in self._observer.cluster.with_role(Role.AGENT)]

    def _list_servers(self) -> list[Host]:
        facts, servers = self._context.facts, identity.servers(self._observer.cluster)
        reachable = self._observer.list_reachable_hosts()
        return [host for host in reachable if host in servers and not facts[host.name].is_new_host]

    def _store(self, *, has_failed: bool = False) -> None:
        self._baseline.has_failed |= has_failed
        if self._baseline != self._stored and (servers := self._list_servers()):
            baselines.store(self._observer.run, self._baseline, servers)
            self._stored = deepcopy(self._baseline)
            if not self._baseline.keepers:
                # The repetition of this run would take any damage for the cluster's usual state, and spread it.
                self._observer.note_unanswered(f"no server could write {BASELINE}, which lists what works now")

    def _store_after_runs(self, *, has_failed: bool = False) -> None:
        with self._context.open_run() as run:
            self._observer.run = run
            self._store(has_failed=has_failed)

    def _delete(self) -> None:
        with self._context.open_run() as run:
            baselines.delete(run, self._list_servers())
