"""A new cluster gets the latest edition of the defaults, and an existing one keeps its own."""

import json
from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.errors import MesosctlError
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts
from mesosctl.model.record import format_record, parse_record
from mesosctl.tasks.record import edition
from tests.helpers.toolkit.snapshots import set_up_once
from tests.helpers.toolkit.team import CONF, Team, inventory

OPEN = f"{inventory(servers=('s1',))}secure: false\n"


@pytest.fixture
def team(tmp_path, monkeypatch):
    """Before the first bootstrap. An open cluster is quicker, and its hosts need not be asked for secrets."""
    team = Team(tmp_path, monkeypatch, is_set_up=False)
    team.check_out(OPEN)
    team.ben.state.folder.mkdir(parents=True)
    team.ben.state.known_hosts.write_text(team.anna.state.known_hosts.read_text())
    return team


def has(team, host, **facts):
    team.hosts[host].facts = replace(team.hosts[host].facts, **facts)


def edition_of(team):
    """That of the record, provided that the master's flags agree."""
    recorded = team.hosts.record("s1").edition
    assert ("quick_agent_detection" in team.hosts.files("s1")[f"{CONF}/mesos-master-env.sh"]) is (recorded >= 2)
    return recorded


def set_up_with(team, number):
    """Run the first bootstrap, with this edition."""
    team.anna.check_out(f"{OPEN}defaults: {number}\n")
    set_up_once(f"edition {number}", team.anna.inventory.parent, team.hosts, lambda: team.anna.run("bootstrap -y"))


def test_a_new_cluster_gets_the_latest_edition_and_a_dry_run_writes_nothing(team):
    assert "live-restore in /etc/docker/daemon.json" in team.anna.run("plan", 2).text
    assert team.anna.inventory.read_text() == OPEN

    assert "added `defaults: 3` to" in team.anna.run("bootstrap -y").text
    assert team.anna.inventory.read_text().splitlines()[1].startswith("defaults: 3  #")
    assert edition_of(team) == 3
    team.anna.run("plan")


@pytest.mark.parametrize("number", [1, 2, 3])
def test_a_checkout_without_the_line_keeps_the_clusters_edition(team, number):
    set_up_with(team, number)
    before = team.hosts.snapshot()

    team.ben.run("bootstrap -y")
    assert team.hosts.snapshot() == before
    assert ("quick_detection: true" in team.ben.run("validate --effective").text) is (number >= 2)


def test_a_machine_that_remembers_another_edition_follows_the_servers(team):
    set_up_with(team, 1)
    team.ben.run("plan")
    team.anna.check_out(f"{OPEN}defaults: 3\n")
    team.anna.run("bootstrap -y")
    team.ben.run("plan")

    team.anna.check_out(f"{OPEN}defaults: 1\n")
    team.anna.run("bootstrap -y --accept edition-older")
    team.ben.run("plan")
    assert edition_of(team) == 1


@pytest.mark.parametrize("programs", [0, 4])
def test_an_interrupted_bootstrap_ends_in_the_latest_edition_although_the_line_is_lost(team, programs):
    team.hosts.interrupt_at = programs
    team.anna.run("bootstrap -y", 130)
    assert ("defaults: 3" in team.anna.inventory.read_text()) is bool(programs)
    team.anna.check_out(OPEN)

    team.anna.run("bootstrap -y")
    assert edition_of(team) == 3


def test_an_inventory_that_cannot_be_written_keeps_its_edition(team, monkeypatch):
    monkeypatch.setattr("mesosctl.inventory.edit.write", Mock(side_effect=MesosctlError("cannot be written")))
    assert "Add `defaults: 3` to" in team.anna.run("bootstrap -y").text

    team.anna.run("plan")
    assert edition_of(team) == 3


