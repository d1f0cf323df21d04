"""The shop of the last release is backed up, upgraded, edited, rolled back, edited, upgraded again and restored.

Meanwhile a worker is busy, and a host name moves between two apps. The tests run in this order on one cluster.
`pytest -s` shows the counts.
"""

from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from mesosctl import __version__
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster, with_status
from tests.cluster.labs import released
from tests.cluster.shop import EXAMPLE, failed
from tests.cluster.upgraded_shop import (
    ROLES,
    SLOW_COMMAND,
    Shop,
    assert_runs_version,
    build_backup_arguments,
    let_slow_starters_listen,
    open_shop,
    read_rows,
    wait_for_orders,
)
from tests.helpers.releases import LAST_RELEASE
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

MOVING_NAME = "sale.example.com"
JOURNAL = "/var/tmp/jobs"
WORKER = {
    "id": "/worker",
    "cmd": f'python3 -c "$PROGRAM" {JOURNAL}',
    "env": {"PROGRAM": Path(__file__).with_name("busy_worker.py").read_text()},
    "cpus": 0.1,
    "mem": 64,
    "portDefinitions": [],
    "taskKillGracePeriodSeconds": 30,
}


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("edited") / "inventory.yaml"
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PASSPHRASE", "correct horse")
        yield Cluster(make_lab("edited", len(ROLES), ImageKind.BAKED), inventory)


@pytest.fixture(scope="module")
def previous(cluster):
    return released(cluster, LAST_RELEASE, cluster.inventory.parent)


@pytest.fixture(scope="module")
def customers(previous):
    """The shop's customers. The name has moved to /news, but the release in which /blog gives it up is still open."""
    customers = open_shop(previous)
    apply(previous, WORKER, make_site("blog", MOVING_NAME))
    apply(previous, make_site("blog", is_slow=True), make_site("news", MOVING_NAME), wait=False)
    await_greeting(customers, "news")
    customers.other_names += [MOVING_NAME, "blog.example.com", "news.example.com"]
    return customers


@pytest.fixture(scope="module")
def saved_rows(previous, customers):
    """The rows in the backup that the last release has made of the database's volume."""
    with customers.shopping():
        wait_for_orders(customers, 50)
    rows = read_rows(customers)
    previous.mesosctl("backup", *build_backup_arguments(previous, "volumes"), "--volumes")
    assert read_rows(customers) == rows
    return rows


@pytest.fixture(scope="module")
def shop(previous, customers, saved_rows):
    # Each agent learns the database's new address by itself, and one answer shows only that one of them has.
    eventually(lambda: all(customers.ask("GET", "/orders").status == 200 for _ in range(10)))
    return Shop(previous, customers, other_containers=3)


def make_site(name, *further_names, is_slow=False):
    """Return an app that greets with its name."""
    app = yaml.safe_load((EXAMPLE / "web.yaml").read_text())
    app |= {"id": f"/{name}", "instances": 1, "dependencies": [], "secrets": {}, "env": {"GREETING": name}}
    app["labels"]["HAPROXY_0_VHOST"] = ",".join([f"{name}.example.com", *further_names])
    if is_slow:
        app["cmd"] = SLOW_COMMAND
        app["healthChecks"][0]["gracePeriodSeconds"] = 3600
    return app


def apply(cluster, *apps, wait=True):
    files = {cluster.inventory.with_name(f"{app['id'][1:]}.yaml"): app for app in apps}
    for file, app in files.items():
        file.write_text(yaml.safe_dump(app))
    cluster.mesosctl("app", "apply", *map(str, files), "--yes", *([] if wait else ["--no-wait"]))


def read_greeting(customers):
    return customers.ask("GET", "/", name=MOVING_NAME).text.strip()


def await_greeting(customers, greeting):
    eventually(lambda: all(read_greeting(customers) == greeting for _ in range(10)))


def list_worker_tasks(cluster):
    return [task["id"] for task in cluster.report("app", "show", "/worker")["app"]["tasks"]]


def list_unfinished_jobs(cluster):
    lines = [line.split() for host in ROLES for line in cluster.sh(host, f"cat {JOURNAL} || true").splitlines()]
    assert lines
    return {job for word, job in lines if word == "begun"} - {job for word, job in lines if word == "done"}


