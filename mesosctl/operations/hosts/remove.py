"""The operation behind `mesosctl remove`, which takes a host out of the cluster for good.

The operation moves the host's persistent volumes and tasks to other agents, and takes the host's ZooKeeper server out
of the ensemble. It then undoes everything that mesosctl has set up on the host, but keeps the volumes that cannot move.
Finally it deletes the host from the inventory, and reconfigures the other hosts.

Each step can be repeated, so after an interruption the operator runs the same command again. While a removal is
unfinished, an empty file on the operator's machine remembers the host's name. This file is the "departure marker".

With `--force` the host counts as lost: it is never contacted, and its tasks and volumes are given up. `mesosctl
replace` uses the functions of this module too.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from mesosctl.apps.operations.drain_plan import Moves
from mesosctl.apps.operations.volume_plan import VolumePlan
from mesosctl.clients.trash import Holdings
from mesosctl.clients.volumes import Task
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.inventory import edit
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.private_files import lock_state_folder
from mesosctl.model.report import Report
from mesosctl.model.state import ClusterState
from mesosctl.operations import port_filters, workflow
from mesosctl.operations.access.operator_key import find_locked_out_hosts
from mesosctl.operations.agents.drain import TIMEOUT, move_tasks, open_drain
from mesosctl.operations.agents.workloads_at_risk import list_holdings_at_risk
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, PlannedRun, Precondition, plan_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.preconditions import require_quorum_without
from mesosctl.operations.setup import reset
from mesosctl.operations.storage import kept_volumes, lost_volumes, volume_moves
from mesosctl.operations.storage.kept_volumes import KeptVolume
from mesosctl.operations.storage.volume_data import Meter, show_no_progress
from mesosctl.operations.upgrade import implicit
from mesosctl.operations.upgrade.implicit import ImplicitUpgrade
from mesosctl.support.addresses import is_address

RETRY_ADVICE = "then run this again"
"""The end of the advice that is printed after a failure."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Update(Plan):
    """The plan to apply a changed inventory to the hosts that stay."""

    upgrade: ImplicitUpgrade | None = None
    """Set if applying the inventory also changes the version of the software on those hosts."""
    dry_runs: Sequence[Report] = ()
    """The dry runs of all parts of the operation. They show which services will restart."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Departure(Update):
    """The plan for one host to leave the cluster."""

    host: Host
    force: bool
    """Whether the host is lost for good, and is therefore not contacted."""
    inventory: bytes
    """The text of the inventory without the host."""
    zookeeper_members: Sequence[str]
    """The names of the ZooKeeper servers that stay."""
    moves: Moves | None = None
    """How the host's tasks will move to other agents. None if the host has no agent, or if no master knows its
    agent.
    """
    holdings: Sequence[Holdings] = ()
    """The tasks and volumes on the host's agent. Empty if the host is not contacted."""
    volumes: VolumePlan = field(default_factory=VolumePlan)
    """Which of the host's persistent volumes will move, and which will be lost."""
    moves_volumes: bool = False
    """False if all volumes are given up, because the host is lost or the operator wants the volumes deleted."""
    keeps_stopped: bool = False
    """Whether the instances that lose their volumes stay stopped until they are restored."""
    stranded_apps: Sequence[str] | None = None
    """The apps and pods that Marathon last saw on a lost host, where they may still run. None if that is unknown."""

    @property
    def kept(self) -> list[KeptVolume]:
        """The volumes that cannot move. Their data stay on the host."""
        return kept_volumes.choose_kept(self.holdings, self.volumes.moved_volumes) if self.moves_volumes else []

    @property
    def unplanned_tasks(self) -> list[Task]:
        """The tasks on the host that `moves` does not cover, because no master or Marathon knows these tasks."""
        apps = {move.app for move in self.moves.moves} if self.moves else set()
        frameworks = self.moves.others if self.moves else ()
        tasks = (task for agent in self.holdings for task in agent.tasks)
        return [task for task in tasks if task.app not in apps and task.framework not in frameworks]

    @property
    def interrupted(self) -> set[str]:
        """The ids of the apps and pods that lose instances without a replacement.

        After the operation, mesosctl checks that all other apps still work. An app that moves together with its volumes
        is not included here, so it is checked too.
        """
        killed = self.moves.killed if self.moves else set()
        unplanned = {task.app for task in self.unplanned_tasks}
        return (killed | unplanned | self.volumes.lost_apps) - self.volumes.moved_apps


