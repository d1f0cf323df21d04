"""ZooKeeper's disasters on fake hosts: their diagnosis, `restore`, `recover without-backup` and `recover quorum`."""

import json
import shutil
import uuid
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.volumes import AgentReport
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.firewall import UFW, FirewallFacts, FirewallRule
from mesosctl.facts.identity import ClusterRecord, IdentityFacts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.zookeeper import DataDirectory
from mesosctl.inspection.doctor.causes import diagnose
from mesosctl.inspection.status import disasters
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.backup import instances, server_files, trees, znodes
from mesosctl.operations.backup.contents import Data, Znode
from mesosctl.operations.backup.server_files import ServerState
from mesosctl.operations.recovery import orphaned_workloads, recover_quorum, restore
from mesosctl.runtime.coordination.registry_zookeeper import ZooKeeperStorage
from mesosctl.security import vault
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.tasks.safety_checks import zookeeper_members
from tests.helpers.cases import sample_cases
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.refusing_checks import assert_each_check_stops
from tests.helpers.toolkit.without_defaults import add_settings, turn_off_defaults
from tests.unit.cli.command_line import PHRASE
from tests.unit.components.ensembles import DATA, member
from tests.unit.operations.stored_trees import instance, tree

UUID = uuid.UUID(int=1)
TASK, VOLUME = f"db.instance-{UUID}._app.1", f"db#data#{UUID}"
NEW_TASK, NEW_VOLUME = (name.replace("0001", "0002") for name in (TASK, VOLUME))
"""Of a second instance."""
STATE = Data(
    tree({}),
    tree(
        {
            "framework": b'"F1"',
            "app:/db": b'"v1"',
            "app:/db@v1": b"{}",
            "instance:db.1": instance("/db", "S0", task=TASK, volume_id=VOLUME),
        }
    ),
)
MARATHON = MesosFacts(marathon=ServiceConfiguration(runtime="bundled", zk_path="/marathon"))
ONLY_MYID = {DATA: DataDirectory(path=DATA, myid="1")}
NOTHING = {DATA: DataDirectory(path=DATA)}


