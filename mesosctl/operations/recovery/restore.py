"""The operation behind `mesosctl restore`, which puts the apps, settings and volumes of a backup into a cluster.

The operation stops the services that use ZooKeeper, writes the masters' and Marathon's state to ZooKeeper, and starts
the services again. It then fills persistent volumes with the backup's data. Until its volumes are filled, an instance
is "held": Marathon creates the volumes, but starts no task. Running the command again resumes an interrupted restore.

Whatever the cluster has and the backup lacks is lost. Each kind of loss causes a refusal, which stops the restore
unless the operator overrides it with `--accept ID`.

A backup from mesosctl's own implementation of Mesos can also be restored into a cluster that runs another Mesos. The
module `outgrowing` first adapts the backup for that move.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace

from mesosctl.apps.operations.restored import await_tasks
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.residents import Residents, ResidentsUnsupported
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.facts import Facts
from mesosctl.inspection.status import disasters
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability, MarathonKind
from mesosctl.model.host import SERVER_ROLES
from mesosctl.model.secret_keys import SecretKeys
from mesosctl.model.vault import OBTAIN_SECRETS_ADVICE
from mesosctl.operations.agents.drain import find_drained_hosts
from mesosctl.operations.backup import instances, recovery_steps, saved_apps, secret_keys, trees, znodes
from mesosctl.operations.backup.contents import Data, SavedVolume
from mesosctl.operations.backup.recovery_steps import (
    STAGES_BEFORE_MARATHON,
    make_client_stop_steps,
    run_steps,
    start_zookeeper,
)
from mesosctl.operations.backup.volumes import SavedData, is_selected, require_matches
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, Precondition
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts import services
from mesosctl.operations.preconditions import require_reachable
from mesosctl.operations.recovery import orphaned_workloads, outgrowing
from mesosctl.operations.recovery.orphaned_workloads import Losses, Workloads
from mesosctl.operations.storage import fill_cost
from mesosctl.operations.storage.fill_cost import Fill, FillCost
from mesosctl.operations.storage.lost_volumes import make_missing_data_error
from mesosctl.operations.storage.volume_data import locate_previous_contents
from mesosctl.operations.storage.volumes import measure_holdings
from mesosctl.problems import Problem
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import SafetyRefusal, refuse
from mesosctl.support.text import list_some
from mesosctl.tasks.safety_checks import runtime, zookeeper_state
from mesosctl.transport import TransportError

# The ids of the refusals, for `--accept`.
LOST_APPS, LOST_SETTINGS = "lost-apps", "lost-settings"

# The advice that is shown after the different failures.
NOT_STOPPED = (
    "Nothing was restored: a running Marathon would write its own state. Run this again, or go back with "
    "mesosctl start-cluster. If a host is permanently gone, remove it from the inventory first."
)
COPY_APPS = "copy the apps from the running cluster (see `mesosctl explain docs/migrating.md#from-marathon`)"
UNFINISHED = "The restore is not finished, and Marathon will stay stopped until it is. Run the same command again."
NOT_STARTED = "Everything has been restored, but some services are not running. Next: mesosctl start-cluster"
NOT_FILLED = "Apps whose volumes have not been filled will stay stopped until they are. Run the same command again."


@dataclass(frozen=True, slots=True, kw_only=True)
class RestorePlan(Plan):
    """What a restore will write, and what the cluster will lose by it."""

    resumed: bool
    """Whether this continues an interrupted restore."""
    others: list[str]
    """The ZooKeeper trees to restore for programs other than Mesos and Marathon.

    These trees are in the backup, but missing from the cluster.
    """
    lost: trees.RestoreLosses
    """What is lost in ZooKeeper: the apps and settings that the backup lacks, or has in another version."""
    held: Mapping[str, str] = field(default_factory=dict)
    """The app of each instance that will stay stopped, by its id. Neither the backup nor an agent has its data."""
    starts_zookeeper: bool = False
    """Whether ZooKeeper has to be started first. If so, the plan was made without reading ZooKeeper's data."""
    workloads: Workloads = field(default_factory=Workloads)
    """The tasks and volumes that the agents have now."""
    losses: Losses = field(default_factory=Losses)
    """What is lost on the agents: the part of `workloads` that the restored Marathon will kill or release."""
    ending_runs: Sequence[tuple[str, str]] = ()
    """The active job runs that the backup lacks, as pairs of a job id and a run id."""
    filled: Sequence[SavedVolume] = ()
    """The volumes that will be filled from the backup.

    The other volumes in the backup still exist in the cluster, and keep their newer data.
    """
    only_volumes_remain: bool = False
    """Whether an interrupted restore has already written the state, so that only the volumes remain to be filled."""
    places: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The hosts of each app's restored instances, by app id."""
    has_trash: bool = True
    """Whether the agents have a trash, in which they keep the old contents of a replaced volume for a while."""
    fills: Sequence[Fill] = ()
    """The size and the possible destination of each volume in `filled`."""
    cost: FillCost = field(default_factory=FillCost)
    """How much disk space the filled volumes need on the agents."""
    previous: Sequence[tuple[str, str]] = ()
    """Where the old contents of each replaced volume will be set aside, as pairs of a host and a path.

    This applies only to agents without a trash.
    """
    migration: outgrowing.AdaptedBackup | None = None
    """The backup as adapted for another Mesos, or None if the cluster needs no such adaptation."""
    already_filled: Collection[str] = ()
    """The apps that keep their data in spite of `--replace-volume`, because an unfinished restore has filled them."""

    def trash_keeps_replaced(self, app: str) -> bool:
        """Whether the disks of an app's volumes have room for both the restored data and the old contents."""
        volumes = (volume for volume in self.cost.replaced if volume.app == app)
        return all(volume.trash_keeps(self.cost.incoming_bytes(volume)) for volume in volumes)

    def trash_caveat(self, app: str) -> str:
        """Return a warning for the plan if a disk with the app's volumes will be nearly full. Otherwise return ""."""
        volumes = (volume for volume in self.cost.replaced if volume.app == app)
        caveats = (volume.trash_caveat(self.cost.incoming_bytes(volume)) for volume in volumes)
        return next(filter(None, caveats), "")