def test_an_agent_with_data_counts_although_it_is_outside_the_limit(team):
    has(team, "a1", mesos=MesosFacts(volume_paths=("/var/lib/mesos/agent/volumes/roles/marathon/db",)))

    team.anna.run("bootstrap -y --limit s1")
    assert edition_of(team) == 1
    assert team.anna.inventory.read_text() == OPEN


@pytest.mark.parametrize(
    "found",
    [
        {"mesos": MesosFacts(master=ServiceConfiguration(started=True))},
        {"mesos": MesosFacts(foreign_services={"marathon": "12 marathon.service"})},
        {"mesos": MesosFacts(data=frozenset({"/var/lib/mesos/replicated_log"}))},
        {"zookeeper": ZooKeeperFacts(directories={"/z": DataDirectory(path="/z", logs=True)})},
    ],
)
def test_a_host_that_is_taken_over_or_was_reset_without_its_data_is_not_blank(team, found):
    assert edition.is_unused_host(team.hosts["s1"].facts)
    assert not edition.is_unused_host(replace(team.hosts["s1"].facts, **found))


@pytest.mark.parametrize("number", [2, 3])
def test_a_cluster_that_is_rebuilt_from_an_import_keeps_its_edition(team, number):
    set_up_with(team, number)
    team.anna.check_out(OPEN)
    export = team.anna.export()
    team.hosts.clear()

    team.ben.import_(export)
    team.ben.run("bootstrap -y")
    assert edition_of(team) == number


def test_reinstalled_hosts_are_a_new_cluster(team):
    set_up_with(team, 1)
    team.hosts.clear()
    team.anna.check_out(OPEN)

    team.anna.run("bootstrap -y")
    assert edition_of(team) == 3


def test_an_older_edition_or_none_is_refused(team):
    set_up_with(team, 3)
    before = team.hosts.snapshot()
    by_host = (
        "name: shop\nhosts:\n  s1: {address: 192.0.2.11, roles: [zookeeper, master, marathon]}\n"
        "  a1: {address: 192.0.2.21, roles: [agent]}\n"
    )

    for text in (f"{OPEN}defaults: 2\n", by_host):
        team.ben.check_out(text)
        assert "the cluster has edition 3 of the defaults" in team.ben.run("bootstrap -y", 4).text
    assert team.hosts.snapshot() == before


@pytest.mark.parametrize("number", [1, 2])
def test_the_edition_does_not_change_while_a_rollback_is_possible(team, number):
    set_up_with(team, number)
    has(team, "a1", can_roll_back=True)
    team.anna.run("plan")

    team.anna.check_out(f"{OPEN}defaults: 3\n")
    assert "mesosctl upgrade --finalize" in team.anna.run("bootstrap -y", 4).text
    assert edition_of(team) == number

    has(team, "a1", can_roll_back=False)
    team.anna.run("bootstrap -y")
    assert edition_of(team) == 3

    has(team, "a1", can_roll_back=True)  # a later upgrade
    team.anna.run("plan")


@pytest.mark.parametrize("limit", ["", "--limit configure"])
def test_the_edition_does_not_change_together_with_the_version(team, monkeypatch, limit):
    set_up_with(team, 1)
    monkeypatch.setattr("mesosctl.operations.upgrade.implicit.may_be_due", Mock(return_value=True))
    monkeypatch.setattr("mesosctl.operations.upgrade.implicit.plan_upgrade", Mock())

    team.anna.check_out(f"{OPEN}defaults: 3\n")
    assert "its rollback could not undo edition 3" in team.anna.run(f"bootstrap -y {limit}", 4).text
    assert edition_of(team) == 1


def test_the_hosts_marks_keep_the_edition_if_an_earlier_release_rewrites_the_record(team, monkeypatch):
    set_up_with(team, 3)
    stored = json.loads(format_record(team.hosts.record("s1")))
    del stored["edition"]
    monkeypatch.setattr(
        "mesosctl.tasks.record.recall.list_known_records", lambda *_: [parse_record(json.dumps(stored))]
    )

    team.ben.run("bootstrap -y")
    assert edition_of(team) == 3