def write_inventory(servers=3):
    roles = ["zookeeper", "master", "marathon"]
    hosts = {f"m{n}": {"address": f"10.0.0.{n}", "roles": [*roles], "zookeeper_id": n} for n in range(1, servers + 1)}
    hosts["a1"] = {"address": "10.0.0.9", "roles": ["agent"]}
    flags = {"mesos_role": "marathon", "mesos_authentication_principal": "marathon"}
    document = {"name": "demo", "hosts": hosts, "mesos": {"quorum": servers // 2 + 1}, "marathon": {"flags": flags}}
    Path("inventory.yaml").write_text(yaml.safe_dump(turn_off_defaults(document)))


def cluster():
    return load_inventory(Path("inventory.yaml"))


def server(number, mode="follower", servers=3, **more):
    facts = member(number, list(range(1, servers + 1)), mode, started=True, **more)
    if facts.zookeeper.get_directory(DATA).myid:
        directory = replace(facts.zookeeper.get_directory(DATA), myid=str(number))
        facts = replace(facts, zookeeper=replace(facts.zookeeper, directories={DATA: directory}))
    return replace(facts, mesos=MARATHON)


def agent(owners=None, volumes=(VOLUME,), retention=""):
    owners = {TASK: "F1"} if owners is None else owners
    flags = {**agent_flags(cluster(), cluster().host("a1")), "volume_retention": retention}
    mesos = MesosFacts(
        agent=ServiceConfiguration(runtime="bundled", started=True, flags=flags),
        framework_id_by_task=owners,
        framework_names=dict.fromkeys(owners.values(), "marathon"),
        volume_paths=tuple(f"/w/volumes/roles/marathon/{id}" for id in volumes),
    )
    return replace(make_typical_facts("debian"), mesos=mesos, running=frozenset({"mesos-agent"}))


@pytest.fixture
def stored(monkeypatch):
    """Marathon's framework id in ZooKeeper, and the abandoned ones."""
    frameworks = Mock(return_value=("F1", set()))
    monkeypatch.setattr(disasters, "read_framework_ids", frameworks)
    return frameworks


@pytest.fixture
def master(monkeypatch):
    master = Mock(**{"agents.return_value": []})
    monkeypatch.setattr(ClusterApis, "master", lambda apis: master)
    return master


@pytest.fixture
def zookeeper(monkeypatch):
    client = Mock()
    monkeypatch.setattr(znodes, "open_zookeeper", lambda cluster: nullcontext(client))
    return client


@pytest.fixture
def hosts(cli, monkeypatch, stored, master, zookeeper):
    """Three servers, and an agent that answers no request, so that its files are read."""
    write_inventory()
    hosts = FakeHosts(monkeypatch)
    for number in (1, 2, 3):
        hosts[f"m{number}"].facts = server(number)
    hosts["a1"].facts = agent()
    error = MesosctlError("connection refused")
    monkeypatch.setattr(
        ClusterApis, "agent_reports", lambda _, asked: [AgentReport(h.name, error=error) for h in asked]
    )
    monkeypatch.setattr(orphaned_workloads, "_poll_for_release", lambda *_: set())
    return hosts


@pytest.fixture
def mesosctl(cli, hosts):
    return cli


def empty_the_servers(hosts, directories=ONLY_MYID, numbers=(1, 2, 3)):
    for number in numbers:
        hosts[f"m{number}"].facts = server(number, "silent", directories=directories)


def facts_of(hosts):
    return {name: host.facts for name, host in hosts.items() if host.is_up}


def diagnosis(hosts):
    unreachable = [name for name, host in hosts.items() if not host.is_up]
    return disasters.diagnose(cluster(), facts_of(hosts), unreachable)


def test_the_framework_id_is_looked_for_where_marathon_keeps_it():
    assert ZooKeeperStorage(Mock(), "")._get_node_path("framework") == disasters.FRAMEWORK_NODE


@pytest.mark.parametrize("line", ["start-cluster", "plan", "bootstrap -y"])
@pytest.mark.parametrize("directories", [ONLY_MYID, NOTHING, None], ids=["myid", "nothing", "started again"])
def test_lost_data_are_named_before_anything_is_started(line, directories, mesosctl, hosts, stored):
    if directories:
        empty_the_servers(hosts, directories)
    stored.return_value = ("F2", set())
    refusal = mesosctl(line, 4).err
    for part in ("[zookeeper-data]", "1 task of /db", "mesosctl restore FILE", "mesosctl recover without-backup"):
        assert part in refusal
    assert hosts.written == []


def test_lost_data_are_the_only_cause_and_not_green(hosts, stored):
    stored.return_value = ("", set())
    status = ClusterStatus(hosts=(), disasters=diagnosis(hosts))
    assert not status.green
    assert [cause.id for cause in diagnose(cluster(), {}, (), status)] == ["zookeeper-data"]


def test_a_healthy_cluster_and_one_emptied_server_are_no_disaster(hosts):
    assert diagnosis(hosts) == ()
    empty_the_servers(hosts, numbers=[3])
    assert diagnosis(hosts) == ()


def test_a_new_cluster_whose_first_start_failed_has_lost_nothing(hosts):
    empty_the_servers(hosts)
    hosts["a1"].facts = make_typical_facts("debian")
    assert diagnosis(hosts) == ()
    assert zookeeper_members.check_data_before_start(cluster(), facts_of(hosts)) == []


def reinstall_the_servers(hosts):
    for name in ("m1", "m2", "m3"):
        hosts[name].facts = make_typical_facts("debian")
    servers = tuple(host.address for host in cluster().hosts if host.is_server)
    mark = ClusterRecord(name=cluster().name, servers=servers, addresses=(cluster().host("a1").address,), edition=3)
    hosts["a1"].facts = replace(hosts["a1"].facts, identity=IdentityFacts(record=mark))


def test_bootstrap_installs_reinstalled_servers_and_leads_to_the_restore(mesosctl, hosts):
    reinstall_the_servers(hosts)
    done = mesosctl("bootstrap -y", 0)
    screen = done.out + done.err
    assert "warning: ZooKeeper has no data on m1-m3, although the cluster has run before" in screen
    assert "Next: mesosctl restore FILE" in screen
    assert "mesosctl start-cluster" not in screen


def test_new_servers_have_lost_nothing_while_one_has_data_or_no_agent_has_run(hosts):
    reinstall_the_servers(hosts)
    assert disasters.detect_reinstalled_servers(cluster(), facts_of(hosts))
    assert not disasters.detect_reinstalled_servers(cluster(), facts_of(hosts) | {"m3": server(3, "silent")})
    unused = replace(hosts["a1"].facts, mesos=MesosFacts(agent=ServiceConfiguration(runtime="bundled")))
    assert not disasters.detect_reinstalled_servers(cluster(), facts_of(hosts) | {"a1": unused})


def test_two_emptied_servers_do_not_start_together(mesosctl, hosts):
    empty_the_servers(hosts, numbers=[1, 2])
    hosts["m3"].facts = server(3, "idle")
    (disaster,) = diagnosis(hosts)
    assert (disaster.id, disaster.hosts) == ("zookeeper-data", ("m1", "m2"))
    for line in ("start-cluster", "start-cluster --limit m1,m2,m3", "plan", "recover without-backup -y"):
        assert "`mesosctl recover quorum`" in mesosctl(line, 4).err, line


def test_old_tasks_in_the_files_of_a_stopped_agent_are_no_disaster(hosts):
    hosts["a1"].facts = agent({TASK: "F1", NEW_TASK: "F0"})
    assert [each.id for each in diagnosis(hosts)] == ["zookeeper-data"]
    hosts["a1"].facts = replace(hosts["a1"].facts, running=frozenset())
    assert diagnosis(hosts) == ()


@pytest.fixture
def backup(mesosctl, monkeypatch):
    """The arguments that restore `STATE`, and what ZooKeeper holds."""
    present = Mock(return_value=STATE)
    monkeypatch.setattr(trees, "read_all", present)
    monkeypatch.setattr(restore, "await_tasks", Mock())
    mesosctl(f"backup file {PHRASE}")
    present.return_value = Data({}, {})
    return present


RESTORE = f"restore file {PHRASE}"


@pytest.fixture
def with_volume(backup):
    """Give /db a volume whose reservation is confirmed."""
    record = instance("/db", "S0", task=TASK, volume_id=VOLUME, confirmed=True)
    backup.return_value = Data(STATE.mesos, STATE.marathon | tree({"instance:db.1": record}))


def test_a_script_gets_its_backup_without_volumes_but_fails_until_somebody_decides(mesosctl, with_volume):
    mesosctl(f"backup file {PHRASE} --dry-run", 2)
    document = json.loads(mesosctl(f"backup file {PHRASE} --keep 2 -y -o json", 1).out)
    assert document["bytes"] == Path("file").stat().st_size
    assert len(list(Path().glob("file.older-*"))) == 1
    assert "--volumes" in document["error"]["fix"]
    assert "backups.require_volumes: false" in document["error"]["fix"]
    assert "intact, but lacks the volumes of /db" in mesosctl(f"backup file {PHRASE} --check").out

    add_settings("backups: {require_volumes: false}")
    mesosctl(f"backup file {PHRASE} -y")


@pytest.mark.parametrize("includes", [True, False])
def test_a_terminal_asks_whether_to_include_the_volumes(mesosctl, with_volume, monkeypatch, includes):
    plan = Mock(side_effect=RefusedError("planned with volumes"))
    monkeypatch.setattr("mesosctl.operations.backup.volumes.BackUpWithVolumes.plan", plan)
    monkeypatch.setattr("mesosctl.cli.keyboard.is_attended", lambda: True)
    monkeypatch.setattr("click.confirm", lambda question: "volumes of /db" in question and includes)
    mesosctl(f"backup new {PHRASE}", 4 if includes else 0)
    assert plan.called == includes
    mesosctl(f"backup new {PHRASE} -y", 1)


def test_a_backup_fails_without_the_key_of_its_secrets(mesosctl, backup):
    add_settings("marathon: {secrets: true}")
    backup.return_value = Data(STATE.mesos, STATE.marathon | tree({f"{trees.SECRET}password": b"{}"}))
    assert "lacks the key" in mesosctl(f"backup new {PHRASE}", 1).err
    assert Path("new").exists()


def test_a_restore_holds_the_instance_whose_data_it_lacks(mesosctl, hosts, backup, with_volume, zookeeper):
    mesosctl(f"backup file {PHRASE} -y", 1)
    assert json.loads(mesosctl(f"{RESTORE} -y -o json").out)["held_apps"] == []

    backup.return_value, hosts["a1"].facts = Data({}, {}), agent({}, ())
    document = json.loads(mesosctl(f"{RESTORE} -y -o json", 1).out)
    assert document["held_apps"] == ["/db"]
    assert "volume start-empty /db" in document["error"]["fix"]
    written = Data({}, zookeeper.write.call_args.args[1])
    assert instances.find_apps_awaiting_restore(written) == {"db.1": "/db"}
    assert restore.await_tasks.call_args.args[1] == {}


def test_an_emptied_zookeeper_does_not_replace_a_backup(mesosctl, stored, backup):
    before, stored.return_value = Path("file").read_bytes(), ("F2", set())
    assert "[zookeeper-data]" in mesosctl(f"backup file {PHRASE} -y", 4).err
    assert Path("file").read_bytes() == before


@pytest.mark.parametrize("command", ["backup", "state export"])
def test_the_last_file_with_apps_outlasts_every_empty_one(command, mesosctl, hosts, backup):
    before, hosts["a1"].facts = Path("file").read_bytes(), agent({}, ())
    assert "the new one lacks its apps" in mesosctl(f"{command} file {PHRASE} -y").err
    assert json.loads(mesosctl(f"{command} file {PHRASE} -y -o json").out)["kept"] is None
    assert [kept.read_bytes() for kept in Path().glob("file.kept-*")] == [before]


def test_the_last_file_with_the_key_of_the_authority_is_kept(mesosctl):
    add_settings("secure: true")
    vault.store_vault(cluster())
    mesosctl(f"state export file {PHRASE}")
    shutil.rmtree(cluster().state_dir)
    assert "the new one lacks its authority's key" in mesosctl(f"state export file {PHRASE} -y").err


def test_restore_starts_an_emptied_zookeeper_and_keeps_the_tasks(mesosctl, hosts, backup, zookeeper):
    empty_the_servers(hosts, NOTHING)
    assert "no task will end, and no volume will be released" in mesosctl(f"{RESTORE} -y").out
    assert f"file {DATA}/myid" in hosts["m1"].resources
    assert zookeeper.write.call_args.args == ("/marathon", STATE.marathon)


@pytest.mark.parametrize("resumes", [False, True])
@pytest.mark.parametrize(("retention", "fate"), [("7days", "go to the trash"), ("0secs", "be deleted"), ("", "be del")])
def test_restore_releases_a_volume_only_with_consent(resumes, retention, fate, mesosctl, hosts, backup):
    hosts["a1"].facts = agent({TASK: "F1", NEW_TASK: "F1"}, (VOLUME, NEW_VOLUME), retention)
    if resumes:
        backup.return_value = Data({}, {trees.REGISTRY: Znode(trees.UNFINISHED_MARK + b"[]")})
    refusal = mesosctl(f"{RESTORE} -y", 4).err
    assert f"the volume of /db on a1 will {fate}" in refusal
    assert (NEW_VOLUME in refusal, VOLUME in refusal, "mesosctl backup" in refusal) == (True, False, False)
    assert hosts.written == []
    done = json.loads(mesosctl(f"{RESTORE} -y --accept lost-volumes -o json").out)
    assert [each["id"] for each in (*done["ending_tasks"], *done["released_volumes"])] == [NEW_TASK, NEW_VOLUME]


def test_a_marathon_that_keeps_a_volume_is_restarted_once(mesosctl, hosts, backup, monkeypatch):
    hosts["a1"].facts = agent(volumes=(VOLUME, NEW_VOLUME))
    looks = iter([set, lambda volumes: set()])
    monkeypatch.setattr(orphaned_workloads, "_poll_for_release", lambda context, volumes, tasks: next(looks)(volumes))
    assert "Released 1 volume" in mesosctl(f"{RESTORE} -y --accept lost-volumes").out
    assert "restart of marathon" in hosts["m1"].resources


def test_an_agent_that_cannot_be_asked_may_have_volumes(mesosctl, hosts, backup):
    hosts["a1"].is_up = False
    assert "a1 is not responding" in mesosctl(f"{RESTORE} -y", 4).err


def test_restore_ends_the_tasks_of_a_marathon_that_ran_in_between(mesosctl, hosts, backup, master):
    hosts["a1"].facts = agent({TASK: "F1", f"new.{UUID}": "F2"})
    assert "--accept lost-apps" in mesosctl(f"{RESTORE} -y", 4).err
    assert "1 task of /new will end, on a1" in mesosctl(f"{RESTORE} -y --accept lost-apps").out
    master.tear_down.assert_called_once_with("F2")


def test_a_damaged_backup_replaces_nothing(mesosctl, hosts, backup):
    backup.return_value = Data({}, tree({"app:/db": b'"v1"'}))
    mesosctl(f"backup file {PHRASE} -y")
    assert "the backup is damaged" in mesosctl(f"{RESTORE} -y", 4).err
    assert hosts.written == []


def test_without_a_backup_the_former_tasks_run_until_they_are_ended(mesosctl, hosts, stored, master, zookeeper):
    mesosctl("recover without-backup -y", 4)
    stored.return_value = ("F2", set())
    assert "1 task of /db will keep running" in mesosctl("recover without-backup -y").out
    zookeeper.put.assert_called_once_with("/marathon/abandoned", b"F1")
    master.tear_down.assert_not_called()
    hosts["a1"].facts = agent({TASK: "F1", NEW_TASK: "F2"})
    stored.return_value = ("F2", {"F1"})
    assert diagnosis(hosts) == ()
    mesosctl("recover without-backup --end-tasks -y")
    master.tear_down.assert_called_once_with("F1")


@pytest.fixture
def survivors(hosts, monkeypatch):
    """Five servers, of which m3 to m5 are off. Returns the data of the others; m2 has the newer."""
    write_inventory(5)
    for number in range(1, 6):
        hosts[f"m{number}"].facts = server(number, "idle", servers=5)
        hosts[f"m{number}"].is_up = number < 3
    nodes = {f"/marathon{path}": node.data for path, node in STATE.marathon.items()}
    states = {"m1": ServerState(1, 0x100000005, {}), "m2": ServerState(1, 0x100000009, nodes)}
    monkeypatch.setattr(server_files, "fetch", lambda run, host, facts: states[host.name])
    return states


RECOVER = "recover quorum m3 m4 m5"


def test_no_quorum_is_rebuilt_if_a_check_refuses(mesosctl, hosts, survivors):
    assert "ownership" in assert_each_check_stops(f"{RECOVER} -y", mesosctl, hosts)


@pytest.mark.parametrize("line", [f"restore file {PHRASE} -y", "recover without-backup -y"])
def test_no_data_are_recovered_if_a_check_refuses(line, mesosctl, hosts, backup):
    empty_the_servers(hosts)
    assert assert_each_check_stops(line, mesosctl, hosts) == ["ZooKeeper's data"]


def test_the_lost_quorum_is_named_with_its_command(mesosctl, hosts, survivors):
    assert f"mesosctl {RECOVER}" in mesosctl("start-cluster", 4).err
    hosts["m3"].is_up = True
    assert diagnosis(hosts) == ()


def test_the_filters_forget_the_lost_hosts(mesosctl, hosts, survivors):
    add_settings("firewall: managed")
    firewall = FirewallFacts(ufw=True, added=(FirewallRule(UFW, "-", "22", "10.0.0.3"),))
    hosts["a1"].facts = replace(hosts["a1"].facts, firewall=firewall)
    mesosctl(f"{RECOVER} -y")
    assert "ufw: close 22 for 10.0.0.3" in hosts["a1"].resources


def test_two_survivors_of_five_become_the_cluster(mesosctl, hosts, survivors):
    assert "rebuilt from the data of m2" in mesosctl(f"{RECOVER} -y").out
    after = cluster()
    assert ([host.name for host in after.hosts], after.mesos.quorum) == (["a1", "m1", "m2"], 2)
    assert after.lost_hosts == ("10.0.0.3", "10.0.0.4", "10.0.0.5")
    assert set(hosts.written) == {"a1", "m1", "m2"}
    for name in ("m1", "m2"):
        order = list(hosts[name].resources)
        steps = ("service mesos-lost-hosts", "shutdown of zookeeper", f"copy {DATA}/before-recovery-100000009")
        assert sorted(steps, key=order.index) == list(steps)
        assert order.index(steps[-1]) < order.index("file /etc/zookeeper/conf/zoo.cfg")
    assert "service mesos-lost-hosts" in hosts["a1"].resources


@pytest.mark.parametrize(
    ("line", "up", "down", "reason"),
    [
        ("recover quorum m4 m5", "", "", "enough for a quorum"),
        ("recover quorum m1 m2 m3 m4 m5", "", "", "no ZooKeeper server would be left"),
        (RECOVER, "m4", "", "m4: it can still be reached from this machine"),
        (RECOVER, "", "m2", f"list it too: mesosctl {RECOVER} m2"),
        (RECOVER, "", "a1", "a1 is not responding"),
    ],
)
def test_a_doubtful_recovery_changes_nothing(line, up, down, reason, mesosctl, hosts, survivors):
    before = Path("inventory.yaml").read_text()
    hosts[up or "m1"].is_up, hosts[down or "m5"].is_up = True, False
    assert reason in mesosctl(f"{line} -y", 4).err
    assert (Path("inventory.yaml").read_text(), hosts.written) == (before, [])


def test_a_host_that_only_an_agent_reaches_is_not_lost(mesosctl, hosts, survivors, monkeypatch):
    monkeypatch.setattr(recover_quorum.probe, "ask", lambda *_: {"a1": Mock(all=lambda key: ["m5"])})
    assert "m5: it can still be reached from a1" in mesosctl(f"{RECOVER} -y", 4).err


def test_a_survivor_that_lags_releases_volumes_only_with_consent(mesosctl, hosts, survivors):
    hosts["a1"].facts = agent({TASK: "F1", NEW_TASK: "F1"}, (VOLUME, NEW_VOLUME))
    assert NEW_VOLUME in mesosctl(f"{RECOVER} -y", 4).err
    assert hosts.written == []
    assert "1 task of /db will end" in mesosctl(f"{RECOVER} -y --accept lost-volumes").out


@pytest.fixture
def reinstalled(hosts, survivors):
    """m3 to m5 are up again, as new."""
    for name in ("m3", "m4", "m5"):
        hosts[name].facts, hosts[name].is_up = make_typical_facts("debian"), True


def test_only_as_many_reinstalled_servers_start_as_the_survivors_need(mesosctl, hosts, reinstalled):
    before = Path("inventory.yaml").read_text()
    assert "copy the data of m2" in mesosctl("recover quorum -y").out
    assert {name for name, host in hosts.items() if "service zookeeper" in host.resources} == {"m1", "m2", "m3"}
    assert Path("inventory.yaml").read_text() == before


def test_a_refill_continues_with_a_server_that_is_configured_and_not_started(mesosctl, hosts, reinstalled):
    hosts["m3"].facts = server(3, "silent", servers=5, directories=ONLY_MYID, pending=True)
    mesosctl("recover quorum -y")
    assert "service zookeeper" in hosts["m3"].resources


def test_a_refill_changes_no_members(mesosctl, hosts, reinstalled):
    write_inventory(4)
    assert "other members" in mesosctl("recover quorum -y", 4).err


def test_reinstalled_servers_are_not_refilled_at_the_cost_of_a_volume_or_a_check(mesosctl, hosts, reinstalled):
    assert "ownership" in assert_each_check_stops("recover quorum -y", mesosctl, hosts)
    hosts.written.clear()
    hosts["a1"].facts = agent({TASK: "F1", NEW_TASK: "F1"}, (VOLUME, NEW_VOLUME))
    assert NEW_VOLUME in mesosctl("recover quorum -y", 4).err
    assert hosts.written == []


def test_a_silent_server_may_have_later_changes_than_the_survivors(hosts, reinstalled):
    hosts["m5"].is_up = False
    (disaster,) = diagnosis(hosts)
    assert disaster.fix.startswith("bring back m5")


def test_no_server_is_refilled_if_that_is_not_the_trouble(mesosctl, hosts, survivors):
    assert f"mesosctl {RECOVER}" in mesosctl("recover quorum -y", 4).err
    hosts["m3"].is_up = True
    assert "mesosctl start-cluster" in mesosctl("recover quorum -y", 4).err
    assert hosts.written == []


def test_the_operator_confirms_that_the_hosts_are_off(mesosctl, hosts, survivors, monkeypatch):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.prompt", lambda question, **_: "y")
    mesosctl(RECOVER, 4)
    assert hosts.written == []


def test_a_recovery_that_is_interrupted_at_any_step_is_finished_by_running_it_again(mesosctl, hosts, survivors):
    original = Path("inventory.yaml").read_text()

    def state():
        return Path("inventory.yaml").read_text(), {name: set(host.resources) for name, host in hosts.items()}

    mesosctl(f"{RECOVER} -y --parallel 1")
    finished, steps = state(), [step for step, host in enumerate(hosts.written) if host == "m2"]
    for step in sample_cases(steps):
        Path("inventory.yaml").write_text(original)
        hosts.written.clear()
        for host in hosts.values():
            host.resources.clear()
        hosts.interrupt_at = step
        mesosctl(f"{RECOVER} -y --parallel 1", 130)
        mesosctl(f"{RECOVER} -y")
        assert state() == finished, step
    assert len(steps) > 8


@pytest.mark.parametrize(("version", "code"), [pytest.param("", 4, id="Apache Marathon"), ("0.12.0", 0)])
def test_instances_are_held_before_their_agents_are_marked_as_gone(mesosctl, survivors, monkeypatch, version, code):
    calls = []
    monkeypatch.setattr(recover_quorum.RecoverQuorum, "_may_lose_volumes", lambda *_: True)
    monkeypatch.setattr(recover_quorum.lost_volumes, "find_runtime_version", lambda *_: version)
    monkeypatch.setattr(recover_quorum.volume_moves, "give_up_volumes", lambda *_, **options: calls.append(options))
    monkeypatch.setattr(recover_quorum.remove, "mark_agent_gone", lambda *_: calls.append("gone"))
    mesosctl(f"{RECOVER} -y", code)
    assert calls[:6] == ([] if code else [{"holds": True}] * 3 + ["gone"] * 3)
