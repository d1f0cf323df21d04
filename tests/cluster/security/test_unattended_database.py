"""A database is written to while the certificates expire and the cluster is stopped. `pytest -s` shows the figures.

MESOSCTL_TEST_STOP_SECONDS=1200 keeps it stopped beyond the 15 minutes after which Apache's executors give up.
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
import yaml

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.shop import IMAGES, load_image
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

STOP_SECONDS = float(os.environ.get("MESOSCTL_TEST_STOP_SECONDS", "30"))
VALID_SECONDS = float(os.environ.get("MESOSCTL_TEST_VALID_SECONDS", "180"))
"""The cluster must be installed, and its apps must be running, within this time."""
EXPIRED_SECONDS = 70
"""Longer than an agent waits for its executors, and than Marathon's idle connection to the master lasts."""
HOSTS = ("h1", "h2", "h3")
IMAGE = "postgres:15"
PSQL = "psql --host 127.0.0.1 --username shop --quiet --tuples-only --no-align"
IN_DOCKER = {"type": "DOCKER", "docker": {"image": IMAGE}}
ON_H2 = {"cpus": 0.1, "constraints": [["hostname", "IS", "h2"]], "labels": {"HAPROXY_0_ENABLED": "false"}}
DATABASE = {
    **ON_H2,
    "id": "/db",
    "mem": 256,
    "env": {"POSTGRES_USER": "shop", "POSTGRES_PASSWORD": "secret"},
    "cmd": "echo 'CREATE TABLE rows (n int)' >/docker-entrypoint-initdb.d/a.sql && exec docker-entrypoint.sh postgres",
    "container": {**IN_DOCKER, "volumes": [{"containerPath": "/var/lib/postgresql/data", "persistent": {"size": 256}}]},
    "healthChecks": [
        {
            "protocol": "COMMAND",
            "command": {"value": "pg_isready -h 127.0.0.1"},
            "intervalSeconds": 5,
            "delaySeconds": 0,
        }
    ],
}
WRITER = {
    **ON_H2,
    "id": "/writer",
    "mem": 64,
    "env": {"PGPASSWORD": "secret"},
    "cmd": f"until {PSQL} -c 'SELECT n FROM rows' 2>/dev/null; do sleep 1; done; n=0; while n=$((n + 1)); do "
    f'if {PSQL} -c "INSERT INTO rows VALUES ($n)"; then echo $n >>/tmp/written; else echo $n >>/tmp/failed; fi; '
    "sleep 0.5; done",
    "container": IN_DOCKER,
}
POD = {
    "id": "/pod",
    "scaling": {"kind": "fixed", "instances": 3},
    "scheduling": {"placement": {"constraints": [{"fieldName": "hostname", "operator": "UNIQUE"}]}},
    "containers": [
        {
            "name": "main",
            "resources": {"cpus": 0.05, "mem": 32},
            "exec": {"command": {"shell": "exec sleep 100003"}},
            "healthCheck": {"exec": {"command": {"shell": "true"}}, "intervalSeconds": 2, "delaySeconds": 0},
        }
    ],
}
COMMAND = {"id": "/command", "cmd": "exec sleep 100004", "cpus": 0.01, "mem": 32, "instances": 3}


@pytest.fixture
def cluster(state_home, tmp_path):
    with temporary_lab("absence", len(HOSTS), ImageKind.BAKED) as hosts:
        entries = [f"{name}={hosts.host(name).address}" for name in HOSTS]
        inventory = {"name": hosts.name, "ssh": {"user": "root", "key": str(hosts.key)}}
        made = Cluster(hosts, tmp_path / "inventory.yaml")
        made.inventory.write_text(yaml.safe_dump({**inventory, "masters": entries, "agents": [*entries]}))
        yield made


def say(text: str) -> None:
    print(f"--- {time.strftime('%T')} {text}", flush=True)


def install(cluster: Cluster, end: float) -> None:
    """With certificates that expire at `end`."""
    for arguments in (("bootstrap", "--yes"), ("start-cluster",)):
        command = [sys.executable, "-m", "tests.cluster.short_certificates", str(end), *arguments]
        subprocess.run(command, env=cluster.environment(), cwd=Path(__file__).parents[3], check=True)


