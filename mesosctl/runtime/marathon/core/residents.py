"""Stops and moves instances with persistent volumes, so that a client can copy their data.

Marathon never sees the data. A client of the API copies the data, and meanwhile keeps the instance stopped with a
*hold*. A hold usually has a *lease*, a time limit that the client must keep renewing. If the instance's `incarnation`
is unchanged after the copying, no task has run and exited in the meantime.

To move an instance to another agent, the client takes the first four of these steps. Each step is one atomic write to
Marathon's store. "The copy" means the volumes on the new agent.

    move      A second site, the *spare*, is reserved on another agent. The task keeps running.
    hold      The task is killed, and no new task starts. The client now copies the data to the spare.
    switch    Site and spare change places, and the hold ends. Refused if a task has run since the copying began.
    finish    The old site is released. Refused until the instance is healthy or suspended.
    cancel    The instance stays on the old site or returns to it. Refused if a process may have started on the copy.

If the host of an instance's volumes is lost, there are two ways to go on:

    give_up       The instance is removed, and a new instance starts with empty volumes.
    start_over    The instance is held and gets new volumes, which the client fills from a backup.

`give_up` can also keep the instance, with a `LOST_VOLUME_HOLD` and no volumes. Deployments then go on without it. To
restore it, a client repeats that hold, which creates volumes, and fills them. Only `release` lets the instance start.

An instance has one site and at most one task. So it never runs on the original and the copy at once, even if another
Marathon server becomes the leader. A client may safely repeat any step.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

import msgspec

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.history import EventKind, Histories
from mesosctl.runtime.marathon.core.instance_lifecycle import InstanceLifecycle
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.launch_queue import Launcher
from mesosctl.runtime.marathon.core.reservation_fit import recorded_volumes, with_volumes
from mesosctl.runtime.marathon.core.resident_containers import has_lasting_hostname
from mesosctl.runtime.marathon.core.structs import (
    Condition,
    Goal,
    Hold,
    Instance,
    Relocation,
    ReservationSite,
    VolumeState,
)
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.shared.marathon_model import RunSpec
from mesosctl.shared.marathon_model.answers.residents import (
    LOST_VOLUME_HOLD,
    LostVolume,
    MoveStage,
    Resident,
    SiteVolume,
    VolumeSite,
)

_replace = msgspec.structs.replace


class ResidentConflict(Refusal):
    """The instance is not in a state that allows this step."""

    def __init__(self, instance: Instance, problem: str) -> None:
        super().__init__(409, f"Instance '{instance.id}' {problem}")


@dataclass(eq=False, repr=False)
class ResidentInstances:
    """Carries out the steps of holds and moves. A step that is not allowed raises ResidentConflict.

    The callback `_is_healthy` tells whether a running instance passes its health checks. The callback
    `_passes_readiness` tells whether the instance has passed its readiness checks, and starts these checks if
    necessary.
    """

    _clock: Clock
    _instances: Instances
    _launcher: Launcher
    _lifecycle: InstanceLifecycle
    _history: Histories
    _is_healthy: Callable[[Instance], bool | None]
    _reconcile_soon: Callable[[], None]
    _passes_readiness: Callable[[Instance], bool]
    _leases: dict[str, Timer] = field(default_factory=dict)
    _awaiting_readiness: set[str] = field(default_factory=set)
    """Ids of the instances that have not passed their readiness checks since their hold ended."""

    def resume_hold(self, instance: Instance) -> None:
        """Continue the hold of an instance that a new leader has loaded from the store.

        The lease starts again from its full length, because the old leader's clock may differ from ours.
        """
        if instance.hold:
            self._renew_lease(instance.id, instance.hold)
            self._kill_if_held(instance.id)

    def all(self) -> list[Instance]:
        return [instance for instance in self._instances.all() if _is_resident(instance)]

    def get(self, instance_id: str) -> Instance | None:
        instance = self._instances.get(instance_id)
        return instance if instance and _is_resident(instance) else None

    def describe(self, instance: Instance) -> Resident:
        """Return the state of a resident instance as the API shows it."""
        return Resident(
            id=instance.id,
            app=instance.app_id,
            incarnation=instance.incarnation,
            stopped=instance.task is None,
            unreachable=instance.condition is Condition.UNREACHABLE,
            suspended=instance.goal is Goal.STOPPED,
            ready=self._is_ready(instance),
            has_health_checks=instance.app.has_health_checks,
            awaits_readiness=self._awaits_readiness(instance),
            awaits_first_start=_awaits_first_start(instance),
            launch_error=_get_launch_error(instance),
            held_for=instance.hold.reason if instance.hold else "",
            resizing=self._launcher.resizer.is_unfinished(instance),
            site=_describe_site(with_volumes(instance, recorded_volumes(instance)).site),
            move=_get_move_stage(instance),
            spare=_describe_site(instance.spare),
            keeps_hostname=has_lasting_hostname(instance.app) and instance.hostname is not None,
            hostname=instance.hostname or "",
        )

    def lost_volumes(self) -> list[LostVolume]:
        """Return a `LostVolume` for each app or pod that has lost volumes, unless its data has been restored since."""
        losses = []
        for app_id in sorted(self._history.ids()):
            if any(instance.awaits_restore for instance in self._instances.list_by_app(app_id)):
                continue  # its diagnosis reports the loss, and nothing starts empty
            if event := self._history.last_volume_loss(app_id):
                successors = (
                    instance for instance in self._instances.list_by_app(app_id) if instance.created >= event.at
                )
                # The successors are the instances created after the loss. The incarnation starts at 1, so a higher
                # number shows that a successor has already run a task.
                has_started = any(instance.task or instance.incarnation > 1 for instance in successors)
                losses.append(LostVolume(app=app_id, at=event.at, message=event.message, has_started=has_started))
        return losses

    # Holds.

    def add_held_instance(self, instance_id: str, app: RunSpec, hold: Hold) -> None:
        """Give an app a new instance that is suspended and held, so that it gets volumes without ever running."""
        now = self._clock.now()
        instance = Instance(
            id=instance_id, app=app, since=now, created=now, condition=Condition.RESERVED, goal=Goal.STOPPED
        )
        self.hold(instance, hold)

    def hold(self, instance: Instance, hold: Hold, incarnation: int | None = None) -> None:
        """Hold the instance: kill its task and start no new task. If the instance is held already, renew the lease.

        When renewing, a client passes the `incarnation` that it saw when the instance stopped. The request is then
        refused if a task has started since.
        """
        # The reason identifies the client. If two clients held the instance, the first to finish would start the task
        # while the other is still copying.
        if instance.hold and instance.hold.reason != hold.reason:
            raise ResidentConflict(instance, f"is already held for {instance.hold.reason}")
        # Marathon cannot kill an unreachable task, only forget it. The task could still be writing during the copy.
        if instance.condition is Condition.UNREACHABLE:
            raise ResidentConflict(instance, "is unreachable, so its task cannot be stopped")
        # A renewal may arrive after the lease has expired and the task has restarted. The client must then learn that
        # its copy is out of date.
        if incarnation is not None:
            _require_unused_since(instance, incarnation)

        self._renew_lease(instance.id, hold)
        if instance.hold is None and instance.agent:
            # The event outlives the hold, so it must not call a restore unfinished.
            message = f"instance on {instance.agent.host} stopped for {hold.reason.removeprefix('an unfinished ')}"
            self._history.record_incident(instance, EventKind.KILLED, message)
        if instance.hold != hold:
            # Kill only after the hold is stored. A launch of this instance may still be waiting for its own write to
            # the store, and is sent to the master only afterwards. Writes finish in order, so the kill cannot overtake
            # that launch.
            self._instances.put(_replace(instance, hold=hold), lambda: self._kill_if_held(instance.id), quiet=True)
        if instance.site is None:
            # The instance has no volumes yet. Ask for offers, so that the launcher can reserve a site.
            self._launcher.look_for_site()

    def release(self, instance: Instance, reason: str = "") -> None:
        """End the instance's hold. The instance then runs again, unless it is suspended.

        If `reason` is given, only a hold with that reason is ended. A suspended instance without volumes is removed.
        """
        if instance.hold is None or reason not in ("", instance.hold.reason):
            return
        if instance.move is None:
            instance = self._release_spare(instance)
        if instance.suspended and instance.reservation is None:
            self._lifecycle.stop(instance)
        else:
            self._put_released(instance)

    def set_hostname(self, instance: Instance, hostname: str) -> None:
        """Set the host name that a held instance's container will have.

        Some programs store their data under the host name. So a container that gets restored data needs the host name
        under which the data was written.
        """
        if instance.hold is None or instance.task:
            raise ResidentConflict(instance, "is not held stopped")
        siblings = (sibling for sibling in self._instances.list_by_app(instance.app_id) if sibling.id != instance.id)
        if any(sibling.hostname == hostname for sibling in siblings):
            raise ResidentConflict(instance, f"cannot be named {hostname}, because another instance has that name")
        self._instances.put(_replace(instance, hostname=hostname), quiet=True)

    def start_over(self, instance: Instance, host: str, hold: Hold) -> None:
        """Give up the instance's volumes on this host, and hold the instance until a client has filled new volumes."""
        if instance.hold and instance.hold.reason != hold.reason:
            raise ResidentConflict(instance, f"is already held for {instance.hold.reason}")
        if instance.move:
            raise ResidentConflict(instance, "is moving to another agent")
        site = instance.site
        if site is None or site.agent.host != host:
            # The volumes are gone already if the client repeats a request whose answer was lost.
            if instance.hold:
                return
            raise ResidentConflict(instance, f"has no volumes on {host}")
        if instance.task and instance.condition is not Condition.UNREACHABLE:
            raise ResidentConflict(instance, f"still has a task on {host}")

        self._lifecycle.forget_site(_replace(instance, hold=hold))
        self._renew_lease(instance.id, hold)
        self._launcher.look_for_site()

    def note_filled(self, instance: Instance) -> None:
        """Record that a client has restored data into the instance's volumes. `lost_volumes` then omits the app."""
        self._history.note_filled_volumes(instance)

    def _put_released(self, instance: Instance) -> None:
        """Store the instance without its hold, cancel its lease, and queue it for launch if it should run."""
        if lease := self._leases.pop(instance.id, None):
            lease.cancel()
        self._instances.put(_replace(instance, hold=None), quiet=True)
        if instance.goal is Goal.RUNNING:
            if instance.app.readinessChecks:
                self._awaiting_readiness.add(instance.id)
            self._launcher.check_early(instance)
            self._launcher.enqueue(instance.app)

    def _renew_lease(self, instance_id: str, hold: Hold) -> None:
        if lease := self._leases.pop(instance_id, None):
            lease.cancel()
        if hold.seconds is not None:
            self._leases[instance_id] = self._clock.after(hold.seconds, lambda: self._expire_lease(instance_id))

    def _expire_lease(self, instance_id: str) -> None:
        """End a hold that was not renewed.

        The client is presumably gone. So a move is abandoned too, unless the instance has already switched to the copy.
        """
        del self._leases[instance_id]
        if instance := self._instances.get(instance_id):
            is_abandoned = _get_move_stage(instance) in (MoveStage.PLACING, MoveStage.RESERVED)
            self.release(_replace(instance, move=None) if is_abandoned else instance)
            self._reconcile_soon()

    def _kill_if_held(self, instance_id: str) -> None:
        instance = self._instances.get(instance_id)
        if instance and instance.hold and instance.task:
            self._lifecycle.kill(instance)

    # Moves.

    def move(self, instance: Instance, host: str = "") -> None:
        """Reserve a spare site on another agent: on `host` if given, or else wherever the app's constraints allow."""
        if instance.site is None:
            raise ResidentConflict(instance, "has no volumes yet")
        if instance.awaits_restore:
            raise ResidentConflict(instance, f"is held for {LOST_VOLUME_HOLD}")
        if _get_move_stage(instance) in (None, MoveStage.PLACING):
            self._instances.put(_replace(instance, move=Relocation(host=host)), quiet=True)
            self._launcher.look_for_site()

    def switch(self, instance: Instance, incarnation: int, agent_id: str) -> None:
        """Make the spare the instance's site, now that the data has been copied to the spare, and end the hold.

        `agent_id` is the agent of the spare. `incarnation` is the instance's incarnation during the copying, and so
        also identifies the first task that may write to the copy. This number is stored as `move.switched_at`, which
        despite its name is not a time.
        """
        stage, site, spare = _get_move_stage(instance), instance.site, instance.spare
        # The client may repeat a request whose answer was lost.
        if stage is MoveStage.SWITCHED and site and site.agent.id == agent_id:
            return

        _require_unused_since(instance, incarnation)
        if stage is not MoveStage.RESERVED or spare is None or spare.agent.id != agent_id:
            raise ResidentConflict(instance, f"has no spare volumes on the agent {agent_id}")
        if site and not _volume_names(site).issubset(_volume_names(spare)):
            raise ResidentConflict(instance, "has got another volume since its move began")

        # The switch and the end of the hold are stored in one record, so a new leader finds both or neither.
        self._put_released(
            _replace(_swap_site_and_spare(instance), move=Relocation(switched_at=incarnation), crashes=None)
        )

    def finish(self, instance: Instance) -> None:
        """Complete a move by releasing the site that the instance has left."""
        if instance.move is None:
            return
        if _get_move_stage(instance) is not MoveStage.SWITCHED:
            raise ResidentConflict(instance, "still uses its old volumes")
        # The original volumes are kept until a healthy task has shown that the copy is usable. A suspended instance has
        # no task, so it is exempt.
        if not self._is_ready(instance) and not instance.suspended:
            raise ResidentConflict(instance, "is not healthy on its new volumes")
        self._abandon_spare(instance)

    def cancel(self, instance: Instance) -> None:
        """Cancel a move: keep the instance on its old site or return it there, and release the other site."""
        if instance.move is None:
            return
        if instance.move.switched_at is not None:
            # Returning would silently discard whatever was written to the copy.
            if not _can_return_to_old_site(instance):
                raise ResidentConflict(instance, "has run on the copy, so its old volumes are out of date")
            instance = _swap_site_and_spare(instance)
        self._instances.put(_replace(self._release_spare(instance), move=None), quiet=True)
        # Ask for offers, because a reservation can only be released when it is offered.
        self._launcher.look_for_reservation()

    def give_up(self, instance: Instance, host: str, *, holds: bool = False) -> None:
        """Give up the instance's volumes on this host, whether they are its spare or its site.

        Giving up the spare only ends the move. If the site is given up just after a switch, the instance returns to its
        original volumes, provided that those are still up to date. In any other case, giving up the site removes the
        instance, and a new instance replaces it. With `holds`, the instance stays and awaits a restore instead.
        """
        site, spare = instance.site, instance.spare
        if spare and spare.agent.host == host:
            self._abandon_spare(instance)
        elif site and site.agent.host == host and _can_return_to_old_site(instance):
            self._abandon_spare(_swap_site_and_spare(instance))
        elif site and site.agent.host == host:
            self._history.note_lost_volumes(instance)
            if holds or instance.awaits_restore:
                self._hold_until_restored(instance, host)
            else:
                self._lifecycle.stop(instance)
            self._launcher.abandon(site.reservation)

    def _hold_until_restored(self, instance: Instance, lost_host: str) -> None:
        """Forget the instance's volumes, and replace its move or hold, if any, by a hold that never expires."""
        hold = Hold(LOST_VOLUME_HOLD, host=lost_host)
        self._renew_lease(instance.id, hold)
        # With the new creation time, `lost_volumes` counts the instance as its own successor.
        held = _replace(self._release_spare(instance), hold=hold, move=None, created=self._clock.now())
        self._lifecycle.forget_site(held)

    def _abandon_spare(self, instance: Instance) -> None:
        """End the move and forget the spare.

        A reservation can only be released when it is offered. But the spare's agent is usually being removed from the
        cluster or is already lost, and may never make another offer. So Marathon asks for offers once, instead of
        asking until the reservation is released.
        """
        self._instances.put(_replace(instance, move=None, spare=None), quiet=True)
        self._launcher.look_for_reservation()

    def _release_spare(self, instance: Instance) -> Instance:
        """Have the launcher release the spare's reservation, and return the instance without its spare."""
        if instance.spare and instance.spare.reservation.confirmed:
            self._launcher.release(instance.spare.reservation)
        return _replace(instance, spare=None)

    def _is_ready(self, instance: Instance) -> bool:
        """Return whether the instance runs, is meant to keep running, and passes its health checks if it has any."""
        if instance.condition is not Condition.RUNNING or instance.goal is not Goal.RUNNING or instance.hold:
            return False
        return not instance.app.has_health_checks or bool(self._is_healthy(instance))

    def _awaits_readiness(self, instance: Instance) -> bool:
        """Return whether an instance has yet to pass its readiness checks after a hold. This call starts the checks."""
        if instance.id in self._awaiting_readiness and self._is_ready(instance) and self._passes_readiness(instance):
            self._awaiting_readiness.remove(instance.id)
        return instance.id in self._awaiting_readiness


