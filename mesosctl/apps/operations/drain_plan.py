"""Plans the drain of a Mesos agent: which instances can be replaced on other agents before they are killed.

This module simulates Marathon's placement with `predict_fits`, and changes nothing.
`drain.py` carries out the plan. A "workload" is an app or a pod. "Room" means free resources.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from mesosctl.clients import requirements
from mesosctl.clients.jobs import ActiveRun
from mesosctl.clients.master import Agent
from mesosctl.clients.placement import Room, describe_broken_rules, list_placed_agents, predict_fits
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.verdict import Finding
from mesosctl.support.text import host_list


@dataclass(frozen=True, slots=True)
class Move:
    """What a drain does with one app or pod that has instances on the agent."""

    app: str
    tasks: tuple[str, ...]
    """The ids of the app's tasks on the agent."""
    instances: int
    """The app's instance count before and after the drain."""
    killed: int = 0
    """How many of the tasks are killed before they have a replacement."""
    reason: str = ""
    """Why the `killed` tasks cannot be replaced before they are killed."""
    expected_wait: str = ""
    """A message that says what the drain will probably have to wait for, or ""."""
    required_elsewhere: int = 0
    """How many instances must be ready on other agents before tasks are killed."""
    is_pinned: bool = False
    """Whether the tasks are tied to this agent, for example by a local volume, so that no amount of room would help."""

    @property
    def replaced(self) -> tuple[str, ...]:
        """The tasks that are killed only after their replacements are ready."""
        return self.tasks[self.killed :]


@dataclass(frozen=True, slots=True)
class Moves:
    """The plan for draining one agent."""

    agent: Agent
    moves: tuple[Move, ...]
    others: tuple[str, ...]
    """The names of the frameworks other than Marathon that have tasks on the agent.

    Their tasks are killed, and each framework decides for itself whether to replace its tasks.
    """
    runs: tuple[ActiveRun, ...] = ()
    """The jobs that are running on the agent.

    Jobs cannot move, so the drain waits for them, and kills them on timeout.
    """
    discarded_data: tuple[Finding, ...] = ()
    """A finding for each app that keeps data in a `VOLUME` of its image, which the next container does not get."""

    @property
    def killed(self) -> set[str]:
        """The apps, pods and frameworks that lose tasks without a replacement."""
        return {move.app for move in self.moves if move.killed} | set(self.others)

    def check_against(self, confirmed: Moves, host: str, fix: str) -> None:
        """Raise MesosctlError if this plan kills tasks of more apps or frameworks than the confirmed plan announced."""
        if newly_killed := sorted(self.killed - confirmed.killed):
            what = f"the plan has changed: tasks of {', '.join(newly_killed)} would be killed too; nothing was killed"
            raise MesosctlError(what, where=host, fix=fix)


