"""Takes the persistent volumes off a host that leaves the cluster: moves them to other agents, or gives them up.

A move has these steps:

1. Marathon reserves a second set of volumes on another agent, the *spare* site.
2. The instance is *held*, which means that Marathon keeps it stopped, and its data is copied to the spare site.
3. Marathon *switches* the instance to the copy. From now on, the original volumes are the spare site.
4. When the instance works on the copy, the original volumes are released.

Marathon stores how far each move has come, and each step here starts from that state. So after an interruption, the
command can be repeated on any machine. Marathon's stages are:

    stage       valid data    the instance              after a failure
    placing     original      runs                      the move is cancelled
    reserved    original      runs, then is held        the move is cancelled, and the instance runs again
    switched    copy          starts on the copy        back to the original, unless a process may have run on the copy
    finished    copy          is ready, or suspended

A *suspended* instance was stopped by scaling its app down. It keeps its volumes, and is moved without being started.

Invariants:

- An instance is stopped only when its destination has the reservation, the images and the space.
- Data is copied only while no task uses it. The hold expires unless mesosctl renews it, so the app starts again if
  mesosctl dies. Marathon refuses the switch if a task has run since the copying began.
- After the switch, one of the two sites is released only if the other site's agent has just reported its volumes.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from mesosctl.apps.operations import volume_plan
from mesosctl.apps.operations.drain_plan import make_successor
from mesosctl.apps.operations.volume_plan import VolumePlan, VolumePlanner, is_on, is_usable
from mesosctl.clients import requirements
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent, is_agent_of_host
from mesosctl.clients.residents import ResidentCrashing, Residents, ResidentsUnsupported, ResidentTimeout
from mesosctl.clients.state import AppState
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.agents.drain import open_drain
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.storage.volume_data import Meter, await_volume, copy_volume, show_no_progress
from mesosctl.operations.storage.volume_target import UnfitTarget, provide_image, require_space
from mesosctl.shared.marathon_model.answers.residents import MoveStage, Resident, VolumeSite
from mesosctl.support.text import printable
from mesosctl.tasks.mesos.flags import agent_flags

HOLD_REASON = "the move of its volume"
ANY_AGENT = ""
"""In place of a hostname, this lets Marathon choose the agent."""
PREFERRED_SECONDS = 10.0
"""How long to wait for a reservation on an agent that the plan has chosen, before trying the next agent."""
RESERVE_SECONDS = 60.0
"""How long to wait for a reservation on an agent of Marathon's choice."""
MAX_ALTERNATIVES = 2
"""How many more agents from the plan are tried if the first choice turns out to be unsuitable."""
_DELETE_INSTEAD_ADVICE = (
    "To delete the host's volumes instead, add --delete-volumes; `mesosctl volume export APP FILE` saves one"
)


def list_agent_hostnames(cluster: Cluster, host: Host) -> frozenset[str]:
    """Return the names under which Marathon may know the agent of a host. Empty if the host is not an agent."""
    if not host.has(Role.AGENT):
        return frozenset()
    return frozenset({*host.aliases, agent_flags(cluster, host)["hostname"]})


