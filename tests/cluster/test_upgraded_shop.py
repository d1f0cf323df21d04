"""The shop of 0.7.0 goes through an upgrade, a rollback, a second upgrade, a new edition and a restore.

Customers place orders all the while. `pytest -s` shows how long each step took, and which orders failed during it.
Some may fail, because in 0.7.0 HAProxy and the DNS server stop with their controllers.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from mesosctl import __version__
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize, released
from tests.cluster.shop import EXAMPLE, Customers, failed, load_images
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

SERVER = "zookeeper master marathon agent"
OLD_VERSION = "0.7.0"
ROLES = {"h1": f"{SERVER} ingress", "h2": SERVER, "h3": SERVER}
LIST_TRAFFIC_UNITS = "systemctl list-units --plain --no-legend 'mesos-names-*' 'mesos-ingress-*'"
LIST_CONTAINERS = "docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.State.StartedAt}}' | sort"


@pytest.fixture
def cluster(state_home, tmp_path):
    with temporary_lab("upgraded", len(ROLES), ImageKind.BAKED) as hosts:
        yield Cluster(hosts, tmp_path / "inventory.yaml")


def open_shop(cluster: Cluster) -> Customers:
    """Set up a cluster with passwords and TLS, and deploy examples/shop on it."""
    initialize(cluster, ROLES, "--domain", "*.example.com")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    load_images(cluster.lab)

    set_secret = cluster.command(sys.executable, "-m", "mesosctl", "secret", "set", "shop/db-password")
    subprocess.run(set_secret, input=b"battery staple", env=cluster.environment(), cwd=cluster.code, check=True)
    cluster.mesosctl("app", "apply", str(EXAMPLE / "db.yaml"), str(EXAMPLE / "web.yaml"))
    authority = Path(os.environ["XDG_STATE_HOME"], "mesosctl", cluster.lab.name, "ca.pem")
    return Customers([cluster.lab.host("h1").address], authority)


def list_tasks(cluster: Cluster) -> set[str]:
    """Return the ids of the shop's tasks according to Marathon, and each running container with its start time."""
    apps = (cluster.report("app", "show", app)["app"] for app in ("/shop/db", "/shop/web"))
    task_ids = {task["id"] for app in apps for task in app["tasks"] if task["state"] == "TASK_RUNNING"}
    containers = {line for host in ROLES for line in cluster.sh(host, LIST_CONTAINERS).splitlines()}
    return task_ids | containers


def read_rows(customers: Customers) -> set[str]:
    """Return the orders in the database, as soon as the shop answers."""
    listing = eventually(lambda: answer if (answer := customers.ask("GET", "/orders")).status == 200 else None)
    return set(listing.text.split())


@contextmanager
def losing_nothing(step: str, cluster: Cluster, customers: Customers, *, ends_with_version: str) -> Iterator[None]:
    """Assert that the block keeps every task running, and that the database then has every confirmed order."""
    tasks = list_tasks(cluster)
    assert len(tasks) == 2 * 3, "three tasks, each with a container"
    first_order, began = len(customers.orders), time.monotonic()

    yield

    seconds, orders = time.monotonic() - began, customers.orders[first_order:]
    for host in ROLES:
        assert ends_with_version in cluster.sh(host, "readlink /opt/mesos/current")
    cluster.green_status()
    assert list_tasks(cluster) == tasks

    confirmed_so_far = len(customers.list_confirmed_orders())
    eventually(lambda: len(customers.list_confirmed_orders()) >= confirmed_so_far + 20)
    confirmed = customers.list_confirmed_orders()
    assert confirmed <= set(customers.ask("GET", "/orders").text.split())
    print(f"{step}: {seconds:.0f} s, {len(failed(orders))} of {len(orders)} orders failed, {len(confirmed)} rows kept")
    for order in failed(orders):
        print(f"    at {time.strftime('%T', time.localtime(order.at))}: {order.status} {order.text.strip()!r}")


@pytest.mark.timeout(1800)
def test_no_task_or_row_is_lost(cluster, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "correct horse")
    backup = (str(tmp_path / "shop.backup"), "--passphrase", "env:PASSPHRASE", "--yes")
    previous = released(cluster, OLD_VERSION, tmp_path)
    customers = open_shop(previous)

    # A backup of a volume stops its app, so it comes before the steps that must keep every task.
    with_volumes = (str(tmp_path / "volumes.backup"), *backup[1:])
    with customers.shopping():
        eventually(lambda: len(customers.list_confirmed_orders()) >= 50)
    saved_rows = read_rows(customers)
    previous.mesosctl("backup", *with_volumes, "--volumes")
    assert read_rows(customers) == saved_rows >= customers.list_confirmed_orders()

    with customers.shopping():
        with losing_nothing("backup", previous, customers, ends_with_version=OLD_VERSION):
            previous.mesosctl("backup", *backup)
        with losing_nothing("upgrade", cluster, customers, ends_with_version=__version__):
            assert "may briefly interrupt" in cluster.mesosctl("upgrade", "--yes").stdout
            assert len(cluster.sh("h1", LIST_TRAFFIC_UNITS).splitlines()) == 5
        with losing_nothing("rollback", previous, customers, ends_with_version=OLD_VERSION):
            rollback = cluster.mesosctl("rollback", "--yes")
            assert "cannot take over HAProxy" in rollback.stdout + rollback.stderr
            assert cluster.sh("h1", LIST_TRAFFIC_UNITS) == ""
        with losing_nothing("second upgrade", cluster, customers, ends_with_version=__version__):
            cluster.mesosctl("upgrade", "--yes")
            cluster.mesosctl("upgrade", "--finalize", "--yes")
        with losing_nothing("restore", cluster, customers, ends_with_version=__version__):
            cluster.mesosctl("restore", *backup)
    cluster.mesosctl("plan")
    cluster.comes_to_break(set())

    assert "port-foreign" in previous.mesosctl("bootstrap", "--yes", expect=4).stderr
    cluster.mesosctl("plan")
    previous.mesosctl("bootstrap", "--yes", "--accept", "port-foreign")
    assert [cluster.sh(host, LIST_TRAFFIC_UNITS) for host in ROLES] == ["", "", ""]
    eventually(lambda: customers.ask("GET", "/orders").status == 200)

    cluster.mesosctl("upgrade", "--yes")
    cluster.mesosctl("upgrade", "--finalize", "--yes")
    with customers.shopping(), losing_nothing("edition 3", cluster, customers, ends_with_version=__version__):
        cluster.edit(lambda document: document.update(defaults=3))
        cluster.mesosctl("bootstrap", "--yes")

    cluster.mesosctl("restore", *with_volumes, "--replace-volume", "/shop/db")
    assert read_rows(customers) == saved_rows
    print(f"restore of the volume: all {len(saved_rows)} rows of the backup")