def plan_moves(
    agent: Agent,
    agents: Sequence[Agent],
    workloads: Mapping[str, AppState],
    original: Mapping[str, int],
    *,
    waits_for_room: bool = True,
    together_with: Sequence[Agent] = (),
    silent: Sequence[str] = (),
) -> tuple[Move, ...]:
    """Return a `Move` for each app and pod on `agent`, or on the agents in `together_with`, which are drained too.

    `agents` are all agents of the cluster. `original` has the original instance counts of the apps that an interrupted
    drain has scaled up.

    `waits_for_room` applies when no other agent has room for a task. If it is true, the drain waits for room. Otherwise
    the task is killed.

    `silent` lists the inventory's other hosts whose agents are down. If all other agents are down, `waits_for_room`
    also makes the drain wait for one of them to come back.
    """
    leaving = {node.id: node for node in (agent, *together_with)}
    candidates = [node for node in agents if node.id not in leaving and node.connected and not node.deactivated]
    rooms = {node.id: Room.from_free(node) for node in candidates}

    planned = []
    for workload in workloads.values():
        if not (leaving_instances := [instance for node in leaving.values() for instance in workload.on(node)]):
            continue

        instance_count = original.get(workload.id, workload.desired_instances)
        staying_count = len(workload.active) - len(leaving_instances)
        if workload.is_resident:
            # Each instance of a resident app has a persistent volume with its own data. So every leaving instance needs
            # a replacement, even if the app has more instances than it should.
            needed_replacements = len(leaving_instances)
        else:
            # Replace only as many leaving instances as the app needs to reach its instance count.
            needed_replacements = max(0, min(len(leaving_instances), instance_count - staying_count))

        occupied_agents = list_placed_agents(workload, agents)
        replaceable_count, kill_reason, wait_reason = _place_replacements(
            workload, needed_replacements, candidates, occupied_agents, rooms, waits_for_room
        )

        why_pinned = requirements.why_pinned(workload)
        all_other_agents_are_down = bool(silent) and not candidates
        can_wait_for_agents = waits_for_room and not why_pinned
        if needed_replacements and all_other_agents_are_down and can_wait_for_agents:
            replaceable_count, kill_reason = needed_replacements, ""
            wait_reason = f"no other agent is responding ({host_list(silent, 60)})"

        # An app in `original` is being deployed by this drain itself, so that deployment is no obstacle.
        is_deploying = bool(workload.actions)
        if is_deploying and workload.id not in original:
            wait_reason = "its deployment has to finish first"

        tasks = tuple(instance.task for instance in leaving_instances)
        elsewhere = min(instance_count, staying_count + replaceable_count)
        planned.append(
            Move(
                app=workload.id,
                tasks=tasks,
                instances=instance_count,
                killed=needed_replacements - replaceable_count,
                reason=kill_reason,
                expected_wait=wait_reason,
                required_elsewhere=elsewhere,
                is_pinned=bool(why_pinned),
            )
        )
    return tuple(planned)


def _place_replacements(
    workload: AppState,
    needed: int,
    candidates: Sequence[Agent],
    occupied_agents: list[Agent],
    rooms: dict[str, Room],
    waits_for_room: bool,
) -> tuple[int, str, str]:
    """Simulate how Marathon would place `needed` replacements of an app or a pod.

    Return three values: how many replacements can start, why the rest cannot start, and a message about the resources
    that the drain will have to wait for. Either text may be "".

    `occupied_agents` has the agent of each running instance, including the instances on the drained agent. The agent of
    each replacement is appended to that list, and the replacement's resources are subtracted from `rooms`.
    """
    why_pinned = requirements.why_pinned(workload)
    if needed and (why_pinned or not candidates):
        return 0, why_pinned or "no other agent is available", ""

    wait_reason = ""
    for count in range(needed):
        fits = predict_fits(workload, candidates, occupied_agents, lambda agent: rooms[agent.id])
        allowed = [fit for fit in fits if fit.is_allowed]
        if not allowed:
            reason = f"no other agent meets its constraints while it is running here: {describe_broken_rules(fits)}"
            return count, reason, wait_reason

        # Prefer the agent that lacks the fewest kinds of resources, ideally none. Then choose as Marathon does.
        counts = Counter(agent.id for agent in occupied_agents)
        chosen = min(allowed, key=lambda fit: (len(fit.lacking), counts[fit.agent.id]))
        if chosen.lacking:
            wait_reason = wait_reason or f"no other agent has enough free {' and '.join(chosen.lacking)}"
            if not waits_for_room:
                return count, wait_reason, ""
        else:
            rooms[chosen.agent.id] = rooms[chosen.agent.id].subtract_instance(workload)
        occupied_agents.append(chosen.agent)
    return needed, "", wait_reason


def make_successor(agent: Agent, hostname: str) -> Agent:
    """Return a simulated new agent without tasks, which has the same attributes and resources as `agent`."""
    return Agent(
        id=hostname,
        hostname=hostname,
        endpoint="",
        deactivated=False,
        state="",
        attributes=agent.attributes,
        total=agent.total,
        free=agent.total,
        ports=agent.ports,
        master_region=agent.master_region,
    )
