"""Saves the data of persistent volumes into a backup file, and copies the data into new volumes during a restore.

`BackUpWithVolumes` is the operation that saves the volumes. To get consistent data, it has Marathon hold each app
instance while its volumes are read. If some instances cannot be saved, the backup is "partial". During a restore,
Marathon holds the instances again, while `SavedData` "fills" their new volumes.
"""

import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from mesosctl.clients.errors import Unavailable
from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import StoredVolume
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Secret
from mesosctl.operations.backup import generations, instances, partial, previous, trees
from mesosctl.operations.backup.contents import Contents, SavedVolume, UnsavedInstance
from mesosctl.operations.backup.instances import OwnedVolume
from mesosctl.operations.backup.partial import Gap
from mesosctl.operations.backup.saving import BackupWritten, SavePlan, record_on_hosts, record_written
from mesosctl.operations.backup.sealed import Streams, Writer
from mesosctl.operations.base import Operation
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.storage.fill_progress import FillProgress
from mesosctl.operations.storage.instance_stopper import WAIT_SECONDS, InstanceNotBack
from mesosctl.operations.storage.volume_data import (
    Meter,
    await_volume,
    count_bytes,
    fill_volume,
    show_no_progress,
)
from mesosctl.operations.storage.volume_reading import READING_INTERRUPTED, VolumeReader
from mesosctl.operations.storage.volume_users import NO_STOP, UNFINISHED_RESTORE, VolumeUsers, advise_finishing_restore
from mesosctl.operations.storage.volumes import measure_holdings
from mesosctl.problems import Problem
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.support.app_ids import absolute
from mesosctl.support.polling import retry
from mesosctl.support.text import list_some
from mesosctl.transport import TransportError

PLACING_SECONDS = 60.0
"""How long a restore waits for an agent with enough free resources for an instance."""


def is_selected(app: str, selection: Collection[str]) -> bool:
    """Return whether `selection`, a list of apps, pods and groups, has this app or a group that contains the app."""
    return any(f"{app}/".startswith(absolute(name).rstrip("/") + "/") for name in selection)


def require_matches(apps: Collection[str], selection: Collection[str], place: str) -> None:
    """Raise RefusedError if a name in `selection` matches none of `apps`, the apps that have volumes.

    `place` says in the message where the volumes were sought, such as "the cluster".
    """
    for name in selection:
        if name != "/" and not any(is_selected(app, [name]) for app in apps):
            hint = f"these have one: {list_some(sorted(set(apps)), 'in all')}" if apps else None
            raise RefusedError(f"{place} has no volume of {absolute(name)}", fix=hint)


