"""Instances that stay stopped because their volumes are lost: whether a cluster can hold them, and starting them empty.

`volume_moves.give_up_volumes` sets the hold. `restore --app` and `volume import` end it after filling new volumes.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from mesosctl.apps.inspection.lookup import absolute
from mesosctl.apps.operations.volume_plan import VolumePlan
from mesosctl.clients.residents import Residents
from mesosctl.errors import RefusedError
from mesosctl.inspection.doctor.lost_agents import format_restore_command
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD, Resident
from mesosctl.support.text import plural
from mesosctl.tasks.mesos.package import find_runtime_version, parse_runtime_version

_FIRST_HOLDING_VERSION = (0, 9)
_CANNOT_HOLD = "this Marathon cannot keep an instance stopped after its volume is lost; nothing was changed"
_START_EMPTY_ADVICE = "add --start-empty to let such instances start with empty volumes"


def is_only_marathon(cluster: Cluster, host: Host) -> bool:
    return [server.name for server in cluster.with_role(Role.MARATHON)] == [host.name]


def require_holding_leader(context: ClusterReader, host: Host, plan: VolumePlan) -> None:
    """Raise RefusedError unless Marathon can hold the instances that lose their volumes with `host`."""
    # The successor of the only Marathon gets this release, if the cluster runs the bundled runtime.
    gets_new_marathon = is_only_marathon(context.cluster, host) and context.cluster.can(Capability.TRASH)
    if not (plan.is_known or gets_new_marathon):
        what = f"Marathon does not answer, so instances with volumes on {host.name} cannot be held; nothing was changed"
        raise RefusedError(what, fix=f"`mesosctl doctor` says why; or {_START_EMPTY_ADVICE}")

    if plan.losses:
        with context.apis() as apis:
            can_hold = Residents(apis.marathon).can_hold_lost()
        if not can_hold:
            restore = format_restore_command(sorted(plan.lost_apps))
            raise RefusedError(_CANNOT_HOLD, fix=f"first run `{restore}`; or {_START_EMPTY_ADVICE}")


def require_holding_servers(context: ClusterReader) -> None:
    """Like `require_holding_leader`, but judge by the installed versions. Without a quorum, there is no leader."""
    for host in context.cluster.with_role(Role.MARATHON):
        version = find_runtime_version(context.cluster, context.facts[host.name])
        if parse_runtime_version(version) < _FIRST_HOLDING_VERSION:
            raise RefusedError(_CANNOT_HOLD, where=host.name, fix=f"{_START_EMPTY_ADVICE}, and restore them afterwards")


def select_held(residents: Collection[Resident], name: str) -> list[Resident]:
    """Return the instances that await a restore, and whose own id or app is `name`."""
    named = (resident for resident in residents if name == resident.id or absolute(name) == resident.app)
    return [resident for resident in named if resident.awaits_restore]


@dataclass(frozen=True, slots=True, kw_only=True)
class EmptyStart(Plan):
    instances: Sequence[Resident]


@dataclass
class StartEmpty(Operation[EmptyStart, Outcome]):
    """The operation that lets held instances start with empty volumes. `name` is the id of an app or an instance."""

    name: str
    action = "volume start-empty"

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return ()

    def plan(self, context: ClusterReader) -> EmptyStart:
        with context.apis() as apis:
            held = select_held(Residents(apis.marathon).list(), self.name)
        if not held:
            raise RefusedError(f"{self.name} is not waiting for a lost volume", fix="`mesosctl status` lists what is")
        return EmptyStart(question=f"Start {plural(len(held), 'instance')} without data?", instances=held)

    def apply(self, plan: EmptyStart, context: ClusterWriter) -> Outcome:
        with context.apis() as apis:
            residents = Residents(apis.marathon)
            for planned in plan.instances:
                instance = residents.get(planned.id)
                context.record_change(f"{instance.id} started empty")
                # An interrupted restore may have filled only some of the instance's new volumes.
                if instance.awaits_restore and instance.site:
                    residents.give_up(instance.id, instance.site.host, holds=True)
                residents.release(instance.id, LOST_VOLUME_HOLD)
        return Outcome()
