"""The conditions that a cluster must satisfy before an operation is planned.

A precondition is a function that examines the hosts' facts, and raises MesosctlError if the cluster does not satisfy
the condition. Each public function here either is a precondition or builds one.
"""

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inspection.status import disasters
from mesosctl.model import Host, Role
from mesosctl.operations.base import Precondition
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.problems.refusals import refuse
from mesosctl.support.text import host_list
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.quorum import VOTER_ROLES, get_quorum
from mesosctl.tasks.status import majority

LOST_HOST_ADVICE = (
    "If a host is permanently lost: mesosctl replace HOST NEW=ADDRESS --force, or mesosctl remove HOST --force"
)


def require_all_hosts_selected(why: str) -> Precondition:
    """Return a precondition that raises RefusedError, with the message `why`, if `--limit` excludes any host."""

    def check(context: ClusterReader) -> None:
        if not context.selects_all_hosts:
            raise RefusedError(why, fix="leave out --limit")

    return check


def require_reachable(*roles: Role) -> Precondition:
    """Return the precondition that every host with one of these roles is reachable.

    If no roles are given, every host of the cluster must be reachable.
    """

    def check(context: ClusterReader) -> None:
        hosts = [host for host in context.cluster.hosts if not roles or host.roles & set(roles)]
        if unreachable := _list_unreachable(context, hosts):
            failure = context.unreachable[unreachable[0]]
            raise MesosctlError(
                f"{host_list(unreachable, 60)} cannot be reached; nothing was changed\n"
                f"  {unreachable[0]}: {failure.cause}: {failure.message}",
                fix="\n  ".join(filter(None, (failure.fix, LOST_HOST_ADVICE))),
            )

    return check


def require_spare_voter(context: ClusterReader) -> None:
    """Raise RefusedError if a service such as ZooKeeper would lose its quorum while one of its hosts restarts.

    The hosts of such a service are called "voters". If some voters are already unreachable, the others may be only a
    bare quorum, so that no voter can be spared for a restart.
    """
    refusals = []
    for component in (candidate for candidate in COMPONENTS if candidate.role in VOTER_ROLES):
        voters = context.cluster.with_role(component.role)
        unreachable = _list_unreachable(context, voters)
        is_running = any(component.service in facts.running for facts in context.facts.values())

        if is_running and not get_quorum(context.cluster, component.role).can_spare_one(len(voters) - len(unreachable)):
            what = f"cannot be reached, so a restart of {component.service} on another host would cost the quorum"
            fix = f"bring it back first. {LOST_HOST_ADVICE}"
            refusals.append(Problem(id="no-spare-voter", hosts=tuple(unreachable), text=what, fix=fix))
    refuse(refusals)


def require_quorum_without(leaving: str) -> Precondition:
    """Return the precondition that ZooKeeper still has a reachable majority without the host `leaving`.

    Without a majority, the remaining servers cannot agree on any change. The precondition also passes if none of the
    remaining servers is reachable.
    """

    def check(context: ClusterReader) -> None:
        staying = [host for host in context.cluster.with_role(Role.ZOOKEEPER) if host.name != leaving]
        unreachable = _list_unreachable(context, staying)
        if unreachable and 0 < len(staying) - len(unreachable) < majority(len(staying)):
            what = f"cannot be reached, so ZooKeeper would have no quorum without {leaving}"
            fix = "bring it back first. If most ZooKeeper servers are permanently lost: mesosctl recover quorum HOST…"
            refuse([Problem(id="no-quorum", hosts=tuple(unreachable), text=what, fix=fix)])

    return check


def require_intact_data(context: ClusterReader) -> None:
    """Raise RefusedError if ZooKeeper has lost its data while Marathon's tasks are still running.

    The operator can override this check with the option `--accept`.
    """
    if loss := disasters.detect_lost_data(context.cluster, context.facts):
        refuse([replace(loss, may_be_accepted=True)], context.accepted)


def require_no_disaster(context: ClusterReader) -> None:
    """Raise RefusedError if ZooKeeper has lost its data or its quorum, because no service could then become ready."""
    diagnosed = disasters.diagnose(context.cluster, context.facts, context.unreachable)
    refuse(diagnosed)


def _list_unreachable(context: ClusterReader, hosts: Sequence[Host]) -> list[str]:
    return [host.name for host in hosts if host.name in context.unreachable]