@dataclass(frozen=True, slots=True, kw_only=True)
class Restored(Outcome):
    """The result of a restore: the instances that stay stopped, as in the plan, and the volumes that were filled."""

    held: Mapping[str, str]
    filled: Sequence[SavedVolume] = ()

    def require_complete(self) -> None:
        """Raise MesosctlError if an instance still waits for its data."""
        if self.held:
            raise make_missing_data_error(self.held.values())


class RestoreRefusal(SafetyRefusal):
    """Raised if the restore would lose something that the operator has not accepted. `plan` lists the losses."""

    def __init__(self, plan: RestorePlan, refusals: Sequence[Problem], result: str) -> None:
        self.plan = plan
        super().__init__(refusals, "restore", result)


@dataclass
class Restore(Operation[RestorePlan, Restored]):
    """Restores one backup."""

    data: Data
    """The ZooKeeper data in the backup."""
    made: str
    """When the backup was made, as text for messages."""
    keys: SecretKeys = field(default=(), repr=False)
    """The backup's keys for the secrets of apps."""
    saved: SavedData | None = None
    """The contents of the persistent volumes in the backup, or None if the backup has no volumes."""
    replaced: Collection[str] = ()
    """The apps and groups whose volumes are overwritten with the backup's data, even if the volumes still exist."""
    logins: outgrowing.OldLogins = field(default_factory=outgrowing.OldLogins)
    """The user names and Docker registries of the backup's cluster, whose credentials are not restored."""
    action = "restore"

    def preconditions(self) -> Sequence[Precondition]:
        return [
            self._check_backup_intact,
            # The hosts of ZooKeeper, the masters and Marathon must all be reachable.
            require_reachable(*SERVER_ROLES),
            lambda context: check_marathon_kind(context.cluster, context.facts, self.data),
            self._check_can_fill,
            lambda context: secret_keys.check(context.cluster, self.data),
            lambda context: check_login(context.cluster, context.facts),
        ]

    def plan(self, context: ClusterReader) -> RestorePlan:
        zookeeper_serves = bool(disasters.list_serving_hosts(context.cluster, context.facts))
        plan = self._build_plan(context, zookeeper_serves=zookeeper_serves)
        has_trash = context.cluster.can(Capability.TRASH)
        cost = fill_cost.estimate(plan.fills, measure_holdings(context)) if has_trash and plan.fills else FillCost()
        return replace(plan, changes=[recovery_steps.plan_start(context)], has_trash=has_trash, cost=cost)

    def check(self, plan: RestorePlan, context: ClusterReader) -> None:
        if self.saved:
            filled = {volume.app for volume in plan.filled}
            refuse(self.saved.check_unfinished_restore(context, filled), context.accepted)
        check_lost(plan, context.accepted, self.made)

    def _build_plan(self, context: ClusterReader, *, zookeeper_serves: bool) -> RestorePlan:
        """Compare the backup with what ZooKeeper and the agents have now, and return the plan.

        If ZooKeeper has no quorum (`zookeeper_serves` is False), its data counts as empty.
        """
        present = Data(mesos={}, marathon={})
        if zookeeper_serves:
            with znodes.open_zookeeper(context.cluster) as zookeeper:
                present = trees.read_all(zookeeper, context.cluster)

        # If a restore was interrupted while it wrote to ZooKeeper, this lists the other programs' trees that it was
        # writing. Otherwise it is None.
        interrupted_trees = trees.find_interrupted_restore(present)
        question = f"Restore this into {context.cluster.name}?"
        migration = self._adapt_if_outgrowing(context)
        backup = self._select_data(migration)

        # An earlier restore may have written the state, and been interrupted while it filled the volumes. In that case,
        # only the filling remains.
        if interrupted_trees is None and (unfilled := self._select_unfilled(present)):
            no_losses = trees.RestoreLosses((), ())
            return RestorePlan(
                question=question,
                resumed=True,
                others=[],
                lost=no_losses,
                held=instances.find_apps_awaiting_restore(present),
                filled=unfilled,
                fills=self._plan_fills(context.cluster, present),
                only_volumes_remain=True,
                places=instances.list_hosts_by_app(present),
                migration=migration,
            )

        if migration and interrupted_trees is None:
            outgrowing.require_empty(context.cluster, present)

        workloads = orphaned_workloads.gather_workloads(context)
        progress = self.saved.open_progress(context).read() if self.saved else {}
        already_filled = [app for app, entry in progress.items() if entry.filled and is_selected(app, self.replaced)]
        restored_data = self._fit_to_cluster(backup, present, workloads, already_filled)
        framework_id = trees.choose_framework_id(restored_data, present, workloads.summary)
        agent_losses = orphaned_workloads.compute_losses(
            context, workloads, restored_data, framework_id, former=trees.find_framework_id(present)
        )

        lost = trees.find_losses(present, backup)
        # ZooKeeper may have lost an app whose tasks still run on the agents. If the backup lacks that app too, count it
        # as lost.
        unknown_apps = {task.app for task in agent_losses.tasks if task.app} - trees.list_app_versions(backup).keys()

        return RestorePlan(
            question=question,
            resumed=interrupted_trees is not None,
            starts_zookeeper=not zookeeper_serves,
            others=trees.find_missing_trees(backup, present) if interrupted_trees is None else interrupted_trees,
            lost=replace(lost, apps=tuple(sorted({*lost.apps, *unknown_apps}))),
            held=instances.find_apps_awaiting_restore(restored_data),
            workloads=workloads,
            losses=agent_losses,
            ending_runs=sorted(trees.list_active_runs(present) - trees.list_active_runs(backup)),
            filled=self._select_unfilled(restored_data),
            fills=self._plan_fills(context.cluster, restored_data),
            places=instances.list_hosts_by_app(restored_data),
            previous=list(self._list_set_aside_paths(context.cluster, restored_data, workloads)),
            already_filled=already_filled,
            migration=migration,
        )

    def _adapt_if_outgrowing(self, context: ClusterReader) -> outgrowing.AdaptedBackup | None:
        """Return the backup adapted to another Mesos, or None if the cluster needs no such adaptation."""
        if not outgrowing.is_outgrowing(context.cluster, context.facts, self.data):
            return None
        return outgrowing.adapt_backup(
            context.cluster, self.data, self.saved.volumes if self.saved else (), self.logins
        )

    def _select_data(self, migration: outgrowing.AdaptedBackup | None) -> Data:
        return migration.data if migration else self.data

    def _list_set_aside_paths(self, cluster: Cluster, data: Data, workloads: Workloads) -> Iterator[tuple[str, str]]:
        """Yield the host and the path at which the old contents of each replaced volume will be set aside."""
        instances_to_fill = {volume.instance for volume in self._select_unfilled(data)}
        replaced_ids = {volume.id for volume in instances.list_volumes(data) if volume.instance in instances_to_fill}
        for volume in workloads.volumes:
            if volume.id in replaced_ids and (path := locate_previous_contents(cluster, volume)):
                yield volume.host, path

    def _fit_to_cluster(
        self, backup: Data, present: Data, workloads: Workloads, already_filled: Collection[str]
    ) -> Data:
        """Return the backup's data, changed so that each instance uses the volumes that it has in the cluster now.

        Instances whose volumes are to be filled are marked as held. The apps in `already_filled` keep their data.
        """
        filling = instances.Filling()
        if self.saved:
            replaceable = (volume for volume in self.saved.volumes if volume.app not in already_filled)
            filling = instances.Filling(
                reason=self.saved.hold_reason,
                saved={volume.instance for volume in self.saved.volumes},
                replaced={volume.instance for volume in replaceable if is_selected(volume.app, self.replaced)},
            )
        return instances.fit_instances(backup, present, workloads.summary, filling)

    def _select_unfilled(self, data: Data) -> list[SavedVolume]:
        """Return the saved volumes that still have to be filled.

        These are the volumes whose instances are marked as held in `data`, which is Marathon's state.
        """
        if not self.saved:
            return []
        held = instances.find_unfilled_instances(data, self.saved.hold_reason)
        return [volume for volume in self.saved.volumes if volume.instance in held]

    def _plan_fills(self, cluster: Cluster, data: Data) -> list[Fill]:
        """Return the size and the possible hosts of each volume that still has to be filled in the state `data`."""
        unfilled = self._select_unfilled(data)
        if not (unfilled and self.saved):
            return []
        existing_ids = {(volume.instance, volume.path): volume.id for volume in instances.list_volumes(data)}
        apps = saved_apps.select(self.data, (), {volume.app for volume in unfilled})
        hosts = {app.id: fill_cost.list_possible_hosts(cluster, app.definition) for app in apps}
        return [
            Fill(
                size=self.saved.size_of(volume),
                volume_id=existing_ids.get((volume.instance, volume.path), ""),
                hosts=hosts[volume.app],
            )
            for volume in unfilled
        ]

    def impact(self, plan: RestorePlan, context: ClusterReader) -> Impact:
        return Impact(interrupted=plan.lost.apps)

    def apply(self, plan: RestorePlan, context: ClusterWriter) -> Restored:
        """Restore the state, fill the volumes, and wait for the apps' tasks."""
        if plan.starts_zookeeper:
            context = start_zookeeper(context, "Nothing was restored. Run this again once ZooKeeper can start.")
        if plan.starts_zookeeper or context.shows_preview:
            # Plan again. Either ZooKeeper could not be read the first time, or apps may have changed while the operator
            # was reading the plan.
            plan = self._build_plan(context, zookeeper_serves=True)
            check_lost(plan, context.accepted, self.made, "nothing was restored")

        held = plan.held
        if plan.only_volumes_remain:
            run_steps(context, services.make_start_steps(), NOT_FILLED)
        else:
            held = self._restore_state(plan, context)
        self._fill_volumes(plan, context)

        # An instance on a drained agent may be unable to start, so `await_tasks` needs to know each app's drained
        # hosts.
        drained = find_drained_hosts(context)
        drained_by_app = {
            app: [drained[name] for name in names if name in drained] for app, names in plan.places.items()
        }
        data = self._select_data(plan.migration)
        with context.apis() as apis:
            await_tasks(
                apis.marathon,
                trees.count_running_tasks(data, except_for=held),
                context.events.say,
                defined=trees.list_app_versions(data),
                drained=drained_by_app,
            )
        if self.saved:
            self.saved.open_progress(context).forget({volume.app for volume in self.saved.volumes})
        return Restored(held=held, filled=plan.filled)

    def _restore_state(self, plan: RestorePlan, context: ClusterWriter) -> dict[str, str]:
        """Stop the services, write the backup to ZooKeeper, and start the services again.

        Returns the instances that stay stopped, like `RestorePlan.held`.

        The masters are restored and started before Marathon's state is written. An instance from the backup is kept
        only if its agent may still exist, and the list of agents is complete only once the agents have registered with
        the masters.
        """
        cluster, start_steps, backup = context.cluster, services.make_start_steps(), self._select_data(plan.migration)
        secret_keys.install(context, self.keys)
        run_steps(context, make_client_stop_steps(), NOT_STOPPED)

        with _open_for_writing(context, "the masters' state") as zookeeper:
            trees.write_masters(zookeeper, cluster, backup, plan.others)
        run_steps(context, [step for step in start_steps if step.stage.name in STAGES_BEFORE_MARATHON], UNFINISHED)
        orphaned_workloads.end_former_marathons(context, plan.losses.former_marathons)

        with _open_for_writing(context, "Marathon's state") as zookeeper:
            data = self._fit_to_cluster(backup, trees.read_all(zookeeper, cluster), plan.workloads, plan.already_filled)
            trees.write_marathon(zookeeper, cluster, data, plan.workloads.summary)

        remaining_steps = [step for step in start_steps if step.stage.name not in STAGES_BEFORE_MARATHON]
        run_steps(context, remaining_steps, NOT_FILLED if plan.filled else NOT_STARTED)
        orphaned_workloads.await_release(context, plan.losses)
        return instances.find_apps_awaiting_restore(data)

    def _fill_volumes(self, plan: RestorePlan, context: ClusterWriter) -> None:
        if not self.saved:
            return
        try:
            # This can be noted in advance, because each instance stays held until it is filled.
            for app in {volume.app for volume in plan.filled}:
                filled = {volume.instance for volume in self.saved.volumes if volume.app == app}
                self.saved.open_progress(context).note([app], filled)
            self.saved.fill(context)
        except BaseException:
            context.events.warn(f"\n{NOT_FILLED}")
            raise

    def _check_can_fill(self, context: ClusterReader) -> None:
        """Refuse the restore if `replaced` names an app without saved volumes, or if Marathon cannot hold instances.

        Apache's Marathon would ignore the holds, and start the apps on empty volumes.
        """
        require_matches(
            [volume.app for volume in self.saved.volumes] if self.saved else [], self.replaced, "the backup"
        )
        if not self.saved:
            return
        # If ZooKeeper has lost its data, Marathon does not answer. The test is then skipped.
        with context.apis() as apis, suppress(TransportError, Unavailable):
            try:
                # This request only tests whether Marathon has the API for "residents", its instances with volumes.
                Residents(apis.marathon).list()
            except ResidentsUnsupported as error:
                raise RefusedError(f"the backup has volumes, and {error.what}", fix=error.fix) from None

    def _check_backup_intact(self, context: ClusterReader) -> None:
        if damage := trees.find_damage(self.data):
            raise RefusedError(f"the backup is damaged: {damage}; nothing was changed", fix="restore another one")


