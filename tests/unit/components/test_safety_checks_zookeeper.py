"""What is refused for the sake of ZooKeeper's data, as tables: what the hosts have, what the inventory declares."""

import itertools
from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.facts import Facts
from mesosctl.facts.ownership import ForeignDirectory
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts, ZooKeeperProcess
from mesosctl.model import Role
from mesosctl.tasks import safety_checks
from mesosctl.tasks.safety_checks import zookeeper_members
from mesosctl.tasks.zookeeper import members
from tests.unit.components.ensembles import DATA, NEW, WRITTEN, cluster, found, member, refused, server

CONFIG = "/etc/zookeeper/conf/zoo.cfg"


def without_data(number: int, ensemble: list[int]) -> Facts:
    """The configuration is in place, and the disk with the data is a new one."""
    return member(number, ensemble, "silent", directories={DATA: DataDirectory(path=DATA)})


@pytest.mark.parametrize("mode", ["follower", "silent"])
@pytest.mark.parametrize(
    ("old", "new", "ids"),
    [
        ([], [1, 2, 3], []),
        ([1, 2, 3], [1, 2, 3], []),
        ([1], [1, 2], []),
        ([1, 2], [1, 2, 3], []),
        ([1, 2, 3], [1, 2], []),
        ([1, 2], [1], []),
        ([1, 2, 3], [1, 2, 3, 4], []),
        ([1, 2, 3, 4], [1, 2, 3, 4, 5], []),
        ([1, 2, 3, 4, 5], [1, 2, 3, 4], []),
        ([1], [1, 2, 3], ["zookeeper-members"]),
        ([1, 2, 3], [1], ["zookeeper-members"]),
        ([1, 2, 3], [1, 2, 3, 4, 5], ["zookeeper-members"]),
        ([1, 2, 3, 4, 5], [1, 2, 3], ["zookeeper-members"]),
        ([1, 2, 3], [1, 4, 5], ["zookeeper-members"]),
        ([1, 2, 3], [1, 2, 4], ["zookeeper-members"]),
    ],
)
def test_members_change_one_at_a_time(old: list[int], new: list[int], ids: list[str], mode: str) -> None:
    """Whether the servers run or are stopped."""
    facts = {number: member(number, old, mode) if number in old else NEW for number in new}
    assert refused(new, facts) == ids


@pytest.mark.parametrize(
    ("configured", "mode", "with_data", "new", "ids"),
    [
        ([1, 2], "leader", [1], [1, 2], []),  # the same again
        ([1, 2], "leader", [1], [1], []),  # and back
        ([1, 2], "leader", [1], [1, 2, 3], ["zookeeper-members"]),  # 2 and 3 could do without 1
        ([1, 2], "silent", [1, 2], [1, 2, 3], []),
        ([1, 2], "silent", [1], [1], ["zookeeper-unfinished"]),  # another may have what 1 lacks
    ],
)
def test_a_change_that_was_interrupted(
    configured: list[int], mode: str, with_data: list[int], new: list[int], ids: list[str]
) -> None:
    """The files name the new members, and the servers still run with the old ones."""
    facts = {number: member(number, configured, mode, pending=True) for number in with_data}
    assert refused(new, {**dict.fromkeys(new, NEW), **facts}) == ids


def test_a_first_start_that_took_too_long_can_be_repeated() -> None:
    """One server has written something, and the others have not begun: nobody leaves the ensemble."""
    everyone = [1, 2, 3]
    begun = {"pending": True, "directories": {DATA: replace(WRITTEN, commits=False)}}
    facts = {"z1": member(1, everyone, "idle", pending=True)}
    facts |= {f"z{number}": member(number, everyone, "idle", **begun) for number in (2, 3)}
    assert safety_checks.find_refusals(cluster(everyone), facts, changes_members=True) == []


def test_the_data_of_hosts_that_lost_the_role_count() -> None:
    old = [1, 2, 3]
    declared = cluster([4, 5, 6])
    others = tuple(replace(server(number), roles=frozenset({Role.AGENT})) for number in old)
    declared = replace(declared, hosts=declared.hosts + others)
    facts = {number: member(number, old, "silent") for number in old} | dict.fromkeys((4, 5, 6), NEW)
    assert [refusal.id for refusal in found(declared, facts)] == ["zookeeper-members"]