def deploy(cluster: Cluster) -> str:
    files = []
    for definition in (DATABASE, WRITER, POD, COMMAND):
        files.append(cluster.inventory.with_name(f"{definition['id'][1:]}.json"))
        files[-1].write_text(json.dumps(definition))
    return cluster.mesosctl("app", "apply", *map(str, files), "--stable", "0").stderr


def processes(cluster: Cluster) -> set[str]:
    """One for each task, found without the servers."""
    find = "pgrep -fx 'sleep 10000[34]'; docker ps --quiet"
    return {f"{host} {process}" for host in HOSTS for process in cluster.sh(host, find).split()}


def in_writer(cluster: Cluster, script: str) -> list[str]:
    find = 'for c in $(docker ps -q); do docker exec "$c" sh -c "test -f /tmp/written" && echo "$c"; done'
    return cluster.sh("h2", f'c=$({find}); [ -z "$c" ] || docker exec "$c" sh -c "{script}"').split()


def assert_unharmed(cluster: Cluster, before: set[str], when: str) -> None:
    written = set(in_writer(cluster, "cat /tmp/written"))
    failed = in_writer(cluster, "cat /tmp/failed 2>/dev/null || :")
    lost = written - set(in_writer(cluster, f"{PSQL} -c 'SELECT n FROM rows'"))
    ended = before - processes(cluster)
    say(f"{when}: {len(written)} writes, {len(failed)} failed, {len(lost)} lost; {len(ended)} of {len(before)} ended")
    assert written
    assert (failed, lost, ended) == ([], set(), set())


def task_ids(cluster: Cluster) -> set[str]:
    return {task["id"] for task in cluster.report("tasks")["tasks"]}


@pytest.mark.timeout(2400)
def test_neither_expiry_nor_a_stopped_cluster_ends_a_task(cluster):
    cluster.mesosctl("hosts", "trust", "--yes")
    for host in HOSTS:
        cluster.sh(host, "systemctl start docker")
    load_image(cluster.lab, IMAGE, IMAGES[IMAGE])
    end = time.time() + VALID_SECONDS
    install(cluster, end)
    deployed = deploy(cluster)
    say(f"deployed, {end - time.time():.0f} s before the expiry:\n{deployed}")
    eventually(lambda: bool(in_writer(cluster, "cat /tmp/written")))
    before, ids = processes(cluster), task_ids(cluster)
    doctor = cluster.mesosctl("doctor", expect=ExitCode.FAILED).stdout
    say(f"{end - time.time():.0f} s before the expiry:\n{doctor}")

    time.sleep(max(0.0, end + 1 - time.time()))
    cluster.sh("h2", "systemctl restart --no-block mesos-agent")
    restarted = time.monotonic()
    refusal = cluster.mesosctl("app", "list", expect=ExitCode.FAILED).stderr
    say(f"expired:\n{refusal}\n{cluster.status_text()}")
    time.sleep(max(0.0, restarted + EXPIRED_SECONDS - time.monotonic()))
    assert_unharmed(cluster, before, "expired, with a restarted agent")

    stop = cluster.mesosctl("stop-cluster", "--yes")
    say(f"stopped:\n{stop.stdout}{stop.stderr}")
    stopped = time.monotonic()
    renewal = cluster.mesosctl("bootstrap", "--yes").stderr
    time.sleep(max(0.0, stopped + STOP_SECONDS - time.monotonic()))
    for host in HOSTS:
        assert "active" not in cluster.sh(host, "systemctl is-active mesos-agent mesos-master marathon || :").split()
    assert_unharmed(cluster, before, f"stopped for {time.monotonic() - stopped:.0f} s")

    start = cluster.mesosctl("start-cluster")
    say(f"renewed:\n{renewal}{start.stdout}{start.stderr}")
    time.sleep(20)  # for Marathon's first reconciliation, and any kill that would follow from it
    assert_unharmed(cluster, before, "renewed and started")
    assert task_ids(cluster) == ids
    assert len(before) == len(ids) == 8
    assert "certificate expires soon" in doctor
    assert "3 of 3 agents ran a test task" in doctor
    assert "certificate has expired" in refusal
    assert "App names and VIPs will stop working" in stop.stdout
    assert "will end" not in stop.stderr
    assert "expire" not in renewal + start.stderr
    assert cluster.status()["green"]
