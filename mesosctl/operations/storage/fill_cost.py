"""Predicts what the agents will delete from their trash to make room when volumes are filled with new data.

`mesosctl restore` and `mesosctl volume import` show this prediction in their plans.

New data is written next to the old data, so both take space. The agent tries to keep a part of each disk free. If the
new data uses up that reserve, the agent deletes entries of its trash, whichever app they belong to. The oldest entries
are deleted first. Entries that are *claimed*, which means reserved for an app's next volume, come last. Entries that
are less than a day old are deleted only if the disk gets full.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from mesosctl.clients.answers import Spec
from mesosctl.clients.placement import allowed_hostnames
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.model import Cluster, Role
from mesosctl.tasks.common import agent_hostname

Disk = tuple[str, str]
"""A host's name, and the root directory of one of the host's disks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fill:
    """The data that is about to be written into one volume."""

    size: int
    """In bytes."""
    volume_id: str = ""
    """The id of the volume, if it exists already."""
    hosts: Collection[str] = ()
    """The hosts where Marathon may create the volume. Used only if the volume does not exist yet."""


@dataclass(frozen=True, slots=True)
class EndangeredEntry:
    """An entry of the trash that its agent may delete to make room."""

    entry: StoredVolume
    depends_on_placement: bool
    """Whether the entry is only at risk if a new volume happens to be created on its disk."""

    @property
    def way_out(self) -> str:
        """Advice on how to save the entry, or to free its space."""
        id = self.entry.entry  # the id of the trash entry
        return f"`mesosctl volume export {id} FILE` saves it, and `mesosctl volume purge {id}` frees its space"


@dataclass(frozen=True, slots=True, kw_only=True)
class FillCost:
    """The effects that filling some volumes may have on the agents' disks."""

    endangered: Sequence[EndangeredEntry] = ()
    replaced: Sequence[StoredVolume] = ()
    """The existing volumes that are filled."""
    incoming: Mapping[Disk, int] = field(default_factory=dict)
    """For each disk, the largest number of bytes that may be written to it."""

    def incoming_bytes(self, volume: StoredVolume) -> int:
        """Return the largest number of bytes that may be written to this volume's disk."""
        return self.incoming.get(_disk(volume), 0)


def estimate(fills: Iterable[Fill], holdings: Sequence[Holdings]) -> FillCost:
    """Return which trash entries may be deleted, which volumes are overwritten, and how much data each disk may get.

    `holdings` lists each agent's volumes and trash, and must include their measured sizes. Nobody knows yet where a new
    volume will be created, so its size is counted on every possible disk.
    """
    volumes = {volume.id: volume for agent in holdings for volume in agent.volumes}
    trash: dict[Disk, list[StoredVolume]] = defaultdict(list)
    for entry in (entry for agent in holdings for entry in agent.trash):
        trash[_disk(entry)].append(entry)

    replaced = []
    certain_bytes: Counter[Disk] = Counter()
    possible_bytes: Counter[str] = Counter()
    for fill in fills:
        if volume := volumes.get(fill.volume_id):
            replaced.append(volume)
            certain_bytes[_disk(volume)] += fill.size
        else:
            for host in set(fill.hosts):
                possible_bytes[host] += fill.size

    # Only the disks that have a replaced volume or a trash entry matter.
    incoming = {
        (host, root): certain_bytes[host, root] + possible_bytes[host] for host, root in (*certain_bytes, *trash)
    }

    endangered = []
    for disk, entries in trash.items():
        certain_losses = list(_predict_deletions(entries, certain_bytes[disk]))
        possible_losses = _predict_deletions(entries, incoming[disk])
        endangered += [
            EndangeredEntry(entry, depends_on_placement=entry not in certain_losses) for entry in possible_losses
        ]
    return FillCost(endangered=endangered, replaced=replaced, incoming=incoming)


def list_possible_hosts(cluster: Cluster, definition: Spec) -> list[str]:
    """Return the names of the agent hosts that the `hostname` constraints of an app or a pod allow."""
    names = {agent_hostname(cluster, host): host.name for host in cluster.with_role(Role.AGENT)}
    return [names[hostname] for hostname in allowed_hostnames(definition, names)]


def _predict_deletions(entries: Sequence[StoredVolume], incoming_bytes: int) -> Iterator[StoredVolume]:
    """Yield the trash entries that the agent would delete to make room for `incoming_bytes`, in order.

    All `entries` must be on the same disk.
    """
    # `trash_room` is None if the agent does not limit how full the disk may get. It is the same for all entries.
    if entries[0].trash_room is None or not incoming_bytes:
        return

    freed = 0
    for entry in sorted(entries, key=lambda entry: (bool(entry.claim), entry.since or 0.0)):
        # If the disk is already over its limit, the agent reports 0 and not a negative number. The excess is then
        # unknown, so the entry counts as deleted however much was freed before it.
        room = entry.room_until_deletion
        if not room or incoming_bytes >= room + freed:
            yield entry
            freed += entry.used_bytes or 0


def _disk(volume: StoredVolume) -> Disk:
    return volume.host, volume.disk
