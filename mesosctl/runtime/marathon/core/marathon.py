"""The entry point of Marathon's core, where API requests and the master's events come in.

The class `Marathon` holds the tree of groups with all definitions ("specs"), and connects the other parts of this
package. It passes each request, offer, status update and result of a check to the right part. It does no I/O itself,
but calls `MarathonEffects` for that.

Every change adds the affected apps to the reconcile queue. For each queued app, the reconciler then compares the
desired state with the app's instances, and decides what to launch and what to kill. This differs from reconciling
*tasks*, which is Mesos' term for asking the master about their status.

An app's *configuration* is its definition without the number of instances.
"""

from __future__ import annotations

import uuid
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from random import Random
from typing import NamedTuple

import msgspec

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core import events, history_changes
from mesosctl.runtime.marathon.core.agent_watch import AgentWatch
from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.crashes import Crashes
from mesosctl.runtime.marathon.core.departures import Departures, ServingTask
from mesosctl.runtime.marathon.core.deployments import (
    Deployments,
    LockedError,
    TooManyDeploymentsError,
    plan,
    reverse_steps,
)
from mesosctl.runtime.marathon.core.diagnosis import Diagnoser
from mesosctl.runtime.marathon.core.effects import (
    DeploymentAdded,
    HistoryChanged,
    LastFailureChanged,
    MarathonEffects,
    Probe,
    ProbeResult,
    Purpose,
    RootChanged,
    StateChange,
)
from mesosctl.runtime.marathon.core.giving_way import GivingWay
from mesosctl.runtime.marathon.core.good_versions import GoodVersions
from mesosctl.runtime.marathon.core.handovers import Handovers
from mesosctl.runtime.marathon.core.health_checks import HealthChecks, ReadinessChecks
from mesosctl.runtime.marathon.core.history import EventKind, Histories
from mesosctl.runtime.marathon.core.host_sight import HostReachability
from mesosctl.runtime.marathon.core.image_pins import ImagePins
from mesosctl.runtime.marathon.core.instance_lifecycle import InstanceLifecycle
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.launch_queue import Launcher
from mesosctl.runtime.marathon.core.lost_tasks import LostTasks
from mesosctl.runtime.marathon.core.offer_resources import find_reservation_violations
from mesosctl.runtime.marathon.core.port_checks import PortChecks
from mesosctl.runtime.marathon.core.reconciler import DesiredState, HealthView, ReconcileQueue, reconcile
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords
from mesosctl.runtime.marathon.core.releases import Releases
from mesosctl.runtime.marathon.core.replaced_tasks import ReplacedTasks, is_record
from mesosctl.runtime.marathon.core.reservation_fit import existing_sizes
from mesosctl.runtime.marathon.core.residents import ResidentInstances
from mesosctl.runtime.marathon.core.rollbacks import Rollbacks
from mesosctl.runtime.marathon.core.route_switch import LINGER_SECONDS, RouteSwitch
from mesosctl.runtime.marathon.core.routes import RouteTable, UpstreamState
from mesosctl.runtime.marathon.core.secrets import SecretStore
from mesosctl.runtime.marathon.core.serving import Serving
from mesosctl.runtime.marathon.core.structs import (
    Condition,
    Deployment,
    Goal,
    HealthResult,
    HistoryEvent,
    Instance,
    Progress,
    QueueItem,
    ReadinessResult,
    Snapshot,
    safe_id,
)
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.marathon_model import (
    App,
    Group,
    Pod,
    RunSpec,
    ValidationError,
    assign_service_ports,
    collect_apps,
    collect_pods,
    config_version,
    format_version,
    next_version,
    parse_version,
    put,
    stamp_versions,
    validate_group,
    with_instances,
)
from mesosctl.shared.marathon_model.answers.balancers import BalancerKind
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, ReleaseState
from mesosctl.shared.marathon_model.answers.ports import InstanceAvailability
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.serving import UrlReason
from mesosctl.shared.marathon_model.answers.set_aside import SetAside
from mesosctl.shared.marathon_model.answers.status import AppWarning
from mesosctl.shared.marathon_model.field_table import INSTANCES, TOTAL_INSTANCES
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes

_OVERDUE_SECONDS = 30.0
"""How often Marathon looks for launches that take too long, and asks the master about unreachable tasks."""
_NEWS_SECONDS = 2.0
"""How long an upgrade waits for the master to report the tasks that have ended while there was no leader."""
_MIN_BATCH_SIZE = 100
"""An app's instances are added or stopped in batches of at least this size. Other work runs between the batches."""
_BATCHES_PER_APP = 20
"""A large app is handled in about this many batches, because each batch needs a pass over all its instances."""
_replace = msgspec.structs.replace


class PlannedUpdate(NamedTuple):
    """A validated change of the tree that has not been made yet. See `plan_update` and `commit_update`."""

    deployment: Deployment
    changes: list[StateChange]
    apps: dict[str, App]
    """The apps of the new tree, by id."""
    specs: dict[str, RunSpec]
    """The apps and the pods of the new tree, by id."""
    rolled_back: Collection[str]
    """The ids of the apps that this update rolls back to an earlier definition."""
    image_sources: Mapping[str, str] = {}
    """The earlier configuration to which a client returns each app. Its image and its ports apply again."""
    is_whole: bool = False
    """Whether a rollback also takes back the new apps and the changes of groups."""


