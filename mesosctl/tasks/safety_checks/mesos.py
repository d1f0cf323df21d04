"""Refuses changes that would lose or corrupt the registry of the Mesos masters.

The registry holds quotas, weights, maintenance schedules, and which agents were drained or are gone. Tasks survive the
loss of the registry, because agents register again with a master whose registry is empty.

A master has one of two implementations, called its *runtime*. The `bundled` runtime is mesosctl's own. It keeps the
registry in ZooKeeper, or in a file in work_dir if there is no ZooKeeper. So the number of bundled masters may change
freely.

The `apache` runtime keeps the registry in a replicated log in the work_dir of every master. With such a log, a single
run of mesosctl may change the set of masters or the quorum, but not both. The quorum may change only by 1 per run (see
"Changing the master quorum" in Mesos' "Operational Guide").
"""

import shlex
from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, merge_problems
from mesosctl.support.text import list_some
from mesosctl.tasks.mesos import tarball
from mesosctl.tasks.mesos.flags import master_flags
from mesosctl.tasks.safety_checks import runtime

REGISTRY_CONTENTS = "quotas, weights, maintenance schedules, and which agents were drained or have gone"
"""What the registry holds, as the messages put it."""
REPLICATED_LOG = "replicated_log"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from merge_problems(_check_unreadable_files(facts))
    yield from _check_registry_location(cluster, facts)
    yield from _check_dropped_masters(cluster, facts)
    yield from _check_unreached_masters(cluster, facts)
    yield from _check_quorum_change(cluster, facts)