@dataclass(frozen=True, slots=True)
class InstanceToSave:
    """One instance whose volumes go into the backup."""

    volumes: Sequence[StoredVolume]
    to_hold: Resident | None
    """The instance that Marathon holds while its volumes are read, or None if no hold is needed."""
    is_live: bool
    """Whether a task may write to the volumes while they are read."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupPlan(SavePlan):
    instances: Sequence[InstanceToSave]
    """The instances to save. `contents.volumes` lists their volumes in the same order."""
    unowned: Sequence[StoredVolume]
    """The volumes that belong to no instance of Marathon.

    These volumes are not saved, because a restore would have no app to give them to.
    """
    copies_locally: bool
    """Whether volumes are first copied on their agent, so that the instance can start again before the download."""
    available: Collection[str] = ()
    """The ids of all instances, selected or not, whose volumes were reported by their agents."""

    @property
    def interrupted(self) -> list[str]:
        """The apps in which the backup will stop a running instance."""
        return sorted({saved.to_hold.app for saved in self.instances if saved.to_hold and not saved.to_hold.stopped})


class _CutShort(Exception):
    """Raised to discard the unfinished backup file, after a partial backup has been written in its place."""

    def __init__(self, contents: Contents, stored: generations.StoredBackup) -> None:
        self.contents = contents
        self.stored = stored


@dataclass(kw_only=True)
class BackUpWithVolumes(Operation[BackupPlan, BackupWritten]):
    """Writes a backup that includes the data of persistent volumes.

    Unlike a backup without volumes, this operation stops tasks. It therefore takes the cluster's lock, and is recorded
    in the audit log.
    """

    file: Path
    contents: Contents
    ask_passphrase: Callable[[], Secret]
    selection: Collection[str]
    """The apps, pods and groups whose volumes are saved."""
    keep: int | None = None
    stops_instances: bool = True
    """Whether instances are stopped while their volumes are read. It is false with `--no-stop`."""
    copies_locally: bool = True
    overwrites_file: bool = False
    """Whether an earlier backup exists at `file`."""
    meter: Meter = show_no_progress
    """Shows the progress of each volume's transfer."""
    written: BackupWritten | None = field(default=None, init=False)
    """The result. It is set as soon as a file exists, even if the backup is partial and the operation then fails."""
    action = "backup"
    works_on_old_clusters = True
    when_interrupted = READING_INTERRUPTED
    # No host needs a lock, because Marathon lets only one client hold an instance.
    locks_hosts = False

    def plan(self, context: ClusterReader) -> BackupPlan:
        """Decide which instances to save and in which order, which to stop, and which must be left out."""
        assert self.contents.data
        # Only the Marathon that mesosctl ships has the ZooKeeper node `trees.REGISTRY`.
        if trees.list_app_versions(self.contents.data) and trees.REGISTRY not in self.contents.data.marathon:
            raise RefusedError(
                "a backup with volumes could not be restored: Apache's Marathon cannot hold an instance stopped",
                fix="back up without volumes, and save each with `mesosctl volume export APP FILE`",
            )

        marathon_volumes = list(instances.list_volumes(self.contents.data))
        lost = list(partial.list_lost_instances(self.contents.data))
        apps = [volume.app for volume in marathon_volumes] + [instance.app for instance in lost]
        require_matches(apps, self.selection, "the cluster")

        # Ask the agents which volumes they have (their "holdings"), and ask Marathon which instances use the volumes.
        # `volume_users` combines both answers.
        volume_users = VolumeUsers.ask(context, measure_holdings(context))
        unreachable_hosts = {agent.host for agent in volume_users.holdings if agent.error}
        reported_volumes = {
            volume.id: volume for volume in volume_users.list_current_volumes() if volume.host not in unreachable_hosts
        }
        unavailable_apps = {volume.app for volume in marathon_volumes if volume.id not in reported_volumes}
        selected = [volume for volume in marathon_volumes if is_selected(volume.app, self.selection)]
        unsaved = self._list_instances_being_restored(selected, volume_users)
        being_restored = {instance.app for instance in unsaved}
        unsaved += [item for item in lost if is_selected(item.app, self.selection) and item.app not in being_restored]

        chosen: list[tuple[InstanceToSave, list[OwnedVolume]]] = []
        for instance_volumes in _group_by_instance([volume for volume in selected if volume.app not in being_restored]):
            stored = [reported_volumes[volume.id] for volume in instance_volumes if volume.id in reported_volumes]
            if len(stored) < len(instance_volumes):
                unsaved.append(_make_unsaved_instance(instance_volumes[0], Gap.UNAVAILABLE))
            elif self._must_keep_running(stored[0], volume_users, unavailable_apps):
                unsaved.append(_make_unsaved_instance(instance_volumes[0], Gap.NOT_STOPPED))
            else:
                chosen.append((self._plan_instance(stored, volume_users), instance_volumes))

        # First save the instances that need no stop. The backup ends if a stopped instance fails to start again, and
        # these instances are then already saved.
        def needs_stop(choice: tuple[InstanceToSave, list[OwnedVolume]]) -> bool:
            instance, _ = choice
            return volume_users.needs_stop(instance.volumes[0])

        chosen.sort(key=needs_stop)
        to_save = [instance for instance, _ in chosen]
        saved = [
            _make_saved_volume(volume, reported_volumes[volume.id], instance.is_live)
            for instance, instance_volumes in chosen
            for volume in instance_volumes
        ]

        marathon_volume_ids = {volume.id for volume in marathon_volumes}
        interrupts = any(instance.to_hold and not instance.to_hold.stopped for instance in to_save)
        return BackupPlan(
            question="Write this backup?" if interrupts or self.overwrites_file else "",
            contents=replace(self.contents, volumes=tuple(saved), unsaved=tuple(unsaved)),
            overwrites_file=self.overwrites_file,
            instances=to_save,
            unowned=[volume for volume in reported_volumes.values() if volume.id not in marathon_volume_ids],
            copies_locally=self.copies_locally,
            available={volume.instance for volume in marathon_volumes if volume.id in reported_volumes},
        )

    def _list_instances_being_restored(
        self, selected: Sequence[OwnedVolume], volume_users: VolumeUsers
    ) -> list[UnsavedInstance]:
        """Return the instances of the selected apps whose volumes an unfinished restore is still filling.

        These instances are not saved. They may stay held for days, so refusing the whole backup would leave the other
        apps unprotected. Skipping them loses nothing, because the previous backup file is kept if it has volumes that
        the new file lacks. Raises RefusedError if no volume would be left to save.
        """
        held = sorted(app for app in volume_users.find_apps_being_restored() if is_selected(app, self.selection))
        if held and all(volume.app in held for volume in selected):
            what = (
                f"{list_some(held, 'in all')}: held stopped for {UNFINISHED_RESTORE}, and no other volume is selected"
            )
            raise RefusedError(what, fix=f"{advise_finishing_restore(held[0])}\n  or back up without volumes")

        unsaved = []
        for resident in (resident for resident in volume_users.residents if resident.app in held):
            host = resident.site.host if resident.site else ""
            unsaved.append(
                UnsavedInstance(app=resident.app, instance=resident.id, host=host, reason=Gap.BEING_RESTORED)
            )
        return unsaved

    def _must_keep_running(
        self, volume: StoredVolume, volume_users: VolumeUsers, unavailable_apps: Collection[str]
    ) -> bool:
        """Return whether this volume's instance must keep running, because other instances with volumes are down.

        This instance and the unavailable instances might be members of one replicated database, which would not survive
        another stop.
        """
        needs_stop = self.stops_instances and volume_users.needs_stop(volume)
        return needs_stop and not partial.may_stop(volume.app, self.selection, unavailable_apps)

    def _plan_instance(self, volumes: Sequence[StoredVolume], volume_users: VolumeUsers) -> InstanceToSave:
        if self.stops_instances:
            # If the instance cannot be stopped, `instance_to_stop` raises an error. The text `NO_STOP` is added to that
            # error, and suggests `--no-stop`.
            return InstanceToSave(
                volumes, volume_users.instance_to_stop(volumes[0], extra_advice=NO_STOP), is_live=False
            )
        return InstanceToSave(volumes, None, is_live=any(map(volume_users.is_in_use, volumes)))

    def _keep_source_of_restore(self, context: ClusterWriter) -> None:
        """Keep the file for good if an unfinished restore may need it. Its apps may run, with the damaged data."""
        if FillProgress(context.cluster, "").may_need(self.file):
            try:
                kept = previous.keep_for_good(self.file, "")
            except OSError as error:
                raise MesosctlError(f"cannot be kept: {error.strerror}", where=str(self.file)) from None
            context.events.warn(f"warning: a restore is unfinished, so the earlier backup is kept as {kept.path}")

    def apply(self, plan: BackupPlan, context: ClusterWriter) -> BackupWritten:
        """Write the backup file, stopping one instance at a time, and raise an error if the backup is partial.

        If an instance does not start again (`InstanceNotBack`), no further instance is stopped. The volumes that have
        been read so far are then written as a partial backup.
        """
        reader = VolumeReader(context, copies_locally=plan.copies_locally)
        passphrase = self.ask_passphrase()
        self._keep_source_of_restore(context)
        contents = plan.contents
        restart_error: InstanceNotBack | None = None

        def add_volumes(writer: Writer) -> None:
            nonlocal restart_error
            saved_count = 0
            for instance in plan.instances:
                try:
                    # Before stopping another instance, wait until the instances stopped earlier are ready again.
                    if instance.to_hold and not instance.to_hold.suspended:
                        reader.stopper.await_return()
                        _require_reachable(plan.available, context)
                    self._add_instance(instance, reader, writer, context)
                except InstanceNotBack as error:
                    restart_error = error
                    raise self._write_first_volumes(plan.contents, saved_count, writer, passphrase) from None
                saved_count += len(instance.volumes)

        # If an agent deletes its temporary copy of a volume during the download, the file is written again.
        try:
            stored = reader.retry_on_lost_copy(
                lambda: generations.store(self.file, plan.contents, passphrase, self.keep, add_volumes)
            )
        except _CutShort as cut:
            contents, stored = cut.contents, cut.stored
        except MesosctlError:
            if restart_error:
                context.events.warn(restart_error.what)
            context.events.warn(
                "No backup was written" + (f"; {self.file} is unchanged" if plan.overwrites_file else "")
            )
            raise
        self.written = record_written(stored, contents, reader.pauses)
        record_on_hosts(context, contents)

        if restart_error is None:
            try:
                reader.stopper.await_return()
            except InstanceNotBack as error:
                restart_error = error
        # A partial backup must be an error, because a scheduled backup may be monitored only by its exit code.
        if restart_error or contents.unsaved:
            raise partial.build_error(self.written, restart_error)
        return self.written

    def _add_instance(
        self, instance: InstanceToSave, reader: VolumeReader, writer: Writer, context: ClusterReader
    ) -> None:
        """Read the volumes of one instance, holding it stopped if that is planned, and add them to the file."""
        with reader.open_streams(instance.to_hold, instance.volumes, is_live=instance.is_live) as streams:
            for volume, chunks in zip(instance.volumes, streams, strict=True):
                context.events.say(f"Saving {volume.app}: volume {volume.container_path} on {volume.host}")
                with self.meter(volume.app, volume.used_bytes) as on_progress:
                    writer.add_stream(count_bytes(chunks, on_progress))

    def _write_first_volumes(
        self, planned: Contents, count: int, unfinished_file: Writer, passphrase: Secret
    ) -> _CutShort:
        """Write a partial backup with the first `count` volumes, which are copied from `unfinished_file`.

        `unfinished_file` cannot simply be ended early, because it begins with an encrypted list of all planned volumes.
        Return the exception that the caller must raise to discard `unfinished_file`.
        """
        rest = {volume.instance: _make_unsaved_instance(volume, Gap.CUT_SHORT) for volume in planned.volumes[count:]}
        contents = replace(planned, volumes=planned.volumes[:count], unsaved=(*planned.unsaved, *rest.values()))
        streams = unfinished_file.read_back()

        def copy_volumes(writer: Writer) -> None:
            for number in range(count):
                writer.add_stream(streams.read(number))

        return _CutShort(contents, generations.store(self.file, contents, passphrase, self.keep, copy_volumes))