class Marathon:
    """Holds the state and makes the decisions of the Marathon server that is the elected leader.

    All work happens in calls of these methods or in the clock's timers, and never blocks. Several methods have a
    parameter `by`. It is the name of the user who makes the change, and is recorded in the app's history.
    """

    def __init__(
        self,
        options: Options,
        clock: Clock,
        effects: MarathonEffects,
        random: Random | None = None,
        secrets: SecretStore | None = None,
    ) -> None:
        """Create and connect the parts of the core. `random` is used to choose ports and ids."""
        self.options = options
        self._clock = clock
        self._effects = effects
        self._random = random or Random()
        self.secrets = secrets or SecretStore()

        self.root = Group()
        self.apps: Mapping[str, App] = {}
        self.specs: Mapping[str, RunSpec] = {}
        """All apps and pods, by id."""
        self._version = ""
        """The latest version that the tree has had. Versions are timestamps, and each new one must be later."""
        self.has_master = False
        self._began = self._connected_at = clock.monotonic()

        self._queue = ReconcileQueue(clock, self._reconcile_app)
        self._instances = Instances(clock, effects, self._queue.add)
        self._launcher = Launcher(
            options, clock, effects, self._instances, self._choose_definition, self._random, self.secrets
        )
        self.jobs, self.matcher = self._launcher.jobs, self._launcher.matcher
        self.downloads = self._launcher.downloads

        self._replaced = ReplacedTasks(clock, effects)
        """Records of unreachable tasks that have been replaced, but may still be running."""
        self._reachability = HostReachability(clock, effects)
        self._health = HealthChecks(
            clock, effects, self._instances, self._reachability, self._on_unhealthy, self._queue.add
        )
        self._readiness = ReadinessChecks(clock, effects, self._instances, self._queue.add)
        self.ports = PortChecks(clock, effects, self._instances, lambda: self.has_names, self._passes_checks)
        self.history = Histories(clock, effects, lambda app_id: app_id in self.specs)
        self.images = ImagePins(options, self.history, self._instances)
        self._launcher.add_image_request = self.images.add_request
        self.crashes = Crashes(clock, self._instances, self.history, self._health, apache_mesos=options.apache_mesos)
        self.release_records = ReleaseRecords(self.history, self._instances, lambda id: self._assessor.reset_terms(id))
        self._assessor: Assessor = Assessor(
            clock=clock,
            records=self.release_records,
            health=self._health,
            readiness=self._readiness,
            ports=self.ports,
            crashes=self.crashes,
            find_spec=lambda app_id: self.specs.get(app_id),
            may_serve=self._may_serve,
            is_leaving=self.is_leaving,
            is_stopping_in_time=lambda instance: self._lifecycle.kills.is_within_grace_period(instance),
            is_inherited=self._is_inherited,
            get_seconds_connected=lambda: self._seconds_connected,
        )

        self._switch = RouteSwitch(
            clock, self.release_records, self._assessor, self._reconcile_now, self._is_failing_at_ingress
        )
        self._handovers: Handovers = Handovers(self, self.release_records, self._assessor, self._switch)
        self.routes: RouteTable = RouteTable(self, self._switch, self._handovers.list_routes)
        self.departures = Departures(clock, effects, lambda: self.serving.get_ingress_settings())
        self.serving: Serving = Serving(
            clock, self, self.routes, self.departures.balancers[BalancerKind.INGRESS].is_late
        )
        self.agents = AgentWatch(clock, effects, self._instances, self._reachability)
        self._diagnoser = Diagnoser(
            clock,
            self._instances,
            self._launcher,
            self._health,
            self.ports,
            self._readiness,
            self._assessor,
            self.crashes,
            self.agents,
            self._replaced,
            self._choose_definition,
            self._may_serve,
            self._switch.lingering,
        )

        self._lifecycle: InstanceLifecycle = InstanceLifecycle(
            options,
            clock,
            effects,
            self._instances,
            self._launcher,
            self._health,
            self._readiness,
            self.crashes,
            self.history,
            self._replaced,
            self._reachability,
            self.departures,
            self._choose_definition,
            self._queue.run_soon,
        )
        self._lost = LostTasks(effects, self._instances, self._replaced, self._lifecycle, lambda: self.has_master)
        self.residents = ResidentInstances(
            clock,
            self._instances,
            self._launcher,
            self._lifecycle,
            self.history,
            self._health.healthy,
            self.reconcile_soon,
            self._readiness.ready,
        )

        self._health_view = HealthView(
            assess=self._assessor.assess,
            assess_with_ports=partial(self._assessor.assess, probes_ports=True),
            ready=self._assessor.is_available,
            serves=lambda instance: self.upstream_state(instance) == "ready",
            may_serve=self._may_serve,
            is_restartable=lambda instance: self.release_records.get(instance.app_id).is_restartable(instance),
            is_broken=self._assessor.is_broken,
        )
        self._giving_way = GivingWay(clock, self._instances, self._launcher, self._health_view, self._reconcile_now)
        """Chooses an old instance to stop when a new instance has no room otherwise."""
        self._deployments = Deployments(
            clock, effects, self._queue.add, self._on_app_removed, self._on_deployment_finished, self._queue.run_soon
        )
        self.rollbacks = Rollbacks(self, self.release_records, self._deployments, self._deploy_rollback)
        self._releases = Releases(
            clock=clock,
            core=self,
            records=self.release_records,
            assessor=self._assessor,
            good_versions=GoodVersions(clock, self.release_records, self._assessor, self.ports, self.serving.serves),
            rollbacks=self.rollbacks,
            is_stopping_unknown_task=self._lifecycle.is_stopping_unknown_task,
            reconcile=self._reconcile_now,
            contain_errors=self._launcher.faults.contain_errors,
        )

    def start(self, snapshot: Snapshot) -> None:
        """Take over as the leader, with the state from the store.

        Deployments continue, and the periodic work is scheduled. The master is asked about the tasks later, in
        `on_connected`.
        """
        self.root, self.apps = snapshot.root, collect_apps(snapshot.root)
        self.specs = {**self.apps, **collect_pods(snapshot.root)}
        self._version = snapshot.root.version or format_version(self._clock.now())
        self.history.load(snapshot.histories)
        # Some stored entries are not real instances, but only records of replaced tasks that may still be running.
        # These records are loaded separately.
        instances = [instance for instance in snapshot.instances if not is_record(instance)]
        self._instances.load(instances)
        self._replaced.load(filter(is_record, snapshot.instances))
        self.jobs.start(snapshot.jobs)
        self.departures.take_over(snapshot)
        self.release_records.load(snapshot, self.specs, self._clock.now(), self.options)

        for deployment in snapshot.deployments:
            self._deployments.add(deployment)
        for instance in instances:
            with self._launcher.faults.contain_errors(instance.app_id, f"resume {instance.id}"):
                self._lifecycle.resume(instance)
                self.residents.resume_hold(instance)
        for app_id in self.apps:
            self._switch.take_over(app_id)
        self._review_routes(self.apps)
        self._handovers.take_over()
        for deployment in snapshot.deployments:
            self._deployments.begin(deployment.id)

        self._queue_all()
        self._repeat_every(self.options.scale_first, self.options.scale_interval, self._queue_all)
        self._repeat_every(_OVERDUE_SECONDS, _OVERDUE_SECONDS, self._check_overdue)
        self._repeat_every(self.options.reconcile_first, self.options.reconcile_interval, self._reconcile_old_tasks)
        self._queue.run()

    # The API.

    @property
    def seconds_led(self) -> float:
        """For how many seconds this Marathon server has been the leader."""
        return self._clock.monotonic() - self._began

    @property
    def now(self) -> float:
        return self._clock.now()

    @property
    def departing(self) -> Mapping[str, RunSpec]:
        """The apps and pods that a rollback has taken out of the tree, but is not stopping yet, by id."""
        return self._deployments.list_departing()

    @property
    def _seconds_connected(self) -> float:
        return self._clock.monotonic() - self._connected_at if self.has_master else 0.0

    def instances(self, app_id: str | None = None) -> list[Instance]:
        """Return the instances of one app or of all, including those that wait to be launched."""
        return self._instances.all() if app_id is None else self._instances.list_by_app(app_id)

    def find_instance(self, task_id: str) -> Instance | None:
        """Return the instance with this id. The id may also be the id of the instance's current or next task."""
        instances = self._instances
        return instances.find_by_task(task_id) or instances.get(task_id) or instances.find_by_next_task(task_id)

    def volume_sizes(self, app: RunSpec) -> VolumeSizes:
        """Return the largest existing size of each of the app's persistent volumes, by the volume's name."""
        return existing_sizes(self._instances.list_by_app(app.id))

    def health(self, instance: Instance) -> tuple[HealthResult | None, ...]:
        """Return the latest result of each of the instance's health checks, with None for a check that has no
        result.
        """
        return self._health.get_results_for_api(instance)

    def healthy(self, instance: Instance) -> bool | None:
        """Return whether the instance is healthy, or None if that is unknown or it has no health checks."""
        return self._health.healthy(instance)

    @property
    def deployments(self) -> list[Progress]:
        return self._deployments.all(self._readiness.results)

    def list_deployment_ids(self, app_id: str) -> tuple[str, ...]:
        """Return the ids of the running deployments that change the app."""
        return self._deployments.find_locking_ids((app_id,))

    def readiness(self, app_id: str) -> tuple[ReadinessResult, ...]:
        return self._readiness.results(app_id)

    def passes_readiness(self, instance: Instance) -> bool:
        """Return False while a deployment waits for the readiness checks of this instance, otherwise True."""
        spec = self.specs.get(instance.app_id)
        is_being_deployed = (
            spec is not None and spec.version == instance.app.version and bool(self.list_deployment_ids(spec.id))
        )
        return not is_being_deployed or self._readiness.has_passed(instance)

    def _passes_checks(self, instance: Instance) -> bool:
        is_healthy = not instance.app.has_health_checks or bool(self.healthy(instance))
        return is_healthy and self._readiness.has_passed(instance)

    def is_leaving(self, instance: Instance) -> bool:
        """Return whether the instance's task is being killed, or is about to be."""
        return instance.goal is not Goal.RUNNING or self._lifecycle.kills.pending(instance.task_id)

    def upstream_state(self, instance: Instance) -> UpstreamState | None:
        """Return how the ingress and VIPs may use an instance, or None if the instance must get no requests.

        - "ready": the instance has passed its checks.
        - "unknown": the instance has not passed its checks yet.
        - "unreachable": the instance fails its checks or its agent is lost. But the cause may be the network, so
          clients may still reach the instance.
        """
        if instance.task is None or self.is_leaving(instance):
            return None
        if instance.condition is Condition.RUNNING:
            # An instance without health checks counts as healthy.
            healthy = self.healthy(instance) if instance.app.has_health_checks else True
            if healthy is not False:
                is_ready = healthy and self.passes_readiness(instance) and not self._assessor.is_withheld(instance)
                return "ready" if is_ready else "unknown"
        elif not instance.condition.unreachable:
            return None
        return "unreachable" if self._may_serve(instance) else None

    def instances_in_dns(self, app_id: str) -> list[Instance]:
        """Return the instances whose addresses an app's DNS names resolve to.

        These are the running instances, even before they are ready, because an instance may need its own name in order
        to become ready. If no instance is ready, unreachable instances that may still be serving are added.
        """
        instances = [instance for instance in self._instances.list_by_app(app_id) if not self.is_leaving(instance)]
        running = [instance for instance in instances if instance.condition is Condition.RUNNING]
        lost = [instance for instance in instances if instance.condition.unreachable and self._may_serve(instance)]
        if lost and not any(map(self._health_view.serves, running)):
            return running + lost
        return running

    def note_ingress(self, host: str | None = None) -> None:
        """Note that an ingress has asked for its routes. `host` is None if that ingress cannot confirm."""
        self.departures.note_poll(BalancerKind.INGRESS, host)

    @property
    def has_ingress(self) -> bool:
        return self.departures.balancers[BalancerKind.INGRESS].are_present

    def note_names(self, host: str | None = None) -> None:
        """Note that an agent has asked for the DNS names and VIPs. `host` is None if it cannot confirm."""
        self.departures.note_poll(BalancerKind.NAMES, host)

    @property
    def has_names(self) -> bool:
        """Whether the cluster has DNS names and VIPs."""
        return self.departures.balancers[BalancerKind.NAMES].are_present

    def find_stale_balancers(self, app: RunSpec) -> list[tuple[BalancerKind, str]]:
        """Return the kind and the host of each live balancer that routes only to old tasks of the app."""
        serving = []
        for instance in filter(self._health_view.serves, self.instances(app.id)):
            passed_at = [result.first_success for result in self.health(instance) if result and result.first_success]
            serving.append(ServingTask(running_since=instance.since, ready_since=max([instance.since, *passed_at])))
        return list(self.departures.find_stale_hosts(app, serving))

    def diagnose(self, app: RunSpec) -> Diagnosis:
        """Return the status of an app or a pod, together with the cause of that status."""
        turn, urls = self._deployments.find_turn(app.id), self.serving.list_urls(app)
        diagnosis = self._diagnoser.diagnose(app, turn=turn, connected=self.has_master, urls=urls)
        record = self.release_records.get(app.id)
        if self.has_ingress and (record.routed or record.handovers):
            awaits_urls = self._handovers.awaits_urls(app.id)
            diagnosis = _replace(diagnosis, has_mixed_routes=bool(record.routed), awaits_urls=awaits_urls)
        if turn and diagnosis.deploying and (target := self.rollbacks.predict_cancellation(turn.deployment, app.id)):
            progress = _replace(diagnosis.deploying, cancel_version=target.version, cancel_instances=target.instances)
            return _replace(diagnosis, deploying=progress)
        return diagnosis

    def list_availability(self, app: RunSpec) -> tuple[InstanceAvailability, ...]:
        return self._assessor.describe_instances(self.instances(app.id))

    def list_port_warnings(self, app_id: str) -> list[AppWarning]:
        """Return warnings about unanswered probes, and about a drain's closed port that no deployment waits for."""
        is_moving = any(map(self.is_move, self.list_deployment_ids(app_id)))
        unopened = [] if is_moving else self._assessor.warn_of_unopened_port(self.instances(app_id))
        return [*self.ports.list_warnings(app_id), *unopened]

    def list_check_warnings(self, app: RunSpec) -> list[AppWarning]:
        current = [one for one in self.instances(app.id) if config_version(one.app) == config_version(app)]
        return self._health.warn_of_redirect(current)

    def is_move(self, deployment_id: str) -> bool:
        """Return whether a running deployment belongs to a drain."""
        deployment = self._deployments.get(deployment_id)
        return bool(deployment and deployment.startup_check and deployment.startup_check.is_move)

    def diagnose_all(self) -> list[Diagnosis]:
        """Return the diagnoses of all apps and pods, sorted by id."""
        return [self.diagnose(self.specs[app_id]) for app_id in sorted(self.specs)]

    def set_aside(self) -> list[SetAside]:
        """Return the apps, pods and jobs that Marathon cannot act on, each with the reason."""
        items: list[SetAside] = []
        for spec in self.specs.values():
            if reason := self._launcher.set_aside_reason(spec):
                items.append(SetAside("pod" if isinstance(spec, Pod) else "app", spec.id, reason))
        return [*items, *self.jobs.set_aside()]

    def new_instance_id(self, app: RunSpec) -> str:
        return f"{safe_id(app.id)}.instance-{self._make_uuid()}"

    def reconcile_soon(self) -> None:
        """Schedule a run of the reconcile queue. Call this after changing an instance through `self.residents`."""
        self._queue.run_soon()

    def queue(self) -> list[QueueItem]:
        """Return the launch queue, with one item for each app that has instances waiting to be launched."""
        return self._launcher.items()

    def reset_delay(self, app_id: str) -> None:
        """End the app's backoff after failures, so that its waiting instances are launched at once."""
        self._launcher.reset_delay(app_id)

    def update_root(
        self,
        change: Callable[[Group], Group],
        *,
        force: bool = False,
        restart: Collection[str] = (),
        kills: Mapping[str, Iterable[str]] | None = None,
        by: str | None = None,
    ) -> Deployment:
        """Apply `change` to the current tree of groups, start a deployment of the new tree, and return the deployment.

        The root and all changed apps get the deployment's version. The apps in `restart` are restarted even if they are
        unchanged. `kills` maps the id of an app that is scaled down to the instances to kill first. `force` cancels
        running deployments of the same apps. A deployment without steps is done when this method returns.

        Raise LockedError, TooManyDeploymentsError or ValidationError if the change is refused. Exceptions from `change`
        pass through.
        """
        old = self.root
        planned = self.plan_update(old, change(old), restart=restart, kills=kills)
        return self.commit_update(planned, force=force, by=by)

    def cancel(
        self, id: str, *, force: bool = False, startup_check: StartupCheck | None = None, by: str | None = None
    ) -> Deployment | None:
        """Cancel a deployment or a release, and return a new deployment that reverts it (see `plan_cancellation`).

        Old instances that the cancelled deployment had not replaced yet keep running. With `force`, nothing is reverted
        and the result is None. Raise UnknownDeploymentError if there is no such deployment.
        """
        if not force:
            root, app_ids = self.rollbacks.plan_cancellation(id, wants_last_good=startup_check is not None)
            return self._deploy_rollback(root, app_ids, startup_check, by)

        for app_id in self.rollbacks.list_affected(id):
            self.release_records.on_stopped(app_id)
        if deployment := self._deployments.get(id):
            now = self._clock.now()
            self._record_history(
                history_changes.make_cancel_events(deployment, "deployment cancelled", now, by, self._describe_trouble)
            )
            self._deployments.cancel(id, "cancelled")
        self._queue.run()
        return None

    def _deploy_rollback(
        self, root: Group, app_ids: Collection[str], check: StartupCheck | None = None, by: str | None = None
    ) -> Deployment:
        planned = self.plan_update(self.root, root, rolled_back=app_ids, startup_check=check)
        deployment = reverse_steps(planned.deployment, self.rollbacks.list_urgent(app_ids, root))
        return self.commit_update(planned._replace(deployment=deployment), force=True, by=by)

    def kill(
        self, ids: Iterable[str], *, scale: bool = False, wipe: bool = False, force: bool = False, by: str | None = None
    ) -> Deployment | None:
        """Kill the tasks or instances with these ids. By default, new tasks replace them, and the result is None.

        With `scale`, their apps are scaled down instead, and the resulting deployment is returned. Scaling can raise
        the same errors as `update_root`. With `wipe`, the instances are removed along with their reservations.
        """
        instances = {i.id: i for i in map(self.find_instance, ids) if i is not None}
        if scale:
            return self._scale_down(instances, force, by)

        for instance in instances.values():
            if instance.agent:
                message = f"instance on {instance.agent.host} {'wiped' if wipe else 'killed'} on request"
                self.history.record_incident(instance, EventKind.KILLED, message, by=by)
            if wipe:
                self._lifecycle.stop(instance)
            else:
                self._lifecycle.kill(instance)
        self._queue.run()
        return None

    # The master.

    def on_connected(self, region: str | None = None, framework_id: str = "") -> None:
        """Ask about all tasks and resume launches and kills, now that Marathon has subscribed to a master.

        `region` is the master's region. Apps run in that region unless they ask for another.
        """
        self.has_master, self._connected_at = True, self._clock.monotonic()
        self._lifecycle.on_connected()
        self.agents.on_connected()
        self._reconcile_tasks()
        self._launcher.on_connected(framework_id, region)
        self._clock.after(_NEWS_SECONDS + 0.01, self._continue_upgrades)

    def _continue_upgrades(self) -> None:
        for app_id in filter(self.list_deployment_ids, list(self.specs)):
            self._reconcile_now(app_id)

    def on_disconnected(self) -> None:
        self.has_master = False
        self._lifecycle.on_disconnected()
        self._launcher.on_disconnected()
        self.agents.on_disconnected()

    def handle_offers(self, offers: Sequence[Offer]) -> None:
        """Accept or decline each of these offers.

        If there is much to launch, the work continues after this method has returned.
        """
        # A reservation is offered only when no task uses it. So if an unreachable ("stranded") instance's reservation
        # is offered, the instance's task has ended. `kill` makes Marathon stop waiting for that task.
        for instance in self._launcher.find_stranded_in_offers(offers):
            self._lifecycle.kill(instance)
        self._lost.review_offers(offers)
        self.agents.on_offers(offers)
        if self._launcher.list_contested_claims():
            # The offers may have the room of a task that has only just ended, whose successor is not queued yet.
            self._queue.run()
        self._launcher.handle_offers(offers)
        self._queue.run_soon()

    def handle_status(self, status: TaskStatus) -> None:
        """Apply a task's status update. The update is acknowledged to the master once its consequences are stored."""
        self.agents.note_task_status(status.task_id.value)
        if not self.jobs.handle_status(status):
            self.images.note_status(status)
            self._lifecycle.handle_status(status)
        self._queue.run_soon()

    # Probes.

    def handle_probe_result(self, probe: Probe, result: ProbeResult) -> None:
        """Pass the result of a probe, which is one network request to a task or a host, to the check that sent it."""
        match probe.purpose:
            case Purpose.HEALTH:
                self._health.handle_probe_result(probe, result)
            case Purpose.READINESS:
                self._readiness.handle_probe_result(probe, result)
            case Purpose.PORT:
                self.ports.handle_probe_result(probe, result)
                self._queue.add(probe.app_id)
            case Purpose.BALANCER:
                balancers = self.departures.balancers[BalancerKind(probe.app_id)]
                balancers.record_probe_result(probe.task_id, is_live=result.connected)
            case Purpose.HOST:
                self._reachability.handle_probe_result(probe, result)
        self._queue.run_soon()

    # Changes of the tree.

    def plan_update(
        self,
        old: Group,
        new: Group,
        *,
        restart: Collection[str] = (),
        rolled_back: Collection[str] = (),
        kills: Mapping[str, Iterable[str]] | None = None,
        startup_check: StartupCheck | None = None,
    ) -> PlannedUpdate:
        """Validate a change from the tree `old` to the tree `new`, and return the plan for the change.

        This assigns service ports and versions, and raises ValidationError if the change is invalid. `rolled_back` has
        the ids of the apps that are rolled back. `update_root` describes the other options.

        Planning takes time in proportion to the size of the tree. It changes nothing, so it may run in another thread.
        A dry run calls only this method and `find_overridden`, so every reason to refuse an update must be checked in
        one of the two.
        """
        version = next_version(self._clock.now(), self._version)
        restorable = self.release_records.list_definitions()
        new = assign_service_ports(old, new, self.options.local_port_min, self.options.local_port_max, restorable)
        target = stamp_versions(old, new, version, restart=restart, rolled_back=rolled_back)

        violations = validate_group(target, old, self.volume_sizes)
        violations += find_reservation_violations(old, target, self.options)
        if violations:
            raise ValidationError(*violations)

        kill_ids = {app_id: tuple(ids) for app_id, ids in (kills or {}).items()}
        deployment = plan(self._make_uuid(), old, target, version, self._instances.has_outdated, kill_ids)
        deployment = _replace(deployment, startup_check=startup_check)
        changes: list[StateChange] = [RootChanged(old, target)] if target is not old else []
        if deployment.steps:
            changes.append(DeploymentAdded(deployment))
        # This raises ValidationError if the changes are too large to be stored.
        self._effects.check(changes)

        new_apps = collect_apps(target)
        return PlannedUpdate(
            deployment, changes, apps=new_apps, specs={**new_apps, **collect_pods(target)}, rolled_back=rolled_back
        )

    def find_overridden(self, deployment: Deployment, *, force: bool) -> tuple[str, ...]:
        """Return the ids of the running deployments that `deployment` would cancel.

        Raise LockedError if there are any and `force` is not set. Raise TooManyDeploymentsError if the limit on running
        deployments is reached.
        """
        # A running deployment locks the apps that it changes.
        locking = self._deployments.find_locking_ids(deployment.affected)
        if locking and not force:
            raise LockedError(locking)
        if deployment.steps and len(self._deployments) - len(locking) >= self.options.max_deployments:
            raise TooManyDeploymentsError
        return locking

    def commit_update(self, planned: PlannedUpdate, *, force: bool, by: str | None = None) -> Deployment:
        """Carry out an update that was planned from the current tree, and return its deployment.

        Running deployments of the same apps give way. The new deployment begins once it is stored. This can raise
        the same errors as `find_overridden`.
        """
        deployment, old_specs, now = planned.deployment, self.specs, self._clock.now()
        assert deployment.original is self.root
        self.find_overridden(deployment, force=force)
        # A rollback can concern an app for which it has no step.
        app_ids = dict.fromkeys((*deployment.affected, *sorted(planned.rolled_back)))
        overridden = self._deployments.find_locking_ids(app_ids)
        urls_before = self._handovers.prepare(app_ids, planned.specs)
        history = self._override_deployments(planned, app_ids, now, by)
        self.release_records.on_update(
            deployment, app_ids, rolled_back=planned.rolled_back, overridden=overridden, sources=planned.image_sources
        )
        if planned.is_whole:
            self.release_records.note_creations(deployment)
        deployment = self._inherit_check(deployment)
        changes = [DeploymentAdded(deployment) if isinstance(one, DeploymentAdded) else one for one in planned.changes]

        self._version = max(self._version, deployment.version)
        self.root, self.apps, self.specs = deployment.target, planned.apps, planned.specs
        for app_id in deployment.affected:
            self._launcher.faults.forget(app_id)
        if deployment.steps:
            self._deployments.add(deployment)
        self.images.on_update(deployment.affected, old_specs, self.specs, planned.image_sources)
        history += history_changes.make_start_events(deployment, old_specs, self.specs, planned.rolled_back, now, by)
        successors = self._handovers.begin(*urls_before) if urls_before else []
        changes += (HistoryChanged(app_id, self.history.get_history(app_id)) for app_id in successors)
        self._effects.persist([*changes, *self.history.add(history)], lambda: self._begin_deployment(deployment))
        self._review_routes(app_ids)
        for app_id in successors:
            self._queue.add(app_id)
        return deployment

    def _review_routes(self, app_ids: Iterable[str]) -> None:
        """Choose these apps' routes at once, because the ingress may ask before the reconciler runs."""
        for app_id in app_ids:
            with self._launcher.faults.contain_errors(app_id, "choose its routes"):
                self._switch.review(app_id, self.specs.get(app_id), self.instances(app_id))
                self._handovers.review(app_id)

    def _is_failing_at_ingress(self, app_id: str) -> bool:
        """Return whether the app's release has no outcome yet, and the ingress cannot use its new instances."""
        release = self.release_records.get(app_id).release
        urls = self.serving.list_urls(self.specs[app_id]) if release and release.state == ReleaseState.DEPLOYING else ()
        return any(url.required and url.reason == UrlReason.TASKS_UNREACHABLE for url in urls)

    def _override_deployments(
        self, planned: PlannedUpdate, app_ids: Collection[str], now: float, by: str | None
    ) -> list[tuple[str, HistoryEvent]]:
        """Free these apps from their running deployments, and return the events for their histories."""
        message = "deployment cancelled" if planned.rolled_back else "deployment overridden by a newer one"
        history: list[tuple[str, HistoryEvent]] = []
        for running in filter(None, map(self._deployments.get, self._deployments.find_locking_ids(app_ids))):
            cancelled = list(history_changes.make_cancel_events(running, message, now, by, self._describe_trouble))
            # Between plain requests, the whole deployment is cancelled, as in the original Marathon.
            is_plain = not (running.startup_check or planned.deployment.startup_check)
            if is_plain or all(app_id in app_ids for app_id in running.affected):
                history += cancelled
                self._deployments.cancel(running.id, f"overridden by {planned.deployment.id}")
            else:
                history += [(app_id, event) for app_id, event in cancelled if app_id in app_ids]
                self._deployments.withdraw(running.id, app_ids)
        return history

    def _inherit_check(self, deployment: Deployment) -> Deployment:
        """Give a deployment that continues a release a startup check, so that `_override_deployments` spares it."""
        for app_id in () if deployment.startup_check else deployment.affected:
            if release := self.release_records.get(app_id).open_release:
                return _replace(deployment, startup_check=StartupCheck(release.policy.stable_seconds))
        return deployment

    def _begin_deployment(self, deployment: Deployment) -> None:
        """Publish the events of a deployment that has been stored, and start its first step."""
        self._publish(events.group_change_success("/", deployment.version))
        for event in events.make_health_check_events(deployment):
            self._publish(event)
        if deployment.steps:
            self._deployments.begin(deployment.id)
        else:
            self._publish(events.deployment_success(deployment))
        self._queue.run()

    def _on_deployment_finished(self, deployment: Deployment) -> None:
        events = history_changes.make_finish_events(deployment, self._clock.now())
        self._record_history((app_id, event) for app_id, event in events if app_id in self.specs)

    def _describe_trouble(self, app_id: str) -> str:
        """Return what is wrong with an app's current configuration, or "" if nothing is."""
        symptoms = self.diagnose(self.specs[app_id]).symptoms if app_id in self.specs else ()
        return symptoms[0].reason if symptoms else ""

    def _record_history(self, events: Iterable[tuple[str, HistoryEvent]]) -> None:
        self._effects.persist(self.history.add(events), lambda: None)

    def _scale_down(self, instances: Mapping[str, Instance], force: bool, by: str | None) -> Deployment:
        """Start a deployment that scales the apps down by exactly these instances."""
        by_app: dict[str, list[str]] = {}
        for instance in instances.values():
            if instance.goal is Goal.RUNNING:
                by_app.setdefault(instance.app_id, []).append(instance.id)

        def change(root: Group) -> Group:
            for app_id, ids in by_app.items():
                if app := self.specs.get(app_id):
                    root = put(root, with_instances(app, max(0, app.instances - len(ids))))
            return root

        return self.update_root(change, force=force, kills=by_app, by=by)

    def _on_app_removed(self, app_id: str) -> None:
        """Clean up after an app that was removed, now that its last instance is gone."""
        self._launcher.forget(app_id)
        self.departures.forget_app(app_id)
        for record in self._replaced.list_by_app(app_id):
            self._replaced.drop(record)
        self._effects.persist((LastFailureChanged(app_id, None),), lambda: None)
        self._publish(events.app_terminated(app_id))

    # Desired state.

    def _queue_all(self) -> None:
        """Add every app that has a definition or instances to the reconcile queue."""
        for app_id in (*self.specs, *self._instances.list_app_ids()):
            self._queue.add(app_id)

    def _reconcile_now(self, app_id: str) -> None:
        self._queue.add(app_id)
        self._queue.run()

    def _reconcile_app(self, app_id: str) -> None:
        with self._launcher.faults.contain_errors(app_id, "start and stop its instances"):
            self._launch_and_kill(app_id)
            self.ports.update_app(app_id, self.specs.get(app_id))
            self._handovers.review(app_id)
            self._releases.judge(app_id)

    def _launch_and_kill(self, app_id: str) -> None:
        """Work out an app's desired state, and launch and kill the instances that the reconciler chooses.

        If a deployment is changing the app, that deployment determines the desired state. Otherwise the tree does.
        Large changes are made in batches, and the app is queued again for the rest.
        """
        instances = self._instances.list_by_app(app_id)
        awaits_probes = self._releases.prepare(app_id, instances)
        self._switch.review(app_id, self.specs.get(app_id), instances)
        desired = self._deployments.desired_state(app_id)
        if (desired and desired.replace) or self.release_records.get(app_id).open_release:
            self._launcher.claims.note_upgrade(app_id, instances, desired.count_before if desired else 0)
        else:
            self._launcher.claims.forget(app_id)

        if desired is None:
            app = self.specs.get(app_id)
            if app is None and not instances:
                return
            # Without a definition, the app has been removed, and its remaining instances must be removed too.
            desired = DesiredState(app, app.instances) if app else DesiredState(instances[0].app, count=0, remove=True)
        if desired.app.resident:
            desired = _replace(desired, lacks_room=self._is_waiting_for_resize(desired, instances))
        if awaits_probes or (self._seconds_connected < _NEWS_SECONDS and any(map(self._is_inherited, instances))):
            desired = _replace(desired, keeps_running=True)
        has_mixed_routes = bool(self.release_records.get(app_id).routed)
        # A new leader assumes that there is an ingress, which may not have asked it for the routes yet.
        if has_mixed_routes and (self.has_ingress or self.seconds_led < LINGER_SECONDS):
            desired = self._switch.protect_old_instances(desired, instances)

        result = reconcile(desired, instances, self._health_view)
        if not (result.kill or result.launch):
            self._stop_instance_to_make_room(desired)
            if self._giving_way.lacks_room(app_id, self._seconds_connected):
                self._deployments.make_room(app_id)

        batch_size = max(_MIN_BATCH_SIZE, len(instances) // _BATCHES_PER_APP)
        launch_count = min(result.launch, self._count_room_in_queue(app_id))
        for instance in result.kill[:batch_size]:
            if desired.remove:
                self._lifecycle.stop(instance)
            else:
                self._lifecycle.suspend(instance)
        self._add_instances(desired, min(launch_count, batch_size))

        if result.kill and has_mixed_routes:
            self._review_routes([app_id])
        if max(len(result.kill), launch_count) > batch_size:
            self._queue.add(app_id)
        if result.done:
            self._deployments.on_app_done(app_id)

    def _stop_instance_to_make_room(self, desired: DesiredState) -> None:
        """Stop one old instance if the cluster otherwise has no room for a new instance (see `giving_way.py`)."""
        if (instance := self._giving_way.choose(desired, self._seconds_connected)) and instance.agent:
            message = f"instance on {instance.agent.host} stopped to make room for its successor"
            self.history.record_incident(instance, EventKind.KILLED, message)
            self._lifecycle.stop(instance)

    def _is_waiting_for_resize(self, desired: DesiredState, instances: Sequence[Instance]) -> bool:
        """Return whether an old instance cannot be replaced yet, because its reservation is too small.

        As a side effect, this starts to resize the reservations that must grow.
        """
        resizer, configuration = self._launcher.resizer, config_version(desired.app)
        resizer.review(desired.app.id, is_deploying=bool(self.list_deployment_ids(desired.app.id)))
        old = (instance for instance in instances if instance.task and config_version(instance.app) != configuration)
        return desired.count > 0 and any(resizer.needs_larger_reservation(instance) for instance in old)

    def _count_room_in_queue(self, app_id: str) -> int:
        """Return how many more of the app's instances may be added to the launch queue.

        Marathon limits the instances of one app and the instances in total. The same limits apply to the waiting
        instances. But an app that is already stored may exceed these limits, and must still make progress. So every app
        may have `_MIN_BATCH_SIZE` instances in the queue, and more are added as the waiting instances are launched.
        """
        limits, waiting = self.options.limits, self._instances.count_waiting(app_id)
        room = min(
            limits.get_value(INSTANCES) - waiting,
            limits.get_value(TOTAL_INSTANCES) - self._instances.count_without_task(),
        )
        return max(0, room, _MIN_BATCH_SIZE - waiting)

    def _add_instances(self, desired: DesiredState, count: int) -> None:
        """Add `count` instances to the launch queue. Suspended instances are reused before new ones are created."""
        if not count:
            return

        app, now = desired.app, self._clock.now()
        # A deployment's version is a timestamp, and the deployment waits only for the instances created at or after
        # that time. A version can be slightly ahead of the clock, so a new instance could seem older than its
        # deployment. To prevent that, the creation time is never earlier than the latest version.
        created = max(now, parse_version(self._version))

        stopped = [instance for instance in self._instances.list_by_app(app.id) if instance.goal is Goal.STOPPED]
        # In an upgrade, reuse the most recently stopped instances, because their volumes have the newest data.
        if desired.replace:
            stopped.sort(key=lambda instance: instance.since, reverse=True)
        # Prefer the instances that have their data, and then those whose tasks have already ended.
        resumed = sorted(stopped, key=lambda instance: (instance.awaits_restore, instance.task is not None))[:count]
        for instance in resumed:
            # While its old task is still stopping, an upgrade would suspend the instance again, and so on without end.
            if desired.replace and instance.task and config_version(instance.app) != config_version(app):
                continue
            self._lifecycle.run_again(_replace(instance, created=created), app)

        for _ in range(count - len(resumed)):
            self._instances.put(Instance(id=self.new_instance_id(app), app=app, since=now, created=created))
            self._launcher.enqueue(app)

    def _choose_definition(self, instance: Instance) -> RunSpec:
        """Return the definition that a waiting instance should run.

        During a deployment, the deployment's current step supplies the definition. Otherwise the tree does.
        """
        desired = self._deployments.desired_state(instance.app_id)
        if desired:
            may_stay = (desired.replace or desired.keep) and instance.task is None
            is_restarted = may_stay and self._health_view.is_restartable(instance)
            return instance.app if is_restarted else desired.app
        return self.specs.get(instance.app_id, instance.app)

    def _on_unhealthy(self, instance: Instance, reason: str) -> None:
        self._lifecycle.kill_unhealthy(instance, reason)

    # Tasks that Marathon cannot reach.

    def _may_serve(self, instance: Instance) -> bool:
        """Return whether clients may still use an instance that Marathon cannot reach.

        They may if the instance was serving requests when Marathon last had news of it.
        """
        if instance.task is None or instance.task.started_at is None:
            return False
        # An inherited instance was launched by an earlier leader. That leader's readiness results are lost, so an
        # inherited instance does not need them here.
        is_inherited = self._is_inherited(instance)
        if not (is_inherited or self.passes_readiness(instance)):
            return False
        return self._health.may_serve(instance, is_inherited=is_inherited)

    def _is_inherited(self, instance: Instance) -> bool:
        return instance.task is not None and self._instances.age(instance.task) > self.seconds_led

    # Regular work.

    def _check_overdue(self) -> None:
        """Handle overdue launches, drop expired records of replaced tasks, and ask about unreachable tasks."""
        self._lifecycle.check_overdue(self.agents.seconds_observable)
        self._replaced.drop_expired()
        self.downloads.drop_expired()
        self._lost.ask_master()

    def _reconcile_tasks(self, least_age: float = 0.0) -> None:
        """Ask the master for the status of all tasks.

        A task whose launch is not confirmed yet is left out if it is younger than `least_age` seconds.
        """
        if self.has_master:
            if tasks := self._instances.tasks(least_age):
                self._effects.reconcile(tasks)
            # Also ask for all tasks that the master knows, in order to find tasks that Marathon does not know.
            self._effects.reconcile(None)

    def _reconcile_old_tasks(self) -> None:
        """Ask the master about the tasks of apps and jobs, except for tasks that were launched only just now.

        The launch of a new task may still be on its way to the master. The master would then report the task as gone.
        """
        self._reconcile_tasks(least_age=_OVERDUE_SECONDS)
        self.jobs.reconcile(least_age=_OVERDUE_SECONDS)

    def _repeat_every(self, first: float, interval: float, act: Callable[[], None]) -> None:
        """Call `act` after `first` seconds and then every `interval`. After each call, run the reconcile queue."""

        def again() -> None:
            self._clock.after(interval, again)
            act()
            self._queue.run()

        self._clock.after(first, again)

    def _make_uuid(self) -> str:
        return str(uuid.UUID(int=self._random.getrandbits(128), version=4))

    def _publish(self, event: events.Event) -> None:
        self._effects.publish(events.add_timestamp(event, self._clock.now()))
