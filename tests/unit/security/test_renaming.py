"""A renamed cluster keeps the keys that this machine has for it, and no other cluster's folder suffers."""

import shutil
from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.model.record import format_record, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.security import vault
from mesosctl.tasks.record import renaming
from tests.helpers.toolkit.snapshots import set_up_once
from tests.helpers.toolkit.team import Team, inventory

RENAME = "bootstrap -y --accept cluster-name"


def small(name, agents=("a1",), servers=("s1",)):
    return inventory(agents, servers, name)


@pytest.fixture
def team(tmp_path, monkeypatch):
    """Anna has set up the cluster `shop`, and has changed its name to `live` in her inventory."""
    team = Team(tmp_path, monkeypatch, is_set_up=False)
    team.check_out(small("shop"))

    def bootstrap():
        team.anna.run("bootstrap -y")
        team.anna.run("plan")  # fills the caches

    set_up_once(__name__, tmp_path, team.hosts, bootstrap)
    team.anna.check_out(small("live"))
    return team


def state_of(machine, name):
    return ClusterState(machine.state.folder.with_name(name))


def read_files(state):
    return {path.name: path.read_bytes() for path in state.folder.iterdir() if path not in (state.audit, state.lock)}


def read_keys(state):
    return vault.read(state).generations, state.node_key.read_text(), state.known_hosts.read_text()


def test_only_a_real_run_copies_the_keys(team):
    anna, live = team.anna, state_of(team.anna, "live")
    before, keys = (read_files(anna.state), team.hosts.snapshot()), read_keys(anna.state)
    assert "add --accept cluster-name" in anna.run("bootstrap -y", 4).text
    anna.run("plan --accept cluster-name", 2)
    assert (read_files(anna.state), team.hosts.snapshot()) == before
    assert not live.folder.exists()

    (anna.state.folder / "downloads").mkdir()
    (anna.state.folder / "downloads/archive").write_text("cached")
    anna.run(RENAME)
    assert (live.folder / "downloads/archive").read_text() == "cached"
    assert read_keys(live) == read_keys(anna.state) == keys
    anna.run("plan")
    anna.check_out(small("live", agents=("a1", "a2")))
    anna.run("bootstrap -y")


def test_a_terminal_is_asked_once_unless_the_inventory_is_a_copy(team, monkeypatch):
    anna, confirm = team.anna, Mock(side_effect=[False, True])
    monkeypatch.setattr("mesosctl.cli.questions.has_terminal", lambda: True)
    monkeypatch.setattr("mesosctl.operations.setup.preflight.check_new_hosts", Mock())
    monkeypatch.setattr("click.confirm", confirm)
    shutil.copy(anna.inventory, anna.inventory.with_name("copy.yaml"))
    assert "[cluster-name]" in anna.run("bootstrap copy.yaml", 4).text

    anna.run("bootstrap", 4)
    assert not state_of(anna, "live").folder.exists()
    anna.run("bootstrap")
    confirm.assert_called_with("Rename the cluster shop to live, and make these changes?")
    assert read_keys(state_of(anna, "live")) == read_keys(anna.state)


def test_another_cluster_of_that_name_keeps_its_folder(team):
    anna = team.anna
    anna.inventory.with_name("other.yaml").write_text(small("live", ("a7",), ("s7",)))
    anna.run("bootstrap other.yaml -y")
    before = read_files(state_of(anna, "live"))
    anna.run(RENAME)
    anna.run("plan")
    assert read_files(state_of(anna, "live")) == before
    assert read_keys(state_of(anna, "live+2")) == read_keys(anna.state)


def test_an_earlier_cluster_on_the_same_servers_keeps_its_folder(team):
    live = state_of(team.anna, "live")
    shutil.copytree(team.anna.state.folder, live.folder)
    live.record.write_text(format_record(replace(read_cached(live), id="0" * 32, name="live")))
    before = read_files(live)
    assert "choose another name" in team.anna.run(RENAME, 4).text
    assert read_files(live) == before


def test_a_new_cluster_at_the_same_addresses_gets_new_keys(team):
    for host in team.hosts.values():
        host.resources.clear()
    team.anna.run("bootstrap -y")
    assert state_of(team.anna, "live").authorities.read_text() != team.anna.state.authorities.read_text()


def test_a_colleague_follows_and_a_host_that_was_left_out_catches_up(team):
    team.check_out(small("live"))
    team.ben.run(f"{RENAME} --limit s1")
    team.anna.run("bootstrap -y")
    assert read_keys(state_of(team.anna, "live")) == read_keys(team.anna.state)


def test_the_former_name_gets_the_current_keys(team):
    anna, live = team.anna, state_of(team.anna, "live")
    anna.state.drain("a9").write_text("{}")
    anna.run(RENAME)
    live.drain("a9").unlink()
    anna.run("secure --rotate -y")
    anna.check_out(small("shop"))
    anna.run(RENAME)
    assert read_keys(anna.state) == read_keys(live)
    assert not anna.state.drain("a9").exists()


def test_an_interrupted_copy_is_repeated(team, monkeypatch):
    live, write = state_of(team.anna, "live"), renaming.write_private

    def fail_at_secrets(path, content):
        if path == live.secrets:
            raise OSError(28, "No space left on device")
        write(path, content)

    with monkeypatch.context() as full_disk:
        full_disk.setattr(renaming, "write_private", fail_at_secrets)
        assert "No space left" in team.anna.run(RENAME, 1).text
    team.anna.run("plan")
    assert read_keys(live) == read_keys(team.anna.state)


def test_a_key_that_was_left_behind_is_found(team, monkeypatch):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(renaming, "list_former_folders", lambda cluster: [])
        team.anna.run(RENAME)
    team.anna.check_out(small("live", agents=("a1", "a2")))
    assert "copied the key of the cluster's CA" in team.anna.run("bootstrap -y").text


@pytest.mark.parametrize("is_copied_by_hand", [False, True])
def test_the_former_name_is_no_second_cluster_after_a_reinstallation(team, is_copied_by_hand):
    anna = team.anna
    if is_copied_by_hand:
        shutil.copytree(anna.state.folder, state_of(anna, "live").folder)
    anna.run(RENAME)
    anna.run("reset --data --yes-really live")
    for host in team.hosts.values():
        host.resources.clear()
    anna.run("bootstrap -y")
    assert "the same" not in anna.run("plan").text
