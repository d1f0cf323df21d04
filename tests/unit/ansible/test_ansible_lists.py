"""The roles complete an inventory with lists as `bootstrap` does, although each of them sees only one host."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.ansible import components
from mesosctl.ansible.components import Done, HostComponents
from mesosctl.facts import Facts, assumed
from mesosctl.facts.mesos import MesosFacts
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role
from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState

OLD_SYSTEM = replace(assumed("redhat"), os_version="8.10")
WITH_VOLUME = replace(assumed("debian"), mesos=MesosFacts(volume_paths=("/var/lib/mesos/agent/volumes/roles/a/b",)))


@pytest.fixture
def inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.setattr(components, "HostProgram", lambda *_, **__: Mock(run=lambda _: Mock(results={}, notes=())))
    monkeypatch.setattr(components.rolling, "member", Mock())
    path = tmp_path / "inventory.yaml"
    path.write_text("masters: [192.0.2.1]\nslaves: [192.0.2.2, 192.0.2.3]\n")
    return path


def role(
    inventory: Path,
    host: str,
    facts: Facts,
    monkeypatch: pytest.MonkeyPatch,
    *,
    write: bool = True,
    component: str = "limits",
) -> Done:
    monkeypatch.setattr(components, "gather", lambda *_, **__: facts)
    monkeypatch.setattr(components, "with_occupants", lambda *_: facts)
    on_host = HostComponents(lambda: load_inventory(inventory), host, Mock(), Mock())
    return on_host.apply([component], write=write, diff=False, step_timeout=60)


def test_a_playbook_names_the_cluster_and_check_mode_does_not(inventory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    name = load_inventory(inventory).name
    role(inventory, "192.0.2.1", assumed("debian"), monkeypatch, write=False)
    assert name not in inventory.read_text()
    role(inventory, "192.0.2.1", assumed("debian"), monkeypatch)
    assert f"name: {name}" in inventory.read_text()


def test_a_default_that_one_host_cannot_have_is_left_out_only_there(
    inventory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    notes = role(inventory, "192.0.2.2", OLD_SYSTEM, monkeypatch).notes
    assert any(note.startswith("left out on 192.0.2.2") for note in notes)
    role(inventory, "192.0.2.3", assumed("debian"), monkeypatch)
    assert [host.name for host in load_inventory(inventory).with_role(Role.NAMES)] == ["192.0.2.3"]


def test_only_a_server_begins_the_record(inventory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    role(inventory, "192.0.2.2", assumed("debian"), monkeypatch, component="identity")
    record = ClusterState(load_inventory(inventory).state_dir).record
    assert not record.exists()
    role(inventory, "192.0.2.1", assumed("debian"), monkeypatch, component="identity")
    assert record.exists()


@pytest.mark.parametrize(("last_agent", "edition"), [(assumed("debian"), 2), (WITH_VOLUME, 1)])
def test_a_cluster_gets_the_latest_edition_once_all_its_hosts_were_found_new(
    inventory: Path, monkeypatch: pytest.MonkeyPatch, last_agent: Facts, edition: int
) -> None:
    for host in ("192.0.2.1", "192.0.2.2"):
        role(inventory, host, assumed("debian"), monkeypatch)
    assert "defaults" not in inventory.read_text()

    role(inventory, "192.0.2.3", last_agent, monkeypatch)
    role(inventory, "192.0.2.1", assumed("debian"), monkeypatch, component="identity")
    cluster = load_inventory(inventory)
    assert cluster.defaults == read_cached(ClusterState(cluster.state_dir)).edition == edition
    assert ("defaults: 2" in inventory.read_text()) is (edition == 2)
