"""A log folder on a tmpfs is missing after a reboot, so the service creates it."""

from dataclasses import replace

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.zookeeper import configuration


@pytest.mark.parametrize("is_volatile", [True, False])
@pytest.mark.parametrize(("init", "path"), [("systemd", configuration.UNIT), ("script", configuration.INIT_SCRIPT)])
def test_only_a_volatile_folder_is_created_at_each_start(init, path, is_volatile, tmp_path):
    host = Host(name="z1", address="192.0.2.1", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=1)
    cluster = Cluster(name="demo", hosts=(host,), path=tmp_path / "inventory.yaml", state_dir=tmp_path)
    facts = replace(make_typical_facts("debian"), init=init, zookeeper=ZooKeeperFacts(is_log_volatile=is_volatile))

    [file] = [item for item in configuration.resources(cluster, host, facts) if item.id == f"file {path}"]
    commands = [line for line in file.content.splitlines() if "install -d" in line]
    assert [cluster.zookeeper.log_dir in line for line in commands] == [True] * is_volatile
