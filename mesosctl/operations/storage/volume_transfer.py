"""Implements `mesosctl volume export` and `volume import`, which copy one persistent volume to or from a tar file.

Two kinds of volumes need special treatment:

- Agents keep deleted and overwritten volumes for a while in their "trash". Such a volume is an "entry" of the trash,
  and can still be exported. `StoredVolume.entry` is its id in the trash, and is "" for a volume outside the trash.
- Marathon is registered with Mesos under a framework id. If that id changes, the volumes that were reserved under the
  former id become "orphans". No instance can use an orphan, even if Marathon still lists it as the instance's volume.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace

from mesosctl.clients.answers import Spec
from mesosctl.clients.residents import Residents, is_stopped_with_volumes
from mesosctl.clients.specs import definition_of, has_volumes, is_pod
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.operations.agents.workloads_at_risk import list_holdings_at_risk
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.storage import fill_cost, volume_file
from mesosctl.operations.storage.fill_cost import EndangeredEntry, Fill
from mesosctl.operations.storage.fill_progress import FillProgress
from mesosctl.operations.storage.instance_stopper import WAIT_SECONDS, InstanceStopper
from mesosctl.operations.storage.lost_volumes import select_held
from mesosctl.operations.storage.volume_data import (
    Meter,
    await_volume,
    count_bytes,
    fill_volume,
    locate_previous_contents,
    show_no_progress,
)
from mesosctl.operations.storage.volume_file import FileSummary, TarSource, TarTarget
from mesosctl.operations.storage.volume_reading import READING_INTERRUPTED, Pause, VolumeReader
from mesosctl.operations.storage.volume_users import NO_STOP, VolumeUsers
from mesosctl.operations.storage.volumes import measure_holdings, require_all_agents_answered, volume_name
from mesosctl.shared.lost_data import advise_on_lost_volume
from mesosctl.shared.marathon_model import parse_app, parse_pod
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD, Resident
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, defined_sizes
from mesosctl.shared.marathon_model.volume_names import volume_name_for
from mesosctl.support.app_ids import absolute


@dataclass(frozen=True, slots=True)
class VolumeChoice:
    """A volume as the operator specifies it on the command line."""

    owner: str
    """The id of an app or a pod, or the persistence id of a volume."""
    name: str = ""
    """The name or container path of the volume, if an instance has several."""

    def select_from(self, volumes: Sequence[StoredVolume]) -> StoredVolume | None:
        """Return the volume that the operator means, or None if none of these volumes belongs to `owner`.

        Raises RefusedError, with a list of the candidates, if `owner` has volumes but the choice matches none or
        several of them.
        """
        owner_volumes = [volume for volume in volumes if self.owner == volume.id or absolute(self.owner) == volume.app]
        matching = [volume for volume in owner_volumes if not self.name or self._is_name_of(volume)]
        if len(matching) == 1:
            return matching[0]
        if not owner_volumes:
            return None

        choices = "".join(
            f"\n    {shlex.quote(volume.id)}  ({volume.container_path} on {volume.host})"
            for volume in matching or owner_volumes
        )
        raise RefusedError(
            f"{self.owner} has {len(matching)} volumes" if matching else f"{self.owner} has no volume {self.name}",
            fix=f"choose one with --volume and --limit, or give its id in place of the app:{choices}",
        )

    def require_one_defined(self, definition: Spec) -> None:
        """Raise RefusedError unless this choice matches exactly one volume in an app's or pod's definition."""
        defined = list(_volume_sizes(definition))
        matching = [name for name in defined if not self.name or name in (self.name, volume_name_for(self.name))]
        if len(matching) != 1:
            app = definition["id"]
            raise RefusedError(
                f"{app} has {len(matching)} volumes" if matching else f"{app} has no volume {self.name}",
                fix=f"choose one with --volume: {', '.join(defined)}",
            )

    def _is_name_of(self, volume: StoredVolume) -> bool:
        """Return whether `self.name` refers to this volume.

        The operator may give an absolute container path. Agents know such a volume only by a name that Marathon derives
        from the path, so the derived name is tried too.
        """
        wanted_names = {self.name, volume_name_for(self.name)}
        return volume.container_path in wanted_names or volume_name(volume) in wanted_names


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportPlan(Plan):
    volume: StoredVolume
    instance: Resident | None
    """The instance that is kept stopped while the volume is read, if any."""
    is_live: bool
    """Whether a task may write to the volume while it is read."""
    overwrites_file: bool
    """Whether the export overwrites an existing file."""
    copies_locally: bool
    """Whether to copy the volume on its host first, so that the instance can start again before the download."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Transferred(Outcome):
    """The result of an export or an import."""

    volume: StoredVolume
    file: FileSummary
    sanitized_files: int = 0
    """The number of dangerous files that an import has made harmless.

    Device files are deleted, and set-user-ID and set-group-ID bits are cleared.
    """
    pauses: Sequence[Pause] = ()
    """The instances that an export has stopped."""