def plan_moves(context: ClusterReader, host: Host, holdings: Sequence[Holdings], successor: str = "") -> VolumePlan:
    """Plan which agent each of the host's resident instances moves to, and which volumes cannot move at all.

    `holdings` is what the host's agent has reported about its volumes. `successor` is the name of the host that
    replaces `host`, if any. The successor is preferred as the destination, even if it has not joined yet.

    Raises RefusedError if something temporary prevents a move, such as an agent or a Marathon that does not answer.
    """
    hostnames = list_agent_hostnames(context.cluster, host)
    volumes = [volume for agent in holdings for volume in agent.volumes if volume.app]

    try:
        workloads = _fetch_resident_workloads(context, host)
        if not workloads:
            return VolumePlan()
        with context.apis() as apis:
            residents, agents = Residents(apis.marathon).list(), apis.master().agents()
    except ResidentsUnsupported:
        return volume_plan.plan_without_move_support(workloads, hostnames, "this Marathon cannot move volumes")
    except MesosctlError as error:
        # During an outage of Marathon or the master, refuse. Going on would give up volumes that could move later.
        if volumes:
            raise _make_move_refusal(host, error.what, "`mesosctl doctor` says why") from None
        return VolumePlan(is_known=False)

    # Find out whether the leaving agent responds. The master does not report a drained (`deactivated`) agent as
    # connected, even if the agent is running. For such an agent, only an error in `holdings` shows that it is down.
    own_agent = next(
        (agent for agent in agents if is_agent_of_host(agent, host) and (agent.connected or agent.deactivated)), None
    )
    is_silent = own_agent is None or any(agent.error for agent in holdings)
    if is_silent and any(is_on(resident.site, hostnames) for resident in residents):
        raise _make_move_refusal(
            host, "its agent is not responding", f"mesosctl restart mesos-agent --limit {host.name}"
        )

    # Data can be copied only to hosts of the inventory, because that needs SSH.
    destinations = [agent for agent in agents if _find_agent_host(context.cluster, agent)]
    preferred = next((agent.hostname for agent in agents if _is_successor(context.cluster, agent, successor)), "")
    # If the successor has not joined yet, assume that it will be an empty agent with the leaving agent's resources.
    if successor and own_agent and not preferred:
        destinations.append(make_successor(own_agent, successor))

    # List the agents that are down. If a volume could move only to such an agent, the move is refused for now, and the
    # volume is not given up.
    absent_hostnames: list[str] = []
    for other in context.cluster.with_role(Role.AGENT):
        if other.name != host.name and not any(is_agent_of_host(agent, other) for agent in destinations):
            absent_hostnames.append(agent_flags(context.cluster, other)["hostname"])

    planner = VolumePlanner(residents, workloads, destinations, hostnames, preferred or successor, absent_hostnames)
    plan = planner.plan({volume.id for volume in volumes})
    # A hindrance is a reason why an instance cannot move now, although it may later. The dicts remove duplicates.
    if plan.hindrances:
        reasons = dict.fromkeys(f"{hindrance.app}: {hindrance.reason}" for hindrance in plan.hindrances)
        fixes = dict.fromkeys(hindrance.fix for hindrance in plan.hindrances)
        raise _make_move_refusal(host, "\n    ".join(map(printable, reasons)), "; ".join(map(printable, fixes)))
    return plan


def plan_giving_up(context: ClusterReader, host: Host) -> VolumePlan:
    """Return a plan in which all volumes on the host are lost. The host itself is not contacted."""
    if not host.has(Role.AGENT):
        return VolumePlan()

    hostnames = list_agent_hostnames(context.cluster, host)
    try:
        workloads = _fetch_resident_workloads(context, host)
        if not workloads:
            return VolumePlan()
        with context.apis() as apis:
            return volume_plan.plan_giving_up_all(Residents(apis.marathon).list(), hostnames)
    except ResidentsUnsupported:
        return volume_plan.plan_without_move_support(workloads, hostnames, reason="")
    except MesosctlError:
        return VolumePlan(is_known=False)


def move_volumes(
    context: ClusterWriter, host: Host, plan: VolumePlan, timeout: float, meter: Meter = show_no_progress
) -> None:
    """Move all instances off the host, one at a time, except the instances whose volumes the plan gives up."""
    if not (workloads := _fetch_resident_workloads(context, host)):
        return
    try:
        with context.apis() as apis:
            _Mover(context, apis, host, timeout, meter).run(plan)
    except ResidentsUnsupported:
        unmoved = volume_plan.plan_without_move_support(workloads, list_agent_hostnames(context.cluster, host), "")
        # Continuing would lose the volumes of an app that the confirmed plan did not list.
        if not unmoved.lost_apps.issubset(plan.lost_apps):
            raise


def give_up_volumes(context: ClusterWriter, host: Host, agent_hostnames: Collection[str], *, holds: bool) -> None:
    """Tell Marathon to abandon the volumes on the host.

    `agent_hostnames` are the names by which Marathon may know the host's agent. With `holds`, the instances stay
    stopped until they are restored. Otherwise they start with empty volumes.
    """
    if not host.has(Role.AGENT) or not (workloads := _fetch_resident_workloads(context, host)):
        return

    with context.apis() as apis:
        residents = Residents(apis.marathon)
        try:
            listed = residents.list()
        except ResidentsUnsupported:
            losses = volume_plan.plan_without_move_support(workloads, agent_hostnames, "").losses
            if losses and holds:
                raise
            if losses:
                context.record_change("volumes given up", host.name)
                # This Marathon has no API for residents, but wiping an instance discards its volumes too.
                apis.marathon.wipe([loss.instance for loss in losses])
            return

        for resident in listed:
            for site in (resident.spare, resident.site):
                if site and is_on(site, agent_hostnames):
                    context.record_change(f"volumes of {resident.id} given up", host.name)
                    residents.give_up(resident.id, site.host, holds=holds)


