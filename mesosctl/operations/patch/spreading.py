"""Spreads the apps again whose instances `mesosctl patch` or `reboot` has left on a single host.

With two agents, the second drain moves every instance to the first agent, whose failure would then stop the whole app.
Spreading is a partial drain of that agent: some instances get replacements elsewhere, and are stopped once those are
ready. The app's definition does not change, and its other instances keep running.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence

from mesosctl.apps.operations.drain import Drain
from mesosctl.apps.operations.drain_plan import Move, Moves
from mesosctl.clients import requirements
from mesosctl.clients.master import Agent, is_agent_of_host
from mesosctl.clients.placement import Room, list_placed_agents, predict_fits
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.operations.context import ClusterWriter
from mesosctl.operations.patch import turn
from mesosctl.operations.patch.batches import Occupancy


def plan_spreading(occupancy: Occupancy, app_ids: Collection[str]) -> list[Moves]:
    """Return the moves that would spread those of these apps that run on one host, with one `Moves` for each agent."""
    usable = [agent for agent in occupancy.agents if agent.connected and not agent.deactivated]
    rooms = {agent.id: Room.from_free(agent) for agent in usable}

    moves_by_agent: dict[str, list[Move]] = {}
    for app in occupancy.workloads.values():
        agent = _find_only_agent(app, usable) if app.id in app_ids else None
        if agent and (count := _count_instances_to_move(app, agent, usable, rooms)):
            # Replace the instances that are not ready first.
            leaving = sorted(app.active, key=lambda instance: instance.ready)[:count]
            tasks = tuple(instance.task for instance in leaving)
            move = Move(app=app.id, tasks=tasks, instances=app.desired_instances, required_elsewhere=count)
            moves_by_agent.setdefault(agent.id, []).append(move)
    return [Moves(agent, tuple(moves_by_agent[agent.id]), others=()) for agent in usable if agent.id in moves_by_agent]


def _find_only_agent(app: AppState, usable: Sequence[Agent]) -> Agent | None:
    """Return the agent that runs all of the app's instances, or None if there is none or the app cannot move now."""
    is_settled = len(app.active) == app.desired_instances and not app.actions
    if len(app.active) < 2 or not is_settled or requirements.why_pinned(app):
        return None
    return next((agent for agent in usable if not app.outside(agent)), None)


def _count_instances_to_move(app: AppState, source: Agent, usable: Sequence[Agent], rooms: dict[str, Room]) -> int:
    """Return how many instances must leave `source` for an even spread, as far as they fit elsewhere.

    Their resources are subtracted from `rooms`, which has the room of each agent by id.
    """
    others = [agent for agent in usable if agent.hostname != source.hostname]
    placed = list_placed_agents(app, usable)
    arrivals: Counter[str] = Counter()
    while True:
        fits = predict_fits(app, others, placed, lambda agent: rooms[agent.id])
        target = min((fit.agent for fit in fits if fit.fits), key=lambda agent: arrivals[agent.id], default=None)
        staying_count = len(app.active) - arrivals.total()
        if target is None or staying_count - arrivals[target.id] < 2:
            return arrivals.total()

        arrivals[target.id] += 1
        placed.append(target)
        rooms[target.id] = rooms[target.id].subtract_instance(app)


def map_apps_to_hosts(plans: Sequence[Moves]) -> Mapping[str, str]:
    """Return the name of the host that runs all instances of each app in these plans, by app id."""
    return {move.app: plan.agent.hostname for plan in plans for move in plan.moves}


def spread_apps(context: ClusterWriter, plan: Moves, timeout: float) -> None:
    """Carry out the moves of one agent. Raises MesosctlError if a replacement does not become ready."""
    host = next((host for host in context.cluster.hosts if is_agent_of_host(plan.agent, host)), None)
    if host is None:
        context.events.warn(f"warning: {plan.agent.hostname} is not in the inventory, so its instances stay there")
        return

    def report_change(change: str) -> None:
        context.record_change(change, host.name)
        context.events.say(change)

    # If this process is killed, the marker makes the next run return the agent to service. A host that --limit excludes
    # is not written to.
    is_selected = host in context.limit.hosts
    if is_selected:
        context.lock_hosts([host])
        turn.record_drain(context, [host])
    with context.apis() as apis:
        drain = _PartialDrain(apis.master(), apis.marathon, context.cluster, host, timeout)
        try:
            drain.move_instances(plan, report_change)
        except MesosctlError as error:
            # The drain's own advice is to run the command again, which would reboot the hosts again.
            fix = "all hosts are done. `mesosctl app list` shows the apps, and `mesosctl app restart APP` spreads one"
            raise MesosctlError(f"the apps could not be spread: {error.what}", where=host.name, fix=fix) from None
        finally:
            drain.undo()
            if is_selected:
                turn.forget_drain(context, [host])


class _PartialDrain(Drain):
    """A drain that moves only some of the agent's instances, and kills nothing else. End it with `undo`."""

    def move_instances(self, plan: Moves, on_progress: Callable[[str], None]) -> None:
        assert self._marathon
        self._refuse_concurrent_drain(plan)
        # Otherwise Marathon could start the replacements on the same agent.
        self.deactivate()

        # An app may have been changed since the plan was made. Scaling it would undo that change.
        current = self._fetch_workloads()
        moves = tuple(move for move in plan.moves if move.app in current and _is_as_planned(current[move.app], move))
        plan = Moves(plan.agent, moves, others=())

        self._move_instances(self._marathon, plan, current, on_progress)
        self._wait_for_balancers(plan)
        self._check_balancers(self._marathon, plan)

    def undo(self) -> None:
        """Scale the apps back, and return the agent to service even if a deployment prevents that."""
        try:
            super().undo()
        except MesosctlError:
            self._master.reactivate(self._master.agent(self._host))
            raise


def _is_as_planned(app: AppState, move: Move) -> bool:
    tasks = {instance.task for instance in app.active}
    return app.desired_instances == move.instances and not app.actions and tasks.issuperset(move.tasks)
