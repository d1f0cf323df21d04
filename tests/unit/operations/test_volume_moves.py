"""`remove` and `replace` move volumes with their instances, and lose nothing wherever they are interrupted."""

import dataclasses
import io
import json
import os
from contextlib import suppress
from pathlib import Path
from random import Random
from unittest.mock import Mock

import pytest

from mesosctl.apps.operations.drain import Drain
from mesosctl.clients.errors import NotFound
from mesosctl.clients.state import Instance
from mesosctl.engine.limit import Limit
from mesosctl.errors import MesosctlError
from mesosctl.operations.context import ClusterWriter
from mesosctl.operations.hosts import remove
from mesosctl.operations.storage import volume_moves
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.transport import TransportError
from tests.helpers.cases import sample_cases
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.moving_cluster import ROOM, Fault, Killed, MovingCluster
from tests.helpers.toolkit.without_defaults import with_defaults_off
from tests.unit.cli import command_line
from tests.unit.marathon.residents import database
from tests.unit.operations.every_operation import cluster, hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  a1: {address: 192.0.2.11, roles: [agent]}
  a2: {address: 192.0.2.12, roles: [agent]}
  a3: {address: 192.0.2.13, roles: [agent]}
""")
CHECKED = {"healthChecks": [{"protocol": "COMMAND", "command": {"value": "true"}, "maxConsecutiveFailures": 0}]}
TWO_VOLUMES = {
    "type": "MESOS",
    "volumes": [{"containerPath": path, "mode": "RW", "persistent": {"size": 64}} for path in ("data", "log")],
}
POD = {
    "id": "/pod",
    "volumes": [{"name": "data", "persistent": {"size": 64}}],
    "containers": [
        {
            "name": "main",
            "exec": {"command": {"shell": "run"}},
            "resources": {"cpus": 1, "mem": 128},
            "volumeMounts": [{"name": "data", "mountPath": "data"}],
        }
    ],
}


@pytest.fixture
def world(mesosctl, hosts, monkeypatch):
    Path("inventory.yaml").write_text(INVENTORY)
    hosts["a1"].facts = dataclasses.replace(hosts["a1"].facts, running=frozenset({"mesos-agent"}))
    return MovingCluster(monkeypatch)


def evacuate(loaded, timeout=30):
    context = ClusterWriter(cluster=loaded, limit=Limit(hosts=loaded.hosts, stages=None))
    host = loaded.host("a1")
    with context.apis() as apis:
        plan = volume_moves.plan_moves(context, host, apis.trash().holdings([host]))
    assert not plan.losses
    volume_moves.move_volumes(context, host, plan, timeout)


def assert_moved(world, instances):
    """The same instances have all their rows elsewhere, and no other volume is left."""
    world.sleep(2)
    present = world.site.marathon.instances()
    assert {instance.id for instance in present} == {instance.id for instance in instances}
    assert [(instance.hold, instance.move, instance.spare) for instance in present] == [(None,) * 3] * len(present)
    assert world.volumes("a1") == []
    assert world.rows == {
        volume.id: list(range(world.written[instance.id]))
        for instance in present
        for volume in instance.reservation.volumes
    }
    assert len(world.tasks) == sum(not instance.suspended for instance in instances)


def app_with_two_volumes(world):
    world.deploy(database(container=TWO_VOLUMES, **CHECKED))


def suspended_instance_and_pod(world):
    world.deploy(database(), POD)
    world.deploy({"id": "/db", "instances": 0})


AFTERMATHS = {
    "ctrl-c": (Fault.CTRL_C, lambda world: world.sleep(2)),
    "kill": (Fault.KILL, lambda world: None),
    "kill, and the hold expires": (Fault.KILL, lambda world: (world.site.clock.advance(61), world.sleep(2))),
    "kill, and an election": (Fault.KILL, lambda world: (world.elect(), world.sleep(2))),
    "error": (Fault.ERROR, lambda world: world.sleep(2)),
    "election": (Fault.ELECTION, lambda world: None),
}


@pytest.mark.parametrize("aftermath", AFTERMATHS)
@pytest.mark.parametrize(
    "deploy", [app_with_two_volumes, pytest.param(suspended_instance_and_pod, marks=pytest.mark.slow)]
)
def test_a_move_that_is_interrupted_at_any_step_loses_nothing(world, monkeypatch, deploy, aftermath):
    loaded, (fault, afterwards) = cluster(), AFTERMATHS[aftermath]
    deploy(world)
    evacuate(loaded)
    assert world.steps >= 20
    for step in sample_cases(range(1, world.steps + 1), seed=aftermath):
        world = MovingCluster(monkeypatch)
        deploy(world)
        instances, world.fault = world.site.marathon.instances(), (step, fault)
        with suppress(KeyboardInterrupt, Killed, *[MesosctlError] * (fault is Fault.ERROR)):
            evacuate(loaded)
        assert world.fault is None
        world.is_killed = False
        afterwards(world)
        if aftermath in ("ctrl-c", "kill, and the hold expires"):
            assert len(world.tasks) == 1, f"the app stays down after step {step}"
        if fault is not Fault.ELECTION:
            evacuate(loaded)
        assert_moved(world, instances)


def test_instances_move_one_at_a_time(world):
    world.deploy(database(instances=3, **CHECKED))
    instances, running, copy = world.site.marathon.instances(), [], world.copy
    world.copy = lambda *arguments: (running.append(len(world.tasks)), copy(*arguments))
    evacuate(cluster())
    assert running == [2, 2, 2]
    assert_moved(world, instances)


def test_a_copy_during_which_the_hold_expired_is_never_used(world):
    world.deploy(database(**CHECKED))
    instances, copy = world.site.marathon.instances(), world.copy
    world.copy = lambda *arguments: (copy(*arguments), world.site.clock.advance(61), world.sleep(2))
    with pytest.raises(MesosctlError, match="has been started again"):
        evacuate(cluster())
    world.copy = copy
    evacuate(cluster())
    assert_moved(world, instances)


def test_the_original_stays_while_the_app_is_unhealthy_and_is_not_copied_again(mesosctl, world):
    world.deploy(database(**CHECKED))
    instances, world.is_healthy = world.site.marathon.instances(), False
    assert "the original has been kept" in mesosctl("remove a1 -y --timeout 10", 1).err
    assert (len(world.volumes("a1")), cluster().has_host("a1")) == (1, True)
    world.is_healthy, world.copy = True, None
    assert "/db: volume data on a1 has been copied to a2" in mesosctl("remove a1 -y").out
    assert_moved(world, instances)


@pytest.mark.parametrize("checks", [CHECKED, {}], ids=["checked", "unchecked"])
def test_a_crash_loop_on_the_copy_ends_the_run_and_does_not_count_after_the_repair(world, mesosctl, checks):
    world.deploy(database(**checks))
    instances, world.crashing = world.site.marathon.instances(), {"a2", "a3"}
    assert "on the copy of its volume: it has crashed 3 times" in " ".join(mesosctl("remove a1 -y", 1).err.split())
    assert (len(world.volumes("a1")), cluster().has_host("a1")) == (1, True)
    world.crashing, world.copy = set(), None
    mesosctl("remove a1 -y")
    assert_moved(world, instances)


def test_a_failed_copy_leaves_the_app_running_where_it_was(mesosctl, world):
    def fail(*_):
        raise MesosctlError("the disk is full")

    world.deploy(database())
    world.copy = fail
    mesosctl("remove a1 -y", 1)
    world.sleep(2)
    assert [task.volumes for task in world.tasks.values()] == [world.volumes("a1")] == [list(world.rows)]


def test_an_agent_that_does_not_reserve_is_passed_over_and_none_at_all_deletes_nothing(mesosctl, world):
    world.deploy(database())
    instances, tasks, world.offering = world.site.marathon.instances(), set(world.tasks), ["a1"]
    assert "no other agent has room for /db" in mesosctl("remove a1 -y --timeout 5", 1).err
    assert set(world.tasks) == tasks
    world.offering = ["a1", "a3"]
    assert "/db: moved with its data, and running on a3" in mesosctl("remove a1 -y").out
    assert_moved(world, instances)


def test_the_plan_says_what_moves_and_why_the_rest_cannot(mesosctl, world):
    huge = {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 6000}}]}
    world.deploy(database(), database(id="/pinned", constraints=[["hostname", "IS", "a1"]]))
    world.deploy(database(id="/huge", container=huge))
    for host in ("a2", "a3"):
        small = {**ROOM, "disk": 5000}
        world.agents[host] = dataclasses.replace(world.agents[host], total=small, free=small)
    screen = mesosctl("remove a1 -n", 2).out
    assert "/db: volume data on a1 will move to a2" in screen
    assert "/db: volume data on a1 will be deleted" not in screen
    assert "/pinned: its volume on a1 cannot move, because no other agent meets its constraints: hostname IS" in screen
    assert "/huge: its volume on a1 cannot move, because no other agent has enough disk, even when empty" in screen
    assert "mesosctl volume export" in screen
    document = json.loads(mesosctl("replace a1 a4=192.0.2.14 -n -o json", 2).out)
    assert [(move["app"], move["to"]) for move in document["moved_volumes"]] == [("/db", "a4"), ("/huge", "a4")]
    assert [(loss["app"], loss["cause"]) for loss in document["lost_volumes"]] == [("/pinned", "pinned")]


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (None, "no agent that could take it is responding (a2)"),
        ({"connected": False}, "no agent that could take it is responding (a2)"),
        ({"deactivated": True}, "mesosctl undrain a2"),
        ({"free": {**ROOM, "mem": 1}}, "no other agent has enough free memory"),
    ],
)
def test_a_volume_that_cannot_move_now_waits_until_it_can(mesosctl, world, state, reason):
    world.deploy(database(constraints=[["hostname", "LIKE", "a1|a2"]]))
    instances, target = world.site.marathon.instances(), world.agents.pop("a2")
    if state:
        world.agents["a2"] = dataclasses.replace(target, **state)
    assert reason in mesosctl("remove a1 -y", 4).err
    world.agents["a2"] = target
    mesosctl("remove a1 -y")
    assert_moved(world, instances)


def test_a_volume_moves_only_to_an_agent_that_has_its_fixed_port_free(mesosctl, world):
    world.deploy(database(requirePorts=True, portDefinitions=[{"port": 31005}]))
    world.agents["a2"] = dataclasses.replace(world.agents["a2"], taken_ports=frozenset({31005}))
    assert "/db: volume data on a1 will move to a3" in mesosctl("remove a1 -n", 2).out
    world.agents["a3"] = dataclasses.replace(world.agents["a3"], ports=(range(20000, 21000),))
    assert "/db: no other agent has enough free ports (31005)" in mesosctl("remove a1 -y", 4).err


def test_idle_reservations_and_siblings_in_the_way_delete_nothing(mesosctl, world):
    huge = {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 6000}}]}
    world.deploy(database(id="/huge", container=huge), database(instances=3, constraints=[["hostname", "UNIQUE"]]))
    for host in ("a2", "a3"):
        world.deploy(database(id=f"/idle-{host}", container=huge), on=host)
        world.deploy({"id": f"/idle-{host}", "instances": 0})
    refusal = mesosctl("remove a1 -y", 4).err
    assert "/huge: no other agent has enough free disk" in refusal
    assert "/db: its constraints allow no further instance" in refusal


def test_a_full_disk_is_passed_over_before_anything_stops(world):
    world.deploy(database())
    instances, tasks, world.full = world.site.marathon.instances(), set(world.tasks), {"a2", "a3"}
    with pytest.raises(MesosctlError, match=r"a2 is full\s+a3 is full"):
        evacuate(cluster())
    assert set(world.tasks) == tasks
    world.full = {"a2"}
    evacuate(cluster())
    assert_moved(world, instances)
    assert world.volumes("a3") == list(world.rows)


def test_an_instance_that_does_not_launch_on_the_copy_returns(world):
    world.deploy(database())
    instances, world.unlaunchable = world.site.marathon.instances(), {"a2"}
    with pytest.raises(MesosctlError, match="has returned to the original: Failed to pull image"):
        evacuate(cluster())
    world.sleep(5)
    assert [task.volumes for task in world.tasks.values()] == [world.volumes("a1")] == [list(world.rows)]
    world.unlaunchable = set()
    evacuate(cluster())
    assert_moved(world, instances)


def test_the_volumes_of_a_drained_agent_move(world):
    world.deploy(database(**CHECKED))
    instances = world.site.marathon.instances()
    world.agents["a1"] = dataclasses.replace(world.agents["a1"], deactivated=True, connected=False)
    evacuate(cluster())
    assert_moved(world, instances)


@pytest.mark.parametrize("option", ["--force --start-empty", "--delete-volumes"])
def test_the_volume_of_a_silent_agent_is_given_up_only_explicitly(mesosctl, world, option):
    world.deploy(database(), database(id="/idle"))
    world.deploy({"id": "/idle", "instances": 0})
    world.agents.pop("a1")
    world.offering.remove("a1")
    assert "its agent is not responding" in mesosctl("remove a1 -y", 4).err
    screen = mesosctl(f"remove a1 {option} -y").out
    assert "/db: its volume on a1 will be given up" in screen
    assert ("mesosctl restore FILE --app /db --app /idle --replace-volume" in screen) == ("--force" in option)
    world.deploy({"id": "/idle", "instances": 1}, on="a2")
    assert sorted(volume for task in world.tasks.values() for volume in task.volumes) == sorted(world.volumes("a2"))
    assert len(world.tasks) == 2


def test_volumes_are_not_deleted_because_marathon_is_down(mesosctl, world):
    def refuse(*_):
        raise TransportError("refused", "connection refused", host="m1")

    world.deploy(database())
    world.marathon.request = refuse
    assert "--delete-volumes" in mesosctl("remove a1 -y", 4).err


def test_a_marathon_that_cannot_hold_gives_up_a_volume_only_when_told_to(mesosctl, world, monkeypatch):
    def unknown_route(*_):
        raise NotFound("URI not found")

    world.deploy(database())
    instances = (Instance("db.1", "TASK_RUNNING", "a1"), Instance("db.2", "TASK_RUNNING", "a2"))
    workload = dataclasses.replace(Drain._fetch_workloads(None)["/db"], instances=instances)
    monkeypatch.setattr(Drain, "_fetch_workloads", lambda drain: {"/db": workload})
    world.marathon.request = unknown_route
    assert "mesosctl volume export" in mesosctl("remove a1 -y", 4).err
    assert "--start-empty" in mesosctl("remove a1 --force -y", 4).err
    assert world.wiped == []
    plan = mesosctl("remove a1 --start-empty -y").out
    assert "cannot move, because this Marathon cannot move volumes" in plan
    assert "/db: its data were left on a1" in plan
    assert world.wiped == ["db.1"]


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        ("volume restore /db -y", "have no trash"),
        ("volume purge /db -y", "have no trash"),
    ],
)
def test_what_apaches_agents_cannot_do_is_refused_before_the_app_stops(mesosctl, world, command, reason):
    world.deploy(database())
    before = list(world.site.marathon.instances())
    Path("inventory.yaml").write_text(INVENTORY + "distribution: preinstalled\n")
    assert f"the agents of Apache Mesos {reason}" in mesosctl(command, 4).err
    assert list(world.site.marathon.instances()) == before
    assert len(world.volumes("a1")) == len(world.tasks) == 1


def lose_one_of_two_replicas(world):
    world.deploy(database())
    world.deploy({"id": "/db", "instances": 2}, on="a2")
    world.power_off("a1")
    lost, survivor = world.tasks
    world.written[world.tasks.pop(lost).instance] = 0
    return survivor


@pytest.mark.parametrize("options", ["-y", "", "--keep-stopped --delete-volumes -y"])
def test_the_instance_of_a_lost_host_stays_stopped_until_it_is_started_empty(mesosctl, world, monkeypatch, options):
    survivor = lose_one_of_two_replicas(world)
    monkeypatch.setattr("sys.stdin", io.StringIO("off\n"))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    assert "volume start-empty /db" in mesosctl(f"remove a1 --force {options}").out
    mesosctl("volume start-empty db --dry-run", 2)
    world.sleep(5)
    assert list(world.tasks) == [survivor]

    mesosctl("volume start-empty db -y")
    world.sleep(5)
    assert (len(world.tasks), survivor in world.tasks) == (2, True)
    mesosctl("volume start-empty db -y", 4)


@pytest.mark.parametrize(("fault", "code"), [("is down", 4), ("fails to hold", 1)])
def test_nothing_is_removed_unless_marathon_holds_the_instance(mesosctl, world, fault, code):
    def request(method, path, body=None):
        if fault == "is down" or method == "POST":
            raise MesosctlError("no answer")
        return world.request(method, path, body)

    lose_one_of_two_replicas(world)
    world.marathon.request = request
    mesosctl("remove a1 --force -y", code)
    assert cluster().has_host("a1")
    world.master.mark_gone.assert_not_called()


def test_a_removal_waits_for_the_successor_of_a_lost_leader(mesosctl, world):
    def request(*arguments):
        if world.site.clock.now() < elected:
            raise TransportError("refused", "connection refused", host="m1")
        return world.request(*arguments)

    lose_one_of_two_replicas(world)
    elected, world.marathon.request = world.site.clock.now() + 20, request
    assert "/db: an instance stays stopped" in mesosctl("remove a1 --force -y").out


@pytest.mark.parametrize("command", ["remove a1", "replace a1 a4=192.0.2.14"])
def test_an_instance_whose_volume_cannot_move_stays_stopped(mesosctl, world, command):
    world.deploy(database(constraints=[["hostname", "IS", "a1"]]))
    assert not json.loads(mesosctl(f"{command} --start-empty -n -o json", 2).out)["keeps_stopped"]
    assert "/db: an instance stays stopped" in mesosctl(f"{command} -y").out
    assert [instance.awaits_restore for instance in world.site.marathon.instances()] == [True]


def test_the_successor_of_the_only_marathon_holds_the_instances_before_the_agent_is_gone(world, monkeypatch):
    steps = Mock()
    steps.give_up_volumes.side_effect = [MesosctlError("no answer"), None]
    monkeypatch.setattr(volume_moves, "give_up_volumes", steps.give_up_volumes)
    for name in ("mark_gone", "write_inventory", "update_other_hosts"):
        monkeypatch.setattr(remove, name, getattr(steps, name))

    remove.abandon_lost_host(Mock(cluster=cluster()), Mock(host=cluster().host("m1"), keeps_stopped=True))
    expected = ["give_up_volumes", "write_inventory", "update_other_hosts", "give_up_volumes", "mark_gone"]
    assert [name for name, _, _ in steps.method_calls] == expected


@pytest.mark.parametrize("command", ["remove a1", "replace a1 a4=192.0.2.14"])
def test_a_lost_host_must_be_switched_off_and_its_apps_and_volumes_are_named(mesosctl, world, monkeypatch, command):
    lose_one_of_two_replicas(world)
    monkeypatch.setattr("sys.stdin", io.StringIO("y\n"))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    plan = " ".join(mesosctl(f"{command} --force", 4).out.split())
    assert "switch a1 off first: if it is only cut off, /db would run twice" in plan
    assert "they are in /var/lib/mesos/agent/volumes/roles" in plan
    assert cluster().has_host("a1")


def test_a_host_that_leaves_in_order_need_not_be_switched_off(mesosctl, world):
    assert "off first" not in mesosctl("remove a1 --dry-run", 2).out


def test_only_an_instance_whose_volume_no_agent_can_have_starts_empty(mesosctl, world):
    world.deploy(database())
    (old,) = world.volumes("a1")
    mesosctl("volume start-empty db -y", 4)

    world.power_off("a1")
    (task,) = world.tasks
    world.written[world.tasks.pop(task).instance] = 0
    world.site.status(task, TaskState.TASK_FAILED)
    assert "may still have the volume" in mesosctl("volume start-empty db -y", 4).err
    world.down.clear()
    mesosctl("volume start-empty db -y", 4)

    world.site.reserved["a1"].clear()
    assert "will be given up" in mesosctl("volume start-empty db -y").out
    world.sleep(5)
    (started,) = world.tasks.values()
    assert started.volumes != [old]


def test_an_instance_starts_empty_also_while_marathon_tries_to_launch_it(mesosctl, world):
    world.is_healthy = False
    world.deploy(database(**CHECKED))
    mesosctl("volume start-empty db -y", 4)
    world.site.reserved["a1"].clear()
    assert "will be given up" in mesosctl("volume start-empty db --dry-run", 2).out


@pytest.mark.parametrize("fault", [Fault.ERROR, Fault.CTRL_C])
def test_repeating_a_failed_replace_keeps_all_rows(mesosctl, hosts, world, monkeypatch, fault):
    facts = hosts["a1"].facts

    def start_again(number):
        """Return a new cluster, which this machine has not seen yet."""
        monkeypatch.setenv("MESOSCTL_STATE", str(Path(f"state-{number}").absolute()))
        Path("inventory.yaml").write_text(INVENTORY)
        FakeHosts(monkeypatch)["a1"].facts = facts
        world = MovingCluster(monkeypatch, hosts=("a1", "a2", "a3", "a4"))
        app_with_two_volumes(world)
        return world

    line = "replace a1 a4=192.0.2.14 -y"
    world = start_again(0)
    mesosctl(line)
    steps = range(1, world.steps + 1)
    for step in steps if os.environ.get("MESOSCTL_TESTS_BY_CHANCE") else Random(fault.value).sample(steps, 2):
        world = start_again(step)
        instances, world.fault = world.site.marathon.instances(), (step, fault)
        has_failed = command_line.run(*line.split()).returncode
        assert world.fault is None
        world.sleep(3)
        if has_failed:
            mesosctl(line)
        assert_moved(world, instances)
