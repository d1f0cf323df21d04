"""What an inventory may leave open: the cluster's name, ZooKeeper's ids, and defaults that some hosts cannot have."""

import re
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode, MesosctlError, RefusedError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.identity import ClusterRecord, IdentityFacts
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts
from mesosctl.inventory import edit, naming
from mesosctl.inventory.load import load_inventory, read_bytes
from mesosctl.model import Role, learned
from mesosctl.model.origins import ZooKeeperIds
from mesosctl.model.state import ClusterState
from mesosctl.tasks import identity
from mesosctl.tasks.zookeeper.ids import assign_zookeeper_ids
from tests.helpers.toolkit.fake_hosts import FakeHosts

FILE = Path("inventory.yaml")
LISTS = "# our cluster\nmasters: [192.0.2.11, 192.0.2.12, 192.0.2.13]\nslaves: [192.0.2.21, 192.0.2.22]\n"
RHEL_8 = replace(make_typical_facts("redhat"), os_version="8.10")


@pytest.fixture
def hosts(monkeypatch):
    return FakeHosts(monkeypatch)


@pytest.fixture
def mesosctl(cli, hosts):
    FILE.write_text(LISTS)
    return cli


def files():
    return {path: path.read_bytes() for path in Path.cwd().rglob("*") if path.is_file()}


def test_reading_an_unnamed_inventory_writes_nothing_and_finds_the_same_name(mesosctl):
    before, name = files(), load_inventory(FILE).name
    mesosctl("validate")
    mesosctl("plan", 2)
    assert files() == before
    FILE.write_text(LISTS.replace("11, 192.0.2.12", "12, 192.0.2.11").replace("22]", "22, 192.0.2.23]"))
    assert load_inventory(FILE).name == name


def test_unnamed_inventories_share_no_state(mesosctl):
    first = load_inventory(FILE)
    copy = load_inventory(Path(shutil.copy(FILE, "copy.yaml")))
    FILE.write_text(LISTS.replace("192.0.2.1", "192.0.2.3"))
    assert len({first.state_dir, copy.state_dir, load_inventory(FILE).state_dir}) == 3


def test_the_first_bootstrap_writes_the_name_so_that_the_file_can_move(mesosctl):
    before = load_inventory(FILE)
    assert f"the cluster is named {before.name}" in mesosctl("bootstrap -y").err
    assert re.fullmatch(rf"# our cluster\nname: {before.name}  # .*\nmasters: .*\nslaves: .*\n", FILE.read_text())
    bootstrapped = load_inventory(FILE)
    moved = load_inventory(FILE.rename("moved.yaml"))
    assert (moved.state_dir, moved.vault) == (before.state_dir, bootstrapped.vault)
    FILE.write_text(LISTS)
    assert load_inventory(FILE).state_dir == before.state_dir


def test_a_bootstrap_that_reaches_no_host_leaves_the_inventory_alone(mesosctl, hosts):
    for host in load_inventory(FILE).hosts:
        hosts[host.name].is_up = False
    mesosctl("bootstrap -y", 1)
    assert FILE.read_text() == LISTS


@pytest.mark.parametrize("edited", [lambda text: text.replace("192.0.2.", "198.51.100."), "{}ssh: {{jump: b}}".format])
def test_a_copy_with_the_generated_name_does_not_give_the_secrets_to_other_hosts(mesosctl, hosts, edited):
    mesosctl("bootstrap -y")
    Path("copy.yaml").write_text(edited(FILE.read_text()))
    hosts.written.clear()
    assert "[copied-inventory]" in mesosctl("bootstrap copy.yaml -y", 4).err
    assert hosts.written == []


def test_an_inventory_that_cannot_be_written_keeps_its_derived_name(mesosctl, monkeypatch):
    def refuse(path, data):
        raise MesosctlError("cannot be written")

    monkeypatch.setattr(edit, "write", refuse)
    name = load_inventory(FILE).name
    assert f"Add `name: {name}`" in mesosctl("bootstrap -y").err
    assert load_inventory(FILE).name == name


def test_a_process_that_comes_second_does_not_rename_the_cluster(mesosctl):
    first = load_inventory(FILE)
    naming.persist_name(first)
    second = read_bytes(LISTS.replace("192.0.2.1", "192.0.2.3").encode(), FILE).cluster
    assert naming.persist_name(second) == ""
    assert load_inventory(FILE).name == first.name != second.name


def test_a_host_without_a_recorded_name_is_told_which_name_to_write(mesosctl, hosts):
    record = ClusterRecord(name="mesos-1", servers=(), addresses=("192.0.2.11",))
    hosts["192.0.2.11"].facts = replace(make_typical_facts("debian"), identity=IdentityFacts(record=record))
    assert "write `name: mesos-1` into the inventory" in mesosctl("bootstrap -y", 4).err


