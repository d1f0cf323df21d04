"""The operation behind `mesosctl patch` and `mesosctl reboot`.

Each host takes a "turn": it gets its OS updates and, where needed, is drained of its tasks and rebooted. The first host
takes its turn alone, as a canary. Then the "servers" (hosts with any role besides the agent) follow one at a time, and
the agents follow in batches. All servers must work before each batch begins, and the first failure stops the operation.
At the end, apps that the drains have left on a single host can be spread again.

Marker files on the hosts record requested reboots and drains, so that an interrupted command can be resumed.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from mesosctl.clients import workloads
from mesosctl.clients.jobs import runs_by_host
from mesosctl.inspection.status import status
from mesosctl.model import Host, Role
from mesosctl.operations.agents.drain import TIMEOUT
from mesosctl.operations.base import Impact, Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.patch import batches, needs, planning, spreading, turn
from mesosctl.operations.patch.batches import Occupancy
from mesosctl.operations.patch.planning import Turn
from mesosctl.problems import Problem
from mesosctl.problems.refusals import refuse
from mesosctl.support.text import host_list, plural
from mesosctl.tasks.status import HostStatus


@dataclass(frozen=True, slots=True, kw_only=True)
class PatchPlan(Plan):
    turns: Sequence[Turn]
    """A turn for each host that needs updates, a reboot or the end of a drain, in the planned order."""
    is_resumed: bool
    """Whether this continues an interrupted run."""
    batch_size: int
    """How many agents may take their turns together."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Patched(Outcome):
    rebooted: Sequence[str]
    """The names of the hosts that were rebooted."""
    spread: Sequence[str] = ()
    """The ids of the apps and pods that were spread again."""
    on_one_host: Sequence[str] = ()
    """The ids of the apps and pods that the operation has left on a single host, although they could be spread."""


@dataclass
class Patch(Operation[PatchPlan, Patched]):
    """Updates and reboots the selected hosts.

    `mesosctl patch` sets `with_updates`: the operation installs updates, and reboots the hosts that need a reboot. For
    `mesosctl reboot`, it installs nothing and reboots all selected hosts.
    """

    with_updates: bool
    timeout: float = TIMEOUT
    spreads: bool | None = None
    """Whether to spread the apps that are left on a single host. With None, the operator is asked."""

    def __post_init__(self) -> None:
        self.action = "patch" if self.with_updates else "reboot"

    def plan(self, context: ClusterReader) -> PatchPlan:
        """Ask the hosts what they need, refuse what is unsafe, and put the hosts in order."""
        host_needs = self._gather_needs(context)
        is_resumed = any(need.is_requested or need.drained_by == self.action for need in host_needs.values())
        if not self.with_updates:
            host_needs = {name: _adjust_for_reboot(need, is_resumed) for name, need in host_needs.items()}
        # Select the hosts that have anything to do (`any`). Also select a host whose updates could not be listed
        # (`read_error`), so that its problem is reported below.
        hosts = [host for host in context.limit.hosts if host_needs[host.name].any or host_needs[host.name].read_error]

        statuses = _gather_server_statuses(context)
        if hosts:
            _refuse_broken_servers(statuses)

        occupancy = _read_occupancy(context, hosts)
        turns = [Turn(host=host, needs=host_needs[host.name], moves=occupancy.plan_drain(host)) for host in hosts]
        self._refuse_unsafe(turns, context)
        turns = planning.order_turns([planned for planned in turns if planned.needs.any], statuses)

        question = f"{self.action.capitalize()} {plural(len(turns), 'host')} of {context.cluster.name}?"
        size = batches.compute_batch_size(context.cluster.hosts, context.options.parallel)
        return PatchPlan(pending=bool(turns), question=question, turns=turns, is_resumed=is_resumed, batch_size=size)

    def impact(self, plan: PatchPlan, context: ClusterReader) -> Impact:
        """Declare which apps may be broken afterwards.

        An agent that was already drained before this operation stays drained. So an app that loses tasks on such an
        agent may not recover. All other apps must work again when their host returns.
        """
        drain_plans = (turn.moves for turn in plan.turns if turn.moves and turn.moves.agent.deactivated)
        return Impact(interrupted={app for moves in drain_plans for app in moves.killed})

    def apply(self, plan: PatchPlan, context: ClusterWriter) -> Patched:
        """Take the hosts through their turns, batch by batch."""
        # Mark all hosts first, so that a resumed run knows which of them still have to reboot.
        if not self.with_updates and not plan.is_resumed:
            turn.apply_quietly(context.on(*(planned.host for planned in plan.turns)), turn.REQUEST_REBOOT)

        rebooted: list[str] = []
        for batch, done in self._choose_batches(plan, context):
            names = host_list([host.name for host in batch.hosts], 80)
            context.events.say(f"\n{names} ({_format_positions(done, len(batch.hosts))} of {len(plan.turns)})")
            rebooted += self._run_batch(batch, context)
            context.events.say(f"{names} {'are' if len(batch.hosts) > 1 else 'is'} back in service")

        spread, on_one_host = self._spread_apps(plan, context)
        return Patched(rebooted=rebooted, spread=spread, on_one_host=on_one_host)

    def _spread_apps(self, plan: PatchPlan, context: ClusterWriter) -> tuple[list[str], list[str]]:
        """Spread the apps that the drains have left on one host, if that is wanted.

        Return the ids of the apps that were spread, and of those that are still on one host.
        """
        hosts = [planned.host for planned in plan.turns]
        occupancy = _read_occupancy(context, hosts)
        moved_apps = _list_moved_apps(plan, occupancy)
        spreading_plans = spreading.plan_spreading(occupancy, moved_apps)
        crowded = spreading.map_apps_to_hosts(spreading_plans)
        if not crowded:
            return [], []

        context.events.say("\nThese apps now depend on a single host:")
        for app, host in crowded.items():
            context.events.say(f"  {app}: all {occupancy.workloads[app].desired_instances} instances run on {host}")
        question = "Spread them again? Replacements start before any instance is stopped."
        is_wanted = context.events.offer(question) if self.spreads is None else self.spreads
        if not is_wanted:
            return [], list(crowded)

        for moves in spreading_plans:
            spreading.spread_apps(context, moves, self.timeout)
        left = spreading.map_apps_to_hosts(spreading.plan_spreading(_read_occupancy(context, hosts), crowded))
        return [app for app in crowded if app not in left], list(left)

    def _gather_needs(self, context: ClusterReader) -> dict[str, needs.Needs]:
        with context.open_run() as run:
            run.gather()
            by_host = needs.gather_needs(run, run.facts, with_updates=self.with_updates)
        raise_if_failed(run.report, "nothing was changed. To skip that host, select the others with --limit")
        return by_host

    def _refuse_unsafe(self, turns: Sequence[Turn], context: ClusterReader) -> None:
        """Raise RefusedError if a turn has a problem that the operator has not overridden with `--accept`."""
        problems = (problem for planned in turns for problem in planned.find_refusals())
        refuse(problems, context.accepted, command=self.action)

    def _choose_batches(self, plan: PatchPlan, context: ClusterWriter) -> Iterator[tuple[turn.Batch, int]]:
        """Yield each batch, with the number of hosts that are already done.

        A batch is chosen only when the previous batch is done and all servers work again.
        """
        pending = list(plan.turns)
        while pending:
            cluster_status = turn.wait_until_working(context, _list_servers(context), self.timeout)
            done = len(plan.turns) - len(pending)
            # Leaders are rebooted after the other servers. The leaders may have changed, so sort the remaining hosts
            # again.
            if done:
                pending = planning.order_remaining_turns(pending, {host.host: host for host in cluster_status.hosts})

            # Earlier turns have moved tasks, so ask again what runs where.
            occupancy = _read_occupancy(context, [waiting.host for waiting in pending])
            size = plan.batch_size if done else 1  # the first host is the canary
            batch = turn.Batch(context, batches.choose_next_batch(pending, size, occupancy), self.timeout)
            chosen = {host.name for host in batch.hosts}
            pending = [waiting for waiting in pending if waiting.host.name not in chosen]
            yield batch, done

    def _run_batch(self, batch: turn.Batch, context: ClusterWriter) -> list[str]:
        """Lock and check the batch's hosts, and update and reboot them. Return the names of the rebooted hosts."""
        servers = _list_servers(context)
        # Lock the selected servers again with each batch, so that their locks do not expire during a long operation.
        context.lock_hosts([*batch.hosts, *(host for host in servers if host in context.limit.hosts)])
        self._refuse_unsafe(batch.turns, context)
        return batch.take_turns(servers)


