"""Refuses changes to Marathon that would make it lose its apps."""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.support.text import list_some
from mesosctl.tasks.marathon import principal
from mesosctl.tasks.mesos import tarball

MEMORY = "memory"
"""Stands in for a ZooKeeper path if Marathon keeps its state only in memory."""
ANY_ROLE = "*"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from _check_state_location(cluster, facts)
    yield from _check_principal(cluster, facts)
    yield from _check_mesos_role(cluster, facts)
    yield from _check_last_marathon_removed(cluster, facts)


def _find_started_marathons(facts: Mapping[str, Facts]) -> dict[str, ServiceConfiguration]:
    """Return the current configuration of each Marathon that may have run, and so may have apps, by host name."""
    return {
        name: host_facts.mesos.marathon
        for name, host_facts in facts.items()
        if host_facts.mesos.marathon and host_facts.mesos.marathon.started
    }


def _check_state_location(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to change the ZooKeeper path of Marathon's state, or to keep the state in memory instead.

    The state would not be moved, so Marathon would forget its apps.
    """
    backend = cluster.marathon.flags.get("internal_store_backend", "zk")
    new = cluster.marathon.zk_path if backend == "zk" else MEMORY

    for current in _find_started_marathons(facts).values():
        old = current.zk_path if current.flags.get("internal_store_backend", "zk") == "zk" else MEMORY
        has_state_to_lose = old not in (MEMORY, "")
        if not cluster.with_role(Role.MARATHON) or old == new or not has_state_to_lose:
            continue

        yield Problem(
            "marathon-zk-path",
            (),
            f"Marathon's state is at {old} in ZooKeeper, but Marathon would look for it in {new}: it would forget "
            "every app, and their tasks would keep running without an owner",
            f"keep marathon.zk_path: {old}{_explain_state_move(current.runtime)}",
            may_be_accepted=True,
        )
        return


def _explain_state_move(runtime: str) -> str:
    """Return advice on moving the state with a backup.

    Only mesosctl's own ("bundled") Marathon gets this advice. For any other `runtime`, the result is "".
    """
    if runtime != tarball.BUNDLED:
        return ""
    return (
        ". To move the state, write a backup (DELETE /v2/leader?backup=file:///…), accept this, and then restore it "
        "(DELETE /v2/leader?restore=file:///…, on the host with the file)"
    )


def _check_principal(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to change Marathon's principal, the name that it uses to authenticate to the master.

    A master rejects a known framework that returns with another principal. There are two exceptions. First, Apache's
    masters forget their frameworks when all of them restart, so the change is allowed if the run includes all hosts.
    Second, in a secured cluster, mesosctl's own masters accept a principal from a Marathon that had none before.
    """
    has_apache_master = any(
        host_facts.mesos.master and host_facts.mesos.master.runtime == tarball.APACHE for host_facts in facts.values()
    )
    # `old` is None if the principal does not change, and "" if Marathon had no principal.
    old, new = principal.find_former_principal(cluster, facts), principal.get_declared_principal(cluster)
    if old is None or (has_apache_master and all(host.name in facts for host in cluster.hosts)):
        return

    is_first_in_secured_cluster = not old and not has_apache_master and cluster.secure
    if not is_first_in_secured_cluster:
        yield Problem(
            "marathon-principal",
            (),
            f"Marathon's principal would change from {old or 'none'} to {new or 'none'}: Mesos does not let a "
            "registered framework change it",
            "run this for all hosts at once" if has_apache_master else f"keep it: {_explain_keeping_principal(old)}",
            may_be_accepted=True,
        )


def _explain_keeping_principal(name: str) -> str:
    """Return advice on how to keep the principal `name` in the inventory. `name` is "" if Marathon has no principal."""
    if name:
        return f"set mesos.authentication.marathon or marathon.flags.mesos_authentication_principal to {name}"
    return (
        "set marathon.flags.mesos_authentication_principal to [], and leave out mesos.authentication.marathon. "
        "`mesosctl secure` can give Marathon a principal"
    )


def _check_mesos_role(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to change Marathon's Mesos role while an agent has, or may have, persistent volumes of the old role.

    Volumes stay reserved for the role that they were created with, and Marathon gets offers for one role only.
    """
    if not cluster.with_role(Role.MARATHON):
        return

    declared = cluster.marathon.flags.get("mesos_role", ANY_ROLE)
    roles = {marathon.flags.get("mesos_role", ANY_ROLE) for marathon in _find_started_marathons(facts).values()}
    unreached = [host.name for host in cluster.with_role(Role.AGENT) if host.name not in facts]

    for role in sorted(roles - {declared, ANY_ROLE}):
        holders = [name for name, host_facts in facts.items() if role in host_facts.mesos.volume_roles]
        if holders or unreached:
            where = (
                f"there are some on {list_some(holders, 'agents')}"
                if holders
                else f"not asked: {list_some(unreached, 'agents')}"
            )
            yield Problem(
                "marathon-role",
                (),
                f"Marathon's role would change from {role} to {declared}: apps with persistent volumes of the role "
                f"{role} could not start again ({where})",
                f"keep marathon.flags.mesos_role: {role}; or save the data of those apps and delete them, then run "
                "this for all hosts",
                may_be_accepted=True,
            )


def _check_last_marathon_removed(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to remove the last Marathon from the inventory if it has run, because its tasks would be left
    unmanaged.
    """
    started = _find_started_marathons(facts)
    if started and not cluster.with_role(Role.MARATHON):
        yield Problem(
            "marathon-removed",
            (),
            f"no host would have the role marathon, but {list_some(sorted(started), 'hosts')} had that role: "
            "Marathon's tasks would keep running without an owner until the masters kill them (after a week, by "
            "default)",
            "give the role to another host, or keep it until Marathon has no apps",
            may_be_accepted=True,
        )