def test_a_former_member_does_not_hinder_the_next_step() -> None:
    """Server 3 left, but the release that removed it left its configuration there."""
    declared = cluster([1])
    others = tuple(replace(server(number), roles=frozenset({Role.AGENT})) for number in (2, 3))
    declared = replace(declared, hosts=declared.hosts + others)
    facts = {1: member(1, [1, 2], "leader"), 2: member(2, [1, 2]), 3: member(3, [1, 2, 3])}
    assert found(declared, facts) == []


def test_majorities_meet_exactly_if_no_two_are_disjoint() -> None:
    universe = range(1, 7)
    sets = [set(c) for size in range(1, 6) for c in itertools.combinations(universe, size)]
    for old in ({1}, {1, 2}, {1, 2, 3}, {1, 2, 3, 4}, {1, 2, 3, 4, 5}):
        for new in sets:
            meet = all(
                set(a) & set(b)
                for a in itertools.combinations(old, len(old) // 2 + 1)
                for b in itertools.combinations(new, len(new) // 2 + 1)
            )
            assert members.majorities_meet(old, new) == meet, (old, new)


def test_the_safe_way_names_the_first_step() -> None:
    members = [1, 2, 3]
    refusal = found(cluster([1, 2, 3, 4, 5]), {number: member(number, members) for number in members})[0]
    assert "add server 4 only" in refusal.fix


def test_an_interrupted_first_bootstrap_goes_on() -> None:
    everything = [1, 2, 3]
    started = {DATA: DataDirectory(path=DATA, snapshots=True)}
    facts = {1: member(1, everything, "idle", directories=started), 2: without_data(2, everything), 3: NEW}
    assert refused(everything, facts) == []


def test_one_lost_server_comes_back_while_all_others_serve() -> None:
    members = [1, 2, 3]
    leader = member(1, members, "leader")
    assert refused(members, {1: leader, 2: member(2, members), 3: NEW}) == []
    assert refused(members, {1: leader, 2: NEW, 3: NEW}) == ["zookeeper-data"]
    five = [1, 2, 3, 4, 5]
    three = {number: member(number, five) for number in (1, 2, 3)}
    assert refused(five, {**three, 4: member(4, five, "silent"), 5: NEW}) == ["zookeeper-data"]
    assert refused(five, {**three, 4: NEW, 5: NEW}) == []


@pytest.mark.parametrize("mode", ["silent", "idle"])
def test_empty_servers_do_not_outvote_one_that_is_down(mode: str) -> None:
    members = [1, 2, 3]
    emptied = {number: without_data(number, members) for number in (2, 3)}
    assert refused(members, {1: member(1, members, mode), **emptied}) == ["zookeeper-data"]
    assert refused(members, {1: member(1, members, mode), 2: member(2, members, mode), 3: NEW}) == ["zookeeper-data"]


def test_empty_servers_do_not_outvote_the_data_that_a_reset_has_kept() -> None:
    kept = replace(NEW, zookeeper=ZooKeeperFacts(directories={DATA: WRITTEN}))
    assert refused([1, 2, 3], {1: kept, 2: kept, 3: NEW}) == []
    assert refused([1, 2, 3], {1: NEW, 2: NEW, 3: kept}) == ["zookeeper-data"]

    facts = {"z1": NEW, "z2": NEW, "z3": kept}
    (refusal,) = zookeeper_members.check_data_kept_by_reset(cluster([1, 2, 3]), facts, facts)
    assert "--limit z3,z1" in refusal.fix
    assert refusal.may_be_accepted
    assert not list(zookeeper_members.check_data_kept_by_reset(cluster([1, 2, 3]), facts, ["z3", "z1"]))


def test_a_host_that_is_down_is_no_loss() -> None:
    members = [1, 2, 3]
    assert refused(members, {1: member(1, members, "leader"), 2: member(2, members)}) == []


def test_ids_stay() -> None:
    members = [1, 2, 3]
    other = member(3, members, directories={DATA: replace(WRITTEN, myid="9")})
    (refusal,) = found(cluster(members), {1: member(1, members), 2: member(2, members), 3: other})
    assert (refusal.id, refusal.where) == ("zookeeper-id", "z3")
    assert f"write 3 into {DATA}/myid" in refusal.fix


def test_an_id_that_only_the_inventory_contradicts_is_corrected_there() -> None:
    members = [1, 2, 3]
    declared = cluster(members)
    declared = replace(declared, hosts=(*declared.hosts[:2], replace(server(3), zookeeper_id=4)))
    refusals = found(declared, {number: member(number, members) for number in members})
    [fix] = (refusal.fix for refusal in refusals if refusal.id == "zookeeper-id")
    assert "set zookeeper_id: 3" in fix


@pytest.mark.parametrize(("myid", "learned"), [("2", 1), ("9", 9)])
def test_a_wrong_myid_is_repaired_in_its_file_if_the_inventory_has_lists(myid: str, learned: int) -> None:
    members = [1, 2, 3]
    declared = cluster(members)
    hosts = (replace(server(1), zookeeper_id=learned), *declared.hosts[1:])
    declared = replace(declared, hosts=hosts, origins=replace(declared.origins, has_role_lists=True))
    wrong = member(1, members, directories={DATA: replace(WRITTEN, myid=myid)})
    refusals = found(declared, {1: wrong, 2: member(2, members, "leader"), 3: member(3, members)})
    [refusal] = refusals
    assert refusal.text == f"its ZooKeeper has the id {myid} in {DATA}/myid, but zoo.cfg gives its address the id 1"
    assert refusal.fix.startswith(f"write 1 into {DATA}/myid")


def test_verify_finds_the_wrong_myid_of_a_single_server(pytestconfig: pytest.Config) -> None:
    pytestconfig.addinivalue_line("markers", "check: the mark that importing verify's suite needs")
    from mesosctl.verify.suite import test_zookeeper as checks

    declared = cluster([1])
    declared = replace(declared, origins=replace(declared.origins, has_role_lists=True))
    listed = f"server.1={server(1).address}:2888:3888"

    def verify(myid: str, zoo_cfg: str) -> None:
        host = Mock(check_output=lambda command, path: zoo_cfg if path == CONFIG else myid)
        checks.test_zookeeper_id(host, server(1), declared)

    verify("1", listed)
    verify("7", "clientPort=2181")
    with pytest.raises(AssertionError, match="it is 7"):
        verify("7", listed)


def test_an_id_that_others_know_stays_even_if_its_host_is_down() -> None:
    declared = cluster([1, 2, 3])
    declared = replace(declared, hosts=(*declared.hosts[:2], replace(server(3), zookeeper_id=4)))
    facts = {1: member(1, [1, 2, 3], "leader"), 2: member(2, [1, 2, 3])}
    assert "zookeeper-id" in [refusal.id for refusal in found(declared, facts)]


@pytest.mark.parametrize(
    "alone",
    [
        member(1, [], "standalone"),
        member(1, [], "silent"),
        member(1, [1], "standalone", version="3.4.13"),  # which ignores an ensemble of one
    ],
)
def test_a_standalone_server_gets_one_other_first(alone: Facts) -> None:
    assert refused([1, 2, 3], {1: alone, 2: NEW, 3: NEW}) == ["zookeeper-standalone"]
    assert refused([1, 2], {1: alone, 2: NEW}) == []
    assert refused([1], {1: alone}) == []


def test_release_34_lets_in_only_servers_with_a_larger_id() -> None:
    old = {number: member(number, [2, 3], version="3.4.13") for number in (2, 3)}
    (refusal,) = found(cluster([1, 2, 3]), {**old, 1: NEW})
    assert (refusal.id, refusal.where, refusal.fix) == ("zookeeper-id", "z1", "set zookeeper_id: 4")
    assert refused([2, 3, 4], {**old, 4: NEW}) == []
    assert refused([1, 2], {2: member(2, [2], "standalone", version="3.4.13"), 1: NEW}) == []
    later = {number: member(number, [2, 3], version="3.8.0") for number in (2, 3)}
    assert refused([1, 2, 3], {**later, 1: NEW}) == []


def test_an_unreadable_configuration_is_unknown() -> None:
    (refusal,) = found(cluster([1]), {1: replace(NEW, zookeeper=ZooKeeperFacts(config="unreadable", ours=True))})
    assert refusal.id == "zookeeper-unknown"


def test_a_directory_that_cannot_be_read_is_unknown() -> None:
    unread = {DATA: DataDirectory(path=DATA, read_error="cannot open directory: Permission denied")}
    (refusal,) = found(cluster([1]), {1: member(1, [1], "silent", directories=unread)})
    assert refusal.id == "zookeeper-unknown"
    assert "Permission denied" in refusal.text


def test_data_that_were_there_are_missed() -> None:
    """A disk that is not mounted looks like a first bootstrap."""
    empty = {DATA: DataDirectory(path=DATA)}
    assert refused([1], {1: member(1, [1], "silent", started=True, directories=empty)}) == ["zookeeper-data"]
    three = {number: member(number, [1, 2, 3], "silent", started=True, directories=empty) for number in (1, 2, 3)}
    assert refused([1, 2, 3], three) == ["zookeeper-data"], "all hosts together"
    assert refused([1, 2, 3], {**three, 1: member(1, [1, 2, 3]), 2: member(2, [1, 2, 3], "leader")}) == []


def test_a_cluster_does_not_start_without_its_data() -> None:
    empty = {DATA: DataDirectory(path=DATA)}
    lost = {f"z{number}": member(number, [1, 2, 3], "silent", started=True, directories=empty) for number in (1, 2, 3)}
    three = cluster([1, 2, 3])
    (refusal,) = zookeeper_members.check_data_before_start(three, lost)
    assert refusal.where == "z1, z2, z3"
    assert "mesosctl restore" in refusal.fix
    assert zookeeper_members.check_data_before_start(three, {**lost, "z1": member(1, [1, 2, 3])}) == []
    assert zookeeper_members.check_data_before_start(three, {"z2": lost["z2"]}) == [], "the others may have them"


def test_a_log_that_was_there_is_missed() -> None:
    log = "/srv/log"
    settings = {"dataDir": DATA, "dataLogDir": log, "clientPort": "2181"}
    snapshots = {DATA: replace(WRITTEN, logs=False, myid="1"), log: DataDirectory(path=log)}
    its = {"settings": settings, "directories": snapshots, "started": True}
    assert refused([1], {1: member(1, [1], "silent", **its)}, data_log_dir=log) == ["zookeeper-data"]
    assert refused([1], {1: member(1, [1], "leader", **its)}, data_log_dir=log) == []


def test_servers_that_cannot_be_asked_may_have_the_data() -> None:
    assert refused([1, 2, 3], {2: NEW, 3: NEW}) == ["zookeeper-unknown"]
    assert refused([1, 2, 3], {3: NEW}) == []  # which cannot elect a leader alone
    assert refused([1, 2], {2: NEW}) == []


def test_a_server_that_may_not_tell_what_it_is_counts_as_serving() -> None:
    members = [1, 2, 3]
    running = {number: member(number, members, "unknown") for number in members}
    assert refused(members, running) == []
    assert refused(members, running, peer_port=2333) == ["zookeeper-ports"]
    assert refused(members, {**running, 3: without_data(3, members), 2: NEW}) == ["zookeeper-data"]


def test_ports_among_the_servers_change_while_they_are_stopped() -> None:
    members = [1, 2, 3]
    running = {number: member(number, members) for number in members}
    assert refused(members, running, peer_port=2333) == ["zookeeper-ports"]
    assert refused(members, running, election_port=3222) == ["zookeeper-ports"]
    assert refused(members, {n: member(n, members, "silent") for n in members}, peer_port=2333) == []
    assert refused([1], {1: member(1, [1], "leader")}, peer_port=2333) == []


SRV = "/srv/zookeeper"


@pytest.mark.parametrize(
    ("target", "moved", "size", "ids"),
    [
        (DataDirectory(path=SRV, mount="/", free_mb=1), {}, 900, []),  # one file system: nothing is copied
        (DataDirectory(path=SRV, mount="/srv", free_mb=1000), {}, 900, []),
        (DataDirectory(path=SRV, mount="/srv", free_mb=900), {}, 900, ["zookeeper-space"]),
        (replace(WRITTEN, path=SRV, identity="1:2"), {}, 1, ["zookeeper-directory"]),
        (replace(WRITTEN, path=SRV, identity="1:1"), {}, 1, []),  # a link to where the data are
        (replace(WRITTEN, path=SRV, identity="1:2"), {(SRV, "rest"): DATA, (SRV, "log"): DATA}, 1, []),  # interrupted
        (replace(WRITTEN, path=SRV, identity="1:2"), {(DATA, "rest"): SRV, (DATA, "log"): SRV}, 1, []),  # and back
    ],
)
def test_data_move_to_a_free_directory_with_room(
    target: DataDirectory, moved: dict[tuple[str, str], str], size: int, ids: list[str]
) -> None:
    here = {DATA: replace(WRITTEN, myid="1"), SRV: target}
    facts = member(1, [1], "leader", directories=here, moved=moved, size_mb=size)
    assert refused([1], {1: facts}, data_dir=SRV) == ids


def theirs(**its: object) -> Facts:
    """A server of Debian's package `zookeeperd`."""
    process = ZooKeeperProcess("77", "zookeeper.service", "2181", CONFIG, DATA)
    return member(1, [], **{"mode": "standalone", "ours": False, "processes": (process,), **its})  # type: ignore[arg-type]


def test_the_data_of_a_foreign_server_are_moved_only_if_that_is_accepted() -> None:
    (refusal,) = found(cluster([1], client_port=2182), {1: theirs(processes=(), mode="silent")})
    assert (refusal.id, refusal.where, refusal.may_be_accepted) == ("zookeeper-foreign", "z1", True)
    assert DATA in refusal.text


@pytest.mark.parametrize(
    ("process", "ids"),
    [
        (ZooKeeperProcess("7", "kafka-zookeeper.service", "2181", "/opt/kafka/zookeeper.properties", "/x"), 1),
        (ZooKeeperProcess("7", "kafka-zookeeper.service", "2182", "/opt/kafka/zookeeper.properties", DATA), 1),
        (ZooKeeperProcess("7", "", "", "", ""), 1),  # what cannot be known may collide
        (ZooKeeperProcess("7", "kafka-zookeeper.service", "2182", "/opt/kafka/zookeeper.properties", "/x"), 0),
    ],
)
def test_a_server_that_is_run_in_another_way_cannot_be_taken_over(process: ZooKeeperProcess, ids: int) -> None:
    refusals = found(cluster([1]), {1: replace(NEW, zookeeper=ZooKeeperFacts(processes=(process,)))})
    assert [(refusal.id, refusal.may_be_accepted) for refusal in refusals] == [("zookeeper-foreign", False)] * ids


def test_a_server_that_was_started_by_hand_can_be_taken_over_where_it_is() -> None:
    process = ZooKeeperProcess("7", "session-3.scope", "2181", "/opt/zookeeper/conf/zoo.cfg", DATA)
    occupants = (ForeignDirectory(service="zookeeper", path=DATA, key="zookeeper.data_dir", data=("version-2",)),)
    facts = replace(theirs(processes=(process,)), occupants=occupants)
    (refusal,) = found(cluster([1]), {1: facts})
    assert (refusal.id, refusal.may_be_accepted) == ("zookeeper-foreign", True)
    (refusal,) = found(cluster([1], client_port=2182), {1: facts})
    assert (refusal.id, refusal.may_be_accepted) == ("zookeeper-foreign", False)
    for word in ("session-3.scope", "process 7", "2181", DATA):
        assert word in refusal.text


def test_own_servers_are_never_foreign() -> None:
    process = ZooKeeperProcess("77", "zookeeper.service", "2181", CONFIG, DATA)
    for ensemble in ([1], [1, 2, 3]):
        facts = {number: member(number, ensemble, processes=(process,)) for number in ensemble}
        assert refused(ensemble, facts) == []
