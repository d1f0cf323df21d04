"""`remove`: takes a host out of the cluster for good.

The steps: move its volumes and its tasks, let its ZooKeeper server leave the ensemble, undo everything on it except
the volumes that cannot move, take it out of the inventory, and tell the other hosts. Each can be repeated, so the
operation continues after an interruption.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from mesosctl.clients.trash import Holdings
from mesosctl.clients.volumes import Task
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.inventory import edit
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.private_files import state_folder
from mesosctl.model.report import Report
from mesosctl.model.state import ClusterState
from mesosctl.operations import workflow
from mesosctl.operations.access.keys import locked_out
from mesosctl.operations.agents.drain import TIMEOUT, draining, move_tasks
from mesosctl.operations.agents.workloads_at_risk import at_stake
from mesosctl.operations.apps.drain_plan import Moves
from mesosctl.operations.apps.volume_plan import VolumePlan
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, PlannedRun, Precondition, plan_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.preconditions import require_quorum_without
from mesosctl.operations.setup import reset
from mesosctl.operations.storage import kept_volumes, volume_moves
from mesosctl.operations.storage.kept_volumes import KeptVolume
from mesosctl.operations.storage.volume_data import Meter, unmetered
from mesosctl.operations.upgrade import implicit
from mesosctl.operations.upgrade.implicit import ImplicitUpgrade
from mesosctl.support.addresses import is_address

AGAIN = "then run this again"


@dataclass(frozen=True, slots=True, kw_only=True)
class Update(Plan):
    """The plan to apply a changed inventory to the hosts that stay."""

    upgrade: ImplicitUpgrade | None = None
    """Set if that also gives them another version."""
    dry_runs: Sequence[Report] = ()
    """Of all the runs that the operation consists of. They show what restarts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Departure(Update):
    host: Host
    force: bool
    """The host is lost for good, and is not contacted."""
    inventory: bytes
    """Its text without the host."""
    zookeeper_members: Sequence[str]
    """Those that stay."""
    moves: Moves | None = None
    """None if the host has no agent that a master knows."""
    holdings: Sequence[Holdings] = ()
    """What its agent holds; empty if it is not contacted."""
    volumes: VolumePlan = field(default_factory=VolumePlan)
    moves_volumes: bool = False
    """False if all volumes are given up: the host is lost, or the operator wants them deleted."""

    @property
    def kept(self) -> list[KeptVolume]:
        """The volumes that cannot move. Their data stay on the host."""
        return kept_volumes.choose_kept(self.holdings, self.volumes.moved_volumes) if self.moves_volumes else []

    @property
    def unplanned_tasks(self) -> list[Task]:
        """Tasks on the host that the moves do not cover, because no master or Marathon knows them."""
        apps = {move.app for move in self.moves.moves} if self.moves else set()
        frameworks = self.moves.others if self.moves else ()
        tasks = (task for agent in self.holdings for task in agent.tasks)
        return [task for task in tasks if task.app not in apps and task.framework not in frameworks]

    @property
    def interrupted(self) -> set[str]:
        """The apps and pods that lose instances without a replacement. Those that move with their data must return."""
        killed = self.moves.killed if self.moves else set()
        unplanned = {task.app for task in self.unplanned_tasks}
        return (killed | unplanned | self.volumes.lost_apps) - self.volumes.moved_apps


@dataclass
class Remove(Operation[Departure, Outcome]):
    host: Host
    force: bool = False
    timeout: float = TIMEOUT
    delete_volumes: bool = False
    meter: Meter = unmetered
    inventory: bytes | None = None
    """The text of the inventory with the host, if the file no longer lists it."""
    action = "remove"

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return [host for host in context.cluster.hosts if not (self.force and host.name == self.host.name)]

    def lost(self) -> Sequence[str]:
        return [self.host.name] if self.force else []

    def preconditions(self) -> Sequence[Precondition]:
        return [require_quorum_without(self.host.name)]

    def plan(self, context: ClusterReader) -> Departure:
        return departure(
            context, self.host, force=self.force, delete_volumes=self.delete_volumes, inventory=self.inventory
        )

    def impact(self, plan: Departure, context: ClusterReader) -> Impact:
        return Impact(applies=context.cluster, leaving=[plan.host.name], interrupted=plan.interrupted)

    def apply(self, plan: Departure, context: ClusterWriter) -> Outcome:
        depart(context, plan, self.timeout, self.meter)
        return Outcome()


@dataclass
class FinishDeparture(Operation[Update, Outcome]):
    """Updates the other hosts after an operation has deleted a host from the inventory, and was interrupted."""

    action: str
    name: str
    may_shrink = True

    def plan(self, context: ClusterReader) -> Update:
        return Update(**plan_steps(context, workflow.steps_for(context.limit), "Make these changes?").fields())

    def preview(self, plan: Update, context: ClusterReader) -> Update:
        plan = super().preview(plan, context)
        if plan.report:
            raise_if_failed(plan.report, AGAIN)
        plan = replace(plan, pending=True, question=plan.question if plan.pending else "")  # the marker has to go
        return replace(plan, upgrade=upgrade_of(context, plan.report))

    def apply(self, plan: Update, context: ClusterWriter) -> Outcome:
        update_other_hosts(context, self.name)
        return Outcome()