@dataclass(kw_only=True)
class ExportVolume(Operation[ExportPlan, Transferred]):
    """The operation that writes a volume, or an entry of the trash, to a tar file or a stream.

    With `stops_instances`, the volume's instance is stopped for a consistent copy. With `copies_locally`, the volume is
    first copied on its host, so that the instance can start again before the download.
    """

    choice: VolumeChoice
    target: TarTarget
    stops_instances: bool = True
    copies_locally: bool = True
    meter: Meter = show_no_progress
    """A context manager that shows the progress of the transfer."""
    action = "volume export"
    when_interrupted = READING_INTERRUPTED
    # No host needs a lock, because Marathon lets only one client hold an instance.
    locks_hosts = False

    def plan(self, context: ClusterReader) -> ExportPlan:
        """Find the volume and the instance to stop.

        The plan asks for confirmation only if an app is stopped or a file is overwritten.
        """
        overwrites_file = self.target.check_overwrites()
        volume_users = VolumeUsers.ask(context, _fetch_holdings_with_fallback(context))
        volume = self._find_volume(volume_users)

        stops_instance = self.stops_instances and not volume.entry
        instance = volume_users.instance_to_stop(volume, extra_advice=NO_STOP) if stops_instance else None
        interrupts_app = instance is not None and not instance.stopped

        return ExportPlan(
            question=f"Export the volume of {volume.app or volume.id}?" if interrupts_app or overwrites_file else "",
            volume=volume,
            instance=instance,
            is_live=not self.stops_instances and not volume.entry and volume_users.is_in_use(volume),
            overwrites_file=overwrites_file,
            copies_locally=self.copies_locally,
        )

    def apply(self, plan: ExportPlan, context: ClusterWriter) -> Transferred:
        volume, reader = plan.volume, VolumeReader(context, copies_locally=plan.copies_locally)

        def write() -> FileSummary:
            with (
                self.target.open_for_writing() as stream,
                reader.open_streams(plan.instance, [volume], is_live=plan.is_live) as (chunks,),
                self.meter(volume.app or volume.id, volume.used_bytes) as on_progress,
            ):
                return volume_file.write(stream, count_bytes(chunks, on_progress))

        # The host deletes its temporary copy of the volume if its disk fills up. The export then has to begin again.
        # That is possible only when writing to a file, because data that went into a pipe cannot be taken back.
        file = reader.retry_on_lost_copy(write) if self.target.is_file else write()
        reader.stopper.await_return(done=f"{self.target.name} is complete")
        return Transferred(volume=volume, file=file, pauses=reader.pauses)

    def _find_volume(self, volume_users: VolumeUsers) -> StoredVolume:
        """Return the trash entry or the volume that the operator has chosen. Raises RefusedError if there is none.

        An orphan without an instance (a "leftover") is chosen only if nothing else matches. During an unfinished move
        to another host, a volume exists twice. The unused copy (the "spare") is never chosen.
        """
        trash = (entry for agent in volume_users.holdings for entry in agent.trash)
        volume = next((entry for entry in trash if entry.entry == self.choice.owner), None)
        volume = (
            volume
            or self.choice.select_from(volume_users.list_usable_volumes())
            or self.choice.select_from(volume_users.list_current_volumes())
        )

        if volume is None:
            # An agent that has not answered might have the volume, so that is reported first.
            require_all_agents_answered(volume_users.holdings)
            if spare := self.choice.select_from(volume_users.list_inactive_copies()):
                what = f"this volume of {spare.app} is left from an unfinished move, and is not the valid one"
                raise RefusedError(what, where=spare.host, fix=f"`mesosctl volume list {spare.app}` shows both")
            raise RefusedError(f"no agent has a volume of {self.choice.owner}", fix="mesosctl volume list shows them")
        return volume


