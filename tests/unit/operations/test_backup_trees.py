"""What a restore writes into ZooKeeper, given what the cluster has, from nodes as the bundled runtime writes them."""

import msgspec
import pytest

from mesosctl.errors import RefusedError
from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Data, Nodes, Znode
from mesosctl.operations.recovery.restore import RestorePlan, check_lost
from mesosctl.problems.accepted import Accepted
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.master.draining import GONE, RESTRICTIONS
from mesosctl.runtime.master.maintenance import MACHINES, Machine
from mesosctl.runtime.master.quota import QUOTAS
from mesosctl.runtime.master.weights import WEIGHTS
from mesosctl.runtime.protocol.basics import MachineID, MachineInfo
from mesosctl.runtime.stored_data import UnknownFormatError, read_counter
from tests.unit.operations.stored_trees import cluster, instance, tree


def keys(nodes: Nodes) -> set[str]:
    return {trees._parse_key(path) for path in nodes} - {""}


BACKUP = cluster(
    ("S0", "S1"),
    {f"{WEIGHTS.name}/dev": b"2", f"{RESTRICTIONS.name}/S0": b"{}", f"{RESTRICTIONS.name}/S1": b"{}"},
    {
        records.FRAMEWORK: b'"F1"',
        records.HANDOVER: b"{}",
        f"{records.APP}/web": b'"v1"',
        f"{records.APP}/web@v1": b"{}",
        f"{records.POD}/pod": b'"v1"',
        f"{records.INSTANCE}web.1": instance("/web", "S0"),
        f"{records.INSTANCE}web.2": instance("/web", "S1", text="x" * 10000),
        f"{records.INSTANCE}db.1": instance("/db", "S1", volume=True),
    },
    {"/kafka": Znode(), "/kafka/topics": Znode(b"a"), "/chronos": Znode()},
)


def test_a_new_cluster_keeps_its_agents_and_gets_no_instances_of_others() -> None:
    new = cluster(("S0", "T1"), {f"{GONE.name}/T0": b"{}"}, {records.FRAMEWORK: b'"F2"'})
    masters, marathon = trees.build_master_nodes(BACKUP, new), trees.build_marathon_nodes(BACKUP, new)
    assert keys(masters) == {"agents/S0", "agents/T1", "gone/T0", "weights/dev"}
    assert keys(marathon) == {"framework", "app:/web", "app:/web@v1", "pod:/pod", "instance:web.1"}
    assert all(path.rpartition("/")[0] in masters for path in masters if path)
    assert b'"F1"' in {node.data for node in marathon.values()}, "its tasks may still run"
    assert trees.count_running_tasks(BACKUP) == {"/web": 2, "/db": 1}
    assert trees.count_running_tasks(BACKUP, except_for={"db.1"}) == {"/web": 2}


def test_an_agent_that_is_gone_has_no_volumes_even_if_its_record_is_left() -> None:
    present = cluster(("S0", "S1"), {f"{GONE.name}/S1": b"{}"}, {})

    assert "instance:db.1" not in keys(trees.build_marathon_nodes(BACKUP, present))


def test_drains_stay_as_they_are_now() -> None:
    present = cluster(("S0", "S1", "S2"), {f"{RESTRICTIONS.name}/S2": b"{}"}, {})
    assert {key for key in keys(trees.build_master_nodes(BACKUP, present)) if "restrictions" in key} == {
        "restrictions/S2"
    }


@pytest.mark.parametrize(
    ("then", "now", "is_restored"), [("DOWN", "", False), ("DOWN", "DOWN", True), ("DRAINING", "", True)]
)
def test_a_machine_that_is_up_again_is_not_taken_down(then: str, now: str, is_restored: bool) -> None:
    def with_machine(mode: str) -> Data:
        machine = Machine(MachineInfo(id=MachineID("h1"), mode=MachineInfo.Mode(mode or "UP")), 0)
        return cluster(("S0",), {f"{MACHINES.name}/h1": msgspec.json.encode(machine)} if mode else {}, {})

    assert ("machines/h1" in keys(trees.build_master_nodes(with_machine(then), with_machine(now)))) is is_restored


def test_a_marathon_with_tasks_stays_the_same_framework_and_so_ends_them() -> None:
    busy = cluster(("S0",), {}, {records.FRAMEWORK: b'"F2"', f"{records.INSTANCE}x.1": instance("/x", "S0")})
    assert b'"F2"' in {node.data for node in trees.build_marathon_nodes(BACKUP, busy).values()}


def test_what_would_be_lost_is_named() -> None:
    assert not trees.find_losses(cluster(("S0",), {}, {}), BACKUP)
    assert not trees.find_losses(BACKUP, BACKUP)
    present = cluster(
        ("S0",),
        {f"{QUOTAS.name}/dev": b"{}", f"{WEIGHTS.name}/dev": b"3", f"{MACHINES.name}/h1": b"{}"},
        {f"{records.APP}/web": b'"v2"', f"{records.APP}/new": b'"v1"', f"{records.POD}/pod": b'"v1"'},
    )
    lost = trees.find_losses(present, BACKUP)
    assert lost.apps == ("/new", "/web")
    assert lost.settings == ("maintenance of h1", "quota of dev", "weight of dev")