def check_marathon_kind(cluster: Cluster, facts: Mapping[str, Facts], data: Data) -> None:
    """Raise RefusedError if the backup and the cluster have different implementations of Marathon.

    A backup without apps, jobs and secrets is accepted in any case.
    """
    if not (trees.list_app_versions(data) or trees.list_jobs(data) or trees.list_secrets(data)):
        return
    # Only the Marathon that mesosctl ships (the "bundled" Marathon) has the ZooKeeper node `REGISTRY`.
    saved_kind = MarathonKind.BUNDLED if trees.REGISTRY in data.marathon else MarathonKind.APACHE
    present_kind = runtime.detect_marathon_kind(cluster, facts)
    if saved_kind is not present_kind:
        raise RefusedError(
            f"the backup is from a cluster with {saved_kind.value}, and this one has {present_kind.value}",
            fix=f"restore it into a cluster with {saved_kind.value}, or {COPY_APPS}",
        )


@contextmanager
def _open_for_writing(context: ClusterWriter, what: str) -> Iterator[znodes.ZooKeeper]:
    """Announce that `what` is being written, and yield a ZooKeeper client.

    After a failure, warn that the restore is unfinished.
    """
    context.events.say(f"Writing {what}")
    context.record_change(what, context.cluster.with_role(Role.ZOOKEEPER)[0].name)
    try:
        with znodes.open_zookeeper(context.cluster) as zookeeper:
            yield zookeeper
    except BaseException:
        context.events.warn(f"\n{UNFINISHED}")
        raise


