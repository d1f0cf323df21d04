"""Decides the order in which hosts restart a service, so that the cluster stays available.

`stage.py` first makes a dry run on all hosts, to learn the state of the service. It passes the results to the pure
functions here, and then carries out their decisions. Each host that runs the service is a "member". A member is
"serving" if its service is up and has a place in the group, for example as leader or follower.

ZooKeeper and the Mesos masters need a quorum. If too few members are serving, the service is
already down, so all members start together. Otherwise the members that are not serving start first. The serving members
then restart one at a time, with the leader last. A member restarts only if `tasks/quorum.py` allows it.

A member with an expired certificate keeps its connections, but no restarted member can join it. So it does not count as
serving, and restarts first if that renews its certificate.

A service that runs on many hosts, such as the Mesos agent, restarts on one host first (the canary). The other hosts
follow in up to ten batches. If the service does not come up on some host, the remaining hosts are not restarted. A bad
configuration thus takes down as few hosts as possible.
"""

from collections.abc import Mapping, Sequence

from mesosctl.model.report import Action, HostFailure, Status
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import (
    MEMBER_EXPIRED,
    MEMBER_RENEWABLE,
    Obstacle,
    Resource,
    Service,
    get_restarted_service,
)
from mesosctl.support.frozen import frozen
from mesosctl.tasks.quorum import Quorum

BATCHES = 10
"""The maximum number of batches in which the hosts after the canary are restarted."""


@frozen()
class RollingMember:
    """The state of one host's service, as the dry run found it."""

    mode: str
    """The output of `Service.member`, such as `leader` or `follower`, or "" if the member is down."""
    restarts: bool
    """Whether the service must restart."""
    obstacle: str = ""
    """Why the restart would do harm, or "" if it would not."""
    ends_tasks: bool = False
    """Whether the restart stops the Mesos tasks that run on the host."""
    restarts_alone: bool = False
    """Whether no other host may restart at the same time. See `Command.restarts`."""
    stays_down: bool = False
    """Whether the member is down, and its turn will neither start nor restart it."""

    @property
    def is_serving(self) -> bool:
        return self.mode not in ("", MEMBER_EXPIRED, MEMBER_RENEWABLE)

    @property
    def stays_expired(self) -> bool:
        """Whether the member uses an expired certificate that this run will not replace."""
        return self.mode == MEMBER_EXPIRED or (self.mode == MEMBER_RENEWABLE and not self.restarts)

    def assume_applied(self) -> RollingMember:
        """Return the member's state after its turn has succeeded. It no longer matters then whether it leads."""
        return self if self.stays_expired or self.stays_down else RollingMember("follower", self.restarts)


def select_restart_resources(resources: Sequence[Resource]) -> list[Resource]:
    """Return the resources that the dry run needs: the services, and whatever causes or prevents their restart.

    The service must not restart while the check of an `Obstacle` fails.
    """
    return [
        item for item in resources if item.notify or get_restarted_service(item) or isinstance(item, Service | Obstacle)
    ]


def read_member_state(dry_run: ResultReader) -> RollingMember:
    """Return the state of a host's service from the results of its dry run."""
    # In a dry run, PENDING means that a resource would change, or that an obstacle's check has failed.
    restarting = [
        dry_run.resources[index]
        for index, result in dry_run.results.items()
        if result.status is Status.PENDING and Action.RESTART in result.actions
    ]
    restarts = bool(restarting)
    obstacles = (
        result.resource
        for index, result in dry_run.results.items()
        if isinstance(dry_run.resources[index], Obstacle) and result.status is Status.PENDING
    )

    mode = next((mode for mode in dry_run.members.values() if mode), "")
    services = [item for item in dry_run.resources if isinstance(item, Service)]
    # With `restart=False`, a rollback has given a broken member up, and has warned that the quorum will be interrupted.
    is_left_stopped = any(service.member and service.restart and not service.start for service in services)
    return RollingMember(
        mode,
        restarts,
        obstacle=next(obstacles, ""),
        ends_tasks=restarts and any(service.ends_tasks for service in services),
        restarts_alone=any(get_restarted_service(item) for item in restarting),
        stays_down=is_left_stopped and not (mode or restarts),
    )