def _check_unreadable_files(facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse hosts with a configuration file that cannot be read, because the other checks need that file."""
    for name, host_facts in facts.items():
        for path in host_facts.mesos.unreadable_paths:
            yield Problem(
                "mesos-unread",
                (name,),
                f"{path} cannot be read, so this run might lose data",
                "correct the file (`sh -n` shows the line), or remove it if Mesos and Marathon never ran on this host",
                may_be_accepted=True,
            )


def _check_registry_location(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse settings that would make a master look for its registry in a new place.

    Masters with the same old and new location share one refusal.
    """
    # Host names by (old location, new location, runtime).
    hosts_by_move: dict[tuple[str, str, str], list[str]] = {}
    for host in cluster.with_role(Role.MASTER):
        host_facts = facts.get(host.name)
        current = host_facts.mesos.master if host_facts else None
        if not host_facts or not current or not current.started:
            continue

        old = _locate_registry(current.runtime, current.flags, current.zk_path)
        new = _locate_declared_registry(cluster, host, current.runtime)
        if old == new or not old or _needs_no_move(old, new, host_facts):
            continue
        hosts_by_move.setdefault((old, new, current.runtime), []).append(host.name)

    for (old, new, runtime_kind), names in hosts_by_move.items():
        if old.startswith("/") and new.startswith("/"):
            parent = shlex.quote(new.rpartition("/")[0])
            copy = f"mkdir -p {parent} && cp -a {shlex.quote(old)} {parent}/"
            fix = (
                f"move it by hand, one master after the other, each with --limit HOST: `mesosctl stop-cluster`, "
                f"`mesosctl exec -- sh -c {shlex.quote(copy)}`, `mesosctl "
                "bootstrap --accept mesos-foreign`, `mesosctl start-cluster`"
            )
        else:
            fix = f"keep the setting; or note the {REGISTRY_CONTENTS}, accept the change, and set them again"

        subject = "its replicated log" if runtime_kind == tarball.APACHE else "the masters' registry"
        yield Problem(
            "mesos-registry",
            tuple(names),
            f"{subject} is in {old}, but Mesos would look for it in {new}: {REGISTRY_CONTENTS} would be forgotten. "
            "Tasks would keep running",
            fix,
            may_be_accepted=True,
        )


def _locate_declared_registry(cluster: Cluster, host: Host, runtime_kind: str) -> str:
    """Return where a master would keep its registry with the inventory's settings."""
    zk_path = cluster.mesos.zk_path if cluster.with_role(Role.ZOOKEEPER) else ""
    return _locate_registry(runtime_kind, master_flags(cluster, host), zk_path)


def _locate_registry(runtime_kind: str, flags: Mapping[str, str], zk_path: str) -> str:
    """Return the location of the registry for a runtime and its flags.

    The result is a path, `ZooKeeper at PATH`, or "" if the registry is only in memory.
    """
    if flags.get("registry") == "in_memory":
        return ""
    if runtime_kind == tarball.APACHE:
        return f"{flags.get('work_dir', '')}/{REPLICATED_LOG}"
    return f"ZooKeeper at {zk_path}" if zk_path else f"{flags.get('work_dir', '')}/registry"


def _needs_no_move(old: str, new: str, facts: Facts) -> bool:
    """Return whether a registry on disk needs no move.

    No move is needed if no registry exists at `old`, or if the operator has already copied the registry to `new`.
    """
    return old.startswith("/") and (old not in facts.mesos.registry_paths or new in facts.mesos.registry_paths)


def _check_dropped_masters(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to delete a host from the inventory while its master takes part in a replicated log.

    mesosctl would no longer manage that host. Its master would therefore keep running, and keep its vote.
    """
    inventory_addresses = {name for host in cluster.hosts for name in host.aliases}
    masters_with_log = [host_facts for host_facts in facts.values() if _get_log_quorum(host_facts) is not None]
    known_addresses = {address for host_facts in masters_with_log for address in host_facts.mesos.master_addresses}
    dropped = sorted(known_addresses - inventory_addresses)

    if dropped:
        yield Problem(
            "mesos-master-left",
            (),
            f"{list_some(dropped, 'masters')} would leave the cluster with its master still running, and too "
            "many masters for the quorum can corrupt the replicated log",
            "list the host in the inventory without the role master, run `mesosctl bootstrap`, which stops its "
            "master, then remove it; or, if it is permanently switched off, accept this",
            may_be_accepted=True,
        )


def _check_unreached_masters(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse a run if new masters could create a second replicated log.

    That can happen if the reachable masters have no log and form a quorum by themselves, while an unreachable master
    may have the real log. Bundled masters have no such log, and are not affected.
    """
    masters = [host.name for host in cluster.with_role(Role.MASTER)]
    reached = [name for name in masters if name in facts]
    if len(reached) == len(masters) or len(reached) < cluster.mesos.quorum:
        return

    are_all_new = all(_get_log_quorum(facts[name]) is None for name in reached)
    # Find out which runtimes these hosts would get. The last argument is a host's current runtime, and "" means none.
    runtimes = {runtime.predict_runtime(cluster, facts[name], "mesos-master", "") for name in reached}
    if are_all_new and runtimes != {tarball.BUNDLED}:
        unreached = [name for name in masters if name not in facts]
        unreached_list = list_some(unreached, "masters")
        yield Problem(
            "mesos-unseen",
            (),
            f"{unreached_list} could not be asked for its replicated log, and the other masters have none: if "
            "it has one, they would create a second one, which can corrupt the registry",
            "run this again when all masters can be reached; or, if there was no master yet, accept this",
            may_be_accepted=True,
        )


def _check_quorum_change(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse changes of the quorum that a replicated log may not survive.

    Three kinds of change are dangerous: raising the quorum from 1, lowering it to 1, and changing the quorum and the
    set of masters in the same run.
    """
    masters = {host.name for host in cluster.with_role(Role.MASTER)}
    # The present quorum of each host that has a replicated log, by host name.
    quorums = {
        name: quorum for name, host_facts in facts.items() if (quorum := _get_log_quorum(host_facts)) is not None
    }
    new = cluster.mesos.quorum

    for old in sorted({quorum for quorum in quorums.values() if quorum != new}):
        unreached = {name for name in masters if name not in facts}
        do_masters_change = masters - unreached != set(quorums)
        if old == 1:
            yield _make_quorum_from_one_refusal(cluster, sorted(quorums), len(masters))
        elif new == 1:
            yield _make_quorum_to_one_refusal(sorted(masters), sorted(set(quorums) - masters))
        elif do_masters_change:
            yield Problem(
                "mesos-quorum-step",
                (),
                f"the quorum would change from {old} to {new} and the masters from {', '.join(sorted(quorums))} to "
                f"{', '.join(sorted(masters))} in one step: that can corrupt the replicated log",
                _explain_quorum_steps(old, new, sorted(quorums), sorted(masters)),
            )


def _get_log_quorum(facts: Facts) -> int | None:
    """Return the quorum that a host's master is configured with, or None if the host has no replicated log."""
    master = facts.mesos.master
    if not master or f"{master.flags.get('work_dir', '')}/{REPLICATED_LOG}" not in facts.mesos.registry_paths:
        return None
    quorum = master.flags.get("quorum", "1")
    return int(quorum) if quorum.isdecimal() else None


def _make_quorum_from_one_refusal(cluster: Cluster, before: list[str], count: int) -> Problem:
    """Return the refusal for growing from a single master, `before[0]`, to `count` masters."""
    log = shlex.quote(f"{cluster.mesos.master.work_dir}/{REPLICATED_LOG}")
    return Problem(
        "mesos-quorum-from-one",
        (),
        f"one master would become {count}: Apache Mesos cannot migrate the replicated log of a single master, and no "
        "master would become the leader",
        f"start with an empty registry: `mesosctl stop-cluster --limit {before[0]}`, `mesosctl exec --limit "
        f"{before[0]} -- mv {log} {log}.old`, `mesosctl bootstrap`, `mesosctl start-cluster`. "
        f"This forgets {REGISTRY_CONTENTS}: "
        "note them first, and set them again afterwards. Tasks and apps keep running",
        may_be_accepted=True,
    )


def _make_quorum_to_one_refusal(kept: list[str], removed: list[str]) -> Problem:
    """Return the refusal for shrinking to a single master.

    `kept` has that master's name, and `removed` has the names of the other masters.
    """
    return Problem(
        "mesos-quorum-to-one",
        (),
        f"only the master {', '.join(kept)} would be left, and its replicated log may lack the last changes that the "
        "others have agreed on",
        f"keep the leading master (`mesosctl status` shows it): its log is complete. If {', '.join(kept)} leads, "
        f"accept this; the run stops {', '.join(removed) or 'the others'} before it lowers the quorum",
        may_be_accepted=True,
    )


def _explain_quorum_steps(old: int, new: int, before: list[str], after: list[str]) -> str:
    """Return advice on how to change the quorum from `old` to `new` safely, following Mesos' Operational Guide.

    `before` and `after` are the names of the current and the desired masters. The advice covers the first two runs of
    `bootstrap`. Each run has an inventory that `mesosctl validate` accepts.
    """
    and_so_on = ", and so on" if abs(new - old) > 1 else ""
    if new > old:
        # The largest number of masters for the next quorum: a quorum of Q is a majority of up to 2Q - 1 masters.
        max_masters = 2 * (old + 1) - 1
        joining = sorted(set(after) - set(before))[: max(1, max_masters - len(before))]
        return (
            f"first set mesos.quorum: {old + 1} with the masters {', '.join(before)}, bootstrap; then add "
            f"{', '.join(joining) or 'the new masters'}, bootstrap again{and_so_on}"
        )

    # The largest number of masters for the next, lower quorum.
    max_masters = 2 * (old - 1) - 1
    leaving = sorted(set(before) - set(after))[: max(1, len(before) - max_masters)]
    return (
        f"first remove {', '.join(leaving) or 'masters'} with mesos.quorum: {old}, bootstrap; then set mesos.quorum: "
        f"{old - 1}, bootstrap again{and_so_on}"
    )