class _Mover:
    """Moves the resident instances off one host."""

    def __init__(self, context: ClusterWriter, apis: ClusterApis, host: Host, timeout: float, meter: Meter) -> None:
        self._meter = meter
        self._context = context
        self._apis = apis
        self._host = host
        self._hostnames = list_agent_hostnames(context.cluster, host)
        self._timeout = timeout
        self._residents = Residents(apis.marathon, timeout)

    def run(self, plan: VolumePlan) -> None:
        """Move each instance that the plan does not give up.

        If no agent can take an instance, the other instances are moved anyway, and UnfitTarget is raised at the end.
        """
        given_up = {loss.instance for loss in plan.losses}
        preferred = {move.instance: (move.to, *move.alternatives[:MAX_ALTERNATIVES]) for move in plan.moves}
        leaving = [resident for resident in self._residents.list() if self._is_here(resident)]

        unplaced = []
        # An interrupted move comes first, so that two instances of an app are never down at the same time.
        for resident in sorted(leaving, key=lambda resident: resident.move is None):
            if resident.id not in given_up:
                try:
                    self._move(resident, preferred.get(resident.id, ()))
                except UnfitTarget as error:
                    unplaced.append(error)
        if unplaced:
            raise unplaced[0]

    def _is_here(self, resident: Resident) -> bool:
        return is_on(resident.site, self._hostnames) or is_on(resident.spare, self._hostnames)

    def _move(self, resident: Resident, preferred: Sequence[str]) -> None:
        """Move one instance off the host, trying the `preferred` agents first.

        A move that an earlier run has left unfinished is completed or undone first. A new move is needed only if the
        instance's valid data is still on this host.
        """
        self._context.record_change(f"move of the volumes of {resident.id}", self._host.name)
        is_valid_here = is_on(resident.site, self._hostnames)

        if resident.move is MoveStage.SWITCHED:
            # The unfinished move may have brought the instance to this host, which is now leaving too. In that case,
            # returning to the original volumes saves copying the data a second time.
            if is_valid_here and self._return_to_original(resident):
                self._context.events.say(f"{resident.app}: returned to its original volume")
                return
            self._finish(resident)
        elif resident.spare and not self._can_fill(resident.spare):
            # An earlier run has reserved a spare site that is unusable now. Marathon would keep that site, so every
            # further run would fail on it unless the move is cancelled.
            self._residents.cancel(resident.id)
        if not is_valid_here:
            return

        with self._cancel_on_failure(resident):
            self._reserve_suitable_spare(resident, preferred)
            with self._residents.hold_with_lease(resident.id, HOLD_REASON) as stopped:
                self._copy(stopped)
                self._residents.switch(stopped)
        self._finish(resident)

    @contextmanager
    def _cancel_on_failure(self, resident: Resident) -> Iterator[None]:
        """Cancel the move if the block fails, so that no reservation is left behind.

        The cancellation may fail too, because Marathon refuses it once the instance has been switched and a task has
        been launched. That second error is ignored.
        """
        try:
            yield
        except BaseException:
            with suppress(MesosctlError):
                # `patience=0` means that the request is not retried if no Marathon leads.
                Residents(self._apis.marathon, patience=0).cancel(resident.id)
            raise

    def _reserve_suitable_spare(self, resident: Resident, preferred: Sequence[str]) -> None:
        """Reserve a spare site on an agent that has the disk space and the images. The app keeps running meanwhile.

        The `preferred` agents are tried in order, and then any agent that Marathon picks. Raises UnfitTarget if none is
        suitable.
        """
        failures: list[UnfitTarget] = []
        for hostname in (*preferred, ANY_AGENT):
            if hostname == ANY_AGENT and failures:
                # Marathon might pick an agent that has just turned out to be unsuitable.
                break
            if reserved := self._reserve(resident, hostname):
                try:
                    self._prepare_destination(reserved)
                except UnfitTarget as failure:
                    # Give up this site, because Marathon reserves only one spare site at a time.
                    failures.append(failure)
                    self._residents.cancel(resident.id)
                else:
                    return

        reasons = [failure.what for failure in failures] or [f"no other agent has room for {resident.app}"]
        fix = failures[0].fix if failures else "it needs its CPUs, memory, ports and kind of disk. Make room"
        head = f"{resident.app} was not stopped, and stays on {self._host.name} with its volumes:"
        raise UnfitTarget("\n    ".join([head, *reasons]), fix=f"{fix}; then run this again")

    def _reserve(self, resident: Resident, hostname: str) -> Resident | None:
        """Ask Marathon for a spare site on an agent, and wait for it. Return the updated instance, or None on
        timeout.
        """
        seconds = min(RESERVE_SECONDS if hostname == ANY_AGENT else PREFERRED_SECONDS, self._timeout)
        self._residents.move(resident.id, hostname)
        with suppress(ResidentTimeout):
            return Residents(self._apis.marathon, seconds).wait(resident.id, _has_spare, "placed")
        return None

    def _prepare_destination(self, reserved: Resident) -> None:
        """Pull the app's images onto the destination, and check its disk space. Raises UnfitTarget if either fails."""
        destination = self._require_destination(reserved)
        assert reserved.spare
        if not (sources := self._fetch_site_volumes(reserved.site)):
            what = f"the agent does not report the volumes of {reserved.app}"
            raise MesosctlError(what, where=self._host.name, fix="`mesosctl doctor` says why; then run this again")

        workload = _fetch_resident_workloads(self._context, self._host).get(reserved.app)
        # Images come first, because they may take space on the same disk. A suspended instance needs none.
        if workload and not reserved.suspended:
            for image in requirements.list_images(workload):
                self._context.events.say(f"{reserved.app}: getting {printable(image.name)} onto {destination.name}")
                provide_image(self._context, destination, reserved.app, image)

        # A volume that was added since the instance last started is not in `sources`, and has nothing to copy.
        copies = [
            (sources[volume.path], await_volume(self._context, volume.id, destination.name))
            for volume in reserved.spare.volumes
            if volume.path in sources
        ]
        require_space(self._context, copies)

    def _copy(self, stopped: Resident) -> None:
        """Copy each volume of a stopped instance to the volume with the same path in its spare site."""
        destination = self._require_destination(stopped)
        assert stopped.site
        assert stopped.spare
        targets = {volume.path: volume.id for volume in stopped.spare.volumes}
        # A deployment in the meantime may have added a volume, whose data would be left behind.
        if any(volume.path not in targets for volume in stopped.site.volumes):
            raise MesosctlError(f"{stopped.app} has got another volume since its move began", fix="run this again")

        for volume in stopped.site.volumes:
            self._context.events.say(f"{stopped.app}: stopped; copying volume {volume.path} to {destination.name}")
            # Wait for the agent, since only it knows for sure that the task is gone. Marathon also counts an
            # unreachable task as gone.
            source = await_volume(self._context, volume.id, self._host.name)
            target = await_volume(self._context, targets[volume.path], destination.name)
            with self._meter(stopped.app, None) as on_progress:
                copy_volume(self._context, source, target, on_progress)

    def _finish(self, resident: Resident) -> None:
        """Wait until the instance works on the copy, and then release the original volumes.

        Raises MesosctlError if the instance does not work on the copy. If it is safe, the instance is first moved back
        to its original volumes. Otherwise both sites are kept.
        """
        try:
            moved = self._residents.wait_ready(resident.id)
        except ResidentTimeout:
            raise self._handle_failure_on_copy(resident, f"it is not healthy after {self._timeout:g} s") from None
        except ResidentCrashing as crashing:
            raise self._handle_failure_on_copy(resident, crashing.what) from None

        assert moved.site
        if moved.launch_error and not moved.suspended:
            raise self._handle_failure_on_copy(resident, printable(moved.launch_error))
        # Ask the agent itself, because Marathon needs a minute to notice that a host has lost power.
        if not self._fetch_site_volumes(moved.site):
            raise self._handle_failure_on_copy(resident, f"the agent of {moved.site.host} does not report that copy")

        self._residents.finish(resident.id)
        state = "suspended" if moved.suspended else "running"
        self._context.events.say(f"{resident.app}: moved with its data, and {state} on {moved.site.host}")

    def _handle_failure_on_copy(self, resident: Resident, reason: str) -> MesosctlError:
        """Move the instance back to its original volumes if that loses nothing.

        Returns the error to raise. Its message says whether the original or the copy is valid now.
        """
        if self._return_to_original(resident):
            what = f"{resident.app} did not start on the copy of its volume, and has returned to the original: {reason}"
            return MesosctlError(what, fix="correct that, then run this again")
        return MesosctlError(
            f"{resident.app} does not work on the copy of its volume: {reason}. The copy is now the valid one; the "
            "original has been kept",
            fix=f"`mesosctl app show {resident.app}` says why. Repair the app, then run this again. If you scale it "
            "to 0 instead, the next run deletes the original although the copy is untested",
        )

    def _return_to_original(self, resident: Resident) -> bool:
        """Undo the switch if no process has started on the copy yet, and return whether the switch was undone.

        Undoing the switch deletes the copy. So it is done only if the original's agent still reports the original
        volumes.
        """
        current = self._residents.get(resident.id)
        if not current.awaits_first_start or not self._fetch_site_volumes(current.spare):
            return False
        if not current.stopped and not self._fetch_site_volumes(current.site):
            # The copy's agent is silent, so nobody can tell whether the task has started.
            return False

        # A task may be starting on the copy right now. The hold stops that task.
        with self._residents.hold_with_lease(resident.id, HOLD_REASON) as stopped:
            # Checked again, because the task may have started, and written to the copy, before the hold stopped it.
            if stopped.awaits_first_start:
                self._residents.cancel(resident.id)
        return stopped.awaits_first_start

    def _can_fill(self, spare: VolumeSite) -> bool:
        """Whether the data can be copied to a spare site that an earlier run has reserved.

        The site must be on another agent. That agent must be usable, and must report the site's volumes.
        """
        if is_on(spare, self._hostnames):
            return False
        return bool(self._find_destination(spare.host) and self._fetch_site_volumes(spare))

    def _fetch_site_volumes(self, site: VolumeSite | None) -> dict[str, StoredVolume]:
        """Ask a site's agent for the site's volumes, and return them by path.

        The result is empty if the agent does not report all of them.
        """
        cluster = self._context.cluster
        hosts = [host for host in cluster.with_role(Role.AGENT) if is_on(site, list_agent_hostnames(cluster, host))]
        if site is None or not hosts:
            return {}

        present = {volume.id: volume for agent in self._apis.trash().holdings(hosts) for volume in agent.volumes}
        if any(volume.id not in present for volume in site.volumes):
            return {}
        return {volume.path: present[volume.id] for volume in site.volumes}

    def _require_destination(self, resident: Resident) -> Host:
        """Return the host of an instance's spare site.

        Raises MesosctlError if the site is not on a usable agent of the inventory.
        """
        if resident.spare and (destination := self._find_destination(resident.spare.host)):
            return destination
        fix = "add that agent to the inventory, or bring it back; then run this again"
        raise MesosctlError(f"{resident.app} was placed on an agent that cannot be filled", fix=fix)

    def _find_destination(self, hostname: str) -> Host | None:
        """Return the inventory's host for the usable agent with this hostname, or None."""
        agents = (agent for agent in self._apis.master().agents() if agent.hostname == hostname and is_usable(agent))
        return next((_find_agent_host(self._context.cluster, agent) for agent in agents), None)


def _fetch_resident_workloads(context: ClusterReader, host: Host) -> Mapping[str, AppState]:
    """Return all of the cluster's apps and pods that have persistent volumes, by id."""
    with open_drain(context, host) as drain:
        return {id: workload for id, workload in drain.read_workloads().items() if workload.is_resident}


def _has_spare(resident: Resident) -> bool:
    return resident.move is MoveStage.RESERVED


def _find_agent_host(cluster: Cluster, agent: Agent) -> Host | None:
    return next((host for host in cluster.with_role(Role.AGENT) if is_agent_of_host(agent, host)), None)


def _is_successor(cluster: Cluster, agent: Agent, successor: str) -> bool:
    return cluster.has_host(successor) and is_agent_of_host(agent, cluster.host(successor))


def _make_move_refusal(host: Host, reason: str, remedy: str) -> RefusedError:
    what = f"refused, nothing was deleted. The volumes of {host.name} cannot be moved now:\n    {reason}"
    return RefusedError(what, fix=f"{remedy}; then run this again.\n  {_DELETE_INSTEAD_ADVICE}")
