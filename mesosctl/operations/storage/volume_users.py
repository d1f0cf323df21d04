"""Finds the app instance that uses a persistent volume, and keeps it stopped while the volume is read or replaced.

Two sources are combined. Each agent reports its tasks and volumes, as `Holdings`. Marathon lists the instances that
have persistent volumes, and calls each a `Resident`.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from mesosctl.clients.answers import EventAnswer
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.orphaned_volumes import find_orphaned_volumes
from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.storage.volume_data import await_volume
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.support.polling import retry
from mesosctl.transport import TransportError

WAIT_SECONDS = 300.0
"""How long an instance may take to stop, and to be healthy again."""
NO_STOP = "or add --no-stop, for a copy that may be inconsistent"
"""Advice that commands with the option `--no-stop` add to their errors."""
UNFINISHED_RESTORE = "an unfinished `restore --app`"
"""The reason that `restore --app` gives for its holds.

Those holds never expire, because the volumes may be only half restored.
"""


def advise_finishing_restore(app: str) -> str:
    """Return the advice for an app that is still held by an unfinished `restore --app`."""
    command = f"mesosctl restore FILE --app {app} --replace-volume"
    return f"unless that still runs, repeat it with the same file (see `mesosctl app show {app}`): {command}"


@dataclass(frozen=True, slots=True)
class VolumeUsers:
    """A snapshot of some agents' volumes and of Marathon's instances. It tells which instance uses which volume."""

    holdings: Sequence[Holdings]
    residents: Sequence[Resident] = ()
    marathon_error: MesosctlError | None = None
    """The error that occurred when Marathon was asked for its instances. If it is set, no instance can be stopped."""
    orphans: Collection[str] | None = None
    """The ids of the *orphans*, or None if they are unknown.

    An orphan is a volume that Marathon reserved under a former framework id. No instance can use it any more.
    """

    @classmethod
    def ask(cls, context: ClusterReader, holdings: Sequence[Holdings]) -> VolumeUsers:
        """Return a snapshot for these agents, from the master and Marathon. An error is stored in `marathon_error`."""
        orphans = None
        try:
            with context.apis() as apis:
                with suppress(MesosctlError):
                    orphans = find_orphaned_volumes(apis, (volume for agent in holdings for volume in agent.volumes))
                return cls(holdings, Residents(apis.marathon).list(), orphans=orphans)
        except MesosctlError as error:
            return cls(holdings, marathon_error=error, orphans=orphans)

    def find_owner(self, volume: StoredVolume) -> Resident | None:
        """Return the instance that Marathon assigns this volume to, even if the volume is an orphan."""
        for resident in self.residents:
            if resident.site and any(own.id == volume.id for own in resident.site.volumes):
                return resident
        return None

    def lacks_volumes(self, resident: Resident) -> bool:
        """Return whether an instance has a volume that no agent reports. Its host may be down, or its folder lost."""
        reported = {volume.id for agent in self.holdings for volume in agent.volumes}
        volumes = resident.site.volumes if resident.site else ()
        missing = [volume for volume in volumes if volume.id not in reported]
        # An added volume that could not be created has no size, and has never had data.
        return any(volume.size or len(missing) == len(volumes) for volume in missing)

    def find_apps_being_restored(self) -> set[str]:
        """Return the ids of the apps and pods whose volumes a `restore --app` has not finished restoring."""
        return {resident.app for resident in self.residents if resident.held_for == UNFINISHED_RESTORE}

    def is_orphaned(self, volume: StoredVolume) -> bool:
        return volume.id in (self.orphans or ())

    def without_leftovers(self) -> list[StoredVolume]:
        """Return the valid volumes, except for the "leftovers": the orphans that Marathon assigns to no instance."""
        return [
            volume
            for volume in self.list_volumes_except_spares()
            if not self.is_orphaned(volume) or self.find_owner(volume)
        ]

    def list_volumes_except_spares(self) -> list[StoredVolume]:
        """Return the agents' volumes, except for the volumes of spare sites, which are incomplete or out of date."""
        spares = self.list_spare_volumes()
        return [volume for agent in self.holdings for volume in agent.volumes if volume not in spares]

    def list_spare_volumes(self) -> list[StoredVolume]:
        """Return the volumes of spare sites: the new copy of an unfinished move, or the original after the switch."""
        ids = {volume.id for resident in self.residents if resident.spare for volume in resident.spare.volumes}
        return [volume for agent in self.holdings for volume in agent.volumes if volume.id in ids]

    def instance_to_stop(self, volume: StoredVolume, *, extra_advice: str = "") -> Resident | None:
        """Return the instance to stop before a volume is read or replaced.

        Returns None if the volume has no instance and is unused. Raises RefusedError if another command holds the
        instance, or if the volume is used by a task that Marathon cannot stop. `extra_advice`, such as `NO_STOP`, is
        added to these errors.
        """
        if resident := self.find_owner(volume):
            if resident.held_for:
                what = f"{volume.app} is held stopped for {resident.held_for}"
                if resident.held_for == UNFINISHED_RESTORE:
                    fixes = (advise_finishing_restore(volume.app), extra_advice)
                else:
                    fixes = ("wait for that command, then run this again", extra_advice)
                raise RefusedError(what, where=volume.host, fix="\n  ".join(filter(None, fixes)))
            return resident

        if self.is_in_use(volume):
            reason = self.marathon_error.what if self.marathon_error else "Marathon does not know its task"
            stop = f"stop it first: mesosctl app scale {volume.app} 0" if volume.app else "stop its task first"
            raise RefusedError(
                f"the volume of {volume.app or volume.id} is in use, and {reason}",
                where=volume.host,
                fix="\n  ".join(filter(None, (stop, extra_advice))),
            )
        return None

    def needs_stop(self, volume: StoredVolume) -> bool:
        """Return whether making a consistent copy of the volume would interrupt an app.

        An instance counts even if it has no task at the moment, because the copying would keep its next task from
        starting. Only an instance that is suspended and has stopped does not count.
        """
        if owner := self.find_owner(volume):
            return not (owner.suspended and owner.stopped)
        return self.is_in_use(volume)

    def is_in_use(self, volume: StoredVolume) -> bool:
        """Return whether a task may be using the volume.

        An agent that reports the volume's `disk` also reports which tasks use the volume. Other agents report neither.
        On those agents, the volume counts as used if any task of its app is running there.
        """
        if volume.disk:
            return bool(volume.used_by)
        tasks = (task for agent in self.holdings if agent.host == volume.host for task in agent.tasks)
        return any(task.app == volume.app for task in tasks)


