"""Instances that stay stopped because their volumes are lost: whether a cluster can hold them, and starting them empty.

`volume_moves.give_up_volumes` sets the hold. `restore --app` and `volume import` end it after filling new volumes.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from mesosctl.apps.operations.volume_plan import VolumePlan, is_on
from mesosctl.clients.residents import Residents, select_bound_to
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.storage.volume_moves import list_agent_hostnames, plan_giving_up
from mesosctl.operations.storage.volume_users import VolumeUsers
from mesosctl.operations.storage.volumes import measure_holdings
from mesosctl.shared.lost_data import advise_on_lost_volume
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD, Resident
from mesosctl.support.app_ids import absolute
from mesosctl.support.polling import wait_until
from mesosctl.support.text import list_some, plural
from mesosctl.tasks.mesos.package import find_runtime_version

ELECTION_SECONDS = 60.0
"""How long Marathon may take to have a leader again."""
_CANNOT_HOLD = "this Marathon cannot keep an instance stopped after its volume is lost; nothing was changed"
_START_EMPTY_ADVICE = "add --start-empty to let such instances start with empty volumes"


def is_only_marathon(cluster: Cluster, host: Host) -> bool:
    return [server.name for server in cluster.with_role(Role.MARATHON)] == [host.name]


def await_losses(context: ClusterReader, host: Host) -> VolumePlan:
    """Return what is lost with `host`, once Marathon answers. Its leader may have been on that host.

    Raises RefusedError if Marathon stays silent, because nothing could then hold the instances.
    """
    # The successor of the only Marathon gets this release, if the cluster runs the bundled runtime.
    if is_only_marathon(context.cluster, host) and context.cluster.can(Capability.TRASH):
        return VolumePlan(is_known=False)

    def ask_marathon() -> VolumePlan | None:
        plan = plan_giving_up(context, host)
        return plan if plan.is_known else None

    if plan := wait_until(ask_marathon, timeout=ELECTION_SECONDS, interval=1):
        return plan
    what = f"Marathon does not answer, so instances with volumes on {host.name} cannot be held; nothing was changed"
    raise RefusedError(what, fix=f"`mesosctl doctor` says why; or {_START_EMPTY_ADVICE}")


def require_holding_leader(context: ClusterReader, host: Host, plan: VolumePlan, *, is_lost: bool) -> None:
    """Raise RefusedError unless Marathon can hold the instances that lose their volumes with `host`."""
    with context.apis() as apis:
        if Residents(apis.marathon).are_supported():
            return
    apps = list_some(sorted(plan.lost_apps), "in all")
    save = "" if is_lost else "scale them to 0, and save each volume: mesosctl volume export APP FILE. Then "
    raise RefusedError(f"{apps}: {_CANNOT_HOLD}", where=host.name, fix=save + _START_EMPTY_ADVICE)


def require_holding_servers(context: ClusterReader) -> None:
    """Like `require_holding_leader`, but judge by what is installed. Without a quorum, there is no leader."""
    for host in context.cluster.with_role(Role.MARATHON):
        if not find_runtime_version(context.cluster, context.facts[host.name]):
            raise RefusedError(_CANNOT_HOLD, where=host.name, fix=f"{_START_EMPTY_ADVICE}, and restore them afterwards")


def make_missing_data_error(held_apps: Iterable[str]) -> MesosctlError:
    """Return the error of a restore that has left instances of these apps stopped, because it lacks their data."""
    apps = sorted(set(held_apps))
    return MesosctlError(
        f"{list_some(apps, 'in all')}: kept stopped, because the backup lacks the data of a lost volume. "
        "Everything else has been restored",
        fix=advise_on_lost_volume(apps[0]),
    )


def select_held(residents: Collection[Resident], name: str) -> list[Resident]:
    """Return the instances that await a restore, and whose own id or app is `name`."""
    return [resident for resident in _select_named(residents, name) if resident.awaits_restore]


def _select_named(residents: Collection[Resident], name: str) -> list[Resident]:
    return [resident for resident in residents if name == resident.id or absolute(name) == resident.app]


def _find_without_volumes(context: ClusterReader, residents: Sequence[Resident]) -> list[Resident]:
    """Return those instances whose volumes no agent has. Raises RefusedError if a silent agent may have them."""
    # An instance without its volumes has a task from time to time, because Marathon keeps trying to launch it.
    failing = [resident for resident in residents if not (resident.ready or resident.held_for)]
    users = VolumeUsers(measure_holdings(context) if failing else ())
    cluster = context.cluster
    asked = {name for host in cluster.with_role(Role.AGENT) for name in list_agent_hostnames(cluster, host)}
    # A task on a host outside the inventory may well have its volumes.
    lost = [
        resident
        for resident in filter(users.lacks_volumes, failing)
        if resident.stopped or resident.unreachable or is_on(resident.site, asked)
    ]
    silent = [context.cluster.host(agent.host) for agent in users.holdings if agent.error]
    for host in silent:
        if select_bound_to(lost, list_agent_hostnames(context.cluster, host)):
            fix = f"bring it back. If it is permanently lost: mesosctl remove {host.name} --force"
            raise RefusedError("its agent does not answer, and may still have the volume", where=host.name, fix=fix)
    return lost


@dataclass(frozen=True, slots=True, kw_only=True)
class EmptyStart(Plan):
    instances: Sequence[Resident]


@dataclass
class StartEmpty(Operation[EmptyStart, Outcome]):
    """The operation that lets instances start without their lost volumes. `name` is an app's or an instance's id."""

    name: str
    action = "volume start-empty"
    locks_hosts = False

    def plan(self, context: ClusterReader) -> EmptyStart:
        with context.apis() as apis:
            named = _select_named(Residents(apis.marathon).list(), self.name)
        held = select_held(named, self.name) or _find_without_volumes(context, named)
        if not held:
            raise RefusedError(f"{self.name} is not waiting for a lost volume", fix="`mesosctl status` lists what is")
        return EmptyStart(question=f"Start {plural(len(held), 'instance')} without data?", instances=held)

    def apply(self, plan: EmptyStart, context: ClusterWriter) -> Outcome:
        with context.apis() as apis:
            residents = Residents(apis.marathon)
            for planned in plan.instances:
                instance = residents.get(planned.id)
                # The volume may have come back while the operator was reading the plan.
                if not (planned.awaits_restore or _find_without_volumes(context, [instance])):
                    raise RefusedError(f"{instance.id} no longer waits for its volume", fix="mesosctl status")
                context.record_change(f"{instance.id} started empty")
                # An interrupted restore may have filled only some of the instance's new volumes.
                if instance.site and (instance.awaits_restore or not planned.awaits_restore):
                    residents.give_up(instance.id, instance.site.host, holds=True)
                residents.release(instance.id, LOST_VOLUME_HOLD)
        return Outcome()