def _list_moved_apps(plan: PatchPlan, occupancy: Occupancy) -> set[str]:
    """Return the ids of the apps and pods that have lost an instance on one of the plan's hosts.

    What an interrupted run has moved is unknown, so after such a run all apps count.
    """
    if plan.is_resumed:
        return set(occupancy.workloads)
    running = {instance.task for app in occupancy.workloads.values() for instance in app.active}
    moves = (move for planned in plan.turns if planned.moves for move in planned.moves.moves)
    return {move.app for move in moves if not running.issuperset(move.tasks)}


def _format_positions(done: int, count: int) -> str:
    """Return the positions of the next hosts in the order, such as `4` or `4 to 6`."""
    return f"{done + 1} to {done + count}" if count > 1 else str(done + 1)


def _gather_server_statuses(context: ClusterReader) -> dict[str, HostStatus]:
    with context.on(*_list_servers(context)).open_run() as run:
        return {host.host: host for host in status.gather_status(run).hosts}


def _refuse_broken_servers(statuses: Mapping[str, HostStatus]) -> None:
    if broken := [name for name, host in statuses.items() if not status.is_host_working(host)]:
        what = "is not working, so the cluster may not survive the reboot of another server"
        fix = "repair it first: `mesosctl doctor` says how"
        refuse([Problem(id="server-down", hosts=tuple(broken), text=what, fix=fix)])


def _list_servers(context: ClusterReader) -> list[Host]:
    return [host for host in context.cluster.hosts if planning.is_more_than_agent(host)]


def _adjust_for_reboot(current: needs.Needs, is_resumed: bool) -> needs.Needs:
    """Return a host's needs for `mesosctl reboot`.

    Every host must reboot. But if an interrupted run is resumed, only the hosts whose reboot request is still pending
    must reboot.
    """
    return replace(current, reboot=needs.ON_REQUEST if current.is_requested or not is_resumed else "")


def _read_occupancy(context: ClusterReader, hosts: Sequence[Host]) -> Occupancy:
    """Ask the master and Marathon what runs on which agent. The result is empty if none of `hosts` is an agent."""
    if not any(host.has(Role.AGENT) for host in hosts):
        return Occupancy()
    with context.apis() as apis:
        master = apis.master()
        marathon = apis.marathon if context.cluster.with_role(Role.MARATHON) else None
        app_states = workloads.read_states(marathon) if marathon else {}
        job_runs = runs_by_host(marathon) if marathon else {}
        marathon_id = marathon.framework_id() if marathon else None
        other_frameworks = {
            agent_id: tuple(name for id, name in frameworks.items() if id != marathon_id)
            for agent_id, frameworks in master.frameworks_by_agent().items()
        }
        return Occupancy(master.agents(), app_states, other_frameworks, job_runs)
