"""The order in which the members of a voting service (ZooKeeper, masters) restart, so that it keeps its quorum.

While fewer than a majority serve there is nothing to lose: all start together. Otherwise members that do not serve
start first, then the others one at a time, the leader last, each only while enough others serve. A dry run of
the stage on all members precedes; the decisions here are pure.

Other services restart on one host first, then on a tenth of the others at a time. The first host whose service does not
come up ends the sequence, so that a configuration that the program refuses takes down as few as possible.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from mesosctl.model.report import Action, HostFailure, Status
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import Obstacle, Resource, Service
from mesosctl.support.frozen import frozen
from mesosctl.tasks.status import majority

BATCHES = 10
"""In how many batches the hosts after the first are restarted, at most."""


@frozen()
class RollingMember:
    """A host in the dry run: its mode ("" while it takes no part), and whether its service must restart."""

    mode: str
    restarts: bool
    obstacle: str = ""
    """Why the restart would do harm, "" if it would not."""
    ends_tasks: bool = False


def deciding(resources: Sequence[Resource]) -> list[Resource]:
    """The resources of a stage that the dry run needs: services, and what causes or prevents their restart."""
    return [resource for resource in resources if resource.notify or isinstance(resource, Service | Obstacle)]


def member(dry_run: ResultReader) -> RollingMember:
    """A host of the stage as the dry run found it."""
    restarts = any(
        result.status is Status.PENDING and Action.RESTART in result.actions for result in dry_run.results.values()
    )
    obstacles = (
        result.resource
        for index, result in dry_run.results.items()
        if isinstance(dry_run.resources[index], Obstacle) and result.status is Status.PENDING
    )
    mode = next((mode for mode in dry_run.members.values() if mode), "")
    ends_tasks = restarts and any(isinstance(item, Service) and item.ends_tasks for item in dry_run.resources)
    return RollingMember(mode=mode, restarts=restarts, obstacle=next(obstacles, ""), ends_tasks=ends_tasks)


def order(members: Mapping[str, RollingMember], needed: int) -> tuple[list[str], list[str]]:
    """Divide hosts into those that restart together, and those that follow one at a time. `needed` is how many must
    serve, 0 if there is no quorum to lose."""
    serving = [name for name, item in members.items() if item.mode]
    if len(serving) < needed:
        return list(members), []
    one_by_one = [name for name in serving if members[name].restarts]
    one_by_one.sort(key=lambda name: members[name].mode == "leader")
    return [name for name in members if name not in one_by_one], one_by_one


def canary(members: Mapping[str, RollingMember]) -> tuple[list[str], list[str]]:
    """The hosts that go first, only one of them with a restart, and the hosts whose restart waits for that one."""
    restarting = [name for name, item in members.items() if item.restarts]
    return [name for name in members if name not in restarting[1:]], restarting[1:]


def batches(names: Sequence[str]) -> list[Sequence[str]]:
    """The hosts that follow the first, a tenth of them at a time."""
    size = max(1, -(-len(names) // BATCHES))
    return [names[start : start + size] for start in range(0, len(names), size)]


def turns(members: Mapping[str, RollingMember]) -> list[Sequence[str]]:
    """All hosts in the groups that go together: the canary's, then the batches. One that ends tasks goes alone."""
    first, others = canary({name: item for name, item in members.items() if not item.ends_tasks})
    alone = [[name] for name, item in members.items() if item.ends_tasks]
    return [turn for turn in (first, *batches(others), *alone) if turn]


def left_alone(obstacle: str) -> HostFailure:
    """Why a host is not restarted, although its configuration has changed."""
    return HostFailure(
        cause="restart-unsafe",
        message=f"not restarted: {obstacle}",
        fix="fix that, then run this again; the new files are in place and take effect at the next restart",
    )


def held_back(failed: str) -> HostFailure:
    """Why no other host restarts after one that did not come up."""
    return HostFailure(
        cause="held-back",
        message=f"not restarted: {failed} did not start with the new configuration; this host keeps the old one",
        fix=f"fix the error in the log of {failed}, and run this again. Until then, do not restart anything here by "
        "hand: the new files are in place",
    )


def tasks_spared(failed: str) -> HostFailure:
    """Why no other host's tasks are ended after a failure."""
    return HostFailure(
        cause="held-back",
        message=f"not restarted, because {failed} failed; this host keeps its tasks and the old configuration",
        fix=f"fix the failure of {failed}, and run this again",
    )


def unsafe(host: str, members: Mapping[str, RollingMember], voters: int) -> HostFailure | None:
    """Why restarting this member now would cost the quorum, or None if it would not."""
    others = sum(bool(item.mode) for name, item in members.items() if name != host)
    if voters < 3 or others >= majority(voters):
        return None
    return HostFailure(
        cause="quorum",
        message=f"not restarted: only {others} of the other {voters - 1} members are serving, and the restart would "
        f"cost the quorum of {majority(voters)}",
        fix="bring the other members back first (`mesosctl status` shows them), then run this again",
    )
