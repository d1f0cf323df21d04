"""Makes sure that a new app or pod starts on the agents where `mesosctl volume restore` has left data for it.

When a persistent volume is destroyed, its agent keeps the contents as an entry in a trash folder. `volume restore`
marks such an entry for an app, by setting the entry's `claim`. The app's next volume on that disk will then start with
the entry's contents. Until then the data is "waiting".

This module is used while the deployment of the user's files (a "release") is planned. It finds the waiting data, and
warns about entries that nobody has restored.

Marathon does not know where data is waiting. So the app is first created with zero instances, and its volumes are
reserved on the right agents before the app is scaled up. A placement constraint could also send the app to those
agents, but would keep the volumes from ever moving.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.waiting import WaitGoal, watch_deployments
from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.clients import specs
from mesosctl.clients.errors import Forbidden
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.trash import StoredVolume, id_prefix
from mesosctl.errors import MesosctlError
from mesosctl.shared.durations import format_duration
from mesosctl.shared.marathon_model.answers.verdict import Finding
from mesosctl.transport.http import server_time
lazy from mesosctl.apps.inspection.kept_volumes import list_volume_names
lazy from mesosctl.clients.placement import allowed_hostnames
lazy from mesosctl.clients.residents import Residents, ResidentTimeout
lazy from mesosctl.model import Role
lazy from mesosctl.tasks.common import agent_hostname

WAITING_DATA = "waiting-data"
"""The code of the findings that this module reports. A finding stops the command unless its code is given to
`--accept`.
"""
RESERVE_SECONDS = 45.0
"""How long an agent may take to create the volumes.

During that time, Marathon keeps the new instance stopped at our request, which is called a "hold". A hold expires
unless it is renewed, and this module never renews a hold. So this limit must be shorter than the lifetime of a hold.
"""
_HOLD_REASON = "the return of restored data"
"""The reason that is given to Marathon for the hold. It also identifies this module's holds."""


@dataclass(frozen=True, slots=True)
class TrashedData:
    """The contents of the agents' trash, and the apps and pods with volumes that a release is about to start."""

    created: Sequence[SpecChange] = ()
    """The new apps and pods that have persistent volumes."""
    entries: Sequence[StoredVolume] = ()
    """The entries in the trash of all agents. `StoredVolume.entry` is an entry's id."""
    hostnames: Mapping[str, str] = field(default_factory=dict)
    """The hostname under which each agent registers with the master, by the host's name in the inventory."""
    resumed: Sequence[SpecChange] = ()
    """The apps and pods with volumes that an earlier release has suspended, and that this release scales up from zero.

    If the earlier release was interrupted, their volumes may not exist yet.
    """
    can_place: bool = True
    """Whether the release will reserve volumes on the agents where data is waiting.

    False if Marathon cannot create volumes on a chosen agent, or if the user has passed `--accept waiting-data`.
    """

    @classmethod
    def fetch(
        cls, connection: ClusterConnection, changes: Sequence[SpecChange], accepted: Collection[str] = ()
    ) -> TrashedData:
        """Ask the agents for their trash, if these changes create or resume an app or pod with volumes.

        Otherwise the result is empty. It is also empty without an inventory, which is needed to find the agents.
        `accepted` has the codes that the user has given to `--accept`.
        """
        with_volumes = [change for change in changes if specs.has_volumes(change.after)]
        created = [change for change in with_volumes if change.kind is ChangeKind.CREATE]
        resumed = [change for change in with_volumes if change.resumes]
        if not ((created or resumed) and connection.cluster):
            return cls()

        cluster = connection.cluster
        entries = [entry for agent in connection.trash().holdings() for entry in agent.trash]
        needs_placing = WAITING_DATA not in accepted and any(entry.claim for entry in entries)
        return cls(
            created=created,
            entries=entries,
            hostnames={host.name: agent_hostname(cluster, host) for host in cluster.with_role(Role.AGENT)},
            resumed=resumed,
            can_place=needs_placing and Residents(connection.marathon).are_supported(),
        )

    def choose_agents(self) -> dict[str, list[str]]:
        """Return, by app or pod id, the hostnames of the agents on which its volumes must be reserved.

        An app or pod is listed only if it could otherwise start on an agent that does not have its data.
        """
        if not self.can_place:
            return {}

        hostnames_by_id: dict[str, list[str]] = {}
        for change in (*self.created, *self.resumed):
            if self._may_miss_data(change) and (hostnames := self._list_allowed_agents_with_data(change)):
                hostnames_by_id[change.id] = hostnames
        return hostnames_by_id

    def find_mistakes(self) -> Iterator[Finding]:
        """Yield a finding for each new app or pod that might start without the data that is waiting for it.

        There are two causes. The app may have no volume with the name that the data is waiting for. Or the app may
        start on another agent, because its volumes cannot be reserved in advance on the right agent.
        """
        placed_ids = self.choose_agents().keys()
        for change in self.created:
            waiting = self._find_claimed_entries(change.id)
            yield from _find_volume_name_mismatches(change, waiting)

            if self._may_miss_data(change) and change.id not in placed_ids:
                entries = ", ".join(f"{entry.entry} on {entry.host}" for entry in waiting)
                if self._list_allowed_agents_with_data(change):
                    fix = _suggest_temporary_constraint(self._list_agents_with_data(change))
                else:
                    fix = f"change its constraints, which exclude {', '.join(self._list_agents_with_data(change))}"
                yield Finding(
                    code=WAITING_DATA,
                    id=change.id,
                    field="/",
                    message=f"restored data are waiting for it ({entries}), but it may start on another agent, "
                    "with an empty volume",
                    fix=fix,
                )

    def describe_unrestored(self, suggest: Callable[[str, str], str]) -> Iterator[str]:
        """Yield a warning for each new app that will start with an empty volume although the trash has its old data.

        There is one warning for each unclaimed entry. If the user has restored any of an app's entries, that app gets
        no warnings. `suggest` formats a mesosctl command for the message.
        """
        unrestored = {change.id for change in self.created if not self._find_claimed_entries(change.id)}
        for entry in sorted(self.entries, key=lambda entry: entry.since or 0, reverse=True):
            if entry.app in unrestored and not entry.claim:
                age = (
                    f" (destroyed {format_duration(max(0, server_time.now() - entry.since))} ago)"
                    if entry.since
                    else ""
                )
                yield (
                    f"{entry.app} starts with an empty volume, although a previous one is in the trash of "
                    f"{entry.host}{age}; to get those data back, run: {suggest(f'restore {entry.entry}', 'volume')}"
                )

    def _find_claimed_entries(self, id: str) -> list[StoredVolume]:
        """Return the trash entries that have been restored for the app or pod with this id."""
        return [entry for entry in self.entries if entry.claim.startswith(id_prefix(id))]

    def _list_agents_with_data(self, change: SpecChange) -> list[str]:
        return sorted({self.hostnames[entry.host] for entry in self._find_claimed_entries(change.id)})

    def _list_allowed_agents_with_data(self, change: SpecChange) -> list[str]:
        """Return the hostnames of the agents that have data for the app and also satisfy the app's constraints."""
        return allowed_hostnames(change.after, self._list_agents_with_data(change))

    def _may_miss_data(self, change: SpecChange) -> bool:
        """Return whether the app has waiting data, but its constraints also allow an agent without that data."""
        with_data = set(self._list_agents_with_data(change))
        if not with_data:
            return False
        allowed = set(allowed_hostnames(change.after, self.hostnames.values()))
        return bool(allowed - with_data)


