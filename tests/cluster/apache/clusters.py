"""The two clusters of the scenario for Apache Mesos and Clusterd, and the roles of their hosts."""

from pathlib import Path
from typing import Any

from mesosctl.lab import Lab
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized

ROLES = {"h1": "zookeeper master marathon", "h2": "master agent ingress", "h3": "master agent"}
"""The ingress is not on Marathon's host, so it needs the bundled release for itself."""
AGENTS = ("h2", "h3")
SPARE, BY_HAND = "h4", "h5"


def start_cluster(hosts: Lab, folder: Path, **settings: Any) -> Cluster:
    """Install and start the cluster under test. `settings` are keys of the inventory, such as `distribution`."""
    return _started(initialized(hosts, ROLES, folder / "apache.yaml"), **settings)


def start_old_cluster(hosts: Lab, folder: Path, **settings: Any) -> Cluster:
    """Install and start the cluster that is outgrown. It runs the bundled runtime on the spare host."""
    roles = {SPARE: "zookeeper master marathon agent ingress"}
    cluster = initialized(hosts, roles, folder / "old.yaml", "--name", "old")
    return _started(cluster, names={"enabled": False}, **settings)


def _started(cluster: Cluster, **settings: Any) -> Cluster:
    def change(document: dict[str, Any]) -> None:
        document.pop("optional_roles", None)
        document.update(settings, marathon={"secrets": True}, ingress={"domains": ["*.example.com"]})

    cluster.edit(change)
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    return cluster