@dataclass
class Remove(Operation[Departure, Outcome]):
    """Removes one host. The fields are mostly the options of `mesosctl remove`."""

    host: Host
    force: bool = False
    timeout: float = TIMEOUT
    delete_volumes: bool = False
    keep_stopped: bool | None = None
    """None if the operator has chosen neither `--keep-stopped` nor `--start-empty`."""
    meter: Meter = show_no_progress
    """Reports the progress of copying a volume."""
    inventory: bytes | None = None
    """The text of the inventory with the host still in it. Set only if the host has already been deleted from the
    file.
    """
    action = "remove"

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return [host for host in context.cluster.hosts if not (self.force and host.name == self.host.name)]

    def list_lost_hosts(self) -> Sequence[str]:
        return [self.host.name] if self.force else []

    def preconditions(self) -> Sequence[Precondition]:
        return [require_quorum_without(self.host.name)]

    def plan(self, context: ClusterReader) -> Departure:
        plan = plan_departure(
            context, self.host, force=self.force, delete_volumes=self.delete_volumes, inventory=self.inventory
        )
        return self.add_lost_host(plan, context) if self.force else self.add_holds(plan, context)

    def add_holds(self, plan: Departure, context: ClusterReader) -> Departure:
        """Return the plan with `keeps_stopped` decided. Raises RefusedError if Marathon cannot hold the instances."""
        keeps_stopped = not self.delete_volumes if self.keep_stopped is None else self.keep_stopped
        if keeps_stopped and plan.force and not plan.volumes.is_known:
            plan = replace(plan, volumes=lost_volumes.await_losses(context, self.host))
        if keeps_stopped and plan.volumes.losses:
            lost_volumes.require_holding_leader(context, self.host, plan.volumes, is_lost=plan.force)
        return replace(plan, keeps_stopped=keeps_stopped)

    def add_lost_host(self, plan: Departure, context: ClusterReader) -> Departure:
        """Return the plan with the holds, and what only a lost host needs: its apps, and a question about its power."""
        plan = self.add_holds(plan, context)
        return replace(
            plan,
            question=f"Is {self.host.name} switched off? To continue, type off",
            answer="off",
            stranded_apps=_list_stranded_apps(context, self.host, plan.volumes),
        )

    def impact(self, plan: Departure, context: ClusterReader) -> Impact:
        return Impact(desired_cluster=context.cluster, leaving=[plan.host.name], interrupted=plan.interrupted)

    def apply(self, plan: Departure, context: ClusterWriter) -> Outcome:
        remove_host(context, plan, self.timeout, self.meter)
        return Outcome()


@dataclass
class FinishDeparture(Operation[Update, Outcome]):
    """Finishes a `remove` or `replace` that was interrupted after it had deleted the host from the inventory.

    What remains to be done is to reconfigure the other hosts.
    """

    action: str
    name: str
    """The name of the host that has left."""
    may_shrink = True
    """Accept an inventory that is down to a single server, although the cluster's hosts still remember more servers."""

    def plan(self, context: ClusterReader) -> Update:
        plan = plan_steps(context, workflow.build_bootstrap_steps(context.limit), "Make these changes?")
        return Update(**plan.fields())

    def preview(self, plan: Update, context: ClusterReader) -> Update:
        plan = super().preview(plan, context)
        if plan.report:
            raise_if_failed(plan.report, RETRY_ADVICE)

        # Even if no host differs, `apply` must run to delete the departure marker. That needs no confirmation.
        plan = replace(plan, pending=True, question=plan.question if plan.pending else "")
        return replace(plan, upgrade=plan_implicit_upgrade(context, plan.report))

    def apply(self, plan: Update, context: ClusterWriter) -> Outcome:
        update_other_hosts(context, self.name)
        return Outcome()


