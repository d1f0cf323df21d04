"""Tempts quick detection into a false alarm: `python -m tests.bench.false_alarms [--minutes N] [--nice N]`.

The cluster of `lost_host` runs a task on each of its four agents while busy loops saturate the cores. Its agents and
masters restart in turn, and agents and masters are paused. One agent's firewall drops connections to its port.
No task may be replaced; the exit code is 1 if one is. It needs root.
"""

import argparse
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Any

from tests.bench.beside_nomad import NAMESPACES, THIS_CHECKOUT
from tests.bench.failover import RESTART_SECONDS, until
from tests.bench.lost_host import ONLY_AGENT, SERVERS, TASK, Bundled, Hosts, call, ip
from tests.helpers import processes

AGENTS = (*SERVERS, ONLY_AGENT)
LOOPS_PER_CORE = 4
LONG_SECONDS = 20.0
"""For an upgrade or a stall of an agent: longer than a lost host goes unnoticed."""
MASTER_PAUSE_SECONDS = 4.0
"""Short enough for it to remain the leader."""


def start_cluster(hosts: Hosts) -> None:
    cluster = Bundled(hosts)
    cluster.start_servers()
    ip(f"netns exec h{ONLY_AGENT} iptables --append INPUT --in-interface eth0 --protocol tcp --dport 5051 --jump DROP")
    for host in AGENTS:
        cluster.start_agent(host)

    app = {"id": "app", "cmd": f"exec {TASK}", "cpus": 0.01, "mem": 10, "portDefinitions": []}
    everywhere = {"instances": len(AGENTS), "constraints": [["hostname", "UNIQUE"]]}
    until(lambda: call(SERVERS[0], 8080, "/v2/apps", app | everywhere))
    until(lambda: len(processes.running(TASK)) == len(AGENTS))


def leading_master(hosts: Hosts) -> int:
    """Wait until a master has all agents. One that has lost its leadership exits, and is started as systemd would."""

    def look() -> int:
        for host in SERVERS:
            if hosts.program(host, "master").poll() is not None:
                hosts.start_again(host, "master")
        active = {host: call(host, 5050, "/metrics/snapshot").get("master/slaves_active") for host in SERVERS}
        return next((host for host in SERVERS if active[host] == len(AGENTS)), 0)

    return until(look)


def restart(hosts: Hosts, host: int, name: str, seconds: float = RESTART_SECONDS) -> None:
    hosts.program(host, name).terminate()
    hosts.program(host, name).wait()
    time.sleep(seconds)
    hosts.start_again(host, name)


def pause(hosts: Hosts, host: int, name: str, seconds: float) -> None:
    hosts.program(host, name).send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    hosts.program(host, name).send_signal(signal.SIGCONT)


def restart_both(hosts: Hosts, agent: int) -> None:
    """The agent is away while a new leader looks for it."""
    leader = leading_master(hosts)
    hosts.program(agent, "agent").terminate()
    restart(hosts, leader, "master")
    restart(hosts, agent, "agent", LONG_SECONDS)


def disturbances(hosts: Hosts) -> Iterator[tuple[str, Callable[[], None]]]:
    for agent in cycle(reversed(AGENTS)):
        for host in AGENTS:
            yield "restarts of an agent", partial(restart, hosts, host, "agent")
        yield "restarts of the leading master", lambda: restart(hosts, leading_master(hosts), "master")
        yield "pauses of the master", lambda: pause(hosts, leading_master(hosts), "master", MASTER_PAUSE_SECONDS)
        yield "long restarts of an agent", partial(restart, hosts, agent, "agent", LONG_SECONDS)
        yield "pauses of an agent", partial(pause, hosts, agent, "agent", LONG_SECONDS)
        yield "restarts of both", partial(restart_both, hosts, agent)


def measure(hosts: Hosts, minutes: float, nice: int) -> dict[str, Any]:
    start_cluster(hosts)
    first = set(processes.running(TASK))
    for _ in range(LOOPS_PER_CORE * len(os.sched_getaffinity(0))):
        subprocess.Popen(["nice", f"--adjustment={nice}", "sh", "-c", "while :; do :; done"])

    done: Counter[str] = Counter()
    loads = []
    end = time.monotonic() + 60 * minutes
    for name, disturb in disturbances(hosts):
        disturb()
        leading_master(hosts)
        done[name] += 1
        loads.append(os.getloadavg()[0])
        if time.monotonic() > end:
            break

    logs = "".join(log.read_text() for log in hosts.folder.glob("master*.log"))
    return {
        **done,
        "median load": round(statistics.median(loads), 1),
        "agents marked unreachable": logs.count("marking it unreachable"),
        "tasks replaced": len(first - set(processes.running(TASK))),
    }


def in_namespaces(minutes: float, nice: int) -> dict[str, Any]:
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder:
        inside = ["--inside", folder, "--minutes", str(minutes), "--nice", str(nice)]
        command = [*NAMESPACES, sys.executable, "-m", "tests.bench.false_alarms", *inside]
        done = subprocess.run(command, cwd=THIS_CHECKOUT, stdout=subprocess.PIPE)
        figures: dict[str, Any] = json.loads(done.stdout or "{}")
        if not is_good(figures):
            for log in Path(folder).glob("*.log"):
                print(f"{log.name}:\n{log.read_text()[-4000:]}", file=sys.stderr)
        done.check_returncode()
    return figures


def is_good(figures: dict[str, Any]) -> bool:
    return figures.get("agents marked unreachable") == 0 and figures.get("tasks replaced") == 0


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.false_alarms", description=__doc__)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--nice", type=int, default=0, help="of the busy loops")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        print(json.dumps(measure(Hosts(options.inside), options.minutes, options.nice)))
        return

    if os.geteuid() != 0:
        parser.error("creating namespaces needs root")
    figures = in_namespaces(options.minutes, options.nice)
    for name, value in figures.items():
        print(f"{name:35} {value:6}")
    sys.exit(0 if is_good(figures) else 1)


if __name__ == "__main__":
    main()