def reserve_volumes(marathon: MarathonClient, change: SpecChange, hostnames: Sequence[str]) -> None:
    """Create the volumes of an app or pod on these agents, by adding a stopped instance on each agent.

    The agents move the waiting data into the new volumes. Agents that already have an instance are skipped, and no more
    instances are added than the app needs. A new app is first created suspended, and stays so until a release
    starts it. Raises MesosctlError.
    """
    if change.kind is ChangeKind.CREATE:
        create = marathon.create_pod if specs.is_pod(change.after) else marathon.create
        deployment = create(specs.suspend_for_rollback(change.after))
        for _ in watch_deployments(marathon, [change.id], [deployment], WaitGoal(), timeout=RESERVE_SECONDS):
            pass

    residents = Residents(marathon, RESERVE_SECONDS)

    # End any holds that an interrupted command has left behind.
    for resident in residents.list():
        if (resident.app, resident.held_for) == (change.id, _HOLD_REASON):
            residents.release(resident.id, _HOLD_REASON)

    hosts_with_instance = [
        resident.site.host for resident in residents.list() if resident.app == change.id and resident.site
    ]
    needed_count = max(1, specs.instances_of(change.after))
    missing_count = max(0, needed_count - len(hosts_with_instance))
    hosts_without_instance = [name for name in hostnames if name not in hosts_with_instance]
    for hostname in hosts_without_instance[:missing_count]:
        _reserve_on_agent(residents, change.id, hostname)


def _reserve_on_agent(residents: Residents, id: str, hostname: str) -> None:
    """Add a stopped instance of an app on one agent, and wait until its volumes exist there."""
    what = f"{id} cannot get a volume on {hostname}, where restored data are waiting for it"
    try:
        added = residents.add(id, _HOLD_REASON, host=hostname)
    except Forbidden:
        raise MesosctlError(what, fix=f"run this as an admin, or {_suggest_temporary_constraint([hostname])}") from None

    try:
        residents.wait(added.id, lambda resident: resident.site is not None, "placed")
    except ResidentTimeout:
        fix = "see that this agent is up, has room and meets the app's constraints (mesosctl nodes), and run this again"
        raise MesosctlError(what, fix=fix) from None
    finally:
        # If this request fails, the hold still expires by itself.
        with suppress(MesosctlError):
            residents.release(added.id, _HOLD_REASON)


def _find_volume_name_mismatches(change: SpecChange, waiting: Sequence[StoredVolume]) -> Iterator[Finding]:
    """Yield a finding for each restored entry whose volume name does not occur in the app's definition.

    A volume is named after its first path in the container, and keeps that name when the user later changes the path.
    The restored entry has that old name. But if the app is created anew from the user's file, the volume is named after
    the new path, and would not get the data.
    """
    for entry in waiting:
        # A claim has the form `APP#NAME#`, like the beginning of Marathon's persistence ids.
        name = entry.claim.removeprefix(id_prefix(change.id)).rpartition("#")[0]
        names = list_volume_names(change.after)
        if names and name not in names:
            yield Finding(
                code=WAITING_DATA,
                id=change.id,
                field="/",
                message=f"restored data ({entry.entry}) are waiting for a volume named {name}, which it does not have",
                fix=f"give the volume `containerPath: {name}`, and mount it at its path with `hostPath: {name}`",
            )


def _suggest_temporary_constraint(hostnames: Sequence[str]) -> str:
    """Return advice on how to pin an app to these agents for its first start."""
    operator = "IS" if len(hostnames) == 1 else "LIKE"
    constraint = f'["hostname", "{operator}", "{"|".join(hostnames)}"]'
    return f"add the constraint {constraint}, and remove it once the app has started, or its volume can never move"
