"""Takes the persistent volumes off a host that leaves: moves them with their instances, or gives them up.

Marathon stores how far each move has come (`mesosctl.runtime.marathon.core.residents`), and each step here begins with
what Marathon says. So any control machine can continue after an interruption.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent, is_of
from mesosctl.clients.residents import Residents, ResidentsUnsupported, ResidentTimeout
from mesosctl.clients.trash import Holdings
from mesosctl.clients.workloads import Workload
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.marathon_model.answers.residents import MoveStage, Resident
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.apps import volume_plan
from mesosctl.operations.apps.drain_plan import successor_of
from mesosctl.operations.apps.volume_plan import VolumePlan, VolumePlanner, is_on, is_usable
from mesosctl.operations.context import Context
from mesosctl.operations.drain import draining
from mesosctl.operations.volume_data import Meter, await_volume, copy_volume, unmetered
from mesosctl.tasks.mesos.configuration import agent_flags

HOLD_REASON = "the move of its volume"
PREFERRED_SECONDS = 10.0
"""How long the agent of the plan may take to reserve, before any other may."""
RESERVE_SECONDS = 60.0
OR_DELETE = "To delete the volumes instead, save them with `mesosctl volume export APP FILE`, and add --delete-volumes"


class NoRoomForVolume(MesosctlError):
    """No agent has reserved room for an instance."""


def hostnames(cluster: Cluster, host: Host) -> frozenset[str]:
    """The names under which Marathon may know the agent of a host."""
    if not host.has(Role.AGENT):
        return frozenset()
    return frozenset({host.name, host.address, agent_flags(cluster, host)["hostname"]})


def plan_moves(context: Context, host: Host, holdings: Sequence[Holdings], successor: str = "") -> VolumePlan:
    """Raises RefusedError if volumes might be able to move, but that cannot be found out or done now."""
    names = hostnames(context.cluster, host)
    volumes = [volume for agent in holdings for volume in agent.volumes if volume.app]
    try:
        workloads = _resident_workloads(context, host)
        if not workloads:
            return VolumePlan()
        with context.apis() as apis:
            residents, agents = Residents(apis.marathon).list(), apis.master().agents()
    except ResidentsUnsupported:
        return volume_plan.without_support(workloads, names, "this Marathon cannot move volumes")
    except MesosctlError as error:
        if volumes:
            raise _cannot_move(host, error.what, "`mesosctl doctor` says why") from None
        return VolumePlan(is_known=False)
    # The master reports a drained agent as inactive. Whether that one responds shows in `holdings`.
    own = next((agent for agent in agents if is_of(agent, host) and (agent.connected or agent.deactivated)), None)
    is_silent = own is None or any(agent.error for agent in holdings)
    if is_silent and any(is_on(resident.site, names) for resident in residents):
        raise _cannot_move(host, "its agent is not responding", f"mesosctl restart mesos-agent --limit {host.name}")
    destinations = [agent for agent in agents if _host_of(context.cluster, agent)]
    preferred = next((agent.hostname for agent in agents if _is_successor(context.cluster, agent, successor)), "")
    if successor and own and not preferred:
        destinations.append(successor_of(own, successor))
    planner = VolumePlanner(residents, workloads, destinations, names, preferred or successor)
    return planner.plan({volume.id for volume in volumes})


def plan_giving_up(context: Context, host: Host) -> VolumePlan:
    """Does not contact the host."""
    if not host.has(Role.AGENT):
        return VolumePlan()
    names = hostnames(context.cluster, host)
    try:
        workloads = _resident_workloads(context, host)
        if not workloads:
            return VolumePlan()
        with context.apis() as apis:
            return volume_plan.giving_up(Residents(apis.marathon).list(), names)
    except ResidentsUnsupported:
        return volume_plan.without_support(workloads, names, "")
    except MesosctlError:
        return VolumePlan(is_known=False)


def move_volumes(context: Context, host: Host, plan: VolumePlan, timeout: float, meter: Meter = unmetered) -> None:
    """Move all instances off the host, one at a time, except those that the plan gives up."""
    if not (workloads := _resident_workloads(context, host)):
        return
    try:
        with context.apis() as apis:
            _Mover(context, apis, host, timeout, meter).run(plan)
    except ResidentsUnsupported:
        unmoved = volume_plan.without_support(workloads, hostnames(context.cluster, host), "")
        if not unmoved.lost_apps <= plan.lost_apps:
            raise


def give_up_volumes(context: Context, host: Host, names: Collection[str]) -> None:
    """Let the apps that have volumes on an agent with one of these hostnames start on empty ones."""
    if not host.has(Role.AGENT) or not (workloads := _resident_workloads(context, host)):
        return
    with context.apis() as apis:
        residents = Residents(apis.marathon)
        try:
            listed = residents.list()
        except ResidentsUnsupported:
            losses = volume_plan.without_support(workloads, names, "").losses
            if losses:
                context.changing("volumes given up", host.name)
                apis.marathon.wipe([loss.instance for loss in losses])
            return
        for resident in listed:
            for site in (resident.spare, resident.site):
                if site and is_on(site, names):
                    context.changing(f"volumes of {resident.id} given up", host.name)
                    residents.give_up(resident.id, site.host)


class _Mover:
    def __init__(self, context: Context, apis: ClusterApis, host: Host, timeout: float, meter: Meter) -> None:
        self._meter = meter
        self._context = context
        self._apis = apis
        self._host = host
        self._hostnames = hostnames(context.cluster, host)
        self._timeout = timeout
        self._residents = Residents(apis.marathon, timeout)

    def run(self, plan: VolumePlan) -> None:
        """An instance for which there is no room does not keep the others from moving."""
        given_up = {loss.instance for loss in plan.losses}
        preferred = {move.instance: move.to for move in plan.moves}
        leaving = [resident for resident in self._residents.list() if self._is_here(resident)]
        unplaced = []
        # An interrupted move comes first, so that an app never lacks two instances.
        for resident in sorted(leaving, key=lambda resident: resident.move is None):
            if resident.id not in given_up:
                try:
                    self._move(resident, preferred.get(resident.id, ""))
                except NoRoomForVolume as error:
                    unplaced.append(error)
        if unplaced:
            raise unplaced[0]

    def _is_here(self, resident: Resident) -> bool:
        return is_on(resident.site, self._hostnames) or is_on(resident.spare, self._hostnames)

    def _move(self, resident: Resident, preferred: str) -> None:
        self._context.changing(f"move of the volumes of {resident.id}", self._host.name)
        if resident.move is MoveStage.SWITCHED:
            self._finish(resident)
        elif resident.spare and not self._can_fill(resident):
            self._residents.cancel(resident.id)
        if not is_on(resident.site, self._hostnames):
            return
        with self._cancelled_on_failure(resident):
            self._reserve(resident, preferred)
            with self._residents.leased(resident.id, HOLD_REASON) as stopped:
                self._copy(stopped)
                self._residents.switch(stopped)
        self._finish(resident)

    @contextmanager
    def _cancelled_on_failure(self, resident: Resident) -> Iterator[None]:
        """Leave no reservation behind. Marathon refuses if the switch has arrived, and a task has been launched."""
        try:
            yield
        except BaseException:
            with suppress(MesosctlError):
                Residents(self._apis.marathon, patience=0).cancel(resident.id)
            raise

    def _reserve(self, resident: Resident, preferred: str) -> None:
        """The app keeps running meanwhile."""
        attempts = [(preferred, PREFERRED_SECONDS), ("", RESERVE_SECONDS)] if preferred else [("", RESERVE_SECONDS)]
        for hostname, seconds in attempts:
            self._residents.move(resident.id, hostname)
            with suppress(ResidentTimeout):
                Residents(self._apis.marathon, min(seconds, self._timeout)).wait(resident.id, _has_spare, "placed")
                return
        raise NoRoomForVolume(
            f"no other agent has room for {resident.app}, which stays on {self._host.name} with its volumes",
            fix=f"it needs its CPUs, memory, ports and kind of disk. Make room, then run this again.\n  {OR_DELETE}",
        )

    def _copy(self, stopped: Resident) -> None:
        assert stopped.site
        if not stopped.spare or not (destination := self._destination(stopped.spare.host)):
            fix = "add that agent to the inventory, or bring it back; then run this again"
            raise MesosctlError(f"{stopped.app} was placed on an agent that cannot be filled", fix=fix)
        targets = {volume.path: volume.id for volume in stopped.spare.volumes}
        for volume in stopped.site.volumes:
            self._context.events.say(f"{stopped.app}: stopped; copying volume {volume.path} to {destination.name}")
            # Only the agent knows for sure that the task is gone: Marathon also gives up one that it cannot reach.
            source = await_volume(self._context, volume.id, self._host.name)
            target = await_volume(self._context, targets[volume.path], destination.name)
            with self._meter(stopped.app, None) as on_progress:
                copy_volume(self._context, source, target, on_progress)

    def _finish(self, resident: Resident) -> None:
        try:
            moved = self._residents.wait_ready(resident.id)
        except ResidentTimeout:
            raise MesosctlError(
                f"{resident.app} is not healthy on the copy of its volume after {self._timeout:g} s. The copy is now "
                "the valid one; the original has been kept",
                fix=f"`mesosctl app show {resident.app}` says why. Repair the app, or scale it to 0 to do without this "
                "proof; then run this again",
            ) from None
        assert moved.site
        self._residents.finish(resident.id)
        state = "suspended" if moved.suspended else "running"
        self._context.events.say(f"{resident.app}: moved with its data, and {state} on {moved.site.host}")

    def _can_fill(self, resident: Resident) -> bool:
        """Whether the spare site of an earlier run is still of use."""
        assert resident.spare
        destination = self._destination(resident.spare.host)
        if destination is None or destination.name == self._host.name:
            return False
        present = {volume.id for agent in self._apis.trash().holdings([destination]) for volume in agent.volumes}
        return all(volume.id in present for volume in resident.spare.volumes)

    def _destination(self, hostname: str) -> Host | None:
        agents = (agent for agent in self._apis.master().agents() if agent.hostname == hostname and is_usable(agent))
        return next((_host_of(self._context.cluster, agent) for agent in agents), None)


def _resident_workloads(context: Context, host: Host) -> Mapping[str, Workload]:
    with draining(context, host) as drain:
        return {id: workload for id, workload in drain.workloads().items() if workload.is_resident}


def _has_spare(resident: Resident) -> bool:
    return resident.move is MoveStage.RESERVED


def _host_of(cluster: Cluster, agent: Agent) -> Host | None:
    return next((host for host in cluster.with_role(Role.AGENT) if is_of(agent, host)), None)


def _is_successor(cluster: Cluster, agent: Agent, successor: str) -> bool:
    return cluster.has_host(successor) and is_of(agent, cluster.host(successor))


def _cannot_move(host: Host, reason: str, remedy: str) -> RefusedError:
    what = f"refused, nothing was deleted. The volumes of {host.name} cannot be moved now: {reason}"
    return RefusedError(what, fix=f"{remedy}; then run this again.\n  {OR_DELETE}")