def plan_departure(
    context: ClusterReader,
    host: Host,
    *,
    force: bool = False,
    delete_volumes: bool = False,
    inventory: bytes | None = None,
    successor: str = "",
) -> Departure:
    """Return the plan for a host to leave the cluster. Raises RefusedError if the host cannot leave.

    `force` means that the host is lost. `inventory` is the text of the inventory from which the host is to be deleted.
    By default, the file's present text is used. `mesosctl replace` adds a new host first. It passes the text with that
    new host, and the new host's name as `successor`.
    """
    path = context.cluster.path
    text = edit.without_host(path, host.name, inventory)
    if force:
        text = edit.with_lost_host(path, text, require_ip_address(host))

    remaining_context = context.with_inventory(text)
    plan = Departure(
        question=f"Remove {host.name}?",
        changes=[PlannedRun(remaining_context, workflow.build_bootstrap_steps(remaining_context.limit))],
        host=host,
        force=force,
        inventory=text,
        zookeeper_members=[member.name for member in remaining_context.cluster.with_role(Role.ZOOKEEPER)],
    )

    # Make a dry run of the cleanup of the leaving host, and plan the move of its tasks.
    if not force:
        # A safety check would refuse to clean up a member of the ZooKeeper ensemble. Skip that check, because the host
        # will have left the ensemble before the real cleanup.
        leaving_context = context.on(host).waiving("zookeeper-members")
        steps = reset.build_steps(leaving_context.limit, data=True, keep_access=frozenset())
        report = leaving_context.dry_run_steps(steps, revert=True)
        raise_if_failed(report, f"if {host.name} is permanently lost, add --force")
        reset.refuse_mounted_folders(leaving_context, data=True)
        plan = replace(
            plan, changes=[*plan.changes, PlannedRun(leaving_context, steps, revert=True)], dry_runs=[report]
        )
        if host.has(Role.AGENT):
            plan = _add_agent_to_plan(plan, leaving_context, successor)

    # Decide what happens to the host's persistent volumes.
    if force or delete_volumes:
        plan = replace(plan, volumes=volume_moves.plan_giving_up(context, host))
    elif host.has(Role.AGENT):
        volumes = volume_moves.plan_moves(context, host, plan.holdings, successor)
        plan = replace(plan, volumes=volumes, moves_volumes=True)

    # Find out what will change on the hosts that stay.
    remaining_dry_run = dry_run_inventory(remaining_context)
    return replace(
        plan,
        upgrade=plan_implicit_upgrade(remaining_context, remaining_dry_run),
        dry_runs=[*plan.dry_runs, remaining_dry_run],
    )


def _list_stranded_apps(context: ClusterReader, host: Host, volumes: VolumePlan) -> list[str] | None:
    """Return the apps and pods that have an instance on a lost host, or None if Marathon cannot be asked."""
    if not host.has(Role.AGENT):
        return []
    if not volumes.is_known:
        return None
    hostnames = volume_moves.list_agent_hostnames(context.cluster, host)
    with suppress(MesosctlError), open_drain(context, host) as drain:
        apps = drain.read_workloads().items()
        placed = {id for id, app in apps if any(instance.host in hostnames for instance in app.placed)}
        return sorted(placed | volumes.lost_apps)
    return None


def dry_run_inventory(context: ClusterReader) -> Report:
    """Return a report of what applying the inventory would change.

    A host that does not answer causes no error here. That failure is handled when the inventory is really applied.
    """
    report = context.dry_run_steps(workflow.build_bootstrap_steps(context.limit), diff=True)
    if report.interrupted:
        raise KeyboardInterrupt
    return report


def plan_implicit_upgrade(context: ClusterReader, dry_run: Report | None) -> ImplicitUpgrade | None:
    """Return the change of software version that applying the inventory would cause, or None if there is none.

    Other commands refuse such a change, and tell the operator to run `mesosctl upgrade` first. A removal only announces
    the change, because `mesosctl upgrade` may itself be refused until a lost server has been replaced.
    """
    if not implicit.may_be_due(context):
        return None
    return implicit.plan_upgrade(context, dry_run or dry_run_inventory(context), use_canary=False)


def _add_agent_to_plan(plan: Departure, context: ClusterReader, successor: str) -> Departure:
    """Return a copy of the plan that lists the leaving agent's tasks and volumes, and how the tasks will move.

    The plan gets no moves if no master knows the agent, or if no master answers and the agent has no tasks.
    """
    with context.open_run() as run:
        run.gather()
    raise_if_failed(run.report, RETRY_ADVICE)
    mesos_facts = run.facts[plan.host.name].mesos
    plan = replace(plan, holdings=list_holdings_at_risk(context))

    try:
        with context.apis() as apis:
            is_registered = apis.master().find(plan.host) is not None
    except MesosctlError:
        if mesos_facts.tasks:
            # The tasks could be moved once a master responds, so do not give them up.
            raise
        return plan
    if not is_registered:
        return plan

    with open_drain(context, plan.host) as drain:
        return replace(plan, moves=drain.plan(successor))


def remove_host(context: ClusterWriter, plan: Departure, timeout: float, meter: Meter) -> None:
    """Carry out the plan: empty the agent, clean up the host, edit the inventory, and reconfigure the other hosts."""
    host = plan.host
    if plan.force:
        abandon_lost_host(context, plan)
        return

    if host.has(Role.AGENT):
        _empty_agent(context, plan, timeout, meter)
    _leave_ensemble(context, host)
    _clean_up_host(context.on(host), host, plan.kept)
    update_other_hosts(write_inventory(context, host.name, plan.inventory), host.name)


