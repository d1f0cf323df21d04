"""Chooses which hosts `mesosctl patch` and `mesosctl reboot` handle at the same time.

A host's "turn" consists of its updates and its reboot. Before the reboot, the host's agent is drained: its tasks move
to other agents. A "batch" is a group of hosts that take their turns together. Only hosts that run nothing but an agent
share a batch. The size of a batch is limited by the free room on the other agents, and by how many instances the apps
can spare.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from mesosctl.apps.operations import drain_plan
from mesosctl.apps.operations.drain_plan import Moves
from mesosctl.clients.jobs import ActiveRun
from mesosctl.clients.master import Agent, find_agent_of_host
from mesosctl.clients.state import AppState
from mesosctl.engine.rolling import BATCHES
from mesosctl.model import Host, Role
from mesosctl.operations.patch.planning import Turn, is_more_than_agent


@dataclass(frozen=True, slots=True)
class Occupancy:
    """A snapshot of what runs on which agent."""

    agents: Sequence[Agent] = ()
    workloads: Mapping[str, AppState] = field(default_factory=dict)
    """Marathon's apps and pods, by id."""
    others: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The names of the frameworks other than Marathon on each agent, by agent id."""
    runs: Mapping[str, tuple[ActiveRun, ...]] = field(default_factory=dict)
    """The active runs of jobs, by the host name of their agent."""

    def plan_drain(self, host: Host) -> Moves | None:
        """Return what a drain of this host alone would do, or None if the host has no registered agent."""
        if not (host.has(Role.AGENT) and (agent := find_agent_of_host(host, self.agents))):
            return None
        moves = drain_plan.plan_moves(agent, self.agents, self.workloads, original={}, waits_for_room=False)
        return Moves(agent, moves, self.others.get(agent.id, ()), self.runs.get(agent.hostname, ()))

    def can_spare(self, plans: Sequence[Moves]) -> bool:
        """Whether the apps can bear a drain of several agents together.

        `plans` has a separate drain plan for each of these agents. A drain kills a task without a replacement if the
        task fits on no other agent. For each app, the joint drain must meet two limits. It must not kill more tasks
        than the separate plans kill in total. And it must not kill more than a tenth of the app's instances (`BATCHES`
        is 10), unless a single agent's drain already kills as many.
        """
        if len(plans) < 2:
            return True

        first, *rest = (plan.agent for plan in plans)
        joint_moves = drain_plan.plan_moves(
            first, self.agents, self.workloads, original={}, waits_for_room=False, together_with=rest
        )
        for joint in joint_moves:
            killed_alone = [move.killed for plan in plans for move in plan.moves if move.app == joint.app]
            tenth_of_instances = joint.instances // BATCHES
            tolerable = max(*killed_alone, tenth_of_instances)
            if joint.killed > min(sum(killed_alone), tolerable):
                return False
        return True


def compute_batch_size(hosts: Sequence[Host], parallel: int) -> int:
    """Return the size of a full batch: a tenth of the hosts that run only an agent, but at most `parallel`.

    Rolling restarts of services use the same fraction, `1 / BATCHES`.
    """
    agent_count = sum(not is_more_than_agent(host) for host in hosts)
    tenth_of_agents = (agent_count + BATCHES - 1) // BATCHES  # rounded up
    return max(1, min(parallel, tenth_of_agents))


def choose_next_batch(pending: Sequence[Turn], size: int, occupancy: Occupancy) -> list[Turn]:
    """Return the first pending turn and the turns that can join it, at most `size` in all.

    Each returned turn has a new drain plan, made from `occupancy`.
    """
    batch: list[Turn] = []
    for planned in pending:
        turn = replace(planned, moves=occupancy.plan_drain(planned.host))
        if not batch or _may_join(turn, batch):
            batch.append(turn)
        if len(batch) == size or _needs_own_batch(batch[0]):
            break

    # Halve the batch until the apps can bear the drain of all its agents.
    while not occupancy.can_spare([turn.moves for turn in batch if turn.moves]):
        del batch[(len(batch) + 1) // 2 :]
    return batch


def _needs_own_batch(turn: Turn) -> bool:
    """Whether the host must have a batch to itself.

    Only a few hosts have each role other than agent, so such a host needs its own batch. A host also needs its own
    batch if its drain must wait for a deployment, because that deployment may still need the agent.
    """
    return is_more_than_agent(turn.host) or bool(turn.moves and any(move.expected_wait for move in turn.moves.moves))


def _may_join(turn: Turn, batch: Sequence[Turn]) -> bool:
    """Whether the turn may join the batch.

    The turn must not need its own batch, and at most one host of a batch may hold data. The hosts must also be alike in
    two ways. First, the updates restart Docker either on all hosts or on none. Second, either all hosts or none were
    left drained by an interrupted command.
    """
    first = batch[0].needs
    return (
        not _needs_own_batch(turn)
        and not (_may_hold_data(turn) and any(map(_may_hold_data, batch)))
        and turn.needs.restarts_containers == first.restarts_containers
        and bool(turn.needs.drained_by) == bool(first.drained_by)
    )


def _may_hold_data(turn: Turn) -> bool:
    """Whether the host may store an app's data.

    The answer is True if the host has an instance that can run nowhere else, if it has tasks of other frameworks, or if
    its tasks are unknown. Two such hosts never share a batch, because they may have replicas of one database. That is
    possible even if the replicas are different apps.
    """
    return turn.moves is None or bool(turn.apps_losing_pinned_instances or turn.moves.others)
