"""What is refused when members are dropped, swapped or copied, or their software cannot be installed."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.identity import ClusterRecord, IdentityFacts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.record import Member, Record
from mesosctl.model.state import ClusterState
from mesosctl.tasks.safety_checks import (
    distribution,
    docker,
    identity,
    marathon,
    membership,
    state_folder,
    zookeeper_members,
)
from tests.unit.components import ensembles

DEBIAN = make_typical_facts("debian")
SERVER = Host(name="m1", address="192.0.2.1", roles=frozenset({Role.MASTER, Role.MARATHON}))
AGENT = Host(name="a1", address="192.0.2.4", roles=frozenset({Role.AGENT}))
DROPPED = Member(name="a2", address="192.0.2.5", roles=("agent",))


def make_cluster(*hosts, members=(), **keys):
    record = Record(
        id="ours",
        name="c",
        revision=1,
        members=(Member(name="m1", address=SERVER.address, roles=("master", "marathon")), *members),
    )
    return Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(SERVER, *hosts), record=record, **keys)


def install(cluster_id="ours", servers=(SERVER.address,), **mesos):
    record = ClusterRecord(id=cluster_id, name="c", servers=servers, addresses=())
    return replace(DEBIAN, identity=IdentityFacts(record=record), mesos=MesosFacts(**mesos))


@pytest.mark.parametrize(
    ("facts", "leaving", "loss"),
    [
        (install(tasks=("web.1",)), (), "tasks would keep running"),
        (install(volume_paths=("/v",)), (), "would lose these volumes"),
        (install(), (), ""),
        (install("theirs", tasks=("web.1",)), (), ""),
        (install(tasks=("web.1",)), ("a2",), ""),
    ],
)
def test_an_agent_is_dropped_only_if_it_has_no_work_for_this_cluster(facts, leaving, loss):
    refusals = membership.find_refusals(make_cluster(members=[DROPPED]), {"m1": install()}, {"a2": facts}, leaving)
    assert [(loss in refusal.text, refusal.may_be_accepted) for refusal in refusals] == [(True, True)] * bool(loss)


def test_removing_one_agent_on_purpose_does_not_excuse_dropping_another():
    cluster = make_cluster(members=[Member(name="a1", address=AGENT.address, roles=("agent",)), DROPPED])
    busy = dict.fromkeys(("a1", "a2"), install(tasks=("web.1",)))
    assert [refusal.hosts for refusal in membership.find_refusals(cluster, {"m1": install()}, busy, ["a1"])] == [
        ("a2",)
    ]


@pytest.mark.parametrize(
    ("roles", "command"),
    [
        ({Role.AGENT}, "mesosctl replace a2 a1=192.0.2.4"),
        ({Role.AGENT, Role.INGRESS}, "mesosctl replace a2 a1=192.0.2.4"),
        ({Role.INGRESS}, "mesosctl remove a2"),
    ],
)
@pytest.mark.parametrize("is_lost", [False, True])
def test_a_new_host_is_offered_as_the_successor_only_if_it_has_the_roles(roles, command, is_lost):
    cluster = make_cluster(replace(AGENT, roles=frozenset(roles)), members=[DROPPED])
    refusal = membership.make_removed_member_refusal(cluster, DROPPED, "", is_lost=is_lost)
    assert refusal.fix.endswith(f"{command} --force" if is_lost else command)


def test_a_host_with_another_clusters_id_is_refused_although_it_knows_the_same_servers():
    facts = {"m1": install(), "a1": install("theirs")}
    [refusal] = identity.find_refusals(make_cluster(AGENT), facts)
    assert (refusal.id, refusal.hosts, refusal.may_be_accepted) == (identity.OTHER_CLUSTER, ("a1",), True)
    assert "whose id is theirs" in refusal.text


@pytest.mark.parametrize(
    ("runtime", "started", "is_refused"), [("apache", True, True), ("apache", False, False), ("bundled", True, False)]
)
def test_the_bundled_marathon_does_not_replace_apaches_once_that_has_run(runtime, started, is_refused):
    facts = {"m1": install(marathon=ServiceConfiguration(runtime=runtime, started=started))}
    cluster = make_cluster(distribution="bundled")
    cluster = replace(cluster, hosts=(AGENT, SERVER))  # the agent cannot be reached
    assert [refusal.id for refusal in distribution.find_refusals(cluster, facts)] == ["mesos-distribution"] * is_refused


@pytest.mark.parametrize(
    ("source", "facts", "ids"),
    [
        ("docker", DEBIAN, []),
        ("docker", replace(DEBIAN, os_codename=""), ["docker-release"]),
        ("os", replace(DEBIAN, os_codename=""), []),
        ("docker", replace(make_typical_facts("redhat"), os_codename=""), []),
        ("docker", replace(make_typical_facts("redhat"), os_id="amzn"), ["docker-package"]),
        ("os", replace(make_typical_facts("redhat"), os_id="amzn"), []),
    ],
)
def test_dockers_own_repository_is_refused_where_it_cannot_work(source, facts, ids):
    cluster = make_cluster(replace(AGENT, name="unreachable", address="192.0.2.3"), AGENT)
    cluster = replace(cluster, docker=replace(cluster.docker, source=source))
    assert [refusal.id for refusal in docker.find_refusals(cluster, {"a1": facts})] == ids


def test_an_interrupted_change_of_marathons_path_is_still_refused_for_the_hosts_that_it_has_not_reached():
    cluster = make_cluster()
    paths = {"m1": cluster.marathon.zk_path, "m2": "/former"}
    facts = {name: install(marathon=ServiceConfiguration(started=True, zk_path=paths[name])) for name in paths}
    assert [refusal.id for refusal in marathon.find_refusals(cluster, facts)] == ["marathon-zk-path"]


def test_shared_secrets_are_found_behind_the_folders_of_unrelated_clusters(tmp_path, monkeypatch):
    for name, authority in {"a": "other", "c": "ours", "twin": "ours"}.items():
        state = ClusterState(tmp_path / name)
        state.authorities.parent.mkdir(parents=True)
        state.authorities.write_text(authority)
        state.record.touch()
    monkeypatch.setattr(state_folder, "read_cached", lambda state: Record(id=state.folder.name, name=state.folder.name))
    [warning] = state_folder.find_clusters_sharing_secrets(replace(make_cluster(), state_dir=tmp_path / "c"))
    assert "this cluster and twin" in warning.text


def test_a_server_of_release_34_is_judged_by_the_members_that_it_still_runs_with():
    facts = {f"z{n}": ensembles.member(n, [1, 2, 3], version="3.4.13", pending=True) for n in (2, 3)}
    refusals = zookeeper_members.find_refusals(ensembles.cluster([1, 2, 3]), facts | {"z1": ensembles.NEW})
    assert [(refusal.id, refusal.hosts) for refusal in refusals] == [("zookeeper-id", ("z1",))]
