"""`restore`: puts the apps and settings of a backup into a cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from mesosctl.apps.restored import await_tasks
from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.vault import OBTAIN
from mesosctl.operations import services
from mesosctl.operations.backup import trees, znodes
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.base import Operation, Outcome, Plan, Precondition
from mesosctl.operations.context import Context, expect
from mesosctl.operations.preconditions import reachable
from mesosctl.resources.program import APPLY
from mesosctl.tasks.refusal import some
from mesosctl.tasks.safety_checks import zookeeper_state

LOST_APPS, LOST_SETTINGS = "lost-apps", "lost-settings"
STOPPED = ("marathon", "mesos-agent", "mesos-master")
"""Services that stop for a restore."""
BEFORE_MARATHON = ("zookeeper", "masters", "agents")
"""Stages of `start-cluster`."""
DECISIVE = {Role.ZOOKEEPER, Role.MASTER, Role.MARATHON}
"""Roles of hosts without which nothing is restored."""
NOT_STOPPED = (
    "Nothing was restored: a running Marathon would write its own state. Run this again, or go back with "
    "mesosctl start-cluster. Remove a host that is gone for good from the inventory first."
)
UNFINISHED = "The restore is not finished, and Marathon stays stopped until it is. Run the same command again."


@dataclass(frozen=True, slots=True, kw_only=True)
class RestorePlan(Plan):
    resumed: bool
    """An earlier restore was interrupted."""
    others: list[str]
    """The backup's other trees in ZooKeeper that the cluster lacks."""
    lost: trees.Lost
    empty_volumes: Sequence[str]
    """Apps that will start with an empty volume, because its agent is not in this cluster."""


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
    action = "restore"

    def preconditions(self) -> Sequence[Precondition]:
        return [
            self._same_distribution,
            reachable(*DECISIVE),
            lambda context: check_login(context.cluster, context.facts),
        ]

    def plan(self, context: Context) -> RestorePlan:
        with znodes.connected(context.cluster) as zookeeper:
            present = trees.read(zookeeper, context.cluster)
        interrupted = trees.interrupted(present)
        plan = RestorePlan(
            question=f"Restore this into {context.cluster.name}?",
            resumed=interrupted is not None,
            others=trees.missing(self.data, present) if interrupted is None else interrupted,
            lost=trees.lost(present, self.data),
            empty_volumes=list(trees.without_volumes(self.data, present)) if trees.agents(present) else [],
        )
        if not plan.resumed:
            check_lost(plan, context.accepted, self.made)
        return plan

    def apply(self, plan: RestorePlan, context: Context) -> Restored:
        """Masters come first, because only they know the agents, and so the tasks of the backup that may still run.

        Agents are restarted as well: if ZooKeeper lost its data, its servers refuse the connections of older clients.
        """
        cluster, start = context.cluster, services.start_steps()
        _run(context, [step for step in services.stop_steps() if step.stage.name in STOPPED], NOT_STOPPED)
        with _writing(context, "the masters' state") as zookeeper:
            trees.write_masters(zookeeper, cluster, self.data, plan.others)
        _run(context, [step for step in start if step.stage.name in BEFORE_MARATHON], UNFINISHED)
        with _writing(context, "Marathon's state") as zookeeper:
            empty = trees.write_marathon(zookeeper, cluster, self.data)
        if empty:
            context.events.say(f"{some(empty, 'in all')}: starts with an empty volume, as its agent is not here")
        rest = [step for step in start if step.stage.name not in BEFORE_MARATHON]
        _run(context, rest, "Everything is restored, but not all services run. Next: mesosctl start-cluster")
        with context.apis() as apis:
            await_tasks(apis.marathon, trees.tasks(self.data), context.events.say)
        return Restored(empty_volumes=list(empty))

    def _same_distribution(self, context: Context) -> None:
        bundled = context.cluster.distribution == "bundled"
        if trees.apps(self.data) and bundled != (trees.REGISTRY in self.data.marathon):
            names = ("the bundled runtime", "Apache Marathon")
            raise RefusedError(
                f"the backup is of a cluster with {names[bundled]}, and this one has {names[not bundled]}",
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


def _run(context: Context, steps: Sequence[Step], otherwise: str) -> None:
    """Start or stop services. Raises MesosctlError that ends with `otherwise`, unless only agents failed."""
    report = context.execute(steps, APPLY, guarded=False)
    if report.interrupted:
        context.events.warn(f"\n{otherwise}")
    decisive = {name: host for name, host in report.hosts.items() if context.cluster.host(name).roles & DECISIVE}
    expect(replace(report, hosts=decisive), otherwise)
    if report.failures:
        context.events.warn(f"Continuing without {some(list(report.failures), 'hosts')}, where only agents run")


def check_login(cluster: Cluster, facts: Mapping[str, Facts]) -> None:
    """Raises MesosctlError for what would otherwise show only after the services have been stopped."""
    if any(refusal.id == "zookeeper-login" for refusal in zookeeper_state.refusals(cluster, facts)):
        raise MesosctlError(
            "the masters or Marathon log in to ZooKeeper with other credentials than this machine; nothing was changed",
            fix=f"correct zookeeper.credentials; with `secure: true`, {OBTAIN}",
        )


def check_lost(plan: RestorePlan, accepted: Collection[str], made: str) -> None:
    """Raises RestoreRefusal unless the operator accepted everything that would be lost."""
    reasons = []
    for id, names in ((LOST_APPS, plan.lost.apps), (LOST_SETTINGS, plan.lost.settings)):
        if names and id not in accepted:
            reasons.append(f"  - {some(names, 'in all')}\n    to do it anyway: --accept {id}")
    if reasons:
        head = f"refused, nothing was changed. These would be lost, as the backup of {made} lacks them or has others:"
        fix = "keep them with a backup of this cluster: mesosctl backup OTHER-FILE"
        raise RestoreRefusal(plan, "\n".join([head, *reasons]), fix=fix)
