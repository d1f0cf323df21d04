"""`restore`: puts the apps and settings of a backup into a cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.facts import Facts
from mesosctl.inspection import disasters
from mesosctl.model import Cluster, Role
from mesosctl.model.secret_keys import SecretKeys
from mesosctl.model.vault import OBTAIN
from mesosctl.operations import losses, services
from mesosctl.operations.apps.restored import await_tasks
from mesosctl.operations.backup import secret_keys, trees, znodes
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.base import Operation, Outcome, Plan, Precondition
from mesosctl.operations.context import Context
from mesosctl.operations.losses import Losses, Workloads
from mesosctl.operations.preconditions import reachable
from mesosctl.operations.recovery_steps import BEFORE_MARATHON, DECISIVE, run_steps, start_zookeeper, stop_clients
from mesosctl.tasks.refusal import some
from mesosctl.tasks.safety_checks import zookeeper_state

LOST_APPS, LOST_SETTINGS = "lost-apps", "lost-settings"
NOT_STOPPED = (
    "Nothing was restored: a running Marathon would write its own state. Run this again, or go back with "
    "mesosctl start-cluster. If a host is permanently gone, remove it from the inventory first."
)
UNFINISHED = "The restore is not finished, and Marathon will stay stopped until it is. Run the same command again."


@dataclass(frozen=True, slots=True, kw_only=True)
class RestorePlan(Plan):
    resumed: bool
    """An earlier restore was interrupted."""
    others: list[str]
    """The backup's other trees in ZooKeeper that the cluster lacks."""
    lost: trees.Lost
    empty_volumes: Sequence[str]
    """Apps that will start with an empty volume, because no agent of this cluster has theirs."""
    starts_zookeeper: bool = False
    """ZooKeeper does not serve, so the plan knows nothing of its present data."""
    workloads: Workloads = field(default_factory=Workloads)
    losses: Losses = field(default_factory=Losses)


@dataclass(frozen=True, slots=True, kw_only=True)
class Restored(Outcome):
    empty_volumes: Sequence[str]


class RestoreRefusal(RefusedError):
    """The restore would lose what its `plan` lists."""

    def __init__(self, plan: RestorePlan, what: str, *, fix: str) -> None:
        self.plan = plan
        super().__init__(what, fix=fix)


