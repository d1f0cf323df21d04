"""Implements `mesosctl volume restore` and `volume purge`, which recover or delete data in the agents' trash.

When a persistent volume is destroyed, an agent of mesosctl's own Mesos keeps the data for a while, as an *entry* of its
*trash*. An entry can be restored into an existing volume on the same disk.

An entry can also be restored into a volume that does not exist yet. For that, the entry gets a *claim*: the beginning
of the future volume's persistence id, which is Mesos' id of a volume. The agent compares each new volume on that disk
with the claim. The first volume that matches starts with the entry's data.
"""

import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import Holdings, StoredVolume, id_prefix
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.storage import mounted_folders
from mesosctl.operations.storage.fill_progress import FillProgress
from mesosctl.problems.refusals import refuse
from mesosctl.shared.disk_space import TOO_FULL_FOR_TRASH
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.support.app_ids import absolute
from mesosctl.support.text import host_list, plural

_LIST_TRASH_ADVICE = "mesosctl volume list shows the trash"


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeRestoration(Plan):
    """The plan of `volume restore`."""

    entry: StoredVolume
    volume: StoredVolume | None
    """The volume that gets the data. If it is None, the next new volume whose id begins with `claim` gets the data."""
    claim: str = ""
    app: str = ""
    """The app or pod that gets the data, or "" if the volume belongs to a framework other than Marathon."""
    unclaimed: Sequence[StoredVolume] = ()
    """The entries that will lose their claim, because they are on the same disk as `entry` and have the same claim."""