class InstanceNotBack(MesosctlError):
    """An instance has not become ready again after it was stopped. No further instance may be stopped."""


class Pauses:
    """Stops instances temporarily. Each instance returns to its previous state, even if this process is killed.

    Only one instance is down at a time, even across apps. Several apps may be the replicas of one database, and
    stopping two of them could take the database down.
    """

    def __init__(self, context: ClusterWriter) -> None:
        self._context = context
        self._returning: list[Resident] = []
        """The instances that were ready before their pause, and have not been seen ready since."""
        self.killed: set[str] = set()
        """The ids of the instances that were killed, because they did not stop within their grace period."""

    @contextmanager
    def keep_stopped(self, instance: Resident | None, volumes: Sequence[StoredVolume]) -> Iterator[None]:
        """Keep the instance that has these volumes stopped during the block. Does nothing if `instance` is None.

        The previously stopped instance must be ready again first. If it does not become ready, InstanceNotBack is
        raised, and `instance` is not stopped.
        """
        if instance is None:
            yield
            return

        context, host = self._context, volumes[0].host
        self.await_return()
        with context.apis() as apis:
            residents = Residents(apis.marathon, WAIT_SECONDS)
            current = residents.get(instance.id)  # the plan may be hours old by now
            earlier_kills = _list_forced_kills(apis.marathon, instance)
            if not current.stopped:
                context.events.say(f"Stopping {instance.app} on {host}")
                context.record_change(f"{instance.id} stopped and started", host)

            with residents.keep_stopped(instance.id, context.action) as held:
                if held.site != instance.site:
                    raise MesosctlError(f"the volumes of {instance.app} have just moved", fix="run this again")
                if kills := _list_forced_kills(apis.marathon, instance) - earlier_kills:
                    self._report_forced_kill(instance, kills.pop())
                # The agent has to confirm that no task uses the volumes any more.
                for volume in volumes:
                    await_volume(context, volume.id, host)
                yield

        if instance.ready or current.ready:
            self._returning.append(instance)

    def _report_forced_kill(self, instance: Resident, kill: EventAnswer) -> None:
        self.killed.add(instance.id)
        self._context.events.warn(
            f"{instance.app}: the {kill.message}. Its data are as after a crash, and may lack the latest writes. "
            "Make the program exit on SIGTERM, or raise taskKillGracePeriodSeconds"
        )

    def await_return(self, *, done: str = "") -> None:
        """Wait until the stopped instances are ready again.

        Raises InstanceNotBack if an instance does not become ready. `done` is a sentence for the error's advice that
        says what has succeeded, such as "FILE is complete".
        """
        while self._returning:
            instance = self._returning[0]
            try:
                with self._context.apis() as apis:
                    Residents(apis.marathon, WAIT_SECONDS).wait_ready(instance.id, with_readiness_checks=True)
            except MesosctlError as error:
                raise InstanceNotBack(
                    f"{instance.app} has not come back after it was stopped: {error.what}",
                    where=instance.site.host if instance.site else None,
                    fix="\n  ".join(filter(None, (f"`mesosctl app show {instance.app}` says why", done))),
                ) from None
            self._context.events.say(f"{instance.app} is running again")
            self._returning.remove(instance)


def _list_forced_kills(marathon: MarathonClient, instance: Resident) -> set[EventAnswer]:
    """Return the events in which a task of the instance's app, on the instance's host, exceeded its grace period."""
    host = instance.site.host if instance.site else None
    events = retry(lambda: marathon.history(instance.app), on=(TransportError, Unavailable), timeout=60, interval=1)
    return {event.answer for event in events if event.answer.kind == "grace-exceeded" and event.answer.host == host}
