"""`ansible-doc` shows the settings that each role reads. After a wanted change: GOLDEN=update pytest THIS-FILE."""

import copy
import json
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from mesosctl import tasks
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.spec import INVENTORY
from mesosctl.model import Cluster
from mesosctl.model.distribution import Bundle
from mesosctl.model.host import HOST
from mesosctl.resources.types import Resource
from mesosctl.security import vault
from mesosctl.settings.fields import Key
from mesosctl.settings.kinds import Boolean, Choice
from mesosctl.tasks.mesos.python import platform_of
from tests.helpers.recordings.expected_files import assert_same
from tests.unit.ansible.role_settings import (
    NAMES,
    OF_HOST_READ_BY,
    READ_BY,
    ROLES,
    is_read_by,
    keys_below,
    with_settings,
)
from tests.unit.components.made_up import KEYS, facts_of

HOST_OF = {
    "zookeeper": "zookeeper",
    "mesos_master": "master",
    "mesos_agent": "agent",
    "marathon": "marathon",
    "mesos_ingress": "ingress",
    "monitoring": "monitoring",
}
"""Each host is named after its only role. The other Ansible roles are applied to the agent."""
DOCUMENT = {
    "name": "c",
    "defaults": 3,
    "hosts": {role: {"address": f"192.0.2.{n}", "roles": [role]} for n, role in enumerate(HOST_OF.values(), 1)},
}


@pytest.mark.parametrize("role", NAMES)
def test_the_argument_specs_follow_the_inventorys_spec(role: str) -> None:
    path = ROLES / role / "meta/argument_specs.yml"
    assert_same(with_settings(path.read_text(), role), path)


@pytest.mark.parametrize("role", NAMES)
def test_the_readme_uses_the_collections_name(role: str) -> None:
    text = (ROLES / role / "README.md").read_text()
    assert re.findall(r"roles: \[(.*)\]", text) == [f"mesosctl.cluster.{role}"]
    assert f"`ansible-doc -t role mesosctl.cluster.{role}`" in text


def test_every_setting_is_shown_by_a_role() -> None:
    paths = [path for path, _ in keys_below(INVENTORY)]
    unread = {path.partition(".")[0] for path in paths if not any(is_read_by(role, path) for role in NAMES)}
    assert unread == {"backups", "extends", "ssh", "time"}  # these concern only the control machine

    of_hosts = " ".join(OF_HOST_READ_BY.values()).split()
    assert HOST.keys.keys() - of_hosts == {"address", "roles", "ssh"}


def test_every_listed_setting_exists() -> None:
    paths = [f"{path}." for path, _ in keys_below(INVENTORY)]
    listed = " ".join(READ_BY.values()).split()
    assert [start for start in listed if not any(path.startswith(f"{start}.") for path in paths)] == []


def test_a_setting_that_changes_a_roles_resources_is_shown_by_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))
    cluster = cluster_of(DOCUMENT, tmp_path)
    assert cluster
    vault.store_vault(cluster)
    components = {role: components_of(role) for role in NAMES}
    usual = resources_by_role(cluster, components)

    affected = {
        (role, path)
        for path, changed in changed_clusters(tmp_path)
        for role, resources in resources_by_role(changed, components).items()
        if resources != usual[role]
    }

    assert len(affected) > 100
    assert {(role, path) for role, path in affected if not is_read_by(role, path)} == set()


def cluster_of(document: dict[str, Any], folder: Path) -> Cluster | None:
    return read_bytes(json.dumps(document).encode(), folder / "inventory.yaml").cluster


def changed_clusters(folder: Path) -> Iterator[tuple[str, Cluster]]:
    """Valid clusters that differ in one setting. Left out are the proxy, which every download uses, and the name."""
    for path, key in keys_below(INVENTORY):
        *sections, name = path.split(".")
        for value in () if path == "name" or path.startswith("proxy.") else other_values(key):
            document = section = copy.deepcopy(DOCUMENT)
            for step in sections:
                section = section.setdefault(step, {})
            section[name] = value
            if cluster := cluster_of(document, folder):
                yield path, cluster


def other_values(key: Key) -> list[object]:
    if isinstance(key.kind, Boolean):
        return [True, False]
    if isinstance(key.kind, Choice):
        return list(key.kind.words)
    if key.example:
        return [yaml.safe_load(key.example)]
    if isinstance(key.default, int | float):
        return [key.default + 1]
    return [f"{key.default}2"] if isinstance(key.default, str) else []


def components_of(role: str) -> list[str]:
    """Those of a role, without the ones that it has from `common`."""
    lists = re.findall(r"chapters: \[(.*)\]", (ROLES / role / "tasks/main.yml").read_text())
    borrowed = [] if role == "common" else components_of("common")
    return [name for names in lists for name in names.split(", ") if name not in borrowed]


def resources_by_role(cluster: Cluster, components: dict[str, list[str]]) -> dict[str, list[Resource]]:
    facts = facts_of("debian")
    platforms = filter(None, (platform_of(host, facts) for host in cluster.hosts))
    cluster = replace(cluster, keys=KEYS, bundles=dict.fromkeys(platforms, Bundle(Path("bundle"), "b" * 64)))
    return {
        role: [
            resource
            for name in names
            for resource in tasks.module_of(name).resources(cluster, cluster.host(HOST_OF.get(role, "agent")), facts)
        ]
        for role, names in components.items()
    }