def abandon_lost_host(context: ClusterWriter, plan: Departure) -> None:
    """Remove a lost host without contacting it: give up its volumes and its agent, and reconfigure the other hosts."""
    host = plan.host
    agent_hostnames = volume_moves.list_agent_hostnames(context.cluster, host)
    try:
        volume_moves.give_up_volumes(context, host, agent_hostnames, holds=plan.keeps_stopped)
        has_given_up = True
    # The only Marathon may have run on the lost host. Giving up the volumes is tried again below, after the other hosts
    # have been reconfigured.
    except MesosctlError:
        if plan.keeps_stopped and not lost_volumes.is_only_marathon(context.cluster, host):
            raise
        has_given_up = False

    # Once the agent is marked as gone, Marathon replaces every instance that is not held by an empty one.
    must_hold_first = plan.keeps_stopped and not has_given_up
    if not must_hold_first:
        mark_gone(context, host)
    remaining_context = write_inventory(context, host.name, plan.inventory)
    update_other_hosts(remaining_context, host.name)
    if must_hold_first:
        volume_moves.give_up_volumes(remaining_context, host, agent_hostnames, holds=True)
        mark_gone(remaining_context, host)
    elif not has_given_up:
        give_up_or_warn(remaining_context, host, agent_hostnames, holds=False)


def _empty_agent(context: ClusterWriter, plan: Departure, timeout: float, meter: Meter) -> None:
    """Move the agent's volumes and tasks to other agents, and give up the volumes that remain.

    The volumes move before the agent is drained. If a volume cannot be moved, its app can then still start again on
    this agent.
    """
    host = plan.host
    can_move = plan.moves_volumes and plan.volumes.is_known
    if can_move:
        volume_moves.move_volumes(context, host, plan.volumes, timeout, meter)

    if plan.moves:
        move_tasks(context, host, plan.moves, timeout)
    else:
        cancel_drain(context, host)

    if can_move:
        # Move the volumes that were created during the drain.
        volume_moves.move_volumes(context, host, plan.volumes, timeout, meter)

    # Volumes that are still on the host are about to be given up. Raise an error if these are more than the operator
    # has confirmed.
    if plan.moves_volumes:
        volume_moves.plan_giving_up(context, host).check_against(plan.volumes, host.name, "run this again")
    agent_hostnames = volume_moves.list_agent_hostnames(context.cluster, host)
    if plan.volumes.is_known:
        volume_moves.give_up_volumes(context, host, agent_hostnames, holds=plan.keeps_stopped)
    else:
        give_up_or_warn(context, host, agent_hostnames, holds=plan.keeps_stopped)


def give_up_or_warn(context: ClusterWriter, host: Host, agent_hostnames: Collection[str], *, holds: bool) -> None:
    """Tell Marathon that the host's volumes are gone. If that fails, only warn.

    A warning is enough, because it must be possible to remove a host while Marathon is down. `agent_hostnames` are the
    names by which Marathon may know the host.
    """
    try:
        volume_moves.give_up_volumes(context, host, agent_hostnames, holds=holds)
    except MesosctlError as error:
        context.events.warn(
            f"Marathon was not told that the volumes of {host.name} are gone: {error.what}. If an app waits for one: "
            "`mesosctl doctor` lists the ways to get its data back"
        )


def _leave_ensemble(context: ClusterWriter, leaving: Host) -> None:
    """Take the host's ZooKeeper server out of the ensemble, if it has one."""
    if not leaving.has(Role.ZOOKEEPER):
        return
    host_without_zookeeper = replace(leaving, roles=leaving.roles - {Role.ZOOKEEPER}, zookeeper_id=None)
    hosts = tuple(
        host_without_zookeeper if host.name == host_without_zookeeper.name else host for host in context.cluster.hosts
    )
    without_server = context.with_cluster(replace(context.cluster, hosts=hosts))
    raise_if_failed(without_server.apply_steps(workflow.build_zookeeper_steps()), RETRY_ADVICE)


