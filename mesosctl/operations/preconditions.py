"""What operations require of a cluster before they begin. Each precondition judges the runner's survey."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inspection import disasters
from mesosctl.model import Host, Role
from mesosctl.operations.base import Precondition
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.refusals import refuse
from mesosctl.problems import Problem
from mesosctl.support.text import host_list
from mesosctl.tasks import STAGES
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.status import majority

LOST = "If a host is permanently lost: mesosctl replace HOST NEW=ADDRESS --force, or mesosctl remove HOST --force"


def all_hosts_selected(why: str) -> Precondition:
    def check(context: ClusterReader) -> None:
        if not context.is_whole:
            raise RefusedError(why, fix="leave out --limit")

    return check


def reachable(*roles: Role) -> Precondition:
    """All hosts with one of these roles must answer; without roles, all hosts."""

    def check(context: ClusterReader) -> None:
        hosts = [host for host in context.cluster.hosts if not roles or host.roles & set(roles)]
        if silent := _silent(context, hosts):
            failure = context.unreachable[silent[0]]
            raise MesosctlError(
                f"{host_list(silent, 60)} cannot be reached; nothing was changed\n"
                f"  {silent[0]}: {failure.cause}: {failure.message}",
                fix="\n  ".join(filter(None, (failure.fix, LOST))),
            )

    return check


def spare_voter(context: ClusterReader) -> None:
    """Every running service that votes must keep its quorum while one of its members restarts."""
    voting = {stage.quorum_role for stage in STAGES}
    refusals = []
    for component in (candidate for candidate in COMPONENTS if candidate.role in voting):
        voters = context.cluster.with_role(component.role)
        silent = _silent(context, voters)
        is_running = any(component.service in facts.running for facts in context.facts.values())
        if is_running and len(voters) >= 3 and len(voters) - len(silent) <= majority(len(voters)):
            what = f"cannot be reached, so a restart of {component.service} on another host would cost the quorum"
            fix = f"bring it back first. {LOST}"
            refusals.append(Problem(id="no-spare-voter", hosts=tuple(silent), text=what, fix=fix))
    refuse(refusals)


def quorum_without(leaving: str) -> Precondition:
    """A majority of the ZooKeeper servers that stay must answer: otherwise they cannot agree on any change."""

    def check(context: ClusterReader) -> None:
        staying = [host for host in context.cluster.with_role(Role.ZOOKEEPER) if host.name != leaving]
        silent = _silent(context, staying)
        if silent and 0 < len(staying) - len(silent) < majority(len(staying)):
            what = f"cannot be reached, so ZooKeeper would have no quorum without {leaving}"
            fix = "bring it back first. If most ZooKeeper servers are permanently lost: mesosctl recover quorum HOST…"
            refuse([Problem(id="no-quorum", hosts=tuple(silent), text=what, fix=fix)])

    return check


def data_intact(context: ClusterReader) -> None:
    """ZooKeeper must have the state of the Marathon whose tasks run. `bootstrap --accept` overrides that."""
    if loss := disasters.lost_data(context.cluster, context.facts):
        refuse([replace(loss, may_be_accepted=True)], context.accepted)


def no_disaster(context: ClusterReader) -> None:
    """Services that are started without ZooKeeper's data or quorum would only be waited for in vain."""
    diagnosed = disasters.diagnose(context.cluster, context.facts, context.unreachable)
    refuse(diagnosed)


def _silent(context: ClusterReader, hosts: Sequence[Host]) -> list[str]:
    return [host.name for host in hosts if host.name in context.unreachable]
