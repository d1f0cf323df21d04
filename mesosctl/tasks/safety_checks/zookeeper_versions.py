"""Safety checks for known defects and incompatibilities of particular ZooKeeper releases."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.tasks.zookeeper import divergence, members, snapshots, versions


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from _check_stalling_release(cluster, facts)
    yield from _check_missing_snapshot(cluster, facts)

    # mesosctl makes the leaders of this release send all their data. If a restart made an incomplete server the leader,
    # it would overwrite the complete copies.
    if any(host_facts.zookeeper.version == versions.LOSES_COMMITS for host_facts in facts.values()):
        yield from (replace(problem, may_be_accepted=True) for problem in divergence.find_problems(cluster, facts))


def _check_stalling_release(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to change the ensemble's members with a release that can stall on such a change (ZOOKEEPER-3829).

    Both the running release and the release that the inventory would install are checked. The defect needs servers that
    disagree about the members during a rolling restart. An ensemble that is entirely stopped is therefore safe.
    """
    serving = [host_facts for host_facts in facts.values() if host_facts.zookeeper.serves]
    releases = [
        release
        for host_facts in serving
        for release in (host_facts.zookeeper.version, versions.predict_version(cluster, host_facts))
    ]
    faulty_release = next(filter(versions.stalls_with_new_members, releases), "")

    if faulty_release and members.plan_changes(cluster, facts):
        yield Problem(
            "zookeeper-version",
            (),
            f"with ZooKeeper {faulty_release}, a change of members can leave an ensemble that commits nothing "
            "(ZOOKEEPER-3829, fixed in 3.5.9 and 3.6.2)",
            "keep the current members, set zookeeper.tarball to a newer release and run `mesosctl upgrade`; then "
            "change the members",
            may_be_accepted=True,
        )


def _check_missing_snapshot(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse a server that has a transaction log but no snapshot. Releases after 3.4 cannot start without a snapshot.

    Nothing is refused if the running release, or the release that the inventory would install, needs no snapshot. The
    inventory can also turn the requirement off with a ZooKeeper setting (`snapshots.SETTING`).
    """
    if cluster.zookeeper.settings.get(snapshots.SETTING) == "true":
        return

    for host in cluster.with_role(Role.ZOOKEEPER):
        if host.name not in facts:
            continue
        server = facts[host.name].zookeeper
        if not server.lacks_snapshot:
            continue

        releases = (server.version, versions.predict_version(cluster, facts[host.name]))
        if not any(map(versions.needs_no_snapshot, releases)):
            yield Problem(
                "zookeeper-snapshot",
                (host.name,),
                f"ZooKeeper has a transaction log, but no snapshot in {server.data_dir}: a release after 3.4 would not "
                "start",
                "if ZooKeeper 3.4 wrote these data, start the ensemble with 3.4 and run this again, or set "
                f"{snapshots.SETTING} to true in zookeeper.settings until the server has a snapshot. Otherwise its "
                "snapshots were lost: restore them",
                may_be_accepted=True,
            )