def check_login(cluster: Cluster, facts: Mapping[str, Facts]) -> None:
    """Raise MesosctlError if this machine's ZooKeeper credentials differ from those that the services use.

    Without this check, the mismatch would show only after the services had been stopped.
    """
    if any(refusal.id == "zookeeper-login" for refusal in zookeeper_state.find_refusals(cluster, facts)):
        raise MesosctlError(
            "the masters or Marathon log in to ZooKeeper with different credentials from this machine's; nothing "
            "was changed",
            fix=f"correct zookeeper.credentials; with `secure: true`, {OBTAIN_SECRETS_ADVICE}",
        )


def check_lost(plan: RestorePlan, accepted: Accepted, made: str, result: str = "nothing was changed") -> None:
    """Raise RestoreRefusal unless the operator has accepted everything that the restore would lose.

    `made` is the time of the backup. `result` goes into the error message, and says what has been changed so far.

    If the restore is resumed, the first attempt has already replaced the apps and settings, so their loss need not be
    accepted again. The loss of volumes must be accepted again, because volumes are only released at the end of a
    restore, and so still exist.
    """
    backup_advice = "`mesosctl backup OTHER-FILE` saves the apps and settings that ZooKeeper has now"
    fix = "set them up again afterwards" if plan.starts_zookeeper else backup_advice
    lost_intro = f"these would be lost, as the backup of {made} lacks them or has other versions"

    losses = []
    if plan.lost.apps and not plan.resumed:
        text = f"{lost_intro}: {list_some(plan.lost.apps, 'in all')}"
        losses.append(Problem(LOST_APPS, (), text, fix, apps=tuple(plan.lost.apps), may_be_accepted=True))
    if plan.lost.settings and not plan.resumed:
        text = f"{lost_intro}: {list_some(plan.lost.settings, 'in all')}"
        losses.append(Problem(LOST_SETTINGS, (), text, fix, may_be_accepted=True))
    if plan.migration and not plan.only_volumes_remain:
        losses += plan.migration.find_refusals()
    losses += plan.losses.find_refusals(f"the backup of {made} does not know of newer volumes")

    if refused := [loss for loss in losses if not accepted.covers(loss)]:
        raise RestoreRefusal(plan, refused, result)
