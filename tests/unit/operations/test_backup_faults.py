"""`backup` and `restore --app` when instances are slow, do not come back, or lose their host."""

import itertools
import json
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from mesosctl.clients.residents import Residents
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.inspection.doctor.empty_volumes import describe_loss
from mesosctl.operations.backup import instances, partial, previous, sealed, trees
from mesosctl.operations.backup.contents import Contents, Data
from mesosctl.operations.storage import volume_reading
from mesosctl.operations.storage.volume_moves import give_up_volumes
from tests.helpers.toolkit.moving_cluster import Fault, Killed
from tests.unit.marathon.residents import database
from tests.unit.operations.backed_up_cluster import CHECKED, FILE, INVENTORY, MEMBERS, PASSPHRASE, BackedUpCluster, read
from tests.unit.operations.every_operation import cluster, hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]  # fixtures


@pytest.fixture
def loaded(mesosctl):
    Path("inventory.yaml").write_text(INVENTORY)
    return cluster()


@pytest.fixture
def world(loaded, monkeypatch):
    world = BackedUpCluster(monkeypatch, loaded)
    for id, host in MEMBERS.items():
        world.deploy(database(id=id, **CHECKED), on=host)
    world.fewest_healthy = len(MEMBERS)
    return world


def saved_rows(path):
    archive = read(path)
    streams = sealed.Streams(path, PASSPHRASE, len(archive.volumes))
    return {volume.app: json.loads(b"".join(streams.read(at))) for at, volume in enumerate(archive.volumes)}


def gaps(path):
    return {instance.app: instance.reason for instance in read(path).unsaved}


def test_slow_members_of_different_apps_are_never_missing_together(world):
    world.start_seconds = 20
    world.back_up("/")
    assert world.fewest_healthy == 2
    assert (list(saved_rows(FILE)), gaps(FILE)) == (list(MEMBERS), {})


def test_after_an_instance_that_does_not_come_back_no_other_stops_and_what_was_read_is_saved(world):
    world.back_up("/")
    (last,) = world.site.running("/etcd/e3")
    world.crashing = {"a2"}

    with pytest.raises(MesosctlError, match="/etcd/e2 has not come back") as failure:
        world.back_up("/")
    assert failure.value.exit_code == ExitCode.FAILED
    assert "the volumes of /etcd/e1, /etcd/e2" in failure.value.what
    assert last.task_id in world.tasks

    assert (list(saved_rows(FILE)), gaps(FILE)) == (["/etcd/e1", "/etcd/e2"], {"/etcd/e3": "cut-short"})
    assert saved_rows(FILE)["/etcd/e2"] == world.rows[world.volumes("a2")[0]]
    (kept,) = previous.list_kept_backups(FILE)
    assert (str(kept) in failure.value.what, list(saved_rows(kept))) == (True, list(MEMBERS))
    assert not list(Path().glob(f".{FILE}*"))


def test_no_further_instance_stops_once_a_host_fails_during_the_backup(world, monkeypatch):
    def lose_host_and_read(context, volume, is_live):
        world.lose("a3")
        return world.read_volume(context, volume, is_live)

    (second,) = world.site.running("/etcd/e2")
    monkeypatch.setattr(volume_reading, "read_volume", lose_host_and_read)
    with pytest.raises(MesosctlError, match="/etcd/e3 has become unreachable"):
        world.back_up("/")
    assert (list(saved_rows(FILE)), second.task_id in world.tasks) == (["/etcd/e1"], True)


def test_the_file_is_complete_if_only_the_last_instance_does_not_come_back(world):
    world.crashing = {"a3"}
    with pytest.raises(MesosctlError, match=r"night\.backup is complete"):
        world.back_up("/")
    assert (list(saved_rows(FILE)), gaps(FILE)) == (list(MEMBERS), {})


def test_while_a_host_is_down_only_what_needs_no_stop_is_saved(world):
    world.deploy(database(id="/idle"), on="a2")
    world.deploy({"id": "/idle", "instances": 0})
    world.lose("a1")
    tasks = set(world.tasks)

    with pytest.raises(MesosctlError, match="is a partial backup") as failure:
        world.back_up("/")
    assert (failure.value.exit_code, set(world.tasks)) == (ExitCode.FAILED, tasks)
    assert list(saved_rows(FILE)) == ["/idle"]
    assert gaps(FILE) == {"/etcd/e1": "unavailable", "/etcd/e2": "not-stopped", "/etcd/e3": "not-stopped"}
    assert sorted(trees.list_app_versions(read(FILE).data)) == [*MEMBERS, "/idle"]

    with pytest.raises(MesosctlError, match="is a partial backup"):
        world.back_up("/", stops=False)
    assert (gaps(FILE), set(world.tasks)) == ({"/etcd/e1": "unavailable"}, tasks)


@pytest.mark.parametrize("fault", [lambda world: world.lose("a1"), lambda world: setattr(world, "crashing", {"a2"})])
def test_with_keep_a_partial_backup_leaves_the_complete_one_in_place(world, fault):
    world.back_up("/", keep=1)
    complete = FILE.read_bytes()
    fault(world)
    with pytest.raises(MesosctlError, match=r"night\.backup\.partial is a partial backup"):
        world.back_up("/", keep=1)
    assert FILE.read_bytes() == complete
    assert sorted(map(str, Path().glob(f"*{FILE}*"))) == [str(FILE), f"{FILE}.partial"]


def test_the_advice_shows_how_to_name_the_apps_that_were_not_stopped(world):
    world.lose("a1")
    with pytest.raises(MesosctlError) as failure:
        world.back_up("/")
    assert failure.value.fix.endswith("this command: --volume /etcd/e2 --volume /etcd/e3")


