"""The shop of the last release is backed up, upgraded, rolled back, upgraded again and restored.

Two releases are open meanwhile: one is stuck, and one waits for a slow starter. Some rollbacks meet broken masters.

The tests run in this order on one cluster. Customers use a single ingress host, and never repeat a request. Only the
backup and the restore of the volume may interrupt them, because those stop the database. `pytest -s` shows the counts.
"""

import subprocess
import sys
from contextlib import contextmanager

import pytest
import yaml

from mesosctl import __version__
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import released
from tests.cluster.shop import EXAMPLE
from tests.cluster.upgraded_shop import (
    ROLES,
    SLOW_COMMAND,
    Shop,
    assert_runs_version,
    build_backup_arguments,
    let_slow_starters_listen,
    list_tasks,
    open_shop,
    read_rows,
    wait_for_orders,
)
from tests.helpers.releases import LAST_RELEASE
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

SLOW_APP = "/shop/orders"


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("upgraded") / "inventory.yaml"
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PASSPHRASE", "correct horse")
        yield Cluster(make_lab("upgraded", len(ROLES), ImageKind.BAKED), inventory)


@pytest.fixture(scope="module")
def previous(cluster):
    return released(cluster, LAST_RELEASE, cluster.inventory.parent)


@pytest.fixture(scope="module")
def customers(previous):
    return open_shop(previous)


@pytest.fixture(scope="module")
def saved_rows(previous, customers):
    """The rows in the backup that the last release has made of the database's volume."""
    with customers.shopping():
        wait_for_orders(customers, 50)
    rows = read_rows(customers)

    previous.mesosctl("backup", *build_backup_arguments(previous, "volumes"), "--volumes")
    assert read_rows(customers) == rows >= customers.list_confirmed_orders()
    return rows


@pytest.fixture(scope="module")
def shop(previous, customers, saved_rows):
    """The shop after that backup, which has restarted the database. Its tasks must now run until the last test."""
    # Each agent learns the database's new address by itself, and one answer shows only that one of them has.
    eventually(lambda: all(customers.ask("GET", "/orders").status == 200 for _ in range(10)))
    return Shop(previous, customers)


@pytest.fixture(scope="module")
def stuck_deployments(previous, shop):
    """The deployment of a version of /shop/web whose instances never open their port."""
    definition = previous.inventory.with_name("hanging.yaml")
    definition.write_text(yaml.safe_dump(yaml.safe_load((EXAMPLE / "web.yaml").read_text()) | {"cmd": "sleep 3600"}))
    with shop.unharmed("stuck release", previous):
        previous.mesosctl("app", "apply", str(definition), "--no-rollback", "--patience", "1", expect=ExitCode.FAILED)

    deployments = list_deployments(previous)
    assert len(deployments) == 1
    return deployments


@pytest.fixture(scope="module")
def slow_release(previous, shop):
    """An app that takes the orders, and whose new version listens only once it finds a file. Returns its progress."""
    app = yaml.safe_load((EXAMPLE / "web.yaml").read_text()) | {"id": SLOW_APP, "instances": 1}
    app["labels"]["HAPROXY_0_PATH"] = "/orders"
    definition = previous.inventory.with_name("orders.yaml")
    definition.write_text(yaml.safe_dump(app))
    previous.mesosctl("app", "apply", str(definition))

    app["cmd"] = SLOW_COMMAND
    app["healthChecks"][0]["gracePeriodSeconds"] = 3600
    definition.write_text(yaml.safe_dump(app))

    # Only a client that waits asks Marathon to roll back, which is how a wrong verdict would show.
    apply = previous.command(sys.executable, "-m", "mesosctl", "app", "apply", str(definition), "--timeout", "3600")
    with subprocess.Popen(apply, env=previous.environment(), cwd=previous.code, stdin=subprocess.DEVNULL) as client:
        try:
            eventually(lambda: len(read_slow_release(previous)["tasks"]) == 2)
        finally:
            client.kill()
    return read_slow_release(previous)


def read_slow_release(cluster):
    """Return a slow starter's deployments, and the ids of its running tasks with the oldest version first."""
    app = cluster.report("app", "show", SLOW_APP)["app"]
    tasks = sorted(app["tasks"], key=lambda task: task["version"])
    running = [task["id"] for task in tasks if task["state"] == "TASK_RUNNING"]
    return {"deployments": app["deployments"], "tasks": running}


@contextmanager
def crashing_masters(cluster, hosts, condition):
    """Let these masters fail at each start for as long as a shell condition holds."""
    folder = "/run/systemd/system/mesos-master.service.d"
    drop_in = f'[Service]\nExecStartPre=/bin/sh -c "! {condition}"'
    for host in hosts:
        cluster.sh(host, f"mkdir -p {folder} && echo '{drop_in}' >{folder}/crash.conf && systemctl daemon-reload")
        cluster.kill(host, "mesos-master")
    try:
        yield
    finally:
        for host in hosts:
            cluster.sh(host, f"rm -r {folder} && systemctl daemon-reload && systemctl start mesos-master")


def assert_is_rolled_back(cluster):
    assert_runs_version(cluster, LAST_RELEASE)
    for host in ROLES:
        assert not cluster.sh(host, "find /var/lib/mesosctl -path '*/dirty/mesos-*' -o -name former")