def departure(
    context: ClusterReader,
    host: Host,
    *,
    force: bool = False,
    delete_volumes: bool = False,
    inventory: bytes | None = None,
    successor: str = "",
) -> Departure:
    """What has to happen for a host to leave. Raises RefusedError if it cannot.

    `inventory` is the text that the file will have before that, and `successor` a host that will have joined by then.
    """
    path = context.cluster.path
    text = edit.without_host(path, host.name, inventory)
    if force:
        text = edit.with_lost_host(path, text, address_of(host))
    after = context.with_inventory(text)
    plan = Departure(
        question=f"Remove {host.name}?",
        changes=[PlannedRun(after, workflow.steps_for(after.limit))],
        host=host,
        force=force,
        inventory=text,
        zookeeper_members=[member.name for member in after.cluster.with_role(Role.ZOOKEEPER)],
    )
    if not force:
        alone = context.on(host).accepting("zookeeper-members")  # it will have left the ensemble by then
        steps = reset.steps(alone.limit, data=True, keep_access=frozenset())
        report = alone.dry_run_steps(steps, revert=True)
        raise_if_failed(report, f"if {host.name} is permanently lost, add --force")
        plan = replace(plan, changes=[*plan.changes, PlannedRun(alone, steps, revert=True)], dry_runs=[report])
        if host.has(Role.AGENT):
            plan = _with_agent(plan, alone, successor)
    if force or delete_volumes:
        plan = replace(plan, volumes=volume_moves.plan_giving_up(context, host))
    elif host.has(Role.AGENT):
        volumes = volume_moves.plan_moves(context, host, plan.holdings, successor)
        plan = replace(plan, volumes=volumes, moves_volumes=True)
    of_others = dry_run_of(after)
    return replace(plan, upgrade=upgrade_of(after, of_others), dry_runs=[*plan.dry_runs, of_others])


def dry_run_of(context: ClusterReader) -> Report:
    """What applying the inventory would change. A host that does not answer is left to the real run."""
    report = context.dry_run_steps(workflow.steps_for(context.limit), diff=True)
    if report.interrupted:
        raise KeyboardInterrupt
    return report


def upgrade_of(context: ClusterReader, dry_run: Report | None) -> ImplicitUpgrade | None:
    """The change of version that applying the inventory brings along.

    It is announced and not refused, because `upgrade` may itself be refused until a lost server has been replaced.
    """
    if not implicit.is_possible(context):
        return None
    return implicit.planned(context, dry_run or dry_run_of(context), use_canary=False)


def _with_agent(plan: Departure, context: ClusterReader, successor: str) -> Departure:
    with context.open_run() as run:
        run.gather()
    raise_if_failed(run.report, AGAIN)
    agent = run.facts[plan.host.name].mesos
    plan = replace(plan, holdings=at_stake(context))
    try:
        with context.apis() as apis:
            is_registered = apis.master().find(plan.host) is not None
    except MesosctlError:
        if agent.tasks:
            raise  # they could be moved, once a master responds
        return plan
    if not is_registered:
        return plan
    with draining(context, plan.host) as drain:
        return replace(plan, moves=drain.plan(successor))


def depart(context: ClusterWriter, plan: Departure, timeout: float, meter: Meter) -> None:
    """Empty the host's agent, undo everything on it, and remove it from the inventory and the other hosts' files."""
    host = plan.host
    if plan.force:
        abandon(context, plan)
        return
    if host.has(Role.AGENT):
        _empty_agent(context, plan, timeout, meter)
    _leave_ensemble(context, host)
    _undo(context.on(host), host, plan.kept)
    update_other_hosts(write_inventory(context, host.name, plan.inventory), host.name)


def abandon(context: ClusterWriter, plan: Departure) -> None:
    """Continue without a lost host."""
    host = plan.host
    names = volume_moves.hostnames(context.cluster, host)
    try:
        volume_moves.give_up_volumes(context, host, names)
        has_given_up = True
    except MesosctlError:  # Marathon may have run only there
        has_given_up = False
    mark_gone(context, host)
    after = write_inventory(context, host.name, plan.inventory)
    update_other_hosts(after, host.name)
    if not has_given_up:
        give_up_or_warn(after, host, names)


