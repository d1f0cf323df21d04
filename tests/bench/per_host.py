"""The CPU time of each command for one host of a cluster, at several sizes, and the cost of an idle agent.

The client's and the servers' time is divided by the number of all hosts, and the agents' time by the number of agents.
What the hosts would have used anyway is subtracted. It judges nothing: a command that fails is marked in its row.
"""

import argparse
import json
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import mean
from typing import NamedTuple

from mesosctl.lab import ImageKind
from tests.bench.cluster import CommandFailed, Operator, install_copy, new_hosts

SERVERS = 3
"""`init` makes the first three of five or more hosts servers, and the others agents."""
READING = ("plan", "status", "doctor", "verify")
SETTLE_SECONDS = 4
HEAD = "| hosts | command | s | client, ms | servers, ms | agents, ms |\n|---|---|---|---|---|---|"


class Cost(NamedTuple):
    """Seconds. `hosts` has the CPU time of each host."""

    wall: float
    client: float
    hosts: Sequence[float]
    has_failed: bool = False

    def subtract_idle(self, rates: Sequence[float]) -> Cost:
        return self._replace(hosts=[used - rate * self.wall for used, rate in zip(self.hosts, rates, strict=True)])


def format_row(title: str, cost: Cost) -> str:
    count = len(cost.hosts)
    shares = (cost.client / count, sum(cost.hosts[:SERVERS]) / count, mean(cost.hosts[SERVERS:]))
    cells = " | ".join(f"{share * 1000:.0f}" for share in shares)
    return f"| {count} | {title}{' (failed)' if cost.has_failed else ''} | {cost.wall:.1f} | {cells} |"


def measure_since(operator: Operator, before: Sequence[float]) -> list[float]:
    return [now - then for now, then in zip(operator.read_cpu_by_host(), before, strict=True)]


def measure_idle(operator: Operator, seconds: float) -> list[float]:
    """Return the share of a core that each host uses by itself."""
    time.sleep(SETTLE_SECONDS)
    began, before = time.monotonic(), operator.read_cpu_by_host()
    time.sleep(seconds)
    return [used / (time.monotonic() - began) for used in measure_since(operator, before)]


def measure_command(operator: Operator, command: str) -> Cost:
    before = operator.read_cpu_by_host()
    try:
        spent, has_failed = operator.mesosctl(*command.split()), False
    except CommandFailed as failure:
        print(failure, file=sys.stderr)
        spent, has_failed = failure.spent, True
    return Cost(spent.wall, spent.client_cpu, measure_since(operator, before), has_failed)


def measure_cluster(operator: Operator, idle_seconds: float) -> Iterator[str]:
    """Install and examine a cluster, and yield the rows of the table."""
    operator.declare(len(operator.lab.hosts))
    # Empty hosts use next to nothing.
    yield format_row("`bootstrap`", measure_command(operator, "bootstrap --yes"))

    starting = measure_command(operator, "start-cluster")
    idle = measure_idle(operator, idle_seconds)
    # On average, a service runs for half of the start.
    yield format_row("`start-cluster`", starting.subtract_idle([rate / 2 for rate in idle]))
    yield format_row("idle", Cost(wall=60, client=0, hosts=[rate * 60 for rate in idle]))
    for command in READING:
        yield format_row(f"`{command}`", measure_command(operator, command).subtract_idle(idle))


def measure_agents_with_tasks(operator: Operator, seconds: float) -> float:
    """Give each agent ten tasks behind a VIP, and return the share of a core that its whole host then uses."""
    app = {
        "id": "/idle",
        "cmd": "exec python3 -Sc \"import socket; s = socket.create_server(('', $PORT0))\nwhile True: s.accept()\"",
        "cpus": 0.01,
        "mem": 32,
        "instances": 10 * len(operator.lab.hosts[SERVERS:]),
        "constraints": [["hostname", "MAX_PER", "10"]],
        "portDefinitions": [{"labels": {"VIP_0": "/idle:80"}}],
    }
    file = operator.folder / "idle.json"
    file.write_text(json.dumps(app))
    operator.mesosctl("app", "apply", str(file))
    return mean(measure_idle(operator, seconds)[SERVERS:])


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.per_host", description=__doc__)
    parser.add_argument("sizes", type=int, nargs="*", default=[6, 60], help="numbers of hosts (default: 6 60)")
    parser.add_argument("--idle", type=float, default=10, metavar="SECONDS", help="how long to watch idle hosts")
    parser.add_argument("--checkout", type=Path, default=Path(__file__).parents[2], help="measure another checkout")
    options = parser.parse_args(arguments)
    if min(options.sizes) < 5:
        parser.error("a cluster needs five hosts to have separate servers and agents")

    print(HEAD, flush=True)
    with install_copy(options.checkout) as checkout:
        for count in options.sizes:
            with new_hosts(count, ImageKind.BAKED, checkout) as operator:
                for row in measure_cluster(operator, options.idle):
                    print(row, flush=True)
                if count == min(options.sizes):
                    share = measure_agents_with_tasks(operator, 3 * options.idle)
    print(f"\nAn idle agent with ten tasks uses {share:.2%} of a core.")


if __name__ == "__main__":
    main()
