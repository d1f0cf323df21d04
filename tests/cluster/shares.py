"""Commands and containers that compete for one core of a host. `pytest -s` shows the figures.

The same steps run on cgroup v1 and v2: see `test_shares.py` here and in `tests/machines`.
"""

import json
import time
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pytest

from tests.helpers.waiting import eventually

RESOURCES = {"cpus": 8, "mem": 768, "disk": 1024}
WORK_DIR = "/var/lib/mesos/agent"
PATIENCE = 300.0
BUSY_SECONDS = 10
_LOOP = (
    'go="$MESOS_SANDBOX/go"; while sleep 2; do while test -e "$go"; do '
    "i=0; while test $i -lt 5000; do i=$((i + 1)); done; done; done"
)
"""Busy while its sandbox has the file `go`."""
_FILL = "printf %041943040d 0 >/dev/shm/buffers; "
"""40 MB of shared memory."""
_DOCKER = {"image": "nginx", "network": "HOST", "parameters": [{"key": "cpuset-cpus", "value": "0"}]}


def command(name: str, cpus: float, script: str = _LOOP, **fields: Any) -> dict[str, Any]:
    return {"id": name, "cpus": cpus, "mem": 32, "args": ["taskset", "-c", "0", "sh", "-c", script], **fields}


def container(name: str, cpus: float, script: str = _LOOP, **fields: Any) -> dict[str, Any]:
    in_docker = {"type": "DOCKER", "docker": _DOCKER}
    return {"id": name, "cpus": cpus, "mem": 32, "cmd": script, "container": in_docker, **fields}


COMPETING = (
    command("big", 1, _FILL + _LOOP, mem=128),
    container("half", 0.5, _FILL + _LOOP, mem=128),
    command("small", 0.1),
    container("tenth", 0.1),
)
LIMITED = (command("held", 0.1, resourceLimits={"cpus": 0.1}), container("boxed", 0.1, resourceLimits={"cpus": 0.1}))
IDLE = command("idle", 2, "exec sleep 100000")
"""It must not pass its weight on to the other commands."""


@dataclass
class SharedHost:
    """An agent without logins, which has the image nginx, and the Marathon that uses it. Both are URLs."""

    marathon: str
    agent: str
    sh: Callable[[str], str]

    def running(self) -> dict[str, str]:
        """The id of the running task of each app."""
        tasks = call(f"{self.marathon}/v2/tasks")["tasks"]
        return {task["appId"].lstrip("/"): task["id"] for task in tasks if task["state"] == "TASK_RUNNING"}

    def create(self, app: Mapping[str, Any]) -> None:
        call(f"{self.marathon}/v2/apps", "POST", app)

    def run(self, *apps: Mapping[str, Any]) -> None:
        for app in apps:
            self.create(app)
        names = {app["id"] for app in apps}
        eventually(lambda: names <= self.running().keys(), PATIENCE, explain=lambda: call(f"{self.marathon}/v2/apps"))

    def destroy(self, name: str) -> None:
        call(f"{self.marathon}/v2/apps/{name}?force=true", "DELETE")

    def compete(self, names: Sequence[str]) -> dict[str, float]:
        """Keep these apps busy for a while, and return the cores that each got."""
        sandboxes = " ".join(f"{WORK_DIR}/slaves/*/frameworks/*/executors/{name}.*/runs/latest" for name in names)
        self.sh(f"for sandbox in {sandboxes}; do touch $sandbox/go; done")
        try:
            time.sleep(3)  # until all have noticed
            began, before = time.monotonic(), self._cpu_seconds()
            time.sleep(BUSY_SECONDS)
            ended, after = time.monotonic(), self._cpu_seconds()
        finally:
            self.sh(f"for sandbox in {sandboxes}; do rm $sandbox/go; done")
        return {name: (after[name] - before[name]) / (ended - began) for name in names}

    def _cpu_seconds(self) -> dict[str, float]:
        used = {entry["executor_id"]: entry["statistics"] for entry in call(f"{self.agent}/monitor/statistics")}
        return {
            name.partition(".")[0]: statistics["cpus_user_time_secs"] + statistics["cpus_system_time_secs"]
            for name, statistics in used.items()
        }


def call(url: str, method: str = "GET", body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def check_shared_memory(megabytes: Callable[[], Mapping[str, float]]) -> None:
    """`megabytes`: the real use of each app."""

    def once_filled() -> dict[str, float]:
        used = {name: amount for name, amount in megabytes().items() if name in ("big", "half")}
        return used if min(used.values()) >= 40 else {}

    shown = eventually(once_filled, explain=megabytes)
    print("--- MB shown for 40 MB of shared memory:", shown)
    assert max(shown.values()) < 60


def check_proportions(host: SharedHost) -> None:
    cpus = {app["id"]: app["cpus"] for app in COMPETING}

    cores = host.compete(list(cpus))

    shares = {name: used / sum(cores.values()) for name, used in cores.items()}
    print(f"--- shares of {sum(cores.values()):.2f} cores:", {name: f"{share:.1%}" for name, share in shares.items()})
    assert shares == pytest.approx({name: amount / sum(cpus.values()) for name, amount in cpus.items()}, abs=0.04)


def check_limits(host: SharedHost) -> None:
    cores = host.compete([app["id"] for app in LIMITED])

    print("--- cores with a limit of 0.1:", {name: f"{used:.3f}" for name, used in cores.items()})
    assert cores == pytest.approx({"held": 0.1, "boxed": 0.1}, abs=0.03)
