"""Plans what happens to the persistent volumes on an agent that is about to leave the cluster.

Each instance with volumes on that agent gets one of three outcomes. A `VolumeMove` moves the volumes to another agent.
A `VolumeLoss` gives the volumes up. A loss is planned only if the operator asks for it, or if the volumes could never
move. A `Hindrance` is a temporary obstacle, such as a destination that is down, drained or full. The host cannot leave
until the obstacle is removed. `operations/storage/volume_moves.py` carries out the plan.

The parameter `hostnames` identifies the leaving agent, which may be known under several names.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from mesosctl.clients import requirements
from mesosctl.clients.master import Agent
from mesosctl.clients.placement import (
    Fit,
    Room,
    allowed_hostnames,
    describe_broken_rules,
    describe_shortage,
    predict_fits,
)
from mesosctl.clients.residents import select_bound_to
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.residents import MoveStage, Resident, VolumeSite
from mesosctl.support.text import host_list


class LossCause(StrEnum):
    """Why the volumes of an instance are given up."""

    PINNED = "pinned"
    """The app's constraints allow no other agent, so the instance will not start again either."""
    NO_ROOM = "no-room"
    """The inventory has no other agent, or every other agent would be too small even if it were empty."""
    UNSUPPORTED = "unsupported"
    """This Marathon cannot move volumes."""
    REQUESTED = "requested"
    """The operator has said that the host is lost, or that its volumes are to be deleted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeMove:
    """The planned move of one instance, with its volumes, to another agent."""

    app: str
    instance: str
    volumes: tuple[str, ...]
    """The persistence ids of the volumes on the agent that leaves."""
    to: str
    """The hostname of the agent that is tried first."""
    alternatives: tuple[str, ...] = ()
    """The hostnames of other agents that have room, the best first."""
    is_suspended: bool = False
    is_copied: bool = False
    """Whether an interrupted move has already copied the volumes, and switched the instance to the copy."""
    keeps_hostname: bool = False
    """Whether the instance's container has the same host name on every agent."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeLoss:
    """An instance whose volumes are given up."""

    app: str
    instance: str
    cause: LossCause
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hindrance:
    """Why the volumes of an instance cannot move now, although they may later."""

    app: str
    reason: str
    fix: str


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumePlan:
    """The outcome for each instance that has volumes on the leaving agent."""

    moves: tuple[VolumeMove, ...] = ()
    losses: tuple[VolumeLoss, ...] = ()
    hindrances: tuple[Hindrance, ...] = ()
    is_known: bool = True
    """False if Marathon could not be asked, so that nothing is known about the volumes."""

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
        """Raise MesosctlError if an app loses more instances in this plan than in the plan that the operator
        confirmed.
        """
        if new_losses := sorted(self._count_losses_by_app() - confirmed._count_losses_by_app()):
            what = (
                f"the plan has changed: the volumes of {', '.join(new_losses)} cannot move either; nothing was deleted"
            )
            raise MesosctlError(what, where=host, fix=fix)

    def _count_losses_by_app(self) -> Counter[str]:
        return Counter(loss.app for loss in self.losses)


def is_on(site: VolumeSite | None, hostnames: Collection[str]) -> bool:
    """Return whether `site` exists and is on the agent with these hostnames."""
    return site is not None and site.host in hostnames


def is_usable(agent: Agent) -> bool:
    return agent.connected and not agent.deactivated


def plan_giving_up_all(residents: Sequence[Resident], hostnames: Collection[str]) -> VolumePlan:
    """Return a plan that gives up all volumes on the agent with these hostnames, at the operator's request."""
    losses = (
        VolumeLoss(app=resident.app, instance=resident.id, cause=LossCause.REQUESTED)
        for resident in select_bound_to(residents, hostnames)
    )
    return VolumePlan(losses=tuple(losses))


def plan_without_move_support(workloads: Mapping[str, AppState], hostnames: Collection[str], reason: str) -> VolumePlan:
    """Return the plan for a Marathon that cannot move volumes: all volumes on the leaving agent are lost.

    `workloads` has the apps and pods by id. With such a Marathon, `workload.placed` lists the stopped instances as well
    as the running instances, so no volume is overlooked.
    """
    losses: list[VolumeLoss] = []
    for workload in workloads.values():
        for instance in workload.placed:
            if workload.is_resident and instance.host in hostnames:
                loss = VolumeLoss(app=workload.id, instance=instance.task, cause=LossCause.UNSUPPORTED, reason=reason)
                losses.append(loss)
    return VolumePlan(losses=tuple(losses))