@contextmanager
def unharmed(shop, step, before, after):
    """Assert that the block costs the shop nothing, keeps the worker's task, and leaves the name with /news.

    `before` and `after` are the cluster with the mesosctl that its hosts have then.
    """
    tasks = list_worker_tasks(before)
    with shop.unharmed(step, after):
        yield
    assert list_worker_tasks(after) == tasks
    assert read_greeting(shop.customers) == "news"
    assert_no_job_is_lost(after)


def assert_no_job_is_lost(cluster):
    open_jobs = list_unfinished_jobs(cluster)
    eventually(lambda: open_jobs.isdisjoint(list_unfinished_jobs(cluster)))


def list_changed_settings(cluster, *command, expect=ExitCode.OK):
    """Run a command and return the keys that it lists. Assert that it lists none for a host that it leaves alone."""
    report = cluster.report(*command, expect=expect)
    touched = {result.split()[0] for status in ("pending", "changed") for result in with_status(report, status)}
    assert {host for change in report["changed_settings"] for host in change["hosts"]} <= touched
    return [change["key"] for change in report["changed_settings"]]


def add_domain(document):
    document["ingress"]["domains"].append("*.example.org")


def set_agent_flag(document):
    document.setdefault("mesos", {}).setdefault("agent", {})["flags"] = {"gc_delay": "6days"}


def test_an_upgrade_leaves_the_name_with_its_new_app(cluster, previous, shop):
    with unharmed(shop, "upgrade", previous, cluster):
        assert list_changed_settings(cluster, "upgrade", "--yes") == []
    assert_runs_version(cluster, __version__)
    assert cluster.report("app", "show", "/blog")["app"]["deployments"]


def test_an_edit_is_listed_for_the_hosts_that_it_changes(cluster, shop):
    cluster.edit(add_domain)
    with unharmed(shop, "edit", cluster, cluster):
        assert list_changed_settings(cluster, "plan", expect=ExitCode.CHANGES_PENDING) == ["ingress.domains"]
        assert list_changed_settings(cluster, "bootstrap", "--yes") == ["ingress.domains"]
    assert list_changed_settings(cluster, "plan") == []


def test_a_rollback_undoes_the_edit(cluster, previous, shop):
    with unharmed(shop, "rollback", cluster, previous):
        cluster.mesosctl("rollback", "--yes")
    assert_runs_version(cluster, LAST_RELEASE)
    pending = with_status(previous.report("plan", expect=ExitCode.CHANGES_PENDING), "pending")
    assert "h1 file /etc/mesos-ingress/cluster.pem" in pending


def test_the_last_release_applies_another_edit(previous, shop):
    previous.edit(set_agent_flag)
    with unharmed(shop, "edit with the last release", previous, previous):
        previous.mesosctl("bootstrap", "--yes")
    previous.mesosctl("plan")


def test_the_next_upgrade_lists_neither_edit_again(cluster, previous, shop):
    with unharmed(shop, "second upgrade", previous, cluster):
        assert list_changed_settings(cluster, "plan", expect=ExitCode.CHANGES_PENDING) == []
        assert list_changed_settings(cluster, "upgrade", "--yes") == []
        cluster.mesosctl("upgrade", "--finalize", "--yes")
    assert_runs_version(cluster, __version__)
    assert list_changed_settings(cluster, "plan") == []


def test_the_open_release_ends(cluster, customers):
    customers.visits.clear()
    with customers.shopping():
        let_slow_starters_listen(cluster)
        cluster.mesosctl("app", "wait", "/blog")
    assert customers.visits
    assert failed(customers.visits) == []
    assert read_greeting(customers) == "news"
    assert len(cluster.report("app", "show", "/blog")["app"]["tasks"]) == 1


def test_the_restored_volume_has_exactly_the_rows_of_the_backup(cluster, customers, saved_rows):
    assert read_rows(customers) > saved_rows
    backup = build_backup_arguments(cluster, "volumes")
    print(cluster.mesosctl("restore", *backup, "--replace-volume", "/shop/db").stdout)
    assert read_rows(customers) == saved_rows
    print(f"restore of the volume: all {len(saved_rows)} rows of the backup")
    await_greeting(customers, "news")
    assert_no_job_is_lost(cluster)


def test_the_worker_finishes_its_job_when_it_is_stopped(cluster, customers):
    cluster.mesosctl("app", "scale", "/worker", "0")
    assert list_unfinished_jobs(cluster) == set()
