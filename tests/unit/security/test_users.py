"""`mesosctl user`, on fake hosts that report the files they were given."""

import io
import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory.load import load_inventory
from mesosctl.model.users import parse_users
from mesosctl.resources.types import Service
from mesosctl.security import vault
from mesosctl.shared.logins import parse_logins, verify_password
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.without_defaults import with_settings
from tests.unit.cli.command_line import INVENTORY, PHRASE

FOLDER = "file /usr/local/etc/mesos"
STORE = Path("state/demo/users.json")
pytestmark = pytest.mark.usefixtures("hosts")


@pytest.fixture
def hosts(cli, monkeypatch):
    inventory = Path("inventory.yaml")
    inventory.write_text(with_settings(inventory.read_text(), "secure: true"))
    vault.store_vault(load_inventory(inventory))
    gather = FakeHosts._gather

    def with_users(self, cluster, host, execute, **options):
        file = self[host.name].resources.get(f"{FOLDER}/users.json")
        mesos = replace(self[host.name].facts.mesos, users=parse_users(file.content) if file else ())
        return replace(gather(self, cluster, host, execute, **options), mesos=mesos)

    monkeypatch.setattr(FakeHosts, "_gather", with_users)
    monkeypatch.setattr("mesosctl.tasks.safety_checks.identity.find_refusals", lambda *_, **__: [])
    hosts = FakeHosts(monkeypatch)
    for name in ("m1", "m2", "m3", "a1"):
        hosts[name].facts = replace(
            hosts[name].facts, mesos=MesosFacts(agent=ServiceConfiguration(flags={"logins": "a"}))
        )
    return hosts


@pytest.fixture
def mesosctl(document):
    return document


def people(hosts, name):
    """The users that a host's programs accept."""
    files = (
        each for id, each in hosts[name].resources.items() if id.endswith("-logins.json") and hasattr(each, "content")
    )
    logins = [parse_logins(file.content) for file in files]
    return {name: login for each in logins for name, login in each.items() if name in ("ann", "bob", "ci")}


def test_a_user_reaches_every_host_as_a_hash_and_nothing_restarts(mesosctl, hosts):
    password = mesosctl("user add ci --level deploy --group shop/")["password"]
    for name, host in hosts.items():
        login = people(hosts, name)["ci"]
        assert (login.kind, login.groups, verify_password(password, *login.hashes)) == ("deploy", ("/shop",), True)
        assert not any(each.notify or isinstance(each, Service) for each in host.resources.values())
    assert not any(password in path.read_text() for path in Path("state").rglob("*") if path.is_file())
    assert [each["name"] for each in mesosctl("user list")["users"]] == ["ci"]
    mesosctl("user remove ci -y")
    assert not any(people(hosts, name) for name in hosts)
    assert mesosctl("user list")["users"] == []


def test_a_chosen_password_gets_a_slow_hash_and_is_not_shown(mesosctl, hosts, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO("correct horse battery\r\n".encode("utf-8-sig"))))
    assert mesosctl("user add ann --level read --password-stdin")["password"] is None
    (hashed,) = people(hosts, "m1")["ann"].hashes
    assert hashed.startswith("pbkdf2-sha256$600000$")
    assert verify_password("correct horse battery", hashed)


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("add ann --level read", 4),
        ("add operator --level read", 4),
        ("add agent@a1 --level admin", 4),
        ("add a:b --level read", 64),
        ("add ci --level deploy", 64),
        ("add ci --level deploy --group /shop/..", 64),
        ("add ci --level read --group /shop", 64),
        ("add ci --level read --dry-run", 2),
        ("remove ann --dry-run", 2),
        ("remove ci -y", 64),
    ],
)
def test_a_refusal_or_a_dry_run_changes_nothing(mesosctl, hosts, line, code):
    mesosctl("user add ann --level read")
    before = STORE.read_text(), list(hosts.written)
    mesosctl(f"user {line}", code)
    assert (STORE.read_text(), hosts.written) == before


def test_users_are_refused_where_nothing_enforces_them(mesosctl, hosts):
    hosts["a1"].facts = replace(hosts["a1"].facts, mesos=MesosFacts(agent=ServiceConfiguration()))
    assert "bootstrap" in mesosctl("user add ann --level read", 4)["error"]["fix"]
    Path("inventory.yaml").write_text(Path("inventory.yaml").read_text() + "distribution: clusterd\n")
    assert "bundled runtime" in mesosctl("user add ann --level read", 4)["error"]["message"]


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ("", "is not secured"),
        ("secure: true\nmesos: {agent: {flags: {switch_user: false}}}\n", "every task runs as root on a1"),
        ("secure: true\nmarathon: {flags: {logins: /etc/logins.json}}\n", "sets the flag `logins` itself"),
    ],
)
def test_a_user_is_refused_if_the_inventory_would_defeat_the_level(mesosctl, hosts, settings, reason):
    Path("inventory.yaml").write_text(with_settings(INVENTORY, settings))
    assert reason in mesosctl("user add ci --level deploy --group /shop", 4)["error"]["message"]
    assert not STORE.exists()
    assert not hosts.written


@pytest.mark.parametrize("password", [b"", b"short", b"correct horse\nbattery staple", b"corr\xe9ct horse battery"])
def test_a_chosen_password_must_be_one_long_line(mesosctl, monkeypatch, password):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(password + b"\n")))
    mesosctl("user add ann --level admin --password-stdin", 64)
    assert not STORE.exists()


def test_a_host_that_missed_a_removal_is_named_and_gets_it_later(mesosctl, hosts):
    mesosctl("user add ann --level admin")
    hosts["m2"].is_up = False
    assert mesosctl("user remove ann -y", 1)["missing_on"] == ["m2"]
    hosts["m2"].is_up = True
    mesosctl("user add bob --level read")
    assert [sorted(people(hosts, name)) for name in hosts] == [["bob"]] * 4


def test_a_control_machine_with_an_old_list_neither_drops_nor_restores_users(mesosctl, hosts):
    mesosctl("user add ann --level admin")
    old = STORE.read_text()
    mesosctl("user remove ann -y")
    mesosctl("user add bob --level read")
    STORE.write_text(old)
    hosts["a1"].resources.clear()
    mesosctl("user add ci --level read")
    assert [sorted(people(hosts, name)) for name in hosts] == [["bob", "ci"]] * 4


def test_an_agent_cannot_add_a_user_to_other_hosts(mesosctl, hosts):
    mesosctl("user add ann --level read")
    file = hosts["a1"].resources[f"{FOLDER}/users.json"]
    hosts["a1"].resources[file.id] = replace(file, content=file.content.replace("ann", "bob"))
    mesosctl("user add ci --level read")
    assert sorted(people(hosts, "m1")) == ["ann", "ci"]


def test_an_import_merges_the_users(mesosctl):
    mesosctl("user add ann --level admin")
    mesosctl("user add bob --level read")
    mesosctl(f"state export old {PHRASE}")
    mesosctl("user remove ann -y")
    removed = [each for each in json.loads(STORE.read_text())["users"] if each["name"] == "ann"]
    STORE.write_text(json.dumps({"users": removed}))
    mesosctl(f"state import old {PHRASE} -y")
    assert [each.name for each in parse_users(STORE.read_text()) if each.is_active] == ["bob"]
    shutil.rmtree("state")
    mesosctl(f"state import old {PHRASE} -y")
    assert len(parse_users(STORE.read_text())) == 2
