"""A database outlives its host, and then all hosts, while customers write to it. `pytest -s` shows the figures."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import groupby
from pathlib import Path

import pytest
import yaml

from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize
from tests.cluster.shop import EXAMPLE, IMAGES, Customers, load_image
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

SERVER = "zookeeper master marathon agent ingress"
IMAGE = "registry.example.com/postgres:15"
COPYING = "copying volume"


@pytest.fixture
def cluster(state_home, tmp_path):
    """h1 and h2 are the cluster. h3 will replace h2, and h4 and h5 will replace all."""
    with temporary_lab("database", 5, ImageKind.BAKED) as hosts:
        yield Cluster(hosts, tmp_path / "inventory.yaml")


@contextmanager
def timed(step: str, figures: dict[str, float]) -> Iterator[None]:
    began = time.monotonic()
    yield
    figures[step] = time.monotonic() - began
    print(f"--- {step}: {figures[step]:.0f} s", flush=True)


def load_images(cluster):
    for host in ("h3", "h4", "h5"):
        cluster.sh(host, "systemctl start docker")
    for name, folder in {**IMAGES, IMAGE: Path(__file__).with_name("postgres_user_image")}.items():
        load_image(cluster.lab, name, folder)


def database() -> dict[str, object]:
    """That of the shop, in an image that is never root, and kept off the servers."""
    app = yaml.safe_load((EXAMPLE / "db.yaml").read_text())
    del app["cmd"], app["env"]["SCHEMA"]
    app["container"]["docker"]["image"] = IMAGE
    return {**app, "constraints": [["hostname", "UNLIKE", "h1|h4"]]}


def deploy(cluster, authority):
    """With nothing but a `deploy` login: no inventory and no SSH."""
    login = cluster.report("user", "add", "ci", "--level", "deploy", "--group", "/shop")
    folder = cluster.inventory.with_name("ci")
    folder.mkdir()
    (folder / "db.yaml").write_text(yaml.safe_dump(database()))
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "MESOSCTL_MARATHON": f"https://{cluster.lab.host('h1').address}:8080",
        "MESOSCTL_CA_FILE": str(authority),
        "MESOSCTL_USER": "ci",
        "MESOSCTL_PASSWORD": login["password"],
    }
    for arguments in (("secret", "set", "shop/db-password"), ("app", "apply", "db.yaml", str(EXAMPLE / "web.yaml"))):
        command = [sys.executable, "-m", "mesosctl", *arguments]
        subprocess.run(command, input=b"correct horse", env=environment, cwd=folder, check=True)


def killed_while_copying(cluster, *arguments):
    command = [sys.executable, "-u", "-m", "mesosctl", *arguments]
    with subprocess.Popen(
        command, env=cluster.environment(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
    ) as process:
        assert any(COPYING in line for line in process.stdout), "it ended before it copied"
        eventually(lambda: bool(cluster.sh("h3", "pgrep -x tar || :")))
        process.kill()


def stored(customers):
    eventually(lambda: customers.ask("GET", "/orders").status == 200, 120)
    return set(customers.ask("GET", "/orders").text.split())


def take_more_orders(customers):
    before = len(customers.list_confirmed_orders())
    eventually(lambda: len(customers.list_confirmed_orders()) >= before + 20, 120)


def outages(customers):
    """The seconds of each series of orders that failed."""
    series = (
        list(orders) for is_ok, orders in groupby(customers.orders, lambda order: order.status == 200) if not is_ok
    )
    return [round(orders[-1].at - orders[0].at) for orders in series]


def move_to_new_hosts(cluster):
    def change(inventory):
        for old, new in (("h1", "h4"), ("h3", "h5")):
            inventory["hosts"][new] = {**inventory["hosts"].pop(old), "address": cluster.lab.host(new).address}

    cluster.edit(change)
    cluster.mesosctl("hosts", "trust", "--yes")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")


@pytest.mark.timeout(3600)
def test_no_committed_row_is_lost_with_its_host_or_with_all_hosts(cluster, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "battery staple")
    backup = (str(tmp_path / "shop.backup"), "--passphrase", "env:PASSPHRASE", "--yes")
    seconds: dict[str, float] = {}
    initialize(cluster, {"h1": SERVER, "h2": "agent"}, "--domain", "*.example.com")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    load_images(cluster)
    authority = Path(os.environ["XDG_STATE_HOME"], "mesosctl", cluster.lab.name, "ca.pem")
    with timed("deploy", seconds):
        deploy(cluster, authority)
    customers = Customers([cluster.lab.host("h1").address], authority)
    replace = ("replace", "h2", f"h3={cluster.lab.host('h3').address}", "--yes")

    with customers.shopping():
        take_more_orders(customers)
        with timed("replace, until it is killed during the copy", seconds):
            killed_while_copying(cluster, *replace)
        with timed("the database returns by itself", seconds):
            take_more_orders(customers)
        with timed("replace again", seconds):
            print(cluster.mesosctl(*replace).stdout)
        take_more_orders(customers)
        (volume,) = cluster.report("volume", "list")["volumes"]
        assert volume["host"] == "h3"
        assert cluster.sh("h3", "ps -o uid= -C postgres | sort -u").strip() not in ("", "0")
        after_move = customers.list_confirmed_orders()
        lost_in_move = after_move - stored(customers)
        before_backup = customers.list_confirmed_orders()
        with timed("backup", seconds):
            print(cluster.mesosctl("backup", "--volumes", *backup).stdout)
        take_more_orders(customers)
    print(f"seconds without the database, for the killed move, the move and the backup: {outages(customers)}")

    cluster.lab.stop("h1", "h2", "h3")
    cluster.inventory.unlink()
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "another-machine"))
    monkeypatch.chdir(tmp_path)
    with timed("set up new hosts", seconds):
        cluster.mesosctl("state", "import", *backup)
        move_to_new_hosts(cluster)
    with timed("restore", seconds):
        print(cluster.mesosctl("restore", *backup).stdout)
        rows = stored(Customers([cluster.lab.host("h4").address], authority))

    print(f"\n| step, with a volume of {volume['used_bytes'] / 2**20:.0f} MB | minutes |\n| --- | --- |")
    for step, took in seconds.items():
        print(f"| {step} | {took / 60:.1f} |")
    print(f"rows lost in the move: {len(lost_in_move)} of {len(after_move)}")
    print(f"rows lost that were committed before the backup: {len(before_backup - rows)} of {len(before_backup)}")
    print(f"rows lost that were committed after it: {len(customers.list_confirmed_orders() - before_backup - rows)}")
    assert not lost_in_move
    assert before_backup <= rows