@dataclass(frozen=True, slots=True, kw_only=True)
class ImportPlan(Plan):
    app: str
    volume: StoredVolume | None
    """The volume to overwrite, or None if the app gets a new one."""
    instance: Resident | None = None
    """The instance that is kept stopped during the import, if any."""
    previous: str = ""
    """The path at which the volume's current contents will be set aside, or "" if they go to the trash."""
    size: int | None = None
    """The size of the new data in bytes, or None if it comes from a pipe."""
    orphan: StoredVolume | None = None
    """The orphan that the new volume replaces. The orphan stays on its agent."""
    stranded: Resident | None = None
    """The instance that still refers to the orphan. A new instance will replace this instance."""
    definition: Spec | None = None
    """The app's definition. Set only if the app gets a new volume."""
    endangered: Sequence[EndangeredEntry] = ()
    """The entries of the trash that may be deleted to make room for the new data."""
    trash: tuple[str, ...] = ()
    """The ids of the trash entries that hold earlier contents of `volume`."""
    is_already_filled: bool = False
    """Whether an unfinished import of the same file has filled the volume, which may have newer data by now."""


@dataclass(kw_only=True)
class ImportVolume(Operation[ImportPlan, Transferred]):
    """The operation that replaces a volume's contents with a tar file, creating the volume first if necessary."""

    choice: VolumeChoice
    source: TarSource
    meter: Meter = show_no_progress
    action = "volume import"
    when_interrupted = (
        "The import may be complete. If you repeat it with the same file, a filled volume is skipped. Data from a pipe "
        "would replace the volume's contents again, so look at the app first."
    )
    locks_hosts = False

    def plan(self, context: ClusterReader) -> ImportPlan:
        """Decide which volume gets the data, and verify the file.

        The plan also lists the trash entries that may be deleted to make room.
        """
        volume_users = VolumeUsers.ask(context, measure_holdings(context))
        # An orphan that no instance refers to (a "leftover") can be chosen only by its persistence id.
        by_id = next((volume for volume in volume_users.list_current_volumes() if volume.id == self.choice.owner), None)
        candidates = [by_id] if by_id else volume_users.list_usable_volumes()

        if held := select_held(volume_users.residents, self.choice.owner):
            plan = self._plan_for_held(held, context)
        elif (volume := self.choice.select_from(candidates)) is None:
            plan = self._plan_first_volume(volume_users, context)
        elif volume_users.is_orphaned(volume):
            plan = self._plan_for_orphan(volume, volume_users, context)
        else:
            plan = self._plan_existing(volume, volume_users, context)
        self.source.verify()

        if volume := plan.volume:
            trash = (entry for agent in volume_users.holdings for entry in agent.trash)
            plan = replace(plan, trash=tuple(entry.entry for entry in trash if entry.id == volume.id))
            if self._was_filled(volume, plan.trash, context):
                return ImportPlan(app=plan.app, volume=volume, instance=plan.instance, is_already_filled=True)

        plan = replace(plan, size=self.source.summary.size if self.source.summary else None)
        return replace(
            plan, endangered=fill_cost.estimate([_describe_fill(plan, context)], volume_users.holdings).endangered
        )

    def _open_progress(self, context: ClusterReader) -> FillProgress:
        """Return the record of an unfinished import of this file. A pipe has no checksum until it has been read."""
        return FillProgress(context.cluster, self.source.summary.sha256 if self.source.summary else "")

    def _was_filled(self, volume: StoredVolume, trash: Sequence[str], context: ClusterReader) -> bool:
        """Return whether an unfinished import of this file has filled the volume, whose trash entries are `trash`."""
        entry = self._open_progress(context).read().get(volume.id) if self.source.summary else None
        # The agent may have replaced the data although its answer never arrived.
        return entry is not None and bool(entry.filled or (entry.trash is not None and set(trash) - set(entry.trash)))

    def _plan_for_held(self, held: Sequence[Resident], context: ClusterReader) -> ImportPlan:
        """Plan an import into an instance that has lost its volume."""
        app = held[0].app
        if len(held) > 1 or not context.selects_all_hosts:
            fix = f"leave out --limit, and name one instance: {', '.join(instance.id for instance in held)}"
            raise RefusedError(f"it is not clear which instance of {app} is to get the data", fix=fix)

        definition = _fetch_resident_definition(app, context)
        if len(_volume_sizes(definition)) > 1:
            what = f"an instance of {app} has lost several volumes, and must not start with only one of them filled"
            raise RefusedError(what, fix=advise_on_lost_volume(app))
        self.choice.require_one_defined(definition)
        return ImportPlan(question=f"Import into {app}?", app=app, volume=None, instance=held[0], definition=definition)

    def _plan_first_volume(self, volume_users: VolumeUsers, context: ClusterReader) -> ImportPlan:
        """Plan an import into an app that has no volume yet.

        Raises MesosctlError if the app may have a volume that was not found. That is possible if:

        - an agent or Marathon does not answer;
        - the app has an instance;
        - `--limit` excludes some hosts.
        """
        app = absolute(self.choice.owner)
        require_all_agents_answered(volume_users.holdings)
        if volume_users.marathon_error:
            raise volume_users.marathon_error

        if any(resident.app == app for resident in volume_users.residents) or not context.selects_all_hosts:
            raise RefusedError(f"these agents have no volume of {app}", fix=f"mesosctl app show {app} says where it is")

        definition = _fetch_resident_definition(app, context)
        self.choice.require_one_defined(definition)
        return ImportPlan(question=f"Import into {app}?", app=app, volume=None, definition=definition)

    def _plan_for_orphan(self, orphan: StoredVolume, volume_users: VolumeUsers, context: ClusterReader) -> ImportPlan:
        """Plan an import into an app whose volume is an orphan.

        No instance would ever see data that was imported into the orphan. So the app gets a new instance with new
        volumes. Raises RefusedError if Marathon's API for adding that instance is unavailable, or if the app has not
        been scaled to 0.
        """
        app, stranded = orphan.app, volume_users.find_owner(orphan)
        if volume_users.marathon_error:
            what = f"this volume of {app} is orphaned: Marathon has a new framework id, and no instance will get it"
            fix = f"destroy {app}, run it again so that it gets a new volume, scale it to 0, and import into that"
            raise RefusedError(what, where=orphan.host, fix=fix)
        if stranded and not stranded.suspended:
            what = f"this volume of {app} is orphaned, and a new instance must not start before its data are there"
            raise RefusedError(what, where=orphan.host, fix=f"mesosctl app scale {app} 0, then run this again")

        return ImportPlan(
            question=f"Import into {app}?",
            app=app,
            volume=None,
            definition=_fetch_resident_definition(app, context),
            orphan=orphan,
            stranded=stranded,
        )

    def _plan_existing(self, volume: StoredVolume, volume_users: VolumeUsers, context: ClusterReader) -> ImportPlan:
        """Plan an import that overwrites an existing volume."""
        set_aside_path = locate_previous_contents(context.cluster, volume)
        # The inventory may ask for the bundled runtime while the hosts still run Apache Mesos. There is then no
        # `set_aside_path`, Marathon cannot list residents, and the agent does not report the volume's disk.
        if volume_users.marathon_error and not volume.disk and not set_aside_path:
            raise RefusedError("its agent cannot fill volumes", where=volume.host, fix=volume_users.marathon_error.fix)

        instance = volume_users.instance_to_stop(volume)
        if volume.app and volume.framework_id:
            _require_instance_for_volume(volume, volume_users, context)
        question = f"Import into {volume.app or volume.id}?"
        return ImportPlan(question=question, app=volume.app, volume=volume, instance=instance, previous=set_aside_path)

    def apply(self, plan: ImportPlan, context: ClusterWriter) -> Transferred:
        """Import the data while the volume's instance is stopped, and then wait until the instance is ready again."""
        if plan.volume is None:
            transferred = self._fill_held(plan.instance, context) if plan.instance else self._fill_new(plan, context)
        elif plan.is_already_filled and self.source.summary:
            transferred = Transferred(volume=plan.volume, file=self.source.summary)
        else:
            transferred = self._fill_existing(plan, plan.volume, context)
        self._open_progress(context).forget([transferred.volume.id])
        return transferred

    def _fill_existing(self, plan: ImportPlan, volume: StoredVolume, context: ClusterWriter) -> Transferred:
        self._open_progress(context).note([volume.id], trash=plan.trash)
        stopper = InstanceStopper(context)
        with stopper.keep_stopped(plan.instance, [volume]):
            transferred = self._fill(volume, context)
            if plan.instance:
                with context.apis() as apis:
                    Residents(apis.marathon).note_filled(plan.instance.id)

        way_back = f"are in {plan.previous}" if plan.previous else "come back with `mesosctl volume restore`"
        stopper.await_return(done=f"The data are imported; the previous ones {way_back}")
        return transferred

    def _fill_held(self, instance: Resident, context: ClusterWriter) -> Transferred:
        """Give an instance a new volume in place of its lost one, fill that, and only then let the instance start."""
        context.events.say(f"Creating a volume for {instance.app}")
        with context.apis() as apis:
            residents = Residents(apis.marathon, WAIT_SECONDS)
            residents.hold(instance.id, LOST_VOLUME_HOLD, incarnation=instance.incarnation)
            site = residents.wait(instance.id, is_stopped_with_volumes, "placed").site
            assert site
            transferred = self._fill(await_volume(context, site.volumes[0].id), context)
            residents.note_filled(instance.id)
            residents.release(instance.id, LOST_VOLUME_HOLD)
            residents.wait_ready(instance.id)
        return transferred

    def _fill_new(self, plan: ImportPlan, context: ClusterWriter) -> Transferred:
        """Add a stopped instance to the app, and import into that instance's new volume.

        The instance starts when the app is scaled up.
        """
        app = plan.app
        choice = VolumeChoice(app, volume_name(plan.orphan)) if plan.orphan else self.choice
        context.events.say(f"Creating a volume for {app}")
        with context.apis() as apis:
            residents = Residents(apis.marathon, WAIT_SECONDS)
            # Remove the instance that still refers to the orphan first. Otherwise a placement constraint such as "one
            # instance per host" could block the new instance.
            if plan.stranded and plan.stranded.site:
                context.record_change(f"{plan.stranded.id} removed")
                residents.give_up(plan.stranded.id, plan.stranded.site.host)

            instance = residents.add(app, context.action)
            context.record_change(f"{instance.id} added")
            with residents.keep_stopped(instance.id, context.action) as held:
                assert held.site
                volume = choice.select_from([await_volume(context, volume.id) for volume in held.site.volumes])
                assert volume
                transferred = self._fill(volume, context)
                residents.note_filled(instance.id)
                return transferred

    def _fill(self, volume: StoredVolume, context: ClusterWriter) -> Transferred:
        """Unpack the source into a volume, showing the progress."""
        size = self.source.summary.size if self.source.summary else 0
        try:
            with self.meter(volume.app or volume.id, size) as on_progress:
                disarmed = fill_volume(context, volume, count_bytes(self.source.chunks(), on_progress), size=size)
        # A RefusedError would tell the operator that nothing has been done. But the instance has been stopped by now,
        # so raise an ordinary error.
        except RefusedError as error:
            raise MesosctlError(error.what, where=error.where, fix=f"the volume is unchanged; {error.fix}") from None
        assert self.source.summary
        self._open_progress(context).note([volume.id], [volume.id])
        return Transferred(volume=volume, file=self.source.summary, sanitized_files=disarmed)


