"""Debian 13: from a host as the distribution leaves it to a cluster that runs an app in a container."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path

import pytest

from mesosctl.lab import ImageKind, Lab, Release, load
from tests.cluster.labs import cluster_of
from tests.conftest import temporary_lab
from tests.helpers.tiers.demo import APP

pytestmark = pytest.mark.slow


def test_from_a_plain_host_to_a_verified_cluster(state_home: None, tmp_path: Path) -> None:
    with ExitStack() as stack:

        def make_lab(name: str, hosts: int, kind: ImageKind) -> Lab:
            return stack.enter_context(temporary_lab(name, hosts, kind, Release.TRIXIE))

        roles = {"h1": "zookeeper master marathon agent"}
        cluster = stack.enter_context(cluster_of(make_lab, "debian13", roles, ImageKind.PLAIN, tmp_path))
        assert cluster.sh("h1", "cut -d . -f 1 /etc/debian_version").strip() == "13"
        cluster.mesosctl("bootstrap", "--yes")
        load(cluster.lab, "nginx")
        cluster.mesosctl("start-cluster")
        cluster.mesosctl("app", "run", str(APP))
        assert cluster.broken() == set()