def test_an_app_that_is_named_is_saved_although_another_host_is_down(world):
    world.lose("a1")
    world.back_up("/etcd/e2")
    assert (list(saved_rows(FILE)), gaps(FILE)) == (["/etcd/e2"], {})


@pytest.mark.parametrize(
    ("app", "name", "may_stop"),
    [("/etcd/e2", "/", False), ("/etcd/e2", "etcd", False), ("/etcd/e2", "etcd/e2", True), ("/shop/db", "/shop", True)],
)
def test_a_group_with_an_unavailable_member_is_no_consent_to_stop_another(app, name, may_stop):
    assert partial.may_stop(app, [name], ["/etcd/e1"]) == may_stop


def test_the_previous_release_reads_a_partial_backup(world):
    names = [name for name in Contents.__struct_fields__ if name != "unsaved"]
    world.lose("a1")
    with suppress(MesosctlError):
        world.back_up("/", "/etcd/e2")
    earlier = msgspec.msgpack.decode(msgspec.msgpack.encode(read(FILE)), type=msgspec.defstruct("Earlier", names))
    assert [volume["app"] for volume in earlier.volumes] == list(saved_rows(FILE)) == ["/etcd/e2"]


def test_a_restore_holds_what_a_partial_backup_lacks(world):
    world.lose("a1")
    with suppress(MesosctlError):
        world.back_up("/")
    archive, on_agents = read(FILE), trees.OnAgents(volumes=frozenset(world.volumes("a2") + world.volumes("a3")))
    restored = instances.fit_instances(archive.data, Data({}, {}), on_agents, instances.Filling())
    assert instances.find_apps_awaiting_restore(restored) == {archive.unsaved[0].instance: "/etcd/e1"}


def lose_database_after_backup(monkeypatch, loaded):
    """Return a cluster that fails the test if a task of /db starts with anything but the backup's rows."""
    world = BackedUpCluster(monkeypatch, loaded)
    world.deploy(database(**CHECKED))
    world.back_up("/")
    world.lose("a1")
    (instance,) = world.site.marathon.instances()
    world.written[instance.id], world.steps = len(saved_rows(FILE)["/db"]), 0
    assert world.written[instance.id]
    return world, instance.id


@pytest.mark.parametrize("fault", [Fault.KILL, pytest.param(Fault.CTRL_C, marks=pytest.mark.slow)])
def test_no_empty_instance_starts_wherever_the_restore_from_a_lost_host_is_interrupted(monkeypatch, loaded, fault):
    world, _ = lose_database_after_backup(monkeypatch, loaded)
    world.restore("/db")
    assert world.steps >= 10

    for step in range(1, world.steps + 1):
        world, instance = lose_database_after_backup(monkeypatch, loaded)
        world.fault = (step, fault)
        with pytest.raises((KeyboardInterrupt, Killed)):
            world.restore("/db")
        world.is_killed = False
        world.elect()
        world.site.clock.advance(120)
        world.sleep(2)

        if not world.tasks:
            world.restore("/db")
            world.sleep(2)
        assert [task.instance for task in world.tasks.values()] == [instance]
        assert world.site.running("/db")[0].agent.host != "a1"


def test_an_app_that_started_empty_is_reported_until_it_is_restored(monkeypatch, loaded):
    world, instance = lose_database_after_backup(monkeypatch, loaded)
    residents = Residents(world.marathon)
    residents.give_up(instance, "a1")
    assert describe_loss(*residents.list_lost()).startswith("/db will start with an empty volume: its volume on a1")
    world.sleep(3)
    world.elect()
    assert describe_loss(*residents.list_lost()).startswith("/db started with an empty volume")

    monkeypatch.setattr(world, "offering", [])  # the fake would take the backup's rows for outdated ones
    world.restore("/db")
    assert not residents.list_lost()


@pytest.mark.parametrize("fault", [Fault.CTRL_C, Fault.KILL, Fault.ELECTION])
def test_an_interrupted_restore_of_a_held_instance_never_touches_its_replica(loaded, monkeypatch, fault):
    for step in itertools.count(1):
        world = BackedUpCluster(monkeypatch, loaded)
        world.deploy(database(**CHECKED))
        world.deploy({"id": "/db", "instances": 2}, on="a2")
        FILE.unlink(missing_ok=True)
        world.back_up("/", stops=False)
        world.lose("a1")
        (survivor,) = world.tasks
        give_up_volumes(world.context, loaded.host("a1"), ["a1"], holds=True)

        world.fault = (world.steps + step, fault)
        with suppress(KeyboardInterrupt, Killed):
            world.restore("/db", only_held=True)
        if world.fault:
            break
        world.is_killed = False
        world.sleep(2)
        world.restore("/db", only_held=True)
        world.sleep(2)
        assert (len(world.tasks), survivor in world.tasks) == (2, True)
    assert step > 8


@pytest.mark.parametrize("selection", [("/",), ("/", "/etcd/e1")])
def test_a_backup_without_a_held_instance_saves_the_others_and_is_partial(world, loaded, selection):
    world.back_up("/", keep=1)
    world.lose("a1")
    give_up_volumes(world.context, loaded.host("a1"), ["a1"], holds=True)
    with pytest.raises(MesosctlError, match="It lacks /etcd/e1: the volume is lost"):
        world.back_up(*selection, keep=1)
    file = Path(f"{FILE}.partial")
    assert (list(saved_rows(file)), gaps(file)) == (["/etcd/e2", "/etcd/e3"], {"/etcd/e1": "lost"})
    assert len(read(FILE).volumes) == 3
    assert not world.back_up("/etcd/e2").contents.unsaved
