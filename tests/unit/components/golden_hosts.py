"""The inventories of the folder `golden`. They read the variables GOLDEN_PASSWORD and GOLDEN_ZK."""

import dataclasses
from pathlib import Path

from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, Host
from mesosctl.model.distribution import Bundle
from mesosctl.tasks.mesos.python import platform_of
from tests.unit.components.made_up import KEYS, facts_of

GOLDEN = Path(__file__).parents[1] / "golden"
CASES = sorted(path.parent.name for path in GOLDEN.glob("*/inventory.yaml"))
FAMILIES = ["debian", "redhat"]


def load(case: str) -> Cluster:
    cluster = load_inventory(GOLDEN / case / "inventory.yaml")
    bundles = {
        platform: Bundle(Path("state/bundles/bundle.tar.gz"), "b" * 64)
        for host in cluster.hosts
        for family in FAMILIES
        if (platform := platform_of(host, facts_of(family)))
    }
    return dataclasses.replace(cluster, keys=KEYS, state_dir=Path("state"), bundles=bundles)


def different_hosts(cluster: Cluster) -> list[Host]:
    return list({host.roles: host for host in reversed(cluster.hosts)}.values())