@dataclass
class Restore(Operation[RestorePlan, Restored]):
    data: Data
    made: str
    """When the backup was made."""
    keys: SecretKeys = field(default=(), repr=False)
    """The backup's keys for the secrets of apps."""
    action = "restore"

    def preconditions(self) -> Sequence[Precondition]:
        return [
            self._valid_backup,
            self._same_distribution,
            lambda context: secret_keys.check(context.cluster, self.data),
            reachable(*DECISIVE),
            lambda context: check_login(context.cluster, context.facts),
        ]

    def plan(self, context: Context) -> RestorePlan:
        plan = self._plan(context, zookeeper_serves=bool(disasters.serving(context.cluster, context.facts)))
        check_lost(plan, context.accepted, self.made)
        return plan

    def _plan(self, context: Context, *, zookeeper_serves: bool) -> RestorePlan:
        present = Data({}, {})
        if zookeeper_serves:
            with znodes.connected(context.cluster) as zookeeper:
                present = trees.read(zookeeper, context.cluster)
        interrupted, workloads = trees.interrupted(present), losses.ask(context)
        framework = trees.framework_after(self.data, present, workloads.summary)
        on_agents = losses.of(context, workloads, self.data, framework, former=trees.framework_id(present))
        lost = trees.lost(present, self.data)
        unknown_apps = {task.app for task in on_agents.tasks if task.app} - trees.apps(self.data).keys()
        knows_agents = trees.agents(present) or not workloads.unasked
        return RestorePlan(
            question=f"Restore this into {context.cluster.name}?",
            resumed=interrupted is not None,
            starts_zookeeper=not zookeeper_serves,
            others=trees.missing(self.data, present) if interrupted is None else interrupted,
            lost=replace(lost, apps=tuple(sorted({*lost.apps, *unknown_apps}))),
            empty_volumes=trees.without_volumes(self.data, present, workloads.summary) if knows_agents else [],
            workloads=workloads,
            losses=on_agents,
        )

    def apply(self, plan: RestorePlan, context: Context) -> Restored:
        """Masters come first, because only they know the agents, and so the tasks of the backup that may still run."""
        cluster, start = context.cluster, services.start_steps()
        if plan.starts_zookeeper:
            context = start_zookeeper(context, "Nothing was restored. Run this again once ZooKeeper can start.")
        if plan.starts_zookeeper or context.preview:
            # ZooKeeper could not be read before, or apps may have changed while the operator was asked.
            plan = self._plan(context, zookeeper_serves=True)
            check_lost(plan, context.accepted, self.made, "nothing was restored")
        secret_keys.install(context, self.keys)
        run_steps(context, stop_clients(), NOT_STOPPED)
        with _writing(context, "the masters' state") as zookeeper:
            trees.write_masters(zookeeper, cluster, self.data, plan.others)
        run_steps(context, [step for step in start if step.stage.name in BEFORE_MARATHON], UNFINISHED)
        losses.end_former_marathons(context, plan.losses.former_marathons)
        with _writing(context, "Marathon's state") as zookeeper:
            empty = trees.write_marathon(zookeeper, cluster, self.data, plan.workloads.summary)
        if empty:
            context.events.say(
                f"{some(empty, 'in all')}: will start with an empty volume, because no agent has its old one"
            )
        rest = [step for step in start if step.stage.name not in BEFORE_MARATHON]
        run_steps(
            context,
            rest,
            "Everything has been restored, but some services are not running. Next: mesosctl start-cluster",
        )
        losses.await_release(context, plan.losses)
        with context.apis() as apis:
            await_tasks(apis.marathon, trees.tasks(self.data), context.events.say)
        return Restored(empty_volumes=list(empty))

    def _valid_backup(self, context: Context) -> None:
        if damage := trees.damage(self.data):
            raise RefusedError(f"the backup is damaged: {damage}; nothing was changed", fix="restore another one")

    def _same_distribution(self, context: Context) -> None:
        bundled = context.cluster.distribution == "bundled"
        if trees.apps(self.data) and bundled != (trees.REGISTRY in self.data.marathon):
            names = ("the bundled runtime", "Apache Marathon")
            raise RefusedError(
                f"the backup is from a cluster with {names[bundled]}, and this one has {names[not bundled]}",
                fix="restore it into a cluster with the same distribution",
            )


@contextmanager
def _writing(context: Context, what: str) -> Iterator[znodes.ZooKeeper]:
    context.events.say(f"Writing {what}")
    context.changing(what, context.cluster.with_role(Role.ZOOKEEPER)[0].name)
    try:
        with znodes.connected(context.cluster) as zookeeper:
            yield zookeeper
    except BaseException:
        context.events.warn(f"\n{UNFINISHED}")
        raise


def check_login(cluster: Cluster, facts: Mapping[str, Facts]) -> None:
    """Raises MesosctlError for what would otherwise show only after the services have been stopped."""
    if any(refusal.id == "zookeeper-login" for refusal in zookeeper_state.refusals(cluster, facts)):
        raise MesosctlError(
            "the masters or Marathon log in to ZooKeeper with different credentials from this machine's; nothing "
            "was changed",
            fix=f"correct zookeeper.credentials; with `secure: true`, {OBTAIN}",
        )


def check_lost(plan: RestorePlan, accepted: Collection[str], made: str, result: str = "nothing was changed") -> None:
    """Raises RestoreRefusal unless the operator accepted everything that would be lost.

    A restore that resumes has already replaced apps and settings, but no volume is released before it ends.
    """
    reasons = []
    for id, names in () if plan.resumed else ((LOST_APPS, plan.lost.apps), (LOST_SETTINGS, plan.lost.settings)):
        if names and id not in accepted:
            reasons.append(f"  - {some(names, 'in all')}\n    to do it anyway: --accept {id}")
    fixes = []
    if reasons and not plan.starts_zookeeper:
        fixes.append("`mesosctl backup OTHER-FILE` saves the apps and settings that ZooKeeper has now")
    if volumes := plan.losses.objection(accepted):
        reasons.append(volumes)
        fixes.append(losses.COPY_FIRST)
    if reasons:
        head = f"refused, {result}. These would be lost, as the backup of {made} lacks them or has other versions:"
        raise RestoreRefusal(plan, "\n".join([head, *reasons]), fix="\n  ".join(fixes) or "run them again afterwards")