@dataclass(kw_only=True)
class RestoreVolume(Operation[VolumeRestoration, Outcome]):
    """The operation that restores an entry of the trash into a volume.

    With `replace`, a volume that has data may be overwritten. With `next_volume`, the data goes to the app's next new
    volume, even if the app has a volume now.
    """

    name: str
    """The id of an entry. It may also be the id of an app, if the trash has exactly one entry of that app."""
    to: str = ""
    """The app or the persistence id that gets the data, or "" for the app that the entry belonged to."""
    replace: bool = False
    next_volume: bool = False
    action = "volume restore"
    when_interrupted = "The data may be restored. See `mesosctl volume list` first: repeating this could undo it."
    # No host needs a lock, because the agent checks and changes a volume in one step.
    locks_hosts = False

    def plan(self, context: ClusterReader) -> VolumeRestoration:
        """Find the entry and the volume that gets its data. If there is no such volume yet, plan a claim."""
        _require_trash(context.cluster)
        holdings = measure_holdings(context)
        entry = self._find_entry(holdings)

        live = [volume for agent in holdings for volume in agent.volumes]
        # Look for a live volume by its id: the id in `--to`, or else the id of the destroyed volume. Without such a
        # volume, look for the volumes of the app.
        by_id = [volume for volume in live if volume.id == (self.to or entry.id)]
        if by_id:
            app = by_id[0].app
        elif self.to:
            app = absolute(self.to)
        else:
            app = entry.app

        candidates = by_id or [volume for volume in live if app and volume.app == app]
        if app and not (self.next_volume or candidates):
            _refuse_held_instance(context, entry, app)
        if self.next_volume or not candidates:
            return self._plan_claim(entry, app, holdings)
        volume = self._choose_volume(entry, candidates)
        self._require_safe_to_overwrite(entry, volume)
        return VolumeRestoration(question=f"Restore {entry.entry}?", entry=entry, volume=volume, app=app)

    def apply(self, plan: VolumeRestoration, context: ClusterWriter) -> Outcome:
        entry = plan.entry
        with context.apis() as apis:
            if plan.volume:
                apis.trash().restore(entry, plan.volume)
                # The volume no longer has the data of an unfinished restore or import.
                FillProgress(context.cluster, "").forget([plan.app, plan.volume.id])
            else:
                apis.trash().claim(entry, plan.claim)
        target = plan.volume.id if plan.volume else f"the next volume {plan.claim}"
        context.record_change(f"{entry.id} restored into {target}", entry.host)
        return Outcome()

    def _find_entry(self, holdings: Sequence[Holdings]) -> StoredVolume:
        """Return the entry that `name` refers to. Raises RefusedError if there are several."""
        entries = find_trash_entries(self.name, holdings)
        if len(entries) > 1:
            choices = ", ".join(f"{entry.entry} ({entry.container_path} on {entry.host})" for entry in entries)
            raise RefusedError(
                f"the trash has {len(entries)} volumes of {self.name}: {choices}",
                fix=f"specify one by its id; {_LIST_TRASH_ADVICE}",
            )
        return entries[0]

    def _plan_claim(self, entry: StoredVolume, app: str, holdings: Sequence[Holdings]) -> VolumeRestoration:
        """Plan to give the entry's data to a volume that will be created later.

        Marathon's persistence ids have the form `APP#NAME#UUID`, with a new UUID for each volume. So the claim is the
        prefix `APP#NAME#`. Another framework is expected to create its volume with the same id again, so the claim is
        then the whole id.
        """
        # A name with `#` is a persistence id, not an app.
        if entry.app and app and "#" not in app:
            claim = f"{id_prefix(app)}{volume_name(entry)}#"
        elif self.to:
            raise RefusedError(
                f"no agent has a volume of {self.to}", fix="mesosctl volume list -o json shows their ids"
            )
        else:
            claim = entry.id

        others = [other for agent in holdings for other in agent.trash if other != entry and other.claim == claim]
        return VolumeRestoration(
            pending=entry.claim != claim,
            question=f"Restore {entry.entry}?",
            entry=entry,
            volume=None,
            claim=claim,
            app=app,
            unclaimed=[other for other in others if (other.host, other.disk) == (entry.host, entry.disk)],
        )

    def _choose_volume(self, entry: StoredVolume, candidates: Sequence[StoredVolume]) -> StoredVolume:
        """Return the candidate that is on the entry's disk. Candidates with the entry's volume name are preferred.

        An agent cannot restore data to another disk. Raises RefusedError unless exactly one candidate fits.
        """
        same_name = [volume for volume in candidates if volume_name(volume) == volume_name(entry)] or candidates
        same_disk = [volume for volume in same_name if (volume.host, volume.disk) == (entry.host, entry.disk)]

        if len(same_disk) > 1:
            raise RefusedError(
                f"{same_disk[0].app} has {len(same_disk)} volumes there",
                where=entry.host,
                fix="name one:" + "".join(f"\n    --to {shlex.quote(volume.id)}" for volume in same_disk),
            )

        if not same_disk:
            owner = same_name[0].app or same_name[0].id
            hosts = sorted({volume.host for volume in same_name})
            place = "on another disk" if entry.host in hosts else f"on {host_list(hosts, 60)}"
            raise RefusedError(
                f"the data cannot leave {entry.disk} on {entry.host}, and {owner} has its volume {place}",
                fix=f"copy them: `mesosctl volume export {entry.entry} FILE`, then `mesosctl volume import`.\n"
                "  Or add --next, so that its next volume there gets them. To move the app there, destroy it,\n"
                f"  run `mesosctl volume restore {entry.entry}`, and apply its file",
            )
        return same_disk[0]

    def _require_safe_to_overwrite(self, entry: StoredVolume, volume: StoredVolume) -> None:
        """Raise RefusedError if the volume is in use, or if it has data and --replace was not given."""
        owner = volume.app or volume.id
        lacks_consent = not volume.empty and not self.replace
        fate = f"will then go to the trash{volume.trash_caveat()}" if volume.trash_keeps() else TOO_FULL_FOR_TRASH
        replace_advice = f"add --replace; its current data {fate}"

        if volume.used_by:
            stop = f"mesosctl app scale {owner} 0" if volume.app else "kill it"
            also = f"\n  It is not empty, so also {replace_advice}" if lacks_consent else ""
            raise RefusedError(
                f"the volume of {owner} is in use by {', '.join(volume.used_by)}",
                where=volume.host,
                fix=f"stop it first: {stop}{also}",
            )
        if lacks_consent:
            raise RefusedError(f"the volume of {owner} is not empty", where=volume.host, fix=replace_advice)