def declared(*numbers):
    text = f"name: c\nsecure: false\nmasters: [{', '.join(f'192.0.2.{number}' for number in numbers)}]\n"
    return read_bytes(text.encode(), FILE).cluster


def installed(cluster):
    """The facts of the hosts once this cluster has been applied."""
    peers = {f"server.{host.zookeeper_id}": f"{host.address}:2888:3888" for host in cluster.with_role(Role.ZOOKEEPER)}
    facts = {}
    for host in cluster.hosts:
        data = DataDirectory(path=cluster.zookeeper.data_dir, myid=str(host.zookeeper_id))
        facts[host.name] = replace(
            make_typical_facts("debian"),
            zookeeper=ZooKeeperFacts(settings={"dataDir": data.path, **peers}, directories={data.path: data}),
            identity=IdentityFacts(record=identity.record_of(cluster, host, make_typical_facts("debian"))),
        )
    return facts


def ids(cluster):
    return {int(host.address.rpartition(".")[2]): host.zookeeper_id for host in cluster.hosts}


def after(*ensembles):
    """The last of these ensembles, each applied from a control machine that knows nothing of the one before."""
    facts = {}
    for numbers in ensembles:
        cluster = declared(*numbers)
        cluster = assign_zookeeper_ids(cluster, {name: facts[name] for name in facts if cluster.has_host(name)})
        facts = installed(cluster)
    return cluster


@pytest.mark.parametrize(
    ("ensembles", "expected"),
    [
        ([(5, 6, 7), (7, 5, 6)], {5: 1, 6: 2, 7: 3}),
        ([(5, 6, 7), (1, 5, 6, 7)], {5: 1, 6: 2, 7: 3, 1: 4}),
        ([(5, 6, 7), (5, 1, 7)], {5: 1, 7: 3, 1: 4}),
        ([(5, 6, 7), (5, 6), (5, 6), (5, 6, 8)], {5: 1, 6: 2, 8: 4}),
        ([(5, 6, 7), (5, 6), (5, 6, 7)], {5: 1, 6: 2, 7: 4}),
        ([(5,), (5, 6), (6,), (6, 1)], {6: 2, 1: 3}),
    ],
)
def test_ids_are_never_changed_or_reused(mesosctl, ensembles, expected):
    assert ids(after(*ensembles)) == expected


def test_a_server_that_is_down_or_wiped_keeps_its_id(mesosctl):
    facts = installed(after((5, 6, 7), (5, 1, 7)))
    del facts["192.0.2.5"]
    facts["192.0.2.1"] = make_typical_facts("debian")
    assert ids(assign_zookeeper_ids(declared(1, 5, 7), facts)) == {5: 1, 7: 3, 1: 4}


def test_a_server_with_a_new_address_keeps_its_id(mesosctl):
    facts = installed(after((5, 6, 7)))
    facts["192.0.2.1"] = facts.pop("192.0.2.6")
    assert ids(assign_zookeeper_ids(declared(1, 5, 7), facts)) == {5: 1, 1: 2, 7: 3}


def test_a_clone_of_a_server_does_not_take_its_id(mesosctl):
    facts = installed(after((5, 6, 7)))
    facts["192.0.2.1"] = facts["192.0.2.6"]
    assert ids(assign_zookeeper_ids(declared(1, 5, 6, 7), facts)) == {5: 1, 6: 2, 7: 3, 1: 4}


def with_hosts(**servers):
    lines = (
        f"  {name}: {{address: 192.0.2.{name[1]}, roles: [zookeeper, master], zookeeper_id: {number}}}\n"
        for name, number in servers.items()
    )
    return read_bytes(f"name: c\nhosts:\n{''.join(lines)}".encode(), FILE).cluster


def test_lists_take_over_the_ids_of_an_inventory_with_hosts(mesosctl):
    facts = installed(with_hosts(m5=9, m6=4, m7=2))
    assert ids(assign_zookeeper_ids(declared(5, 6, 7), {f"192.0.2.{name[1]}": facts[name] for name in facts})) == {
        5: 9,
        6: 4,
        7: 2,
    }


def test_an_inventory_with_hosts_records_only_retired_ids(mesosctl):
    three = with_hosts(m5=1, m6=2, m7=3)
    facts = installed(three)
    assert assign_zookeeper_ids(three, facts) == three
    del facts["m7"]
    two = assign_zookeeper_ids(with_hosts(m5=1, m6=2), facts)
    assert two.origins.learned.zookeeper == ZooKeeperIds(retired=(3,))
    assert learned.next_zookeeper_id(assign_zookeeper_ids(with_hosts(m5=1, m6=2), installed(two))) == 4


