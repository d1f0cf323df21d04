"""Operators log in to accounts of their own, and still reach a host that only the record knows."""

from dataclasses import replace

import pytest
import yaml

from mesosctl.inventory.load import read_bytes
from mesosctl.operations import membership
from mesosctl.tasks.record import members
from tests.helpers.toolkit.team import Team

ROLES = {"s1": ["zookeeper", "master"], "a1": ["agent"], "a2": ["agent"]}


def inventory(**users):
    """With the whole login at each host, as Ansible's export writes it."""
    hosts = {
        name: {
            "address": f"192.0.2.{list(ROLES).index(name) + 1}",
            "roles": list(ROLES[name]),
            "ssh": {"user": user, "sudo": user != "root", "key": "~/id", "sudo_password": f"env:OF_{user.upper()}"},
        }
        for name, user in users.items()
    }
    return yaml.safe_dump({"name": "shop", "hosts": hosts}, sort_keys=False)


@pytest.fixture
def team(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "id").touch()
    for user in ("ANNA", "BEN", "ROOT", "CLOUD"):
        monkeypatch.setenv(f"OF_{user}", f"password-{user}")
    return Team(tmp_path, monkeypatch, is_set_up=False)


def set_up(team, **users):
    team.anna.check_out(inventory(**users))
    team.anna.run("hosts trust -y")
    team.anna.run("bootstrap -y")


def logins_at_a2(team, text):
    """How the checks and how `remove` log in, with an inventory that lacks the host."""
    record, path = team.hosts.record("s1"), team.ben.inventory
    path.write_text(text)
    cluster = replace(read_bytes(text.encode(), path).cluster, record=record)
    relisted, [member] = membership.relist_members(cluster, record, "a2")
    return members.build_host(cluster, member).ssh, read_bytes(relisted, path).cluster.host("a2").ssh


@pytest.mark.parametrize(("hers", "his"), [("anna", "ben"), ("root", "ben"), ("anna", "root")])
def test_another_account_is_no_change_and_opens_an_unlisted_host(hers, his, team):
    set_up(team, s1=hers, a1=hers, a2=hers)
    team.ben.check_out(inventory(s1=his, a1=his, a2=his))
    stored = team.hosts.record("s1")

    team.ben.run("bootstrap -y")

    assert team.hosts.record("s1") == stored
    for machine in (team.anna, team.ben):
        machine.run("plan")
    own = read_bytes(team.ben.inventory.read_bytes(), team.ben.inventory).cluster.host("a2").ssh
    assert logins_at_a2(team, inventory(s1=his, a1=his)) == (own, own)


def test_an_account_that_only_one_host_has_is_recorded(team):
    set_up(team, s1="anna", a1="anna", a2="anna")
    set_up(team, s1="anna", a1="anna", a2="cloud")

    logins = logins_at_a2(team, inventory(s1="ben", a1="ben"))

    assert [(ssh.user, ssh.key.name) for ssh in logins] == [("cloud", "id")] * 2
