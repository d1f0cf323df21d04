"""Notices that a new app or pod would start on an empty volume, although an agent's trash has data for it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from mesosctl.clients import specs
from mesosctl.clients.placement import allowed_hostnames
from mesosctl.clients.trash import StoredVolume, id_prefix
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.kept_volumes import volume_names
from mesosctl.model import Role
from mesosctl.operations.apps.plans import SpecChange
from mesosctl.shared.marathon_model.answers.verdict import Finding
from mesosctl.support.text import duration
from mesosctl.tasks.common import agent_hostname
from mesosctl.transport import server_time

WAITING_DATA = "waiting-data"


@dataclass(frozen=True, slots=True)
class TrashedData:
    """The agents' trash, as far as it matters to the apps and pods that are about to be created."""

    created: Sequence[SpecChange] = ()
    entries: Sequence[StoredVolume] = ()
    hostnames: Mapping[str, str] = field(default_factory=dict)
    """The names under which the agents register, by their hosts."""

    @classmethod
    def ask(cls, connection: ClusterConnection, created: Sequence[SpecChange]) -> TrashedData:
        with_volumes = [change for change in created if specs.has_volumes(change.after)]
        if not (with_volumes and connection.cluster):
            return cls()
        cluster = connection.cluster
        return cls(
            created=with_volumes,
            entries=[entry for agent in connection.trash().holdings() for entry in agent.trash],
            hostnames={host.name: agent_hostname(cluster, host) for host in cluster.with_role(Role.AGENT)},
        )

    def mistakes(self) -> Iterator[Finding]:
        """Marathon does not know where restored data wait, so only a constraint takes the app to them."""
        for change in self.created:
            waiting = self._waiting_for(change.id)
            yield from _under_other_names(change, waiting)
            with_data = sorted({self.hostnames[entry.host] for entry in waiting})
            if waiting and set(allowed_hostnames(change.after, self.hostnames.values())) - set(with_data):
                entries = ", ".join(f"{entry.entry} on {entry.host}" for entry in waiting)
                yield Finding(
                    code=WAITING_DATA,
                    id=change.id,
                    field="/",
                    message=f"restored data are waiting for it ({entries}), but it may start on another agent, "
                    "with an empty volume",
                    fix=f"add the constraint {_constraint(with_data)}",
                )

    def warnings(self, suggest: Callable[[str, str], str]) -> Iterator[str]:
        """Whoever has restored one entry has chosen, and needs no reminder of the others."""
        unrestored = {change.id for change in self.created if not self._waiting_for(change.id)}
        for entry in sorted(self.entries, key=lambda entry: entry.since or 0, reverse=True):
            if entry.app in unrestored and not entry.claim:
                age = f" (destroyed {duration(max(0, server_time.now() - entry.since))} ago)" if entry.since else ""
                yield (
                    f"{entry.app} starts with an empty volume, although a previous one is in the trash of "
                    f"{entry.host}{age}; to get those data back, run: {suggest(f'restore {entry.entry}', 'volume')}"
                )

    def _waiting_for(self, id: str) -> list[StoredVolume]:
        return [entry for entry in self.entries if entry.claim.startswith(id_prefix(id))]


def _under_other_names(change: SpecChange, waiting: Sequence[StoredVolume]) -> Iterator[Finding]:
    """Data wait for a volume's name. One that was moved to another path has a name that its file no longer gives."""
    for entry in waiting:
        name = entry.claim.removeprefix(id_prefix(change.id)).rpartition("#")[0]
        names = volume_names(change.after)
        if names and name not in names:
            yield Finding(
                code=WAITING_DATA,
                id=change.id,
                field="/",
                message=f"restored data ({entry.entry}) are waiting for a volume named {name}, which it does not have",
                fix=f"give the volume `containerPath: {name}`, and mount it at its path with `hostPath: {name}`",
            )


def _constraint(hostnames: Sequence[str]) -> str:
    operator = "IS" if len(hostnames) == 1 else "LIKE"
    return f'["hostname", "{operator}", "{"|".join(hostnames)}"]'