def _require_reachable(instance_ids: Collection[str], context: ClusterReader) -> None:
    """Raise InstanceNotBack if the host of one of these instances has failed since the plan was made."""
    with context.apis() as apis:
        unreachable = Residents(apis.marathon).list_unreachable()
    for resident in unreachable:
        if resident.id in instance_ids:
            what = f"an instance of {resident.app} has become unreachable during the backup"
            raise InstanceNotBack(what, fix="`mesosctl doctor` says what is wrong with its host")


def _group_by_instance(volumes: Sequence[OwnedVolume]) -> list[list[OwnedVolume]]:
    grouped: dict[str, list[OwnedVolume]] = {}
    for volume in volumes:
        grouped.setdefault(volume.instance, []).append(volume)
    return [grouped[instance] for instance in sorted(grouped)]


def _make_unsaved_instance(volume: OwnedVolume | SavedVolume, gap: Gap) -> UnsavedInstance:
    return UnsavedInstance(app=volume.app, instance=volume.instance, host=volume.host, reason=gap)


def _make_saved_volume(owned: OwnedVolume, stored: StoredVolume, is_live: bool) -> SavedVolume:
    return SavedVolume(
        app=owned.app,
        instance=owned.instance,
        path=owned.path,
        id=owned.id,
        host=stored.host,
        used_bytes=stored.used_bytes,
        is_live=is_live,
    )


