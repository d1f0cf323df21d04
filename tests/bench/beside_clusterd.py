"""Measures how long Marathon takes to start many instances, on Clusterd and on the bundled runtime.

    python -m tests.bench.beside_clusterd PACKAGE.deb [--instances 100] [--rounds 3]

Both are installed in turn on the same two machines, with passwords and TLS. One machine runs the servers, and the other
is the agent. The time is that of `mesosctl app scale`, which returns when all instances of `sleep` run.

The machines run User-mode Linux, because Clusterd needs cgroup v2. Its system calls are slow, so only compare the two
results with each other.
"""

import argparse
import json
import os
import statistics
import tempfile
import time
from pathlib import Path
from typing import Any

from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.machines.clusterd import ClusterdMachines, make_machines

ROLES = {"h1": "zookeeper master marathon", "h2": "agent"}
AGENT_MEMORY_MB = 6144
AGENT = {
    "resources": {"cpus": 20, "mem": AGENT_MEMORY_MB - 1024},
    # All executors start at once on one processor, and none of them may be given up for being late.
    "flags": {"executor_registration_timeout": "15mins"},
}
APP = {"id": "/many", "cmd": "exec sleep 100000", "cpus": 0.01, "mem": 32, "instances": 0}


def measure(package: Path, folder: Path, instances: int, rounds: int) -> dict[str, list[float]]:
    """Return the seconds of each round, for each distribution."""
    seconds = {}
    with make_machines(package, list(ROLES), folder) as hosts:
        hosts.start("h1")
        hosts.start("h2", AGENT_MEMORY_MB)
        for name, distribution in (("clusterd", hosts.distribution), ("bundled", "bundled")):
            cluster = _install(hosts, folder / f"{name}.yaml", distribution)
            seconds[name] = [_time_scaling(cluster, instances) for _ in range(rounds)]
            print(name, *(f"{each:.1f} s" for each in seconds[name]), flush=True)
            cluster.mesosctl("reset", "--data", "--yes-really", name)
    return seconds


def _install(hosts: ClusterdMachines, inventory: Path, distribution: object) -> Cluster:
    """Start a cluster that is named after its inventory, and create the app without instances."""

    def configure(document: dict[str, Any]) -> None:
        document.pop("optional_roles", None)
        document.update(distribution=distribution, mesos={"agent": AGENT}, names={"enabled": False})

    cluster = initialized(hosts, ROLES, inventory, "--name", inventory.stem)
    cluster.edit(configure)
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")

    definition = inventory.with_suffix(".json")
    definition.write_text(json.dumps(APP))
    cluster.mesosctl("app", "apply", str(definition), "--yes", "--stable", "0")
    return cluster


def _time_scaling(cluster: Cluster, instances: int) -> float:
    """Return the seconds that scaling the app up takes, and scale it to 0 again."""
    began = time.monotonic()
    cluster.mesosctl("app", "scale", APP["id"], str(instances), "--timeout", "900")
    seconds = time.monotonic() - began

    assert len(cluster.report("tasks", APP["id"])["tasks"]) == instances
    cluster.mesosctl("app", "scale", APP["id"], "0")
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("package", type=Path, help="a build of Clusterd for Debian 12")
    parser.add_argument("--instances", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_STATE_HOME"] = f"{folder}/state"
        seconds = measure(options.package, Path(folder), options.instances, options.rounds)

    baseline = statistics.median(seconds["bundled"])
    for name, rounds in seconds.items():
        median = statistics.median(rounds)
        print(
            f"{name:10} {median:6.1f} s ({min(rounds):.1f} to {max(rounds):.1f}), {median / baseline:.1f} times bundled"
        )


if __name__ == "__main__":
    main()
