"""What operators wait for: the real commands on lab hosts, with the inventory that `init` writes.

Each row is compared with a floor that is measured in the same run. It judges nothing.
"""

from __future__ import annotations

import argparse
import json
import os
import shlex
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median

from mesosctl import lab
from mesosctl.lab import ImageKind, Lab
from tests.bench.measure import measure

GROUPS = ("first", "unchanged", "add")
UNCHANGED = {("bootstrap", "--yes"): 3.5, ("plan",): 3.0, ("status",): 2.0}
"""Commands for a cluster that needs no change, each with its goal as a multiple of `FLOOR`."""
FLOOR = ("exec", "--", "true")
ADD_GOAL = 2.0
FIRST_GOAL = 1.3
SMALL_CLUSTER = 4
TIMEOUT = 1800.0


@dataclass(frozen=True)
class Spent:
    """Seconds."""

    wall: float
    client_cpu: float
    hosts_cpu: float
    """Of all hosts together, including what their services do meanwhile."""

    def __add__(self, other: Spent) -> Spent:
        return Spent(self.wall + other.wall, self.client_cpu + other.client_cpu, self.hosts_cpu + other.hosts_cpu)


@dataclass
class Row:
    """One sample a round, and the floor of that round."""

    title: str
    floor_title: str
    goal: float
    samples: list[Spent] = field(default_factory=list)
    floors: list[Spent] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        return median(sample.wall / floor.wall for sample, floor in zip(self.samples, self.floors, strict=True))


class Operator:
    """Types commands for the hosts of a lab, on a control machine that has never seen them."""

    def __init__(self, hosts: Lab, folder: Path, checkout: Path) -> None:
        self.lab = hosts
        self._inventory = folder / "inventory.yaml"
        self._log = folder / "log"
        self._environment = {
            "XDG_STATE_HOME": str(folder / "state"),
            "MESOSCTL_INVENTORY": str(self._inventory),
            "PYTHONPATH": str(checkout),
        }
        containers = [host.container for host in hosts.hosts]
        self._inits = hosts.docker.run("inspect", "--format", "{{.State.Pid}}", *containers).split()

    def declare(self, count: int) -> None:
        """Write the inventory of the lab's first hosts, and trust their keys."""
        self._inventory.unlink(missing_ok=True)
        hosts = [f"{host.name}={host.address}" for host in self.lab.hosts[:count]]
        self.mesosctl("init", "--name", "bench", "--key", str(self.lab.key), "--output", str(self._inventory), *hosts)
        self.mesosctl("hosts", "trust", "--yes")

    def set_up(self, count: int) -> Spent:
        """Make the lab's first hosts a running cluster."""
        self.declare(count)
        return self.mesosctl("bootstrap", "--yes") + self.mesosctl("start-cluster")

    def mesosctl(self, *arguments: str) -> Spent:
        return self.run([sys.executable, "-P", "-m", "mesosctl", *arguments])

    def run(self, command: Sequence[str]) -> Spent:
        """Raises RuntimeError if the command fails. So does a `plan` with changes, and a `status` that is not green."""
        before = self._hosts_cpu()
        sample = measure(command, self._log, timeout=TIMEOUT, env=self._environment)
        if sample.status:
            raise RuntimeError(f"{shlex.join(command)} exited with {sample.status}:\n{self._log.read_text()[-3000:]}")
        return Spent(wall=sample.wall, client_cpu=sample.cpu, hosts_cpu=self._hosts_cpu() - before)

    def _hosts_cpu(self) -> float:
        return sum(_cpu_seconds(Path(f"/proc/{pid}/root/sys/fs/cgroup")) for pid in self._inits)


def _cpu_seconds(groups: Path) -> float:
    if (usage := groups / "cpuacct/cpuacct.usage").exists():
        return int(usage.read_text()) / 1e9
    counters = dict(line.split() for line in (groups / "cpu.stat").read_text().splitlines())
    return int(counters["usage_usec"]) / 1e6


@contextmanager
def new_hosts(count: int, kind: ImageKind, checkout: Path) -> Iterator[Operator]:
    name = f"bench-{os.getpid()}"
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        try:
            yield Operator(lab.up(name, count, kind), Path(folder), checkout)
        finally:
            lab.down(name)


def first_run(count: int, rounds: int, checkout: Path) -> Row:
    """Bare hosts, beside a script that installs the packages that mesosctl has installed on each."""
    row = Row(f"{count} bare hosts, `bootstrap` and `start-cluster`", "only the packages", FIRST_GOAL)
    for _ in range(rounds):
        with new_hosts(count, ImageKind.PLAIN, checkout) as operator:
            row.samples.append(operator.set_up(count))
            packages = {host.name: _installed_packages(operator.lab, host.name) for host in operator.lab.hosts}
        with new_hosts(count, ImageKind.PLAIN, checkout) as operator:
            row.floors.append(operator.run(["sh", "-c", _installation(operator.lab, packages)]))
    return row