def test_each_loss_has_to_be_accepted() -> None:
    lost = trees.RestoreLosses(("/new", "/web"), ("quota of dev",))
    with pytest.raises(
        RefusedError,
        match=r"/new, /web .*\n.*\n.*--accept lost-apps .*\n.*quota of dev .*\n.*\n.*--accept lost-settings",
    ):
        check_lost(RestorePlan(resumed=False, others=[], lost=lost), Accepted(), "yesterday")
    with pytest.raises(RefusedError, match="quota of dev"):
        check_lost(RestorePlan(resumed=False, others=[], lost=lost), Accepted(("lost-apps",)), "yesterday")
    check_lost(
        RestorePlan(resumed=False, others=[], lost=lost),
        Accepted(("lost-apps", "lost-settings")),
        "yesterday",
    )
    check_lost(
        RestorePlan(resumed=False, others=[], lost=trees.RestoreLosses((), ())),
        Accepted(),
        "yesterday",
    )


def test_trees_of_others_are_never_replaced() -> None:
    present = cluster((), {}, {}, {"/kafka": Znode()})
    assert trees.list_other_trees(BACKUP) == ["chronos", "kafka"]
    assert trees.find_missing_trees(BACKUP, present) == ["chronos"]


def test_apps_of_apache_marathon_are_found() -> None:
    nodes = {
        "/state/app/3/shop_web": Znode(b"\x0a"),
        "/state/app/4/old": Znode(),
        "/state/instance/1/x": Znode(b"\x0a"),
    }
    assert list(trees.list_app_versions(Data(mesos={}, marathon=nodes))) == ["/shop/web"]


def test_nothing_starts_with_half_of_a_restore() -> None:
    mark = trees.UNFINISHED_MARK + b'["kafka"]'
    with pytest.raises(UnknownFormatError, match="run `mesosctl restore` again, it was interrupted"):
        read_counter(mark, "The node")
    half = Data(mesos={trees.REGISTRY: Znode(b"8")}, marathon={trees.REGISTRY: Znode(mark)})
    assert trees.find_interrupted_restore(half) == ["kafka"]
    assert trees.find_interrupted_restore(BACKUP) is None


@pytest.mark.parametrize(
    ("agents", "on_agents", "stays"),
    [
        (("S1",), trees.NOT_ASKED, True),
        (("S2",), trees.OnAgents(volumes=frozenset({"v"}), asked=frozenset({"h1"})), True),  # its agent has a new id
        ((), trees.OnAgents(unasked=frozenset({"h1"})), True),  # its host is down
        (("S1",), trees.OnAgents(asked=frozenset({"h1"})), False),  # it was destroyed after the backup
        ((), trees.OnAgents(asked=frozenset({"h2"})), False),
    ],
)
def test_an_instance_stays_as_long_as_its_volume_may_exist(agents, on_agents, stays) -> None:
    backup = cluster((), {}, {f"{records.INSTANCE}db.1": instance("/db", "S1", volume_id="v")})
    present = cluster(agents, {}, {})
    assert ("instance:db.1" in keys(trees.build_marathon_nodes(backup, present, on_agents))) is stays


def test_the_framework_of_the_backup_returns_if_it_still_has_tasks_or_volumes() -> None:
    busy = cluster(("S0",), {}, {records.FRAMEWORK: b'"F2"', f"{records.INSTANCE}x.1": instance("/x", "S0")})
    written = trees.build_marathon_nodes(BACKUP, busy, trees.OnAgents(frameworks=frozenset({"F1", "F2"})))
    assert trees.find_framework_id(Data({}, written)) == "F1"


@pytest.mark.parametrize(
    ("marathon", "damage"),
    [
        (tree({"app:/web": b'"v1"', "app:/web@v1": b"{}", "instance:web.1": instance("/web", "S0")}), ""),
        (tree({"app:/web": b'"v2"', "app:/web@v1": b"{}"}), "lacks the definition of app:/web"),
        (tree({"instance:web.1": b'{"app": '}), "instance:web.1 cannot be read"),
        (tree({"instance:web.1": b"zzz"}), "instance:web.1 cannot be read"),
        (tree({"instance:web.1": b"{}"}), "instance:web.1 is incomplete"),
        ({**tree({}), "/a/b": Znode()}, "/a/b without its parent"),
        ({**tree({}), trees.REGISTRY: Znode(b'7 {"format": 2}')}, "from a later release"),
    ],
)
def test_a_state_that_marathon_could_not_load_is_damaged(marathon: Nodes, damage: str) -> None:
    found = trees.find_damage(Data(tree({}), marathon))
    assert damage in found
    assert bool(found) is bool(damage)


def test_restore_brings_back_jobs_without_the_mark_that_they_are_current() -> None:
    old = {f"{records.JOB}a": b"{}", f"{records.JOB_STATE}a": b"{}"}
    backup = Data(mesos={}, marathon=tree(old | {records.JOBS_CURRENT: b"true"}))
    present = Data(mesos={}, marathon=tree(old | {f"{records.JOB}b": b"{}", records.JOBS_CURRENT: b"true"}))
    restored = {path: node for path, node in trees.build_marathon_nodes(backup, present).items() if node.data}
    assert restored == {path: node for path, node in tree(old).items() if node.data}
    assert trees.find_losses(present, backup).apps == ("job b",)
