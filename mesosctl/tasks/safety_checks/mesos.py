"""Refuses changes of the masters that would lose or damage their registry.

The bundled runtime keeps it in ZooKeeper, or in a file of its work_dir without ZooKeeper; the number of masters does
not matter to it. Apache Mesos keeps it in a replicated log in the work_dir of every master: one step changes the quorum
or the masters, never both, and the quorum by one ("Operational Guide", "Changing the master quorum").

The registry has quotas, weights, maintenance schedules, and which agents were drained or have gone. Agents register
again with a master whose registry is empty, so tasks run on.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.mesos import Configured
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.text import some
from mesosctl.tasks.mesos import tarball
from mesosctl.tasks.mesos.flags import master_flags
from mesosctl.tasks.safety_checks import runtime

LOST = "quotas, weights, maintenance schedules, and which agents were drained or have gone"
LOG = "replicated_log"


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from _unread(facts)
    yield from _place(cluster, facts)
    yield from _left_behind(cluster, facts)
    yield from _unseen(cluster, facts)
    yield from _quorum(cluster, facts)


def _unread(facts: Mapping[str, Facts]) -> Iterator[Problem]:
    groups: dict[str, list[str]] = {}
    for name, host_facts in facts.items():
        for path in host_facts.mesos.unread:
            groups.setdefault(path, []).append(name)
    for path, names in groups.items():
        yield Problem(
            "mesos-unread",
            tuple(names),
            f"{path} cannot be read, so this run might lose data",
            "correct the file (`sh -n` shows the line), or remove it if Mesos and Marathon never ran on this host",
            may_be_accepted=True,
        )


def _place(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """The registry must stay in its place."""
    groups: dict[tuple[str, str, str], list[str]] = {}
    for host in cluster.with_role(Role.MASTER):
        host_facts = facts.get(host.name)
        before = host_facts.mesos.master if host_facts else None
        if not host_facts or not before or not before.started:
            continue
        old, new = _in_place(before), _declared(cluster, host, before.runtime)
        if old == new or not old or _was_moved(old, new, host_facts):
            continue
        groups.setdefault((old, new, before.runtime), []).append(host.name)
    for (old, new, kind), names in groups.items():
        if old.startswith("/") and new.startswith("/"):
            fix = (
                f"move it by hand, one master after the other, each with --limit HOST: `mesosctl stop-cluster`, "
                f"`mesosctl exec -- sh -c 'mkdir -p {_folder(new)} && cp -a {old} {_folder(new)}/'`, `mesosctl "
                "bootstrap --accept mesos-foreign`, `mesosctl start-cluster`"
            )
        else:
            fix = f"keep the setting; or note the {LOST}, accept the change, and set them again"
        which = "its replicated log" if kind == tarball.APACHE else "the masters' registry"
        yield Problem(
            "mesos-registry",
            tuple(names),
            f"{which} is in {old}, but Mesos would look for it in {new}: {LOST} would be forgotten. "
            "Tasks would keep running",
            fix,
            may_be_accepted=True,
        )


def _in_place(before: Configured) -> str:
    """The place of a master's registry: a path, or `ZooKeeper at PATH`; "" if it keeps none."""
    return _registry(before.runtime, before.flags, before.zk_path)


def _declared(cluster: Cluster, host: Host, kind: str) -> str:
    zk_path = cluster.mesos.zk_path if cluster.with_role(Role.ZOOKEEPER) else ""
    return _registry(kind, master_flags(cluster, host), zk_path)


def _registry(kind: str, flags: Mapping[str, str], zk_path: str) -> str:
    if flags.get("registry") == "in_memory":
        return ""
    if kind == tarball.APACHE:
        return f"{flags.get('work_dir', '')}/{LOG}"
    return f"ZooKeeper at {zk_path}" if zk_path else f"{flags.get('work_dir', '')}/registry"


def _was_moved(old: str, new: str, facts: Facts) -> bool:
    """Whether there is nothing at the old place, or the operator has copied it to the new one."""
    return old.startswith("/") and (old not in facts.mesos.data or new in facts.mesos.data)


def _folder(path: str) -> str:
    return path.rpartition("/")[0]