def _refuse_held_instance(context: ClusterReader, entry: StoredVolume, app: str) -> None:
    """Raise RefusedError if an instance of the app awaits a restore. It creates no volume that could take a claim."""
    residents: Sequence[Resident] = ()
    with suppress(MesosctlError), context.apis() as apis:
        residents = Residents(apis.marathon).list()
    if any(resident.app == app and resident.awaits_restore for resident in residents):
        raise RefusedError(
            f"an instance of {app} is kept stopped without a volume, so the data must be copied to it",
            fix=f"`mesosctl volume export {entry.entry} FILE`, then `mesosctl volume import {app} FILE`",
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class PurgePlan(Plan):
    entries: Sequence[StoredVolume]


@dataclass
class PurgeVolumes(Operation[PurgePlan, Outcome]):
    """The operation that permanently deletes entries of the trash."""

    names: Sequence[str]
    """The ids of entries or of apps. If it is empty, the whole trash of the selected hosts is deleted."""
    action = "volume purge"
    locks_hosts = False

    def plan(self, context: ClusterReader) -> PurgePlan:
        _require_trash(context.cluster)
        holdings = measure_holdings(context)
        if self.names:
            entries = list(dict.fromkeys(entry for name in self.names for entry in find_trash_entries(name, holdings)))
        else:
            require_all_agents_answered(holdings)
            entries = [entry for agent in holdings for entry in agent.trash]
        question = f"Delete {plural(len(entries), 'volume')} for good?"
        return PurgePlan(pending=bool(entries), question=question, entries=entries)

    def check(self, plan: PurgePlan, context: ClusterReader) -> None:
        refuse(mounted_folders.make_refusal(entry.host, entry.mounts) for entry in plan.entries if entry.mounts)

    def apply(self, plan: PurgePlan, context: ClusterWriter) -> Outcome:
        with context.apis() as apis:
            for entry in plan.entries:
                apis.trash().purge(entry)
                context.record_change(f"{entry.id} purged", entry.host)
        return Outcome()


def _require_trash(cluster: Cluster) -> None:
    if not cluster.can(Capability.TRASH):
        raise RefusedError(
            f"the agents of {cluster.mesos_kind.value} have no trash: they delete a destroyed volume immediately",
            fix="save a volume before you destroy it: mesosctl volume export APP FILE",
        )


def find_trash_entries(name: str, holdings: Sequence[Holdings]) -> list[StoredVolume]:
    """Return the trash entry whose id is `name`, or else all entries whose app or persistence id is `name`.

    Raises MesosctlError if there is none.
    """
    trash = [entry for agent in holdings for entry in agent.trash]
    if by_id := [entry for entry in trash if entry.entry == name]:
        return by_id

    require_all_agents_answered(holdings)
    if by_owner := [entry for entry in trash if entry.id == name or entry.app == absolute(name)]:
        return by_owner

    has_retention = any(agent.retention for agent in holdings)
    fix = (
        _LIST_TRASH_ADVICE
        if has_retention
        else "the agents keep no destroyed volumes; set `volume_retention: 7days` for the future"
    )
    raise MesosctlError(f"the trash has no entry {name}, and no volume of an app {absolute(name)}", fix=fix)


def measure_holdings(context: ClusterReader) -> list[Holdings]:
    """Return the tasks, volumes and trash of each selected agent, with the disk space that they use."""
    with context.apis() as apis:
        return apis.trash().holdings([host for host in context.limit.hosts if host.has(Role.AGENT)], measure=True)


def require_all_agents_answered(holdings: Sequence[Holdings]) -> None:
    """Raise MesosctlError if an agent has not answered, because the wanted volume might be on that agent."""
    if silent := [agent for agent in holdings if agent.error]:
        assert silent[0].error
        raise MesosctlError(
            f"the agent does not report its volumes: {silent[0].error.what}",
            where=host_list([agent.host for agent in silent], 60),
            fix="mesosctl doctor says why. To skip it, select the other hosts with --limit",
        )


def volume_name(volume: StoredVolume) -> str:
    """Return the name that tells the volumes of one instance apart.

    That is NAME in Marathon's persistence id `APP#NAME#UUID`, or the container path for another framework.
    """
    return volume.id.partition("#")[2].rpartition("#")[0] if volume.app else volume.container_path