def list_deployments(cluster):
    return cluster.report("app", "show", "/shop/web")["app"]["deployments"]


def test_a_backup_without_volumes_interrupts_nothing(previous, shop):
    with shop.unharmed("backup", previous):
        previous.mesosctl("backup", *build_backup_arguments(previous, "state"))


def test_an_upgrade_waits_for_a_stopped_master(cluster, previous, shop):
    with shop.unharmed("refused upgrade", previous):
        for host in ("h2", "h3"):
            cluster.sh(host, "systemctl stop mesos-master")
        eventually(lambda: previous.status()["masters"]["leaders"])
        refused = cluster.mesosctl("upgrade", "--yes", expect=ExitCode.REFUSED)
        cluster.mesosctl("start-cluster")
    assert "no-spare-voter" in refused.stderr
    assert_is_rolled_back(cluster)


def test_an_upgrade_keeps_the_old_instances_of_open_releases(cluster, shop, stuck_deployments, slow_release):
    with shop.unharmed("upgrade", cluster):
        cluster.mesosctl("upgrade", "--yes")
    assert_runs_version(cluster, __version__)
    assert list_deployments(cluster) == stuck_deployments
    assert read_slow_release(cluster) == slow_release


def test_a_rollback_keeps_them_and_starts_a_stopped_master(cluster, previous, shop, stuck_deployments, slow_release):
    with shop.unharmed("rollback", previous):
        cluster.sh("h2", "systemctl stop mesos-master marathon")
        cluster.sh("h3", "systemctl stop mesos-master")
        refused = cluster.mesosctl("rollback", "--yes", "--limit", "h1", expect=ExitCode.REFUSED)
        assert_runs_version(cluster, __version__)

        cluster.mesosctl("rollback", "--yes")
        states = cluster.sh("h2", "systemctl is-active mesos-master marathon; systemctl start marathon")
    assert "no-spare-voter" in refused.stderr
    assert states.split() == ["active", "inactive"]
    assert_is_rolled_back(cluster)
    assert list_deployments(previous) == stuck_deployments
    assert read_slow_release(previous) == slow_release
    previous.mesosctl("plan")


def test_a_rollback_repairs_masters_that_the_new_version_crashes(cluster, previous, shop):
    with shop.unharmed("upgrade, and rollback without masters", previous):
        cluster.mesosctl("upgrade", "--yes")
        with crashing_masters(cluster, ROLES, f"readlink /opt/mesos/current | grep -qF {__version__}"):
            for host in ("h2", "h3"):
                cluster.sh(host, "systemctl stop mesos-master")
            cluster.mesosctl("rollback", "--yes")
    assert_is_rolled_back(cluster)


def test_a_rollback_finishes_without_a_master_that_no_version_can_start(cluster, previous, shop):
    with shop.unharmed("upgrade, and rollback with a broken master", previous):
        cluster.mesosctl("upgrade", "--yes")
        with crashing_masters(cluster, ["h3"], "true"):
            done = cluster.mesosctl("rollback", "--yes", expect=ExitCode.FAILED)
    print(done.stdout, done.stderr)
    assert "The rollback is complete" in done.stdout
    assert_is_rolled_back(cluster)


def test_the_last_upgrade_is_finalized(cluster, shop, stuck_deployments, slow_release):
    with shop.unharmed("last upgrade", cluster):
        cluster.mesosctl("upgrade", "--yes")
        cluster.mesosctl("upgrade", "--finalize", "--yes")
    assert_runs_version(cluster, __version__)
    assert list_deployments(cluster) == stuck_deployments
    assert read_slow_release(cluster) == slow_release


def test_the_slow_starter_takes_over_once_it_listens(cluster, shop, slow_release):
    try:
        with shop.unharmed("end of the slow release", cluster):
            let_slow_starters_listen(cluster)
            cluster.mesosctl("app", "wait", SLOW_APP)
        assert read_slow_release(cluster) == {"deployments": [], "tasks": slow_release["tasks"][1:]}
    finally:
        cluster.mesosctl("app", "destroy", SLOW_APP, "--yes")


def test_cancelling_the_release_leaves_only_the_old_instances(cluster, shop):
    with shop.unharmed("cancel", cluster):
        cluster.mesosctl("app", "cancel", "/shop/web", "--yes")
    assert list_deployments(cluster) == []
    eventually(lambda: list_tasks(cluster) == shop.tasks)


def test_a_restore_without_volumes_interrupts_nothing(cluster, shop):
    with shop.unharmed("restore", cluster):
        # Since the cancelled release, /shop/web has another version than in the backup.
        cluster.mesosctl("restore", *build_backup_arguments(cluster, "state"), "--accept", "lost-apps")
    assert list_tasks(cluster) == shop.tasks
    cluster.mesosctl("plan")
    cluster.comes_to_break(set())


def test_the_restored_volume_has_exactly_the_rows_of_the_backup(cluster, customers, saved_rows):
    assert read_rows(customers) > saved_rows
    cluster.mesosctl("restore", *build_backup_arguments(cluster, "volumes"), "--replace-volume", "/shop/db")
    assert read_rows(customers) == saved_rows
    print(f"restore of the volume: all {len(saved_rows)} rows of the backup")
