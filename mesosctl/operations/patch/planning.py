"""Decides in what order `mesosctl patch` and `reboot` handle the hosts, and which apps will be affected.

A host's "turn" consists of its OS updates and its reboot. Before the reboot, the host's agent is drained: its tasks
move to other agents. Here, a "server" is a host with any role besides the agent.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from mesosctl.apps.operations.drain_plan import Moves
from mesosctl.model import Host, Role
from mesosctl.operations.patch.needs import Needs
from mesosctl.problems import Problem
from mesosctl.tasks.status import HostStatus


@dataclass(frozen=True, slots=True, kw_only=True)
class Turn:
    """What will happen to one host."""

    host: Host
    needs: Needs
    moves: Moves | None = None
    """What a drain would do. None if the host has no registered agent."""

    @property
    def apps_losing_pinned_instances(self) -> list[str]:
        """The apps and pods that lose an instance during the reboot, because it cannot run on any other host."""
        return [move.app for move in self.moves.moves if move.killed and move.is_pinned] if self.moves else []

    def find_refusals(self) -> Iterator[Problem]:
        """Yield the problems that stop this turn unless the operator accepts them.

        Two problems are possible: the host's updates cannot be listed, or some of the host's tasks would fit on no
        other agent.
        """
        if self.needs.read_error:
            yield Problem(
                id="updates-unknown",
                hosts=(self.host.name,),
                text=f"cannot find out which updates there are: {self.needs.read_error}",
                fix="repair its package sources or the proxy; `mesosctl check` tests both",
                may_be_accepted=True,
            )

        without_room = [move for move in self.moves.moves if move.killed and not move.is_pinned] if self.moves else []
        if without_room:
            yield Problem(
                id="no-room",
                hosts=(self.host.name,),
                text="tasks would fit nowhere while it reboots: "
                + "; ".join(f"{move.app} ({move.reason})" for move in without_room),
                fix="add an agent or scale these apps down; or accept that those tasks are down until the host is back",
                apps=tuple(move.app for move in without_room),
                may_be_accepted=True,
            )


def is_more_than_agent(host: Host) -> bool:
    return bool(host.roles - {Role.AGENT})


def order_turns(turns: Sequence[Turn], statuses: Mapping[str, HostStatus]) -> list[Turn]:
    """Return the turns in their planned order.

    If a host's turn was interrupted, that host comes first. Otherwise the first host serves as a canary, and is the
    least important of the hosts that get updates. The other turns follow as `order_remaining_turns` sorts them.
    `statuses` has the state of the servers, by host name.
    """

    def risk(turn: Turn) -> tuple[bool, bool, int, bool, bool]:
        """Return a sort key that is lowest for the best first host.

        In order of priority, that host was interrupted, gets updates, leads few services, loses no pinned instance, and
        is no server.
        """
        is_interrupted = bool(turn.needs.drained_by)
        leaderships = _count_leaderships(statuses.get(turn.host.name))
        return (
            not is_interrupted,
            not turn.needs.updates,
            leaderships,
            bool(turn.apps_losing_pinned_instances),
            is_more_than_agent(turn.host),
        )

    if not turns:
        return []
    first = min(turns, key=risk)
    return [first, *order_remaining_turns([turn for turn in turns if turn is not first], statuses)]


def order_remaining_turns(turns: Sequence[Turn], statuses: Mapping[str, HostStatus]) -> list[Turn]:
    """Sort the turns: interrupted turns first, then servers, then agents.

    Servers that lead a service come last among the servers, so that the leadership moves as rarely as possible.
    """

    def rank(turn: Turn) -> tuple[bool, bool, int]:
        is_interrupted = bool(turn.needs.drained_by)
        return not is_interrupted, not is_more_than_agent(turn.host), _count_leaderships(statuses.get(turn.host.name))

    return sorted(turns, key=rank)


def _count_leaderships(status: HostStatus | None) -> int:
    """Return how many of the host's services are the leader of their kind."""
    standings = status.standings.values() if status else ()
    return sum(standing.state.leads for standing in standings)