class VolumePlanner:
    """Chooses a new agent for each instance that has volumes on the leaving agent.

    `workloads` has the apps and pods by id. `agents` are the agents that the master knows, and the agent named
    `preferred` is filled first. `absent` has the hostnames of agents that are in the inventory but are not registered
    with the master.
    """

    def __init__(
        self,
        residents: Sequence[Resident],
        workloads: Mapping[str, AppState],
        agents: Sequence[Agent],
        hostnames: Collection[str],
        preferred: str = "",
        absent: Collection[str] = (),
    ) -> None:
        self._residents = [resident for resident in residents if resident.app in workloads]
        self._workloads = workloads
        self._hostnames = hostnames
        self._preferred = preferred

        self._absent = [Agent(id="", hostname=name, endpoint="", deactivated=False, state="") for name in absent]
        self._agents = {agent.hostname: agent for agent in agents if agent.hostname not in hostnames}
        self._free = {hostname: Room.from_free(agent) for hostname, agent in self._agents.items() if is_usable(agent)}
        """The free resources of each usable agent, by hostname. The resources of every planned move are subtracted."""
        self._placed: dict[str, list[Agent]] = {}
        """The other agents that have an app's volumes, by app id. The destinations of planned moves are included."""

        for resident in self._residents:
            self._record_existing_site(resident.app, resident.site, is_idle=resident.stopped)
            self._record_existing_site(resident.app, resident.spare, is_idle=True)

    def plan(self, reported_volumes: Collection[str]) -> VolumePlan:
        """Return the plan. `reported_volumes` has the persistence ids of the volumes that the leaving agent reports."""
        outcomes: list[VolumeMove | VolumeLoss | Hindrance] = []
        for resident in self._residents:
            if resident.site and is_on(resident.site, self._hostnames):
                outcomes.append(self._decide_outcome(resident, resident.site, reported_volumes))
            elif resident.move is MoveStage.SWITCHED and is_on(resident.spare, self._hostnames):
                # An interrupted move has already switched this instance to its copy. Only the old volumes are left on
                # the leaving agent.
                assert resident.site
                assert resident.spare
                outcomes.append(_make_move(resident, resident.spare, resident.site.host, is_copied=True))

        return VolumePlan(
            moves=tuple(outcome for outcome in outcomes if isinstance(outcome, VolumeMove)),
            losses=tuple(outcome for outcome in outcomes if isinstance(outcome, VolumeLoss)),
            hindrances=tuple(outcome for outcome in outcomes if isinstance(outcome, Hindrance)),
        )

    def _decide_outcome(
        self, resident: Resident, site: VolumeSite, reported_volumes: Collection[str]
    ) -> VolumeMove | VolumeLoss | Hindrance:
        """Decide whether one instance on the leaving agent moves, loses its volumes, or cannot move yet.

        The instance moves to the best agent that satisfies the app's constraints and has enough free resources. These
        resources are then counted as used.
        """
        if any(volume.id not in reported_volumes for volume in site.volumes):
            fix = "`mesosctl doctor` says why; its disk may not be mounted"
            return self._find_permanent_loss(resident) or Hindrance(
                app=resident.app, reason="the agent does not report it", fix=fix
            )

        # If an interrupted move has left spare volumes on a usable agent, move to that agent. In the stage RESERVED,
        # the spare volumes are empty and wait for the data. With `awaits_first_start`, the interrupted move went
        # towards the leaving agent, and the instance has never run there. The spare volumes are then the originals, and
        # still have the current data.
        has_usable_spare = resident.move is MoveStage.RESERVED or resident.awaits_first_start
        if has_usable_spare and resident.spare and resident.spare.host in self._free:
            return _make_move(resident, site, resident.spare.host)

        workload = self._workloads[resident.app]
        with_room = [fit.agent.hostname for fit in self._predict_fits_now(workload) if fit.fits]
        if not with_room:
            return self._find_permanent_loss(resident) or self._explain_hindrance(workload)

        chosen, *alternatives = sorted(with_room, key=self._rank_destination)
        self._placed.setdefault(resident.app, []).append(self._agents[chosen])
        self._free[chosen] = self._free[chosen].subtract_instance(workload)
        return replace(_make_move(resident, site, chosen), alternatives=tuple(alternatives))

    def _predict_fits_now(self, workload: AppState) -> list[Fit]:
        """Predict on which usable agents an instance fits, after the moves that are planned so far."""
        usable = [self._agents[hostname] for hostname in self._free]
        placed = self._placed.get(workload.id, ())
        return predict_fits(workload, usable, placed, lambda agent: self._free[agent.hostname])

    def _list_potential_agents(self, workload: AppState) -> list[Agent]:
        """Return the agents that could run an instance if they were up and empty.

        The attributes and resources of an unregistered agent are unknown, so only the constraints on its hostname are
        checked.
        """
        fits = predict_fits(workload, self._agents.values(), get_room=Room.from_total)
        absent = [agent for agent in self._absent if allowed_hostnames(workload.spec, [agent.hostname])]
        return [*(fit.agent for fit in fits if fit.fits), *absent]

    def _find_permanent_loss(self, resident: Resident) -> VolumeLoss | None:
        """Return a loss, with its reason, if no other agent could ever run the instance. Otherwise return None."""
        workload = self._workloads[resident.app]
        if self._list_potential_agents(workload):
            return None

        fits = predict_fits(workload, [*self._agents.values(), *self._absent], get_room=Room.from_total)
        if not fits:
            cause, reason = LossCause.NO_ROOM, "the inventory has no other agent"
        elif not any(fit.is_allowed for fit in fits):
            cause, reason = LossCause.PINNED, f"no other agent meets its constraints: {describe_broken_rules(fits)}"
        else:
            cause, reason = LossCause.NO_ROOM, f"no other agent has enough {describe_shortage(fits)}, even when empty"
        return VolumeLoss(app=resident.app, instance=resident.id, cause=cause, reason=reason)

    def _explain_hindrance(self, workload: AppState) -> Hindrance:
        """Return why an instance cannot move now although a suitable agent exists, and what the operator can do."""
        unusable = [agent for agent in self._list_potential_agents(workload) if agent.hostname not in self._free]

        if drained := next((agent.hostname for agent in unusable if agent.deactivated), None):
            reason, fix = f"{drained}, which could take it, is drained", f"mesosctl undrain {drained}"
        elif unusable:
            names = host_list([agent.hostname for agent in unusable], 60)
            reason = f"no agent that could take it is responding ({names})"
            fix = f"bring {names} back (`mesosctl doctor` says what is wrong), or add an agent"
        elif allowed := [fit for fit in self._predict_fits_now(workload) if fit.is_allowed]:
            reason = f"no other agent has enough free {describe_shortage(allowed)}"
            fix = "make room (`mesosctl nodes` shows what is in use), or add an agent"
        else:
            reason = "its constraints allow no further instance on the other agents"
            fix = "add an agent, or change the constraints"
        return Hindrance(app=workload.id, reason=reason, fix=fix)

    def _rank_destination(self, hostname: str) -> tuple[bool, float]:
        """Return an agent's sort key: the preferred agent comes first, and then the agents with the most free disk
        space.
        """
        return hostname != self._preferred, -self._free[hostname].amounts.get("disk", 0)

    def _record_existing_site(self, app: str, site: VolumeSite | None, *, is_idle: bool) -> None:
        """Record that an app already has volumes on another agent.

        `is_idle` means that no task runs on these volumes. The master then reports the instance's reserved resources as
        free, although no other instance can use them. So this method subtracts those resources.
        """
        if not site or site.host not in self._agents:
            return
        self._placed.setdefault(app, []).append(self._agents[site.host])
        if is_idle and site.host in self._free:
            reserved = requirements.sum_resources_with_volumes(self._workloads[app])
            self._free[site.host] = self._free[site.host].subtract_amounts(reserved)


def _make_move(resident: Resident, origin: VolumeSite, to: str, *, is_copied: bool = False) -> VolumeMove:
    return VolumeMove(
        app=resident.app,
        instance=resident.id,
        volumes=tuple(volume.id for volume in origin.volumes),
        to=to,
        is_suspended=resident.suspended,
        is_copied=is_copied,
        keeps_hostname=resident.keeps_hostname,
    )
