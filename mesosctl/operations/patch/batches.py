"""Which agents take their turns together: as many as the others have room for, and as the apps can spare."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from mesosctl.clients.jobs import ActiveRun
from mesosctl.clients.master import Agent, agent_of
from mesosctl.clients.state import AppState
from mesosctl.engine.rolling import BATCHES
from mesosctl.model import Host, Role
from mesosctl.operations.apps import drain_plan
from mesosctl.operations.apps.drain_plan import Moves
from mesosctl.operations.patch.planning import Turn, is_server


@dataclass(frozen=True, slots=True)
class Occupancy:
    """What runs where at one moment."""

    agents: Sequence[Agent] = ()
    workloads: Mapping[str, AppState] = field(default_factory=dict)
    others: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The names of other frameworks than Marathon, by the id of an agent."""
    runs: Mapping[str, tuple[ActiveRun, ...]] = field(default_factory=dict)
    """By the host name of an agent."""

    def moves(self, host: Host) -> Moves | None:
        """What a drain of this host alone would do. None if it has no registered agent."""
        if not (host.has(Role.AGENT) and (agent := agent_of(host, self.agents))):
            return None
        moves = drain_plan.moves(agent, self.agents, self.workloads, {}, waits_for_room=False)
        return Moves(agent, moves, self.others.get(agent.id, ()), self.runs.get(agent.hostname, ()))

    def can_spare(self, plans: Sequence[Moves]) -> bool:
        """Whether draining these agents together kills only what the plan of each announces, and of each app no more
        than a tenth of the instances, or than one agent has."""
        if len(plans) < 2:
            return True
        first, *rest = (plan.agent for plan in plans)
        for joint in drain_plan.moves(first, self.agents, self.workloads, {}, waits_for_room=False, together_with=rest):
            alone = [move.killed for plan in plans for move in plan.moves if move.app == joint.app]
            if joint.killed > min(sum(alone), max(*alone, joint.instances // BATCHES)):
                return False
        return True


def largest(hosts: Sequence[Host], parallel: int) -> int:
    """The size of a full batch: a tenth of the cluster's agents, as when services restart."""
    return max(1, min(parallel, -(-sum(not is_server(host) for host in hosts) // BATCHES)))


def next_batch(pending: Sequence[Turn], size: int, occupancy: Occupancy) -> list[Turn]:
    """The first of the pending turns and those that can join it, with the moves that they need now."""
    batch: list[Turn] = []
    for planned in pending:
        turn = replace(planned, moves=occupancy.moves(planned.host))
        if not batch or _may_join(turn, batch):
            batch.append(turn)
        if len(batch) == size or _goes_alone(batch[0]):
            break
    while not occupancy.can_spare([turn.moves for turn in batch if turn.moves]):
        del batch[(len(batch) + 1) // 2 :]
    return batch


def _goes_alone(turn: Turn) -> bool:
    """Every role but the agent's has few hosts, such as the ingress. A deployment may still need its agent."""
    return is_server(turn.host) or bool(turn.moves and any(move.waits for move in turn.moves.moves))


def _may_join(turn: Turn, batch: Sequence[Turn]) -> bool:
    first = batch[0].needs
    return (
        not _goes_alone(turn)
        and not (_may_hold_data(turn) and any(map(_may_hold_data, batch)))
        and turn.needs.restarts_containers == first.restarts_containers
        and bool(turn.needs.drained_by) == bool(first.drained_by)
    )


def _may_hold_data(turn: Turn) -> bool:
    """Two such hosts may have replicas of one database, even in different apps."""
    return turn.moves is None or bool(turn.down or turn.moves.others)