def _describe_fill(plan: ImportPlan, context: ClusterReader) -> Fill:
    """Return the size and the possible hosts of the planned import, for `fill_cost.estimate`.

    The size of data from a pipe is unknown, so the volume's reserved size is used instead. For a new volume, that is
    the largest size in the app's definition.
    """
    if plan.volume:
        return Fill(size=plan.size or _to_bytes(plan.volume.megabytes), volume_id=plan.volume.id)

    assert plan.definition
    hosts = fill_cost.list_possible_hosts(context.cluster, plan.definition)
    return Fill(size=plan.size or _to_bytes(max(_volume_sizes(plan.definition).values(), default=0)), hosts=hosts)


def _volume_sizes(definition: Spec) -> VolumeSizes:
    """Return the size in megabytes of each persistent volume in an app's or pod's definition, by its name."""
    written = definition_of(definition)
    return defined_sizes(parse_pod(written) if is_pod(written) else parse_app(written))


def _to_bytes(megabytes: float | None) -> int:
    return round((megabytes or 0) * 2**20)


def _fetch_resident_definition(app: str, context: ClusterReader) -> Spec:
    """Return the definition of an app or a pod. Raises RefusedError if it is missing or has no persistent volume."""
    with context.apis() as apis:
        definitions = apis.marathon.definitions()
    for definition in definitions:
        if definition["id"] == app and has_volumes(definition):
            return definition
    raise RefusedError(
        f"there is no app or pod {app} with a persistent volume",
        fix="apply its definition first; with `instances: 0` it never starts on an empty volume",
    )


