"""The share of a core that an agent's whole host uses while its ten tasks do nothing. It judges nothing."""

import argparse
import json
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import mean

from mesosctl.lab import ImageKind
from tests.bench.cluster import Operator, install_copy, new_hosts

SERVERS, AGENTS = 3, 2
"""`init` makes the first three of five hosts servers, and the others agents."""
SETTLE_SECONDS = 4
APP = {
    "id": "/idle",
    "cmd": "exec python3 -Sc \"import socket; s = socket.create_server(('', $PORT0))\nwhile True: s.accept()\"",
    "cpus": 0.01,
    "mem": 32,
    "instances": 10 * AGENTS,
    "constraints": [["hostname", "MAX_PER", "10"]],
    "portDefinitions": [{"labels": {"VIP_0": "/idle:80"}}],
}


def measure_idle_agents(operator: Operator, seconds: float) -> float:
    """Give each agent ten tasks behind a VIP, and return the share of a core that its host then uses."""
    file = operator.folder / "idle.json"
    file.write_text(json.dumps(APP))
    operator.mesosctl("app", "apply", str(file))
    time.sleep(SETTLE_SECONDS)

    began, before = time.monotonic(), mean(operator.read_cpu_by_host()[SERVERS:])
    time.sleep(seconds)
    return (mean(operator.read_cpu_by_host()[SERVERS:]) - before) / (time.monotonic() - began)


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.idle_host", description=__doc__)
    parser.add_argument("--seconds", type=float, default=30, help="how long to watch the hosts (default: 30)")
    parser.add_argument("--checkout", type=Path, default=Path(__file__).parents[2], help="measure another checkout")
    options = parser.parse_args(arguments)

    with (
        install_copy(options.checkout) as checkout,
        new_hosts(SERVERS + AGENTS, ImageKind.BAKED, checkout) as operator,
    ):
        operator.set_up(SERVERS + AGENTS)
        share = measure_idle_agents(operator, options.seconds)
    print(f"An idle agent with ten tasks uses {share:.2%} of a core.")


if __name__ == "__main__":
    main()
