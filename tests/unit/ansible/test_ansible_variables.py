"""Clusters that Ansible's variables declare, and what is said of wrong ones."""

from pathlib import Path
from typing import Any

import pytest

from mesosctl.ansible.variables import Declaration, export_inventory, read_declaration
from mesosctl.errors import InventoryError
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role

GROUPS = {"zookeeper": ["alpha"], "mesos_master": ["alpha"], "mesos_agent": ["node_2"], "other": ["web"]}
HOSTS: dict[str, dict[str, Any]] = {
    "alpha": {"ansible_host": "192.0.2.1", "mesosctl_host": {"zookeeper_id": 7}},
    "node_2": {"ansible_host": "192.0.2.2", "ansible_user": "ops", "mesosctl_host": {"name": "node-2"}},
    "web": {},
}


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))


def read(settings: object, changes: dict[str, dict[str, Any]] | None = None, host: str = "alpha") -> Declaration:
    return read_declaration(settings, GROUPS, HOSTS | (changes or {}), host, Path("/repository"))


def test_hosts_come_from_the_groups() -> None:
    found = read({"proxy": {"http": "http://192.0.2.9:3128", "username": "me", "password": "s3cret"}})
    hosts = {host.name: host for host in found.cluster.hosts}
    assert hosts.keys() == {"alpha", "node-2"}
    assert hosts["alpha"].roles == {Role.ZOOKEEPER, Role.MASTER}
    assert (hosts["alpha"].address, hosts["alpha"].zookeeper_id) == ("192.0.2.1", 7)
    assert found.warnings == ()


def test_a_host_outside_the_groups_has_no_role() -> None:
    assert read({}, host="web").cluster.host("web").roles == frozenset()


@pytest.mark.parametrize(
    ("settings", "changes", "words"),
    [
        ({"proxy": {"htp": "x"}}, {}, "mesosctl_cluster.proxy.htp: unknown key"),
        ({"zookeeper": {"heap": -1}}, {}, "mesosctl_cluster.zookeeper.heap: -1 is out of range"),
        ({"hosts": {}}, {}, "mesosctl_cluster.hosts: the hosts come from Ansible's groups"),
        ({"slaves": ["x"]}, {}, "mesosctl_cluster.slaves: the hosts come from Ansible's groups"),
        ({"extends": "common.yaml"}, {}, "mesosctl_cluster.extends: only an inventory file can extend another"),
        ("text", {}, "mesosctl_cluster: this is not a mapping"),
        ({}, {"alpha": {"ansible_port": 99999}}, "ansible_port of alpha: "),
        ({}, {"alpha": {"mesosctl_host": {"zookeeper_id": "x"}}}, "mesosctl_host.zookeeper_id of alpha: "),
        ({}, {"alpha": {"mesosctl_host": {"roles": []}}}, "mesosctl_host.roles of alpha: the roles come from"),
        ({}, {"node_2": {}}, "mesosctl_host.name of node_2: `node_2` is not a host name"),
        ({}, {"node_2": {}}, "mesosctl_host: {name: …}"),
        (
            {},
            {"node_2": {"mesosctl_host": {"name": "alpha"}}},
            "mesosctl_host.name of node_2: alpha is already the name of another host",
        ),
    ],
)
def test_messages_name_the_variable(settings: object, changes: dict[str, dict[str, Any]], words: str) -> None:
    with pytest.raises(InventoryError) as caught:
        read(settings, changes)
    assert words in str(caught.value)


def test_the_same_cluster_as_an_inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # With `secure`, each reading would give the hosts other certificates.
    settings = {"secure": False, "proxy": {"http": "http://192.0.2.9:3128", "username": "me", "password": "s3cret"}}
    text = export_inventory(settings, GROUPS, HOSTS, tmp_path, target=tmp_path).text
    assert "s3cret" not in text
    (tmp_path / "mesosctl.yaml").write_text(text)
    monkeypatch.setenv("MESOSCTL_PROXY_PASSWORD", "s3cret")
    cluster, expected = load_inventory(tmp_path / "mesosctl.yaml"), read(settings).cluster
    assert cluster.hosts == expected.hosts
    assert cluster.proxy.password
    assert cluster.proxy.password.value == "s3cret"


def test_the_defaults_apply_to_the_variables_and_to_their_export(tmp_path: Path) -> None:
    assert read({"secure": False}).cluster.vault is None
    (tmp_path / "mesosctl.yaml").write_text(export_inventory({}, GROUPS, HOSTS, tmp_path, target=tmp_path).text)
    for cluster in (read({}).cluster, load_inventory(tmp_path / "mesosctl.yaml")):
        assert cluster.vault
        assert cluster.volume_retention


def test_the_advice_for_hosts_without_ids_sets_an_id() -> None:
    [warning] = read({}, {"alpha": {"ansible_host": "192.0.2.1"}}).warnings
    assert warning.startswith("mesosctl_host.zookeeper_id of alpha: no host has a zookeeper_id")
    assert warning.endswith("mesosctl_host: {zookeeper_id: 1}")


def test_the_advice_for_one_host_without_an_id_sets_a_free_one() -> None:
    hosts = HOSTS | {"alpha": {"mesosctl_host": {"zookeeper_id": 1}}}
    with pytest.raises(InventoryError) as caught:
        read_declaration({}, GROUPS | {"zookeeper": ["alpha", "node_2"]}, hosts, "alpha", Path("/repository"))
    assert "mesosctl_host: {zookeeper_id: 2}" in str(caught.value)
    assert "{name: …}" not in str(caught.value)
