"""Commands and containers that compete for one core of a host. `pytest -s` shows the figures.

The same steps run on cgroup v1 and v2: see `test_shares.py` here and in `tests/machines`.
"""

from __future__ import annotations

import json
import time
import urllib.request
from collections.abc import Sequence
from typing import Any

import pytest

from tests.cluster.conftest import Cluster
from tests.waiting import eventually

HOST = "h1"
SETTINGS = {
    "tasks": {"enforce_mem": True, "enforce_cpus": True, "limit_swap": True},
    "mesos": {"agent": {"resources": {"cpus": 8, "mem": 768, "disk": 1024}}},
}
PATIENCE = 300.0
BUSY_SECONDS = 10
_LOOP = (
    'go="$MESOS_SANDBOX/go"; while sleep 1; do while test -e "$go"; do '
    "i=0; while test $i -lt 5000; do i=$((i + 1)); done; done; done"
)
"""Busy while its sandbox has the file `go`."""
_EXECUTORS = "/var/lib/mesos/agent/slaves/*/frameworks/*/executors"
_DOCKER = {"image": "nginx", "network": "HOST", "parameters": [{"key": "cpuset-cpus", "value": "0"}]}


def command(name: str, cpus: float, **fields: Any) -> dict[str, Any]:
    return {"id": name, "cpus": cpus, "mem": 32, "args": ["taskset", "-c", "0", "sh", "-c", _LOOP], **fields}


def container(name: str, cpus: float, **fields: Any) -> dict[str, Any]:
    in_docker = {"type": "DOCKER", "docker": _DOCKER}
    return {"id": name, "cpus": cpus, "mem": 32, "cmd": _LOOP, "container": in_docker, **fields}


def get(cluster: Cluster, port: int, path: str) -> Any:
    with urllib.request.urlopen(f"http://{cluster.lab.host(HOST).address}:{port}{path}", timeout=60) as answer:
        return json.load(answer)


def running(cluster: Cluster) -> dict[str, str]:
    """The id of the running task of each app."""
    tasks = get(cluster, 8080, "/v2/tasks")["tasks"]
    return {task["appId"].lstrip("/"): task["id"] for task in tasks if task["state"] == "TASK_RUNNING"}


def create(cluster: Cluster, *apps: dict[str, Any]) -> None:
    url = f"http://{cluster.lab.host(HOST).address}:8080/v2/apps"
    for app in apps:
        request = urllib.request.Request(url, json.dumps(app).encode(), {"Content-Type": "application/json"})
        urllib.request.urlopen(request, timeout=60).close()


def run(cluster: Cluster, *apps: dict[str, Any]) -> None:
    create(cluster, *apps)
    names = {app["id"] for app in apps}
    eventually(lambda: names <= running(cluster).keys(), PATIENCE, explain=lambda: str(get(cluster, 8080, "/v2/apps")))


def destroy(cluster: Cluster, app: str) -> None:
    url = f"http://{cluster.lab.host(HOST).address}:8080/v2/apps/{app}?force=true"
    urllib.request.urlopen(urllib.request.Request(url, method="DELETE"), timeout=60).close()


def cpu_seconds(cluster: Cluster) -> dict[str, float]:
    """What each app has used so far."""
    used = {entry["executor_id"]: entry["statistics"] for entry in get(cluster, 5051, "/monitor/statistics")}
    return {
        name.partition(".")[0]: statistics["cpus_user_time_secs"] + statistics["cpus_system_time_secs"]
        for name, statistics in used.items()
    }


def compete(cluster: Cluster, names: Sequence[str]) -> dict[str, float]:
    """Keep these apps busy for a while, and return the cores that each got."""
    sandboxes = " ".join(f"{_EXECUTORS}/{name}.*/runs/latest" for name in names)
    folders = cluster.sh(HOST, f"ls -d {sandboxes}").split()
    files = " ".join(f"{folder}/go" for folder in folders)
    cluster.sh(HOST, f"touch {files}")
    try:
        time.sleep(2)  # until all have noticed
        began, before = time.monotonic(), cpu_seconds(cluster)
        time.sleep(BUSY_SECONDS)
        ended, after = time.monotonic(), cpu_seconds(cluster)
    finally:
        cluster.sh(HOST, f"rm {files}")
    return {name: (after[name] - before[name]) / (ended - began) for name in names}


def check_proportions(cluster: Cluster) -> None:
    """The idle command must not pass its weight on to the other commands."""
    busy = [command("big", 1), command("small", 0.1), container("half", 0.5), container("tenth", 0.1)]
    run(cluster, *busy, command("idle", 2))

    cores = compete(cluster, [app["id"] for app in busy])

    shares = {name: used / sum(cores.values()) for name, used in cores.items()}
    print(f"--- shares of {sum(cores.values()):.2f} cores:", {name: f"{share:.1%}" for name, share in shares.items()})
    assert shares == pytest.approx({app["id"]: app["cpus"] / 1.7 for app in busy}, abs=0.04)


def check_limits(cluster: Cluster) -> None:
    limit = {"cpus": 0.1}
    run(cluster, command("held", 0.1, resourceLimits=limit), container("boxed", 0.1, resourceLimits=limit))

    cores = compete(cluster, ["held", "boxed"])

    print("--- cores with a limit of 0.1:", {name: f"{used:.3f}" for name, used in cores.items()})
    assert cores == pytest.approx({"held": 0.1, "boxed": 0.1}, abs=0.03)


def check_shared_memory(cluster: Cluster) -> None:
    fill = "printf %041943040d 0 >/dev/shm/buffers; exec sleep 100000"
    run(cluster, {"id": "buffers", "cpus": 0.1, "mem": 128, "cmd": fill}, container("cache", 0.1, mem=128, cmd=fill))

    def shown() -> dict[str, float]:
        used = {task["name"]: task["mem"]["used"] for task in cluster.report("tasks")["tasks"]}
        return {name: used[name] or 0 for name in ("buffers", "cache")}

    megabytes = eventually(lambda: used if min((used := shown()).values()) >= 40 else {}, explain=lambda: str(shown()))
    print("--- MB shown for 40 MB of shared memory:", megabytes)
    assert max(megabytes.values()) < 60