def _left_behind(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """A master that is not stopped still has a vote in the replicated log."""
    known = {name for host in cluster.hosts for name in host.aliases}
    logs = [host_facts for host_facts in facts.values() if _quorum_of_log(host_facts) is not None]
    gone = sorted({address for host_facts in logs for address in host_facts.mesos.masters} - known)
    if gone:
        yield Problem(
            "mesos-master-left",
            (),
            f"{some(gone, 'masters')} would leave the cluster with its master still running, and too "
            "many masters for the quorum can corrupt the replicated log",
            "list the host in the inventory without the role master, run `mesosctl bootstrap`, which stops its "
            "master, then remove it; or, if it is permanently switched off, accept this",
            may_be_accepted=True,
        )


def _unseen(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """New masters that have a quorum among themselves would start their own log."""
    masters = [host.name for host in cluster.with_role(Role.MASTER)]
    seen = [name for name in masters if name in facts]
    if len(seen) == len(masters) or len(seen) < cluster.mesos.quorum:
        return
    new = all(_quorum_of_log(facts[name]) is None for name in seen)
    kinds = {runtime.declared(cluster, facts[name], "mesos-master", "") for name in seen}
    if new and kinds != {tarball.BUNDLED}:
        unseen = [name for name in masters if name not in facts]
        yield Problem(
            "mesos-unseen",
            (),
            f"{some(unseen, 'masters')} could not be asked for its replicated log, and the other masters have none: if "
            "it has one, they would create a second one, which can corrupt the registry",
            "run this again when all masters can be reached; or, if there was no master yet, accept this",
            may_be_accepted=True,
        )


def _quorum(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """For masters with a replicated log."""
    masters = {host.name for host in cluster.with_role(Role.MASTER)}
    configured = {name: quorum for name, of_host in facts.items() if (quorum := _quorum_of_log(of_host)) is not None}
    new = cluster.mesos.quorum
    for old in sorted({quorum for quorum in configured.values() if quorum != new}):
        unseen = {name for name in masters if name not in facts}
        changed = masters - unseen != set(configured)
        if old == 1:
            yield _from_one(cluster, sorted(configured), len(masters))
        elif new == 1:
            yield _to_one(sorted(masters), sorted(set(configured) - masters))
        elif changed:
            yield Problem(
                "mesos-quorum-step",
                (),
                f"the quorum would change from {old} to {new} and the masters from {', '.join(sorted(configured))} to "
                f"{', '.join(sorted(masters))} in one step: that can corrupt the replicated log",
                _steps(old, new, sorted(configured), sorted(masters)),
            )


def _quorum_of_log(facts: Facts) -> int | None:
    """The quorum of a master that has a replicated log."""
    master = facts.mesos.master
    if not master or f"{master.flags.get('work_dir', '')}/{LOG}" not in facts.mesos.data:
        return None
    quorum = master.flags.get("quorum", "1")
    return int(quorum) if quorum.isdecimal() else None


def _from_one(cluster: Cluster, before: list[str], count: int) -> Problem:
    log = f"{cluster.mesos.master.work_dir}/{LOG}"
    return Problem(
        "mesos-quorum-from-one",
        (),
        f"one master would become {count}: Apache Mesos cannot migrate the replicated log of a single master, and no "
        "master would lead",
        f"start with an empty registry: `mesosctl stop-cluster --limit {before[0]}`, `mesosctl exec --limit "
        f"{before[0]} -- mv {log} {log}.old`, `mesosctl bootstrap`, `mesosctl start-cluster`. This forgets {LOST}: "
        "note them first, and set them again afterwards. Tasks and apps keep running",
        may_be_accepted=True,
    )


def _to_one(stays: list[str], goes: list[str]) -> Problem:
    return Problem(
        "mesos-quorum-to-one",
        (),
        f"only the master {', '.join(stays)} would be left, and its replicated log may lack the last changes that the "
        "others have agreed on",
        f"keep the master that leads (`mesosctl status` names it): its log is complete. If {', '.join(stays)} leads, "
        f"accept this; the run stops {', '.join(goes) or 'the others'} before it lowers the quorum",
        may_be_accepted=True,
    )


def _steps(old: int, new: int, before: list[str], after: list[str]) -> str:
    """The first two steps of the Operational Guide. Each is an inventory that `mesosctl validate` accepts."""
    again = ", and so on" if abs(new - old) > 1 else ""
    if new > old:
        most = 2 * (old + 1) - 1
        joining = sorted(set(after) - set(before))[: max(1, most - len(before))]
        return (
            f"first set mesos.quorum: {old + 1} with the masters {', '.join(before)}, bootstrap; then add "
            f"{', '.join(joining) or 'the new masters'}, bootstrap again{again}"
        )
    fewest = 2 * (old - 1) - 1
    leaving = sorted(set(before) - set(after))[: max(1, len(before) - fewest)]
    return (
        f"first remove {', '.join(leaving) or 'masters'} with mesos.quorum: {old}, bootstrap; then set mesos.quorum: "
        f"{old - 1}, bootstrap again{again}"
    )