def _clean_up_host(context: ClusterWriter, host: Host, kept: Sequence[KeptVolume]) -> None:
    """Undo everything that mesosctl has set up on the host, and delete the host's data except the `kept` volumes.

    The operator's SSH key stays on the host if removing it would leave nobody able to log in.
    """
    hosts_needing_key = find_locked_out_hosts(context)
    steps = reset.build_steps(context.limit, data=True, keep_access=hosts_needing_key)
    if kept:
        # Steps are undone from last to first. So the step that saves the kept volumes runs when the agent has stopped,
        # just before the step that deletes the data.
        deletion_index = [step.stage for step in steps].index(reset.DATA)
        steps.insert(deletion_index + 1, kept_volumes.build_step(kept))
    raise_if_failed(context.apply_steps(steps, revert=True, release_locks=True), RETRY_ADVICE)

    if hosts_needing_key:
        context.events.warn(
            f"warning: {host.name}: {reset.KEY_KEPT_NOTE}. "
            "`keys revoke` no longer reaches this host: once you have another "
            f"way in, delete the lines with mesosctl-{context.cluster.name} from authorized_keys of all its accounts"
        )


def apply_inventory(context: ClusterWriter, *, release_locks: bool = False) -> None:
    """Configure all hosts that answer. Raises MesosctlError afterwards if one is left with its old settings."""
    report = context.apply_inventory(release_locks=release_locks)
    if any(facts.firewall.task_port_rules or facts.firewall.added for facts in context.facts.values()):
        missed = {name: failure for name, failure in report.failures.items() if name in context.unreachable}
        port_filters.warn_of_missed_hosts(missed, context)
    raise_if_failed(report, RETRY_ADVICE)


def update_other_hosts(context: ClusterWriter, name: str) -> None:
    """Apply the inventory, which no longer lists the host `name`, and delete that host's departure marker."""
    apply_inventory(context, release_locks=True)
    get_departure_marker(context.cluster, name).unlink(missing_ok=True)


def mark_gone(context: ClusterWriter, host: Host) -> None:
    """Mark the agent of a lost host as gone, and cancel its drain if one was under way."""
    mark_agent_gone(context, host)
    cancel_drain(context, host)


def mark_agent_gone(context: ClusterWriter, host: Host) -> None:
    """Tell the masters that a lost host's agent is gone.

    The masters will refuse that agent if it returns, and the frameworks will replace its tasks.
    """
    if not host.has(Role.AGENT):
        return
    with context.apis() as apis:
        was_known = apis.master().mark_gone(host)
    if was_known:
        context.record_change("agent marked as gone", host.name)
    context.events.say(f"{host.name}: {'its tasks are being replaced' if was_known else 'no master knows its agent'}")


def cancel_drain(context: ClusterReader, host: Host) -> None:
    """Cancel an unfinished drain of the host's agent.

    A drain adds instances to apps while it moves their tasks, so these apps are scaled back down. A drain can be left
    unfinished when the agent is lost, for example.
    """
    if not host.has(Role.AGENT):
        return
    with open_drain(context, host) as drain:
        if drain.is_unfinished:
            drain.undo()


def get_departure_marker(cluster: Cluster, name: str) -> Path:
    """Return the path of the file that exists while the host `name` is leaving the cluster."""
    return ClusterState(cluster.state_dir).departure_marker(name)


def write_inventory(context: ClusterWriter, leaving: str, text: bytes) -> ClusterWriter:
    """Write a new inventory, and return the context for it.

    The departure marker of the `leaving` host is created first. If the command is interrupted and run again, the marker
    shows that the removal is unfinished, even if the inventory no longer lists the host.
    """
    with lock_state_folder(ClusterState(context.cluster.state_dir)):
        get_departure_marker(context.cluster, leaving).touch(mode=0o600)
    return context.write_inventory(text)


def has_left_inventory(cluster: Cluster, name: str) -> bool:
    """Whether an operation has deleted this host from the inventory, but has not yet reconfigured the other hosts."""
    return not cluster.has_host(name) and get_departure_marker(cluster, name).exists()


def require_host(cluster: Cluster, name: str) -> Host:
    """Return the inventory's host with this name. Raises UsageError if there is none."""
    if not cluster.has_host(name):
        known = ", ".join(host.name for host in cluster.hosts)
        raise UsageError(f"the inventory has no host {name}", fix=f"known: {known}")
    return cluster.host(name)


def require_ip_address(host: Host) -> str:
    """Return the IP address by which the other hosts know `host`.

    Raises UsageError if the inventory lists the host by a name that none of the hosts can resolve.
    """
    if not is_address(host.ip):
        fix = f"give it its `address` in {'host_settings' if host.name == host.entry else 'the inventory'} first"
        raise UsageError(f"no host can resolve {host.entry}", fix=fix)
    return host.ip