def plan_restart_order(members: Mapping[str, RollingMember], quorum: int) -> tuple[list[str], list[str]]:
    """Return two lists: the hosts to change first, all together, and the hosts to restart afterwards, one by one.

    The leader is last in the second list. `quorum` is how many members must be serving, or 0 if the service needs no
    quorum.
    """
    serving = [name for name, member in members.items() if member.is_serving]
    expired = [name for name, member in members.items() if member.stays_expired]

    # `check_quorum_for_restart` sees only the second list, so that list must include the restarts that it refuses.
    if expired and len(members) - len(expired) < quorum:
        guarded = list(members)
    elif len(serving) < quorum:
        guarded = expired
    else:
        guarded = [*expired, *serving]

    one_by_one = [name for name in guarded if members[name].restarts]
    one_by_one.sort(key=lambda name: members[name].mode == "leader")
    return [name for name in members if name not in one_by_one], one_by_one


def split_at_canary(members: Mapping[str, RollingMember]) -> tuple[list[str], list[str]]:
    """Return the hosts that go first, and the hosts that wait for them.

    The first group has one host that restarts (the canary), and all hosts that need no restart.
    """
    restarting = [name for name, member in members.items() if member.restarts]
    waiting = restarting[1:]  # all but the canary
    return [name for name in members if name not in waiting], waiting


def split_into_batches(names: Sequence[str]) -> list[Sequence[str]]:
    """Split the hosts that follow the canary into at most `BATCHES` batches."""
    size = max(1, -(-len(names) // BATCHES))  # rounded up
    return [names[start : start + size] for start in range(0, len(names), size)]


def plan_restart_groups(members: Mapping[str, RollingMember]) -> list[Sequence[str]]:
    """Return all hosts, divided into groups that are changed one after the other.

    The canary's group comes first, and then the batches. A host that must restart alone, or whose restart stops its
    Mesos tasks, comes at the end, in a group of its own.
    """
    alone = [name for name, member in members.items() if member.restarts_alone or member.ends_tasks]
    first, others = split_at_canary({name: member for name, member in members.items() if name not in alone})
    batches = [first, *split_into_batches(others)] if first else []
    return [*batches, *([name] for name in alone)]


def make_unsafe_restart_failure(obstacle: str) -> HostFailure:
    """Return the failure to report for a host that is not restarted, because the restart would do harm."""
    return HostFailure(
        cause="restart-unsafe",
        message=f"not restarted: {obstacle}",
        fix="fix that, then run this again; the new files are in place and take effect at the next restart",
    )


def make_held_back_failure(culprit: str) -> HostFailure:
    """Return the failure of a host that is not restarted, because the service did not come up on the host `culprit`."""
    return HostFailure(
        cause="held-back",
        message=f"not restarted, because {culprit} did not start with the new configuration",
        fix=f"undo the change or fix the error of {culprit}, and run this again. Until then, do not restart or reboot "
        "anything here: the service would read whichever new files are already in place",
    )


def make_tasks_spared_failure(culprit: str) -> HostFailure:
    """Return the failure of a host that keeps its tasks and is not restarted, because the host `culprit` has failed."""
    return HostFailure(
        cause="held-back",
        message=f"not restarted, because {culprit} failed; this host keeps its tasks and the old configuration",
        fix=f"fix the failure of {culprit}, and run this again",
    )


def check_quorum_for_restart(host: str, members: Mapping[str, RollingMember], quorum: Quorum) -> HostFailure | None:
    """Return a failure if restarting `host` now would leave too few members for a quorum, and otherwise None."""
    serving = sum(member.is_serving for name, member in members.items() if name != host)
    expired = [name for name, member in members.items() if member.stays_expired]
    if host in expired or (expired and quorum.is_lost(serving)):
        return HostFailure(
            cause="quorum",
            message=f"not restarted: the certificate has expired on {', '.join(expired)}, so this member might not be "
            "able to rejoin the quorum",
            fix="renew the certificates with `mesosctl bootstrap`, without --limit",
        )

    if quorum.can_spare_one(serving + 1):
        return None
    return HostFailure(
        cause="quorum",
        message="not restarted: no other master is serving, so none could take over"
        if quorum.leads_alone
        else f"not restarted: only {serving} of the other {quorum.voters - 1} members are serving, and the restart "
        f"would cost the quorum of {quorum.size}",
        fix="bring the other members back first, then run this again. `mesosctl status` shows them, and "
        "`mesosctl start-cluster` starts stopped ones",
    )
