"""Databases outlast a restart of Docker and a reboot.

The tests follow each other on one host. `pytest -s` shows the figures.
"""

import json

import pytest

from mesosctl.lab import ImageKind
from mesosctl.lab.load import NGINX, load
from mesosctl.tasks.docker.live_restore import DROP_IN, SHUTDOWN_SCRIPT
from tests.cluster.conftest import Cluster
from tests.cluster.written_databases import assert_nothing_is_lost, running_databases
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

DAEMON_JSON = "/etc/docker/daemon.json"
OPERATORS_SETTINGS = '{"labels": ["owner=ops"]}\n'
OTHER = (
    "docker run --detach --name other --restart unless-stopped --stop-signal USR1 --publish 8099:80 "
    f"--volume /srv/other:/data --entrypoint sh {NGINX} "
    """-c 'trap "sleep 3; echo clean >>/data/stops; exit" USR1; while :; do sleep 1 & wait; done'"""
)
"""Somebody else's container. Only Docker knows its signal, and it needs a moment to stop."""


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    with temporary_lab("outlast", 1, ImageKind.BAKED) as lab:
        cluster = Cluster(lab, tmp_path_factory.mktemp("outlast") / "inventory.yaml")
        listed = f"[h1={lab.host('h1').address}]"
        cluster.inventory.write_text(
            f"name: {lab.name}\nmasters: {listed}\nagents: {listed}\nsecure: false\nssh: {{key: {lab.key}}}\n"
        )
        cluster.sh("h1", f"mkdir -p /etc/docker && printf %s '{OPERATORS_SETTINGS}' >{DAEMON_JSON}")
        cluster.mesosctl("hosts", "trust", "--yes")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        yield cluster


@pytest.fixture(scope="module")
def databases(cluster):
    """They are written to until the last test has ended."""
    load(cluster.lab, NGINX)
    cluster.sh("h1", OTHER)
    with running_databases(cluster) as databases:
        yield databases


def processes(cluster):
    """Those of the three tasks, and of the other container."""
    of_containers = cluster.sh("h1", "docker inspect --format '{{.State.Pid}}' $(docker ps --quiet)")
    found = {*of_containers.split(), *cluster.sh("h1", "pgrep --exact --full 'sleep 99999'").split()}
    assert len(found) == 4
    return found


def task_ids(cluster):
    return {task["id"] for task in cluster.report("tasks")["tasks"]}


def has_live_restore(cluster):
    return cluster.sh("h1", "docker info --format '{{.LiveRestoreEnabled}}'") == "true\n"


def test_the_operators_file_gets_live_restore_only_on_request_and_no_task_restarts(cluster, databases):
    running, tasks, engine = processes(cluster), task_ids(cluster), cluster.sh("h1", "pidof dockerd")
    assert cluster.sh("h1", f"cat {DAEMON_JSON}") == OPERATORS_SETTINGS

    cluster.edit(lambda document: document.update(docker={"live_restore": True}))
    cluster.mesosctl("bootstrap", "--yes")

    assert has_live_restore(cluster)
    assert (processes(cluster), task_ids(cluster), cluster.sh("h1", "pidof dockerd")) == (running, tasks, engine)
    assert_nothing_is_lost(databases, "live-restore")


def test_a_restart_of_docker_ends_no_container(cluster, databases):
    running, tasks, engine = processes(cluster), task_ids(cluster), cluster.sh("h1", "pidof dockerd")

    cluster.sh("h1", "iptables -t nat -F DOCKER && systemctl restart docker")
    assert cluster.sh("h1", "pidof dockerd") != engine
    assert_nothing_is_lost(databases, "systemctl restart docker")
    assert (processes(cluster), task_ids(cluster)) == (running, tasks)
    assert "--dport 8099" in cluster.sh("h1", "iptables -t nat -S DOCKER"), "as doctor promises after a flush"


def test_a_reboot_loses_no_write_and_stops_the_other_container_cleanly(cluster, databases):
    settings = cluster.sh("h1", f"cat {DAEMON_JSON}")
    cluster.sh("h1", "touch /run/before-reboot && systemctl --no-block reboot")
    has_booted = ["sh", "-c", "[ ! -e /run/before-reboot ] && systemctl is-active docker"]
    eventually(lambda: cluster.lab.exec("h1", has_booted).returncode == 0, 240)

    assert cluster.sh("h1", "cat /srv/other/stops") == "clean\n"
    assert cluster.sh("h1", "docker inspect --format '{{.State.Running}}' other") == "true\n"
    assert cluster.sh("h1", f"cat {DAEMON_JSON}") == settings
    assert has_live_restore(cluster)
    assert_nothing_is_lost(databases, "reboot")


def test_reset_gives_docker_its_settings_back(cluster, databases):
    cluster.edit(lambda document: document.update(docker={"mirrors": ["https://127.0.0.9:5000"]}))
    cluster.mesosctl("bootstrap", "--yes", "--limit", "packages")
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)

    assert json.loads(cluster.sh("h1", f"cat {DAEMON_JSON}")) == json.loads(OPERATORS_SETTINGS)
    cluster.sh("h1", f"[ ! -e {DROP_IN} ] && [ ! -e {SHUTDOWN_SCRIPT} ]")
    assert SHUTDOWN_SCRIPT not in cluster.sh("h1", "systemctl show -p ExecStop docker")