@dataclass(frozen=True, slots=True)
class SavedData:
    """The volumes in a backup file. A restore copies their data into new volumes."""

    volumes: Sequence[SavedVolume]
    streams: Streams
    """The data of the `volumes`, in the same order."""
    hold_reason: str
    """The text that identifies this restore's holds in Marathon. The held instances are waiting for their data."""
    meter: Meter = show_no_progress
    source: str = ""
    """The backup's name and time, for messages."""

    def open_progress(self, context: ClusterReader) -> FillProgress:
        """Return the record of what an unfinished restore of this backup has filled."""
        return FillProgress(context.cluster, self.hold_reason)

    def check_unfinished_restore(self, context: ClusterReader, apps: Collection[str]) -> Iterator[Problem]:
        """Refuse to fill apps for which the restore of an older backup is unfinished.

        A nightly backup may have replaced the file, so that the repeated command would restore the damaged data.
        """
        sources = self.open_progress(context).list_sources()
        # The times in the reasons sort as text.
        if older := sorted(app for app in sources if app in apps and sources[app] < self.hold_reason):
            text = f"{sources[older[0]]} is unfinished for {list_some(older, 'in all')}, and this backup is newer"
            fix = "finish it with that backup, which may now be FILE.kept-DATE-TIME"
            yield Problem("other-backup", (), text, fix, apps=tuple(older), may_be_accepted=True)

    def size_of(self, volume: SavedVolume) -> int:
        """Return how many bytes a volume will take on a disk.

        If the volume's agent did not measure that during the backup, the size of the volume's stream is used.
        """
        return self.streams.size(self.volumes.index(volume)) if volume.used_bytes is None else volume.used_bytes

    def fill(self, context: ClusterWriter) -> None:
        """Fill the volumes of each instance that is held for this restore, and then release the instance.

        An instance is filled as soon as it is stopped and has volumes on an agent (a `site`). Raises MesosctlError if
        the remaining instances take too long to reach that state.
        """
        last_progress = time.monotonic()
        with context.apis() as apis:
            residents = Residents(apis.marathon)
            while held := self._list_held(residents):
                if placed := next((instance for instance in held if instance.stopped and instance.site), None):
                    self._fill_instance(placed, context)
                    residents.release(placed.id, self.hold_reason)
                    last_progress = time.monotonic()
                    continue

                # If a remaining instance has volumes, it is still stopping. An instance without volumes is waiting for
                # an agent with enough free resources.
                is_stopping = any(instance.site for instance in held)
                if time.monotonic() - last_progress > (WAIT_SECONDS if is_stopping else PLACING_SECONDS):
                    raise _make_placement_error(held)
                time.sleep(0.25)

    def _list_held(self, residents: Residents) -> list[Resident]:
        """Return the instances that are held for this restore.

        Failed requests are retried, because Marathon may have no leader yet.
        """
        listed = retry(residents.list, on=(TransportError, Unavailable), timeout=PLACING_SECONDS, interval=1)
        return [instance for instance in listed if instance.held_for == self.hold_reason]

    def _fill_instance(self, instance: Resident, context: ClusterWriter) -> None:
        assert instance.site
        ids = {volume.path: volume.id for volume in instance.site.volumes}
        for saved in self.volumes:
            if saved.instance == instance.id:
                self.copy_into(context, await_volume(context, ids[saved.path]), saved, name=saved.path)

    def copy_into(
        self,
        context: ClusterWriter,
        volume: StoredVolume,
        saved: SavedVolume,
        *,
        name: str,
        watch: Callable[[Iterator[bytes]], Iterator[bytes]] = iter,
    ) -> None:
        """Replace the contents of `volume`, which its app calls `name`. The saved data passes through `watch`."""
        index = self.volumes.index(saved)
        size = self.streams.size(index)
        context.events.say(f"Filling {saved.app}: volume {name} on {volume.host}")
        # What an unfinished import has put into this volume is about to be replaced.
        self.open_progress(context).forget([volume.id])
        with closing(self.streams.read(index)) as chunks, self.meter(saved.app, size) as on_progress:
            fill_volume(context, volume, watch(count_bytes(chunks, on_progress)), is_trusted=True, size=size)


def _make_placement_error(held: Sequence[Resident]) -> MesosctlError:
    apps = sorted({instance.app for instance in held})
    return MesosctlError(
        f"{list_some(apps, 'in all')}: no agent can take the volumes, or a task that uses them does not stop",
        fix="check the agents' free resources, and the constraints: mesosctl app update changes one that names a lost "
        "host",
    )
