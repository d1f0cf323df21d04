"""What filling volumes will cost the trash. `restore`, with or without `--app`, and `volume import` all go by this.

New data arrive next to the old ones. If that takes a disk beyond its headroom, the agent deletes entries of its trash,
whichever app they belong to: the oldest first, and those that wait for their app last. Entries that are less
than a day old go only if the disk gets full.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from mesosctl.clients.answers import Spec
from mesosctl.clients.placement import allowed_hostnames
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.model import Cluster, Role
from mesosctl.tasks.common import agent_hostname

Disk = tuple[str, str]
"""A host, and the root of one of its disks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fill:
    """Data for one volume."""

    size: int
    """In bytes."""
    volume_id: str = ""
    """Set if the volume exists."""
    hosts: Collection[str] = ()
    """Otherwise: where Marathon may create it."""


@dataclass(frozen=True, slots=True)
class EndangeredEntry:
    """An entry of the trash that its agent may delete to make room."""

    entry: StoredVolume
    depends_on_placement: bool
    """It is safe unless new volumes are created on its disk."""

    @property
    def way_out(self) -> str:
        id = self.entry.entry
        return f"`mesosctl volume export {id} FILE` saves it, and `mesosctl volume purge {id}` frees its space"


@dataclass(frozen=True, slots=True, kw_only=True)
class FillCost:
    endangered: Sequence[EndangeredEntry] = ()
    replaced: Sequence[StoredVolume] = ()
    """The existing volumes that are filled."""
    incoming: Mapping[Disk, int] = field(default_factory=dict)
    """The most bytes that each disk may get."""

    def incoming_bytes(self, volume: StoredVolume) -> int:
        """All that may be filled in on the disk of a volume."""
        return self.incoming.get(_disk(volume), 0)


def estimate(fills: Iterable[Fill], holdings: Sequence[Holdings]) -> FillCost:
    """`holdings` must be measured. A new volume counts against each disk that it may get, as nobody knows which."""
    volumes = {volume.id: volume for agent in holdings for volume in agent.volumes}
    trash: dict[Disk, list[StoredVolume]] = defaultdict(list)
    for entry in (entry for agent in holdings for entry in agent.trash):
        trash[_disk(entry)].append(entry)

    replaced = []
    certain: Counter[Disk] = Counter()
    possible: Counter[str] = Counter()
    for fill in fills:
        if volume := volumes.get(fill.volume_id):
            replaced.append(volume)
            certain[_disk(volume)] += fill.size
        else:
            possible.update(dict.fromkeys(fill.hosts, fill.size))
    incoming = {(host, root): certain[host, root] + possible[host] for host, root in (*certain, *trash)}

    endangered = []
    for disk, entries in trash.items():
        anyway = list(_giving_way(entries, certain[disk]))
        at_worst = _giving_way(entries, incoming[disk])
        endangered += [EndangeredEntry(entry, depends_on_placement=entry not in anyway) for entry in at_worst]
    return FillCost(endangered=endangered, replaced=replaced, incoming=incoming)


def possible_hosts(cluster: Cluster, definition: Spec) -> list[str]:
    """The agents that the constraints on the hostname leave for a new volume of an app or a pod."""
    names = {agent_hostname(cluster, host): host.name for host in cluster.with_role(Role.AGENT)}
    return [names[hostname] for hostname in allowed_hostnames(definition, names)]


def _giving_way(entries: Sequence[StoredVolume], incoming_bytes: int) -> Iterator[StoredVolume]:
    """The entries of one disk that go if it gets so many bytes, in that order."""
    if entries[0].trash_room is None or not incoming_bytes:
        return

    freed = 0
    for entry in sorted(entries, key=lambda entry: (bool(entry.claim), entry.since or 0.0)):
        # With no room at all, the disk may be any amount beyond the limit: its agent does not say how far.
        room = entry.room_until_deletion
        if not room or incoming_bytes >= room + freed:
            yield entry
            freed += entry.used_bytes or 0


def _disk(volume: StoredVolume) -> Disk:
    return volume.host, volume.disk
