"""An inventory with both `hosts` and lists of roles: what it means, and how it is edited."""

import jsonschema
import pytest
import yaml

from mesosctl.inventory import edit
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.schema import json_schema
from mesosctl.model.record import Member
from tests.unit.inventory.inventory_texts import FILE, cluster_of, roles

HOSTS = """\
hosts:
  m1: {address: 10.0.0.11, roles: [zookeeper, master, marathon], zookeeper_id: 7}
  a1: {address: 10.0.0.21, roles: [agent]}
"""
MIXED = HOSTS + "monitors: [a1]\ningresses: [10.0.0.21]\nagents: [10.0.0.21-23]\n"


@pytest.fixture(autouse=True)
def _folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))


@pytest.mark.parametrize(
    ("line", "changed"),
    [
        ("monitors: [a1]", {"a1": "agent monitoring"}),
        ("monitoring: [A1]", {"a1": "agent monitoring"}),
        ("ingresses: a1=root@10.0.0.21:22", {"a1": "agent ingress"}),
        ("masters: ['10.0.0.21:5050', m3=10.0.0.13]", {"a1": "agent master", "m3": "master"}),
        ("slaves: [10.0.0.21-22]", {"10.0.0.22": "agent"}),
        ("marathons: []", {}),
    ],
)
def test_a_list_only_adds_its_role(line, changed):
    assert roles(HOSTS + line) == roles(HOSTS) | changed
    jsonschema.Draft202012Validator(json_schema()).validate(yaml.safe_load(HOSTS + line))


@pytest.mark.parametrize("head", ["", "name: shop\nsecure: false\n"])
def test_the_name_the_defaults_and_the_ids_stay(head):
    before, after = cluster_of(head + HOSTS), cluster_of(head + MIXED)
    assert (after.name, after.hardening, after.secure) == (before.name, before.hardening, before.secure)
    assert not after.origins.has_role_lists
    assert after.host("m1").zookeeper_id == 7


def test_a_list_of_masters_does_not_change_a_derived_name():
    assert cluster_of(HOSTS + "masters: [a1, 10.0.0.13]").name == cluster_of(HOSTS).name


def test_masters_do_not_lose_their_default_roles_silently():
    text = b"masters: [10.0.0.11]\nzookeepers: []\nhosts: {a1: {roles: [agent]}}"
    [warning] = read_bytes(text, FILE).problems
    assert "no host has the role marathon" in warning.message


@pytest.mark.parametrize("name", ["a1", "10.0.0.22"])
def test_a_host_is_removed_everywhere_and_can_be_put_back(name):
    remaining = roles(MIXED)
    member = Member(name=name, address=cluster_of(MIXED).host(name).entry, roles=tuple(remaining.pop(name).split()))
    edited = edit.without_host(FILE, name, MIXED.encode())
    assert roles(edited.decode()) == remaining
    assert roles(edit.with_member(FILE, edited, member).decode()) == roles(MIXED)


@pytest.mark.parametrize("keep", [True, False])
@pytest.mark.parametrize(("old", "new"), [("a1", "a9"), ("10.0.0.22", "a9"), ("10.0.0.22", "10.0.0.29")])
def test_a_successor_gets_all_roles(old, new, keep):
    expected = roles(MIXED)
    expected[new] = expected[old] if keep else expected.pop(old)
    edited = edit.with_successor(FILE, old, new, "10.0.0.29", keep=keep, zookeeper_id=8, data=MIXED.encode())
    assert roles(edited.decode()) == expected