def test_a_server_for_which_no_id_is_left_is_refused(mesosctl):
    facts = {"192.0.2.5": installed(with_hosts(m5=255))["m5"]}
    with pytest.raises(RefusedError, match="has given out the id 255"):
        assign_zookeeper_ids(declared(5, 6), facts)


def test_names_and_an_optional_ingress_are_left_out_on_rhel_8_until_it_is_upgraded(mesosctl, hosts):
    FILE.write_text(LISTS + "ingress: [192.0.2.21, 192.0.2.22]\noptional_roles: ingress\n")
    hosts["192.0.2.21"].facts = RHEL_8
    note = (
        "note: left out on 192.0.2.21, because that needs systemd and HAProxy 2.4 .*: names.enabled, the role ingress"
    )
    assert re.search(note, mesosctl("bootstrap -y").err)
    cluster = load_inventory(FILE)
    assert cluster.secure is True
    assert [[host.name for host in cluster.with_role(role)] for role in (Role.NAMES, Role.INGRESS)] == [
        ["192.0.2.22"]
    ] * 2
    mesosctl("plan --limit 192.0.2.11")
    hosts["192.0.2.21"].facts = make_typical_facts("redhat")
    assert "left out" not in mesosctl("bootstrap -y").err
    assert len(load_inventory(FILE).with_role(Role.INGRESS)) == 2


@pytest.mark.parametrize(
    ("setting", "refusal"), [("names: {enabled: true}", "names-system"), ("ingress: [192.0.2.21]", "ingress-system")]
)
def test_explicit_settings_are_refused_on_rhel_8(mesosctl, hosts, setting, refusal):
    FILE.write_text(f"{LISTS}{setting}\n")
    hosts["192.0.2.21"].facts = RHEL_8
    assert f"[{refusal}]" in mesosctl("bootstrap -y", 4).err
    assert FILE.read_text() == f"{LISTS}{setting}\n"


@pytest.mark.parametrize("damage", ["", "[]", '{"zookeeper_ids": {"x": 1}}'])
def test_a_damaged_copy_of_what_was_learned_is_written_again(mesosctl, damage):
    mesosctl("bootstrap -y")
    file = ClusterState(load_inventory(FILE).state_dir).learned
    intact = file.read_text()
    file.write_text(damage)
    mesosctl("bootstrap -y")
    assert file.read_text() == intact


def test_proxy_set_writes_its_url_into_the_inventory(mesosctl, hosts, monkeypatch):
    monkeypatch.setattr("mesosctl.inspection.proxy.proxy_trial.gather_answers", lambda *_: {})
    monkeypatch.setattr("mesosctl.inspection.proxy.proxy_overrides.gather_answers", lambda run, **_: [])
    mesosctl("proxy set http://proxy.example.com:3128 --dry-run", 2)
    assert "sesame" not in mesosctl("proxy set http://bob:sesame@proxy.example.com:3128 -y", ExitCode.USAGE).err
    assert FILE.read_text() == LISTS
    mesosctl("proxy set http://proxy.example.com:3128 inventory.yaml -y --limit 192.0.2.21")
    assert FILE.read_text().endswith("192.0.2.22]\nproxy: http://proxy.example.com:3128/\n")
    assert set(hosts.written) == {"192.0.2.21"}
    mesosctl("proxy set inventory.yaml --dry-run --limit 192.0.2.21")


def test_a_lost_server_is_replaced_by_a_host_that_cannot_have_names(mesosctl, hosts, monkeypatch):
    monkeypatch.setattr("mesosctl.operations.hosts.replace.scan", lambda *_: [])
    monkeypatch.setattr("mesosctl.operations.hosts.replace.require_quorum_without", lambda name: lambda context: None)
    monkeypatch.setattr("mesosctl.operations.hosts.remove.mark_gone", lambda *_: None)
    monkeypatch.setattr("mesosctl.apps.operations.drain.Drain._fetch_workloads", lambda _: {})
    FILE.write_text(LISTS.replace("192.0.2.21", "192.0.2.13"))
    mesosctl("bootstrap -y")
    hosts["192.0.2.9"].facts = replace(make_typical_facts("debian"), os_id="debian", os_version="11")
    assert "192.0.2.9 will join as server 4" in mesosctl("replace 192.0.2.13 192.0.2.9 --force -y").out
    cluster = load_inventory(FILE)
    assert ids(cluster) == {9: 4, 11: 1, 12: 2, 22: None}
    assert [host.name for host in cluster.with_role(Role.NAMES)] == ["192.0.2.22"]
