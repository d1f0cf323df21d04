"""Lab hosts with a genuine build of Apache Mesos, which `MESOSCTL_TESTS_TARBALL` names."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path
from typing import Any

from mesosctl import lab
from mesosctl.lab import Lab
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized

TARBALL = os.environ.get("MESOSCTL_TESTS_TARBALL", "")
ROLES = {"h1": "zookeeper master marathon", "h2": "master agent ingress", "h3": "master agent"}
"""The ingress is not on Marathon's host, so it needs the bundled release for itself."""
AGENTS = ("h2", "h3")
SPARE, BY_HAND = "h4", "h5"


def with_apache_mesos(hosts: Lab, folder: Path) -> Cluster:
    tarball = Path(TARBALL).resolve()
    distribution = {"tarball": str(tarball), "sha256": hashlib.sha256(tarball.read_bytes()).hexdigest()}
    cluster = _started(initialized(hosts, ROLES, folder / "apache.yaml"), distribution=distribution)
    lab.load(hosts, "nginx")
    return cluster


def with_bundled_runtime(hosts: Lab, folder: Path) -> Cluster:
    """The cluster that is outgrown, on the spare host."""
    roles = {SPARE: "zookeeper master marathon agent ingress"}
    cluster = _started(initialized(hosts, roles, folder / "old.yaml", "--name", "old"), names={"enabled": False})
    lab.load(hosts, "nginx")
    return cluster


def _started(cluster: Cluster, **settings: Any) -> Cluster:
    def change(document: dict[str, Any]) -> None:
        document.pop("optional_roles", None)
        document.update(settings, marathon={"secrets": True}, ingress={"domains": ["*.example.com"]})

    cluster.edit(change)
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    return cluster