def _require_instance_for_volume(volume: StoredVolume, volume_users: VolumeUsers, context: ClusterReader) -> None:
    """Raise RefusedError if no instance would use the data that is imported into this volume.

    That is the case if the cluster's Marathon created the volume, but no longer assigns the volume to any instance. The
    error is also raised if the master or Marathon does not answer, because the volume might then be an orphan.
    """
    if volume_users.orphans is None:
        what = f"cannot tell whether an instance of {volume.app} will get this volume: the servers do not answer"
        raise RefusedError(what, where=volume.host, fix="mesosctl start-cluster; mesosctl doctor says what is wrong")

    # A Marathon that answers, but cannot list its residents, gives no way to tell who has the volume.
    if volume_users.marathon_error or volume_users.find_owner(volume):
        return

    with context.apis() as apis:
        is_ours = volume.framework_id == apis.marathon.framework_id()
    if is_ours:
        what = f"no instance of {volume.app} has this volume any more, and Marathon will destroy it"
        raise RefusedError(what, where=volume.host, fix="run this again once `mesosctl volume list` no longer has it")


def _fetch_holdings_with_fallback(context: ClusterReader) -> list[Holdings]:
    """Return the volumes and the trash of each selected agent, even if the agent does not answer.

    It must be possible to export data from a host whose agent no longer starts. On such a host, the agent's work
    directory is read over SSH instead.
    """
    holdings = {agent.host: agent for agent in measure_holdings(context)}
    if silent := [context.cluster.host(agent.host) for agent in holdings.values() if agent.error]:
        # `survey_hosts` reads the work directories.
        context.survey_hosts(silent)
        holdings |= {agent.host: agent for agent in list_holdings_at_risk(context.on(*silent))}
    return list(holdings.values())