def _is_resident(instance: Instance) -> bool:
    return instance.app.resident and instance.goal is not Goal.DECOMMISSIONED


def _get_move_stage(instance: Instance) -> MoveStage | None:
    if instance.move is None:
        return None
    if instance.move.switched_at is not None:
        return MoveStage.SWITCHED
    return MoveStage.PLACING if instance.needs_site else MoveStage.RESERVED


def _require_unused_since(instance: Instance, incarnation: int) -> None:
    """Raise ResidentConflict if the instance has had a task since it was stopped with this incarnation."""
    if instance.task is not None or instance.incarnation != incarnation:
        raise ResidentConflict(instance, "has been started again, so its data may have changed")


def _awaits_first_start(instance: Instance) -> bool:
    """Return whether the instance has switched to the copy, and no process is known to have started there yet."""
    if instance.move is None or instance.move.switched_at != instance.incarnation:
        return False
    return all(task.started_at is None for task in instance.tasks)


def _get_launch_error(instance: Instance) -> str:
    """Return why the instance's first start on the copy has failed, or "".

    `instance.crashes` describes the last crash. A crash on another agent dates from before the move, and is ignored.
    """
    crashes, agent = instance.crashes, instance.agent
    if _awaits_first_start(instance) and crashes and agent and crashes.task.agent_id == agent.id:
        return crashes.message
    return ""


def _can_return_to_old_site(instance: Instance) -> bool:
    """Return whether the instance has switched, but its original volumes are certainly still up to date.

    The instance must have no task at all, because a task that is being launched may start at any moment.
    """
    return _awaits_first_start(instance) and instance.task is None


def _volume_names(site: ReservationSite) -> set[str]:
    return {volume.path for volume in site.reservation.volumes}


def _swap_site_and_spare(instance: Instance) -> Instance:
    assert instance.spare
    return _replace(instance, agent=instance.spare.agent, reservation=instance.spare.reservation, spare=instance.site)


def _describe_site(site: ReservationSite | None) -> VolumeSite | None:
    """Return a site as the API shows it, or None unless its reservation is known to exist.

    A volume that could not be created has the size 0.
    """
    if site is None or not site.reservation.confirmed:
        return None
    volumes = tuple(
        SiteVolume(volume.path, volume.id, 0 if volume.state is VolumeState.UNUSABLE else volume.size)
        for volume in site.reservation.volumes
    )
    return VolumeSite(site.agent.host, site.agent.id, volumes)
