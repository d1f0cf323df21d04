"""The key of the apps' secrets, on fake hosts that report the file they were given."""

import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.common import RunOptions
from mesosctl.cli.session import Session
from mesosctl.errors import RefusedError
from mesosctl.inventory.load import load_inventory
from mesosctl.model.secret_keys import parse_keys
from mesosctl.operations.backup import secret_keys, trees
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.resources.types import File
from mesosctl.runtime.marathon.secret_keys import read_keys
from mesosctl.runtime.marathon.store import records
from mesosctl.settings.mask import Mask
from mesosctl.tasks.marathon.secret_keys import resources
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.unit.cli.command_line import PHRASE
from tests.unit.operations.stored_trees import cluster as data_of

FILE = "file /usr/local/etc/mesos/secret-keys"
START = "file /usr/local/marathon/bin/start-marathon"
STORE = Path("state/demo/secret-keys")
INVENTORY = Path("inventory.yaml")
OLD_KEY = f"20200101T000000Z-secret:{'o' * 43}"
BACKUP = data_of((), {}, {f"{records.SECRET}shop/same": b"1", f"{records.SECRET}shop/changed": b"1"})
pytestmark = pytest.mark.usefixtures("hosts")


@pytest.fixture
def hosts(cli, monkeypatch):
    gather = FakeHosts._gather

    def with_keys(self, cluster, host, execute, **options):
        facts = gather(self, cluster, host, execute, **options)
        return replace(facts, mesos=replace(facts.mesos, secret_keys=keys_of(self).get(host.name, ())))

    monkeypatch.setattr(FakeHosts, "_gather", with_keys)
    return FakeHosts(monkeypatch)


@pytest.fixture
def mesosctl(document):
    return document


class InstallKeys(Operation):
    """The first step of a restore."""

    action = "restore"

    def plan(self, context):
        return Plan()

    def apply(self, plan, context):
        secret_keys.install(context, (OLD_KEY,))
        return Outcome()


def turn(setting):
    text = INVENTORY.read_text().partition("marathon: {secrets")[0]
    INVENTORY.write_text(f"{text}marathon: {{secrets: {setting}}}\n")


def keys_of(hosts):
    files = ((name, host.resources.get(FILE)) for name, host in hosts.items())
    return {name: parse_keys(file.content.encode()) for name, file in files if isinstance(file, File)}


def stored():
    return parse_keys(STORE.read_bytes())


def test_nothing_appears_until_the_inventory_asks_and_then_only_on_marathons_hosts(mesosctl, hosts):
    mesosctl("bootstrap -y")
    assert (keys_of(hosts), STORE.exists(), "secret_keys" in hosts["m1"].resources[START].content) == ({}, False, False)
    turn("true")
    mesosctl("plan", 2)
    assert not STORE.exists()
    shown = mesosctl("bootstrap -y --diff")
    [key] = stored()
    cluster = load_inventory(INVENTORY)
    assert keys_of(hosts) == {host.name: (key,) for host in cluster.hosts if "marathon" in host.roles}
    file, token = hosts["m1"].resources[FILE], key.partition(":")[2]
    assert (file.mode, file.secret, file.notify, STORE.stat().st_mode & 0o777) == ("0600", True, (), 0o600)
    assert "--secret_keys /usr/local/etc/mesos/secret-keys" in hosts["m1"].resources[START].content
    assert token not in str(shown) + Mask(cluster)(key) + repr(replace(cluster, secret_keys=(key,)))
    assert read_keys(str(STORE)) == [key.encode()]


@pytest.mark.parametrize("content", [None, "damaged\n"])
def test_a_control_machine_without_the_key_takes_it_from_the_hosts(mesosctl, hosts, content):
    turn("true")
    mesosctl("bootstrap -y")
    before = keys_of(hosts)
    STORE.unlink()
    if content:
        STORE.write_text(content)
    mesosctl("bootstrap -y")
    assert (keys_of(hosts), stored()) == (before, before["m1"])


def test_a_control_machine_with_another_key_replaces_none(mesosctl, hosts):
    turn("true")
    mesosctl("bootstrap -y")
    [key] = stored()
    STORE.write_text(OLD_KEY)
    mesosctl("bootstrap -y")
    assert {*keys_of(hosts).values(), stored()} == {(OLD_KEY, key)}


def test_an_agent_cannot_add_a_key_and_turning_secrets_off_removes_none(mesosctl, hosts):
    turn("true")
    mesosctl("bootstrap -y")
    before = stored()
    hosts["a1"].resources[FILE] = replace(hosts["m1"].resources[FILE], content=OLD_KEY)
    turn("false")
    mesosctl("bootstrap -y")
    assert (stored(), keys_of(hosts)["m1"]) == (before, before)


def test_a_host_without_marathon_gives_up_only_a_key_that_is_safe(hosts):
    cluster, facts = load_inventory(INVENTORY), hosts["a1"].facts
    facts = replace(facts, mesos=replace(facts.mesos, secret_keys=(OLD_KEY,)))
    removals = [resources(replace(cluster, secret_keys=keys), cluster.host("a1"), facts) for keys in ((), (OLD_KEY,))]
    assert [len(each) for each in removals] == [0, 1]


def test_an_import_adds_the_keys_of_an_export(mesosctl):
    turn("true")
    mesosctl("bootstrap -y")
    [key] = stored()
    mesosctl(f"state export old {PHRASE}")
    STORE.write_text(f"{OLD_KEY}\n")
    mesosctl(f"state import old {PHRASE} -y")
    assert stored() == (OLD_KEY, key)
    shutil.rmtree("state")
    mesosctl(f"state import old {PHRASE} -y")
    assert stored() == (key,)


def test_a_backup_takes_the_key_from_the_hosts_and_a_restore_brings_its_own(mesosctl, hosts):
    with pytest.raises(RefusedError, match="turned off"):
        secret_keys.check(load_inventory(INVENTORY), BACKUP)
    turn("true")
    mesosctl("bootstrap -y")
    [key] = stored()
    STORE.unlink()
    secret_keys.fetch(Session(INVENTORY, RunOptions()).context, BACKUP)
    assert stored() == (key,)
    session = Session(INVENTORY, RunOptions())
    session.perform(InstallKeys(), ClusterView(session), yes=True, dry_run=False)
    assert {*keys_of(hosts).values(), stored()} == {(OLD_KEY, key)}


def test_a_restore_keeps_the_clusters_other_secrets_and_names_those_that_it_replaces():
    values = {"shop/same": b"1", "shop/changed": b"2", "blog/own": b"3"}
    present = data_of((), {}, {records.SECRET + name: value for name, value in values.items()})
    nodes = trees.build_marathon_nodes(BACKUP, present)
    assert trees.list_secrets(Data({}, nodes)) == values | {"shop/changed": b"1"}
    assert all(path.rpartition("/")[0] in nodes for path in nodes if path)
    assert trees.find_losses(present, BACKUP).settings == ("secret shop/changed",)