def _empty_agent(context: ClusterWriter, plan: Departure, timeout: float, meter: Meter) -> None:
    """Volumes move before the drain, so that an app whose move fails can start again where it was."""
    host = plan.host
    can_move = plan.moves_volumes and plan.volumes.is_known
    if can_move:
        volume_moves.move_volumes(context, host, plan.volumes, timeout, meter)
    if plan.moves:
        move_tasks(context, host, plan.moves, timeout)
    else:
        cancel_drain(context, host)
    if can_move:
        volume_moves.move_volumes(context, host, plan.volumes, timeout, meter)  # those that were created meanwhile
    if plan.moves_volumes:
        volume_moves.plan_giving_up(context, host).check_against(plan.volumes, host.name, "run this again")
    names = volume_moves.hostnames(context.cluster, host)
    if plan.volumes.is_known:
        volume_moves.give_up_volumes(context, host, names)
    else:
        give_up_or_warn(context, host, names)


def give_up_or_warn(context: ClusterWriter, host: Host, names: Collection[str]) -> None:
    """A cluster whose Marathon is down must still be able to lose a host."""
    try:
        volume_moves.give_up_volumes(context, host, names)
    except MesosctlError as error:
        context.events.warn(
            f"Marathon was not told that the volumes of {host.name} are gone: {error.what}. If an app waits for one: "
            f"mesosctl api -X DELETE '/v2/apps/APP/tasks?host={host.name}&wipe=true'"
        )


def _leave_ensemble(context: ClusterWriter, leaving: Host) -> None:
    if not leaving.has(Role.ZOOKEEPER):
        return
    idle = replace(leaving, roles=leaving.roles - {Role.ZOOKEEPER}, zookeeper_id=None)
    hosts = tuple(idle if host.name == idle.name else host for host in context.cluster.hosts)
    without_server = context.with_cluster(replace(context.cluster, hosts=hosts))
    raise_if_failed(without_server.apply_steps(workflow.ensemble_steps()), AGAIN)


def _undo(context: ClusterWriter, host: Host, kept: Sequence[KeptVolume]) -> None:
    without_other_login = locked_out(context)
    steps = reset.steps(context.limit, data=True, keep_access=without_other_login)
    if kept:
        # Steps are undone from last to first, so this one runs when the agent has stopped, just before the deletion.
        steps.insert([step.stage for step in steps].index(reset.DATA) + 1, kept_volumes.build_step(kept))
    raise_if_failed(context.apply_steps(steps, revert=True, release_locks=True), AGAIN)

    if without_other_login:
        context.events.warn(
            f"warning: {host.name}: {reset.KEY_KEPT}. `keys revoke` no longer reaches this host: once you have another "
            f"way in, delete the lines with mesosctl-{context.cluster.name} from authorized_keys of all its accounts"
        )


def update_other_hosts(context: ClusterWriter, name: str) -> None:
    """Apply an inventory that no longer has this host."""
    raise_if_failed(context.apply_steps(workflow.steps_for(context.limit), release_locks=True), AGAIN)
    departure_marker(context.cluster, name).unlink(missing_ok=True)


def mark_gone(context: ClusterWriter, host: Host) -> None:
    """Give up the agent of a lost host, and the drain that it was in."""
    mark_agent_gone(context, host)
    cancel_drain(context, host)


def mark_agent_gone(context: ClusterWriter, host: Host) -> None:
    """Let the masters refuse the agent of a lost host, and the frameworks replace its tasks."""
    if not host.has(Role.AGENT):
        return
    with context.apis() as apis:
        was_known = apis.master().mark_gone(host)
    if was_known:
        context.record_change("agent marked as gone", host.name)
    context.events.say(f"{host.name}: {'its tasks are being replaced' if was_known else 'no master knows its agent'}")


def cancel_drain(context: ClusterReader, host: Host) -> None:
    """Scale apps back if the agent was lost during a drain."""
    if not host.has(Role.AGENT):
        return
    with draining(context, host) as drain:
        if drain.is_unfinished:
            drain.undo()


def departure_marker(cluster: Cluster, name: str) -> Path:
    return ClusterState(cluster.state_dir).departure_marker(name)


def write_inventory(context: ClusterWriter, leaving: str, text: bytes) -> ClusterWriter:
    """Write the inventory, after a marker that lets the same command resume although the hosts have changed."""
    with state_folder(ClusterState(context.cluster.state_dir)):
        departure_marker(context.cluster, leaving).touch(mode=0o600)
    return context.write_inventory(text)


def has_left_inventory(cluster: Cluster, name: str) -> bool:
    """Whether an operation has deleted this host from the inventory, and stopped before the other hosts knew it."""
    return not cluster.has_host(name) and departure_marker(cluster, name).exists()


def host_named(cluster: Cluster, name: str) -> Host:
    """Raises UsageError."""
    if not cluster.has_host(name):
        known = ", ".join(host.name for host in cluster.hosts)
        raise UsageError(f"the inventory has no host {name}", fix=f"known: {known}")
    return cluster.host(name)


def address_of(host: Host) -> str:
    """The IP address by which the other hosts know a host. Raises UsageError if nobody knows it."""
    if not is_address(host.ip):
        fix = f"give it its `address` in {'host_settings' if host.name == host.entry else 'the inventory'} first"
        raise UsageError(f"no host can resolve {host.entry}", fix=fix)
    return host.ip
