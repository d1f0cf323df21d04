"""Commands and containers get their share of a lab host, whose control groups have the version of this machine's."""

from collections.abc import Iterator
from functools import partial

import pytest

from mesosctl.lab import ImageKind
from mesosctl.lab.load import NGINX, load
from tests.cluster import shares
from tests.cluster.conftest import Cluster
from tests.cluster.shares import SharedHost
from tests.conftest import temporary_lab
from tests.helpers.sites.open_inventory import format_open_inventory

pytestmark = [pytest.mark.hosts, pytest.mark.slow]
SETTINGS = {
    "tasks": {"enforce_mem": True, "enforce_cpus": True, "limit_swap": True},
    "mesos": {"agent": {"resources": shares.RESOURCES}},
}


@pytest.fixture(scope="module")
def cluster(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with temporary_lab("shares", 1, ImageKind.BAKED) as lab:
        cluster = Cluster(lab, tmp_path_factory.mktemp("shares") / "inventory.yaml")
        cluster.inventory.write_text(format_open_inventory(lab.read_inventory()))
        cluster.edit(lambda document: document.update(SETTINGS))
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        load(lab, NGINX)
        yield cluster


@pytest.fixture(scope="module")
def host(cluster: Cluster) -> SharedHost:
    address = cluster.lab.host("h1").address
    host = SharedHost(f"http://{address}:8080", f"http://{address}:5051", partial(cluster.sh, "h1"))
    host.run(*shares.COMPETING, *shares.LIMITED, shares.IDLE)
    return host


def test_tasks_shows_shared_memory(cluster: Cluster, host: SharedHost) -> None:
    def megabytes() -> dict[str, float]:
        return {task["name"]: task["mem"]["used"] or 0 for task in cluster.report("tasks")["tasks"]}

    shares.check_shared_memory(megabytes)


def test_a_busy_core_is_shared_in_proportion_to_cpus(host: SharedHost) -> None:
    shares.check_proportions(host)


def test_cpu_limits_hold_for_commands_and_containers(host: SharedHost) -> None:
    shares.check_limits(host)
