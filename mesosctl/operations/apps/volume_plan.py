"""The plan for the volumes of an agent that leaves: which instances move to where, and why the others cannot."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from mesosctl.clients.master import Agent
from mesosctl.clients.placement import allowed_agents, lacking
from mesosctl.clients.workloads import Workload
from mesosctl.errors import MesosctlError
from mesosctl.marathon_model.answers.residents import MoveStage, Resident, VolumeSite


class LossCause(StrEnum):
    PINNED = "pinned"
    """The app's constraints allow no other agent, so it will not start again either."""
    NO_ROOM = "no-room"
    MISSING = "missing"
    """The agent does not have the volumes that Marathon waits for."""
    UNSUPPORTED = "unsupported"
    REQUESTED = "requested"
    """The operator has said that the host is lost, or that its volumes are to be deleted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeMove:
    """An instance that leaves with its volumes."""

    app: str
    instance: str
    volumes: tuple[str, ...]
    """Their persistence ids on the agent that leaves."""
    to: str
    """The hostname of the agent that is tried first."""
    is_suspended: bool = False
    is_copied: bool = False
    """An interrupted run has already switched it to the copy."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeLoss:
    """An instance whose volumes are given up."""

    app: str
    instance: str
    cause: LossCause
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumePlan:
    moves: tuple[VolumeMove, ...] = ()
    losses: tuple[VolumeLoss, ...] = ()
    is_known: bool = True
    """False if Marathon could not be asked."""

    @property
    def moved_apps(self) -> set[str]:
        """The apps and pods that keep all their data."""
        return {move.app for move in self.moves} - self.lost_apps

    @property
    def lost_apps(self) -> set[str]:
        return {loss.app for loss in self.losses}

    @property
    def moved_volumes(self) -> set[str]:
        return {volume for move in self.moves for volume in move.volumes}

    def check_against(self, confirmed: VolumePlan, host: str, fix: str) -> None:
        """Raise MesosctlError if this plan gives up volumes that the one which the operator confirmed did not."""
        if more := sorted(self._losses_by_app() - confirmed._losses_by_app()):
            what = f"the plan has changed: the volumes of {', '.join(more)} would be deleted too; nothing was deleted"
            raise MesosctlError(what, where=host, fix=fix)

    def _losses_by_app(self) -> Counter[str]:
        return Counter(loss.app for loss in self.losses)


def is_on(site: VolumeSite | None, hostnames: Collection[str]) -> bool:
    return site is not None and site.host in hostnames


def is_usable(agent: Agent) -> bool:
    return agent.connected and not agent.deactivated


def giving_up(residents: Sequence[Resident], hostnames: Collection[str]) -> VolumePlan:
    """The plan that moves nothing."""
    losses = (
        VolumeLoss(app=resident.app, instance=resident.id, cause=LossCause.REQUESTED)
        for resident in residents
        if is_on(resident.site, hostnames)
    )
    return VolumePlan(losses=tuple(losses))


def without_support(workloads: Mapping[str, Workload], hostnames: Collection[str], reason: str) -> VolumePlan:
    """The plan for a Marathon that cannot move volumes. It lists stopped instances among the tasks."""
    losses = (
        VolumeLoss(app=workload.id, instance=replica.id, cause=LossCause.UNSUPPORTED, reason=reason)
        for workload in workloads.values()
        for replica in workload.replicas
        if workload.is_resident and replica.hostname in hostnames
    )
    return VolumePlan(losses=tuple(losses))


class VolumePlanner:
    """Places instances as Marathon would, as far as the master's totals tell: ports and kinds of disks do not count.

    `hostnames` are those of the agent that leaves. Of the other `agents`, the one named `preferred` is filled first.
    """

    def __init__(
        self,
        residents: Sequence[Resident],
        workloads: Mapping[str, Workload],
        agents: Sequence[Agent],
        hostnames: Collection[str],
        preferred: str = "",
    ) -> None:
        self._residents = [resident for resident in residents if resident.app in workloads]
        self._workloads = workloads
        self._hostnames = hostnames
        self._preferred = preferred
        self._agents = {agent.hostname: agent for agent in agents if agent.hostname not in hostnames}
        self._free = {hostname: dict(agent.free) for hostname, agent in self._agents.items() if is_usable(agent)}
        self._placed: dict[str, list[Agent]] = {}
        """The other agents that each app has volumes on."""
        for resident in self._residents:
            self._count(resident.app, resident.site, is_idle=resident.stopped)
            self._count(resident.app, resident.spare, is_idle=True)

    def plan(self, present: Collection[str]) -> VolumePlan:
        """`present` are the persistence ids of the volumes that the agent has."""
        moves, losses = [], []
        for resident in self._residents:
            if resident.site and is_on(resident.site, self._hostnames):
                fate = self._fate(resident, resident.site, present)
                if isinstance(fate, VolumeMove):
                    moves.append(fate)
                else:
                    losses.append(fate)
            elif resident.move is MoveStage.SWITCHED and is_on(resident.spare, self._hostnames):
                assert resident.site
                assert resident.spare
                moves.append(_move(resident, resident.spare, resident.site.host, is_copied=True))
        return VolumePlan(moves=tuple(moves), losses=tuple(losses))

    def _fate(self, resident: Resident, site: VolumeSite, present: Collection[str]) -> VolumeMove | VolumeLoss:
        def loss(cause: LossCause, reason: str) -> VolumeLoss:
            return VolumeLoss(app=resident.app, instance=resident.id, cause=cause, reason=reason)

        if any(volume.id not in present for volume in site.volumes):
            return loss(LossCause.MISSING, "the agent no longer has it")
        if resident.move is MoveStage.RESERVED and resident.spare and resident.spare.host in self._free:
            return _move(resident, site, resident.spare.host)
        workload = self._workloads[resident.app]
        candidates = [self._agents[hostname] for hostname in self._free]
        if not candidates:
            return loss(LossCause.NO_ROOM, "no other agent is available")
        allowed, rules = allowed_agents(workload, candidates, self._placed.get(resident.app, ()))
        if not allowed:
            return loss(LossCause.PINNED, f"no other agent meets its constraints: {', '.join(rules)}")
        needs = workload.reserves
        chosen = min(allowed, key=lambda agent: self._rank(agent.hostname, needs))
        if short_of := lacking(needs, self._free[chosen.hostname]):
            return loss(LossCause.NO_ROOM, f"no other agent has enough free {' and '.join(short_of)}")
        self._take(resident.app, chosen.hostname, needs)
        return _move(resident, site, chosen.hostname)

    def _rank(self, hostname: str, needs: Mapping[str, float]) -> tuple[int, bool, float]:
        free = self._free[hostname]
        return len(lacking(needs, free)), hostname != self._preferred, -free.get("disk", 0)

    def _count(self, app: str, site: VolumeSite | None, *, is_idle: bool) -> None:
        """The master counts what is reserved as free while no task uses it."""
        if site and site.host in self._agents:
            self._take(app, site.host, self._workloads[app].reserves if is_idle else {})

    def _take(self, app: str, hostname: str, needs: Mapping[str, float]) -> None:
        self._placed.setdefault(app, []).append(self._agents[hostname])
        if (free := self._free.get(hostname)) is not None:
            for name, amount in needs.items():
                free[name] = free.get(name, 0) - amount


def _move(resident: Resident, origin: VolumeSite, to: str, *, is_copied: bool = False) -> VolumeMove:
    return VolumeMove(
        app=resident.app,
        instance=resident.id,
        volumes=tuple(volume.id for volume in origin.volumes),
        to=to,
        is_suspended=resident.suspended,
        is_copied=is_copied,
    )
