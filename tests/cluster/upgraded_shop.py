"""examples/shop on three hosts that an earlier release has set up, and the check that an operation does it no harm."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize
from tests.cluster.shop import EXAMPLE, Answer, Customers, failed, load_images
from tests.helpers.waiting import eventually

SERVER = "zookeeper master marathon agent"
ROLES = {"h1": f"{SERVER} ingress", "h2": SERVER, "h3": SERVER}
# The container of a failing task may be deleted between the two commands.
LIST_CONTAINERS = "docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.State.StartedAt}}' || true"
SLOW_COMMAND = "until [ -e /tmp/warm ]; do sleep 1; done; exec python3 /srv/server.py"
"""Starts the shop's web server only after `let_slow_starters_listen`."""


def open_shop(cluster: Cluster) -> Customers:
    """Set up a cluster with passwords and TLS, and deploy examples/shop on it."""
    initialize(cluster, ROLES, "--domain", "*.example.com")
    # Without this key, the upgrade from 0.12.0 asks who may reach the apps without labels.
    cluster.edit(lambda document: document["ingress"].update(internal_networks=["127.0.0.0/8", "172.16.0.0/12"]))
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


def wait_for_orders(customers: Customers, count: int) -> None:
    """Wait until the shop has confirmed that many further orders."""
    goal = len(customers.list_confirmed_orders()) + count
    eventually(lambda: len(customers.list_confirmed_orders()) >= goal)


def let_slow_starters_listen(cluster: Cluster) -> None:
    containers = "docker ps --no-trunc | awk '/tmp.warm/ { print $1 }'"
    for host in ROLES:
        cluster.sh(host, f"{containers} | xargs -r -I ID docker exec ID touch /tmp/warm")


def build_backup_arguments(cluster: Cluster, name: str) -> tuple[str, ...]:
    return str(cluster.inventory.with_name(f"{name}.backup")), "--passphrase", "env:PASSPHRASE", "--yes"


def assert_runs_version(cluster: Cluster, version: str) -> None:
    for host in ROLES:
        assert version in cluster.sh(host, "readlink /opt/mesos/current")


class Shop:
    """The shop's customers, and the tasks that served them when this object was made."""

    def __init__(self, cluster: Cluster, customers: Customers, *, other_containers: int = 0) -> None:
        self.customers = customers
        self.tasks = list_tasks(cluster)
        assert len(self.tasks) == 2 * 3 + other_containers, "three tasks, each with a container"

    @contextmanager
    def unharmed(self, step: str, cluster: Cluster) -> Iterator[None]:
        """Let customers shop during the block, and assert that it costs no task, order, request or password.

        `cluster` must use the release of mesosctl that the hosts have after the block.
        """
        customers = self.customers
        first_visit, first_order, began = len(customers.visits), len(customers.orders), time.monotonic()
        with customers.shopping():
            yield
            seconds = time.monotonic() - began
            cluster.green_status()
            tasks = list_tasks(cluster)
            wait_for_orders(customers, 20)

        answers = customers.visits[first_visit:] + customers.orders[first_order:]
        failures, rows = failed(answers), read_rows(customers)
        print(f"{step}: {seconds:.0f} s, {len(failures)} of {len(answers)} requests failed, {len(rows)} rows")
        _print_answers(failures)

        assert self.tasks <= tasks
        assert customers.list_confirmed_orders() <= rows
        assert not failures


def _print_answers(answers: list[Answer]) -> None:
    for answer in answers:
        moment = time.strftime("%T", time.localtime(answer.at))
        print(f"    {answer.path} at {moment}: {answer.status} {answer.text.strip()!r}")