def _installed_packages(hosts: Lab, host: str) -> list[str]:
    return hosts.exec(host, ["sed", "-n", "s/^package //p", "/var/lib/mesosctl/manifest"]).stdout.decode().split()


def _installation(hosts: Lab, packages: dict[str, list[str]]) -> str:
    """A script that installs packages on all hosts in parallel, and fails if one of them does."""
    install = "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -y -q install --no-install-recommends"
    logins = [shlex.join(hosts.ssh_command(host, f"{install} {' '.join(names)}")) for host, names in packages.items()]
    starts = "".join(f'{login} & pids="$pids $!"\n' for login in logins)
    return f"{starts}for pid in $pids; do wait $pid || exit; done"


def running_cluster(groups: Sequence[str], count: int, rounds: int, checkout: Path) -> list[Row]:
    """The rows that share one cluster. It grows by an agent with each round of `add`."""
    addition = Row(f"{count} hosts, one more agent", f"the same for {SMALL_CLUSTER} hosts", ADD_GOAL)
    with new_hosts(count + rounds if "add" in groups else count, ImageKind.BAKED, checkout) as operator:
        if "add" in groups:
            operator.set_up(SMALL_CLUSTER)
            addition.floors = _add_agents(operator, SMALL_CLUSTER, rounds)
        operator.set_up(count)
        rows = _unchanged(operator, count, rounds) if "unchanged" in groups else []
        if "add" in groups:
            addition.samples = _add_agents(operator, count, rounds)
            rows.append(addition)
    return rows


def _add_agents(operator: Operator, count: int, rounds: int) -> list[Spent]:
    return [operator.set_up(count + added) for added in range(1, rounds + 1)]


def _unchanged(operator: Operator, count: int, rounds: int) -> list[Row]:
    rows = []
    for command, goal in UNCHANGED.items():
        row = Row(f"{count} hosts, `{command[0]}` without changes", f"`{' '.join(FLOOR)}`", goal)
        for _ in range(rounds):
            row.floors.append(operator.mesosctl(*FLOOR))
            row.samples.append(operator.mesosctl(*command))
        rows.append(row)
    return rows


HEAD = (
    "| | s | floor | its s | times the floor | goal | CPU of the client, s | CPU of the hosts, s |\n"
    "|---|---|---|---|---|---|---|---|"
)


def line(row: Row) -> str:
    """Medians as a line of a Markdown table; in brackets the CPU times of the floor."""

    def middle(samples: Sequence[Spent], measure: str) -> str:
        return f"{median(getattr(sample, measure) for sample in samples):.1f}"

    cells = (
        row.title,
        middle(row.samples, "wall"),
        row.floor_title,
        middle(row.floors, "wall"),
        f"{row.ratio:.2f}",
        f"{row.goal:g}",
        *(f"{middle(row.samples, cpu)} ({middle(row.floors, cpu)})" for cpu in ("client_cpu", "hosts_cpu")),
    )
    return f"| {' | '.join(cells)} |"


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.cluster", description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=GROUPS, default=GROUPS)
    parser.add_argument("--hosts", type=int, default=20, help="size of the running cluster (default: 20)")
    parser.add_argument("--bare-hosts", type=int, default=3, help="hosts of the first run (default: 3)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--checkout", type=Path, default=Path(__file__).parents[2], help="measure another checkout")
    parser.add_argument("--json", type=Path, help="write all samples to this file")
    options = parser.parse_args(arguments)
    if "add" in options.rows and options.hosts < SMALL_CLUSTER + options.rounds:
        parser.error(f"add needs at least {SMALL_CLUSTER + options.rounds} hosts")
    return options


def main(arguments: Sequence[str] | None = None) -> None:
    options = _options(arguments)
    checkout = options.checkout.absolute()
    rows = []
    print(HEAD, flush=True)
    if {"unchanged", "add"} & set(options.rows):
        rows += running_cluster(options.rows, options.hosts, options.rounds, checkout)
        print("\n".join(map(line, rows)), flush=True)
    if "first" in options.rows:
        rows.append(first_run(options.bare_hosts, options.rounds, checkout))
        print(line(rows[-1]))
    if options.json:
        options.json.write_text(json.dumps([asdict(row) for row in rows], indent=1) + "\n")


if __name__ == "__main__":
    main()
