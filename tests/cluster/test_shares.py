"""Commands and containers get their share of a lab host, whose control groups have the version of this machine's."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from mesosctl.lab import ImageKind
from mesosctl.lab.load import NGINX, load
from tests.cluster import shares
from tests.cluster.conftest import Cluster
from tests.conftest import temporary_lab

pytestmark = [pytest.mark.hosts, pytest.mark.slow]


@pytest.fixture(scope="module")
def host(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with temporary_lab("shares", 1, ImageKind.BAKED) as lab:
        cluster = Cluster(lab, tmp_path_factory.mktemp("shares") / "inventory.yaml")
        cluster.inventory.write_text(lab.inventory_text())
        cluster.edit(lambda document: document.update(shares.SETTINGS))
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        load(lab, NGINX)
        yield cluster


def test_a_busy_core_is_shared_in_proportion_to_cpus(host: Cluster) -> None:
    shares.check_proportions(host)


def test_cpu_limits_hold_for_commands_and_containers(host: Cluster) -> None:
    shares.check_limits(host)


def test_tasks_shows_shared_memory(host: Cluster) -> None:
    shares.check_shared_memory(host)
