"""A member is a machine: the record follows it to another spelling or address, and has only hosts that exist."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.facts.network import Interface, NetworkFacts
from mesosctl.model.vault import fingerprint
from mesosctl.transport.http.route import Routes
from tests.helpers.toolkit.team import CONF, Team, inventory

AGENT = "a1=192.0.2.21"


@pytest.fixture
def team(tmp_path, monkeypatch):
    return Team(tmp_path, monkeypatch)


def at(fake, address, machine):
    network = NetworkFacts(machine=machine, interfaces=(Interface("eth0", address, 24),))
    fake.facts = replace(fake.facts, network=network, enabled=frozenset({"mesos-agent"}))


def members(team):
    return {member.name: member.address for member in team.hosts.record("s1").members}


def refusal(team, line="bootstrap -y"):
    before = team.hosts.snapshot()
    text = team.anna.run(line, 4).text
    assert team.hosts.snapshot() == before
    return text


def respell(team, entry, name):
    """The inventory has a1's machine under another entry."""
    team.hosts[name] = team.hosts["a1"]
    at(team.hosts[name], "192.0.2.21", "boot 1")
    team.anna.check_out(inventory().replace(AGENT, entry))
    team.anna.run("hosts trust -y")


def test_a_server_that_was_never_reached_is_not_a_member(team):
    team.hosts["s4"].is_up = False
    team.anna.check_out(inventory(servers=("s1", "s2", "s3", "s4")))
    team.anna.run("hosts trust -y")
    assert "[server-unreached]" in refusal(team)
    team.anna.run("bootstrap -y --accept server-unreached", 1)
    assert "s4" not in members(team)

    team.anna.check_out(inventory(servers=("s1", "s2", "s3", "s5")))
    team.anna.run("hosts trust -y")
    team.anna.run("bootstrap -y")
    record = team.hosts.record("s1")
    assert ([change.name for change in record.changes], record.revoked) == (["s5"], ())


def test_a_member_that_is_down_stays_one(team):
    team.hosts["a1"].is_up = False
    team.anna.check_out(inventory(("a1", "a2")))
    team.anna.run("hosts trust -y")
    team.anna.run("bootstrap -y", 1)
    assert {"a1", "a2"} <= members(team).keys()


@pytest.mark.parametrize("line", ["bootstrap -y", "bootstrap -y --limit s1"])
def test_another_spelling_gets_one_refusal_with_the_line_to_write(team, line):
    respell(team, "node1.corp", "node1.corp")
    text = refusal(team, line)
    assert "[host-renamed]" in text
    assert text.count(" - ") == 1
    assert " a1=node1.corp " in text


def test_a_member_takes_another_entry_and_then_another_name_and_no_certificate_is_revoked(team):
    in_use = fingerprint(team.hosts.files("a1")[f"{CONF}/certificate.pem"])

    respell(team, "a1=node1.corp", "a1")
    team.anna.run("bootstrap -y")
    assert members(team)["a1"] == "node1.corp"

    respell(team, "node1.corp", "node1.corp")
    team.anna.run("bootstrap -y")
    record = team.hosts.record("s1")
    assert record.revoked == ()
    assert [entry.holder for entry in record.issued if entry.fingerprint == in_use] == ["agent@node1.corp"]


def clone(team, name):
    team.hosts[name].resources = dict(team.hosts["a1"].resources)
    at(team.hosts["a1"], "192.0.2.21", "boot 1")
    at(team.hosts[name], "192.0.2.22", "boot 2")


def test_a_clone_does_not_take_the_place_of_a_member_that_still_answers(team):
    clone(team, "a2")
    team.anna.check_out(inventory(("a2",)))
    team.anna.run("hosts trust -y")
    assert "[host-cloned]" in refusal(team)


def test_a_member_is_not_added_again_under_a_second_address(team):
    team.hosts["a2"] = team.hosts["a1"]
    at(team.hosts["a1"], "192.0.2.22", "boot 1")
    team.anna.check_out(inventory(("a1", "a2")))
    team.anna.run("hosts trust -y")
    assert "[host-twice]" in refusal(team, "bootstrap -y --limit a2")


def test_the_original_of_a_clone_is_not_dropped_silently(team):
    clone(team, "a2")
    team.anna.check_out(inventory(("a1", "a2")))
    team.anna.run("hosts trust -y")
    team.anna.run("bootstrap -y")

    team.anna.check_out(inventory(("a2",)))
    assert "The inventory no longer has a1" in team.anna.run("bootstrap -y").text


@pytest.mark.parametrize("line", ["remove a1 -y", "reset --limit a1 --data --yes-really shop", "bootstrap -y"])
def test_nothing_is_done_to_the_machine_of_another_member(team, line):
    team.hosts["a1"], team.hosts["s1"] = team.hosts["s1"], team.hosts["a1"]
    assert "a1: SSH leads to the machine that was installed as s1 [other-member]" in refusal(team, line)


def test_a_host_is_replaced_by_one_at_a_forwarded_port(team, monkeypatch):
    monkeypatch.setattr(Routes, "dial", Mock(side_effect=ConnectionRefusedError))
    at(team.hosts["ip-127-0-0-1-2204"], "192.0.2.24", "boot 4")
    team.hosts["a1"].is_up = False
    team.anna.run("replace a1 admin@127.0.0.1:2204 --force --start-empty -y")
    assert "ip-127-0-0-1-2204" in members(team)
