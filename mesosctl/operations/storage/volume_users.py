"""Finds the app instance that uses a persistent volume, by matching the agents' reports with Marathon's instances."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass

from mesosctl.clients.orphaned_volumes import find_orphaned_volumes
from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.operations.context import ClusterReader
from mesosctl.shared.marathon_model.answers.residents import Resident

NO_STOP = "or add --no-stop, for a copy that may be inconsistent"
"""Advice that commands with the option `--no-stop` add to their errors."""
UNFINISHED_RESTORE = "an unfinished `restore --app`"
"""Why `restore --app` keeps an instance stopped. It does so without a time limit, as volumes may be half restored."""


def advise_finishing_restore(app: str) -> str:
    """Return the advice for an app that is still kept stopped by an unfinished `restore --app`."""
    command = f"mesosctl restore FILE --app {app} --replace-volume"
    return f"unless that still runs, repeat it with the same file (see `mesosctl app show {app}`): {command}"


@dataclass(frozen=True, slots=True)
class VolumeUsers:
    """A snapshot of some agents' volumes and of Marathon's instances. It tells which instance uses which volume."""

    holdings: Sequence[Holdings]
    """Each agent's report of its tasks and volumes."""
    residents: Sequence[Resident] = ()
    """Marathon's instances that have persistent volumes."""
    marathon_error: MesosctlError | None = None
    """The error that occurred when Marathon was asked for its instances. If it is set, no instance can be stopped."""
    orphans: Collection[str] | None = None
    """The ids of the volumes that are unusable because a former framework id reserved them. None if unknown."""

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

    def list_usable_volumes(self) -> list[StoredVolume]:
        """Return the current volumes, except for the orphans that Marathon assigns to no instance."""
        volumes = self.list_current_volumes()
        return [volume for volume in volumes if not self.is_orphaned(volume) or self.find_owner(volume)]

    def list_current_volumes(self) -> list[StoredVolume]:
        """Return the agents' volumes, except for the inactive copies, which are incomplete or out of date."""
        inactive = self.list_inactive_copies()
        return [volume for agent in self.holdings for volume in agent.volumes if volume not in inactive]

    def list_inactive_copies(self) -> list[StoredVolume]:
        """Return the unused copy of each volume that is moving to another agent: first the new one, later the old."""
        ids = {volume.id for resident in self.residents if resident.spare for volume in resident.spare.volumes}
        return [volume for agent in self.holdings for volume in agent.volumes if volume.id in ids]

    def instance_to_stop(self, volume: StoredVolume, *, extra_advice: str = "") -> Resident | None:
        """Return the instance to stop before a volume is read or replaced.

        Returns None if the volume has no instance and is unused. Raises RefusedError if another command keeps the
        instance stopped, or if the volume is used by a task that Marathon cannot stop. `extra_advice`, such as
        `NO_STOP`, is added to these errors.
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
