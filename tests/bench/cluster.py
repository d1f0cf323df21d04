"""What operators wait for: the real commands on lab hosts, with the inventory that `init` writes.

Each row is compared with a floor that is measured in the same run. It judges nothing.
"""

import argparse
import compileall
import json
import os
import shlex
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from functools import partial
from pathlib import Path
from statistics import median

import yaml

from mesosctl import lab
from mesosctl.lab import ImageKind, Lab
from mesosctl.support.text import plural
from tests.bench import far_link
from tests.bench.measure import measure

GROUPS = ("unchanged", "start", "add", "first")
UNCHANGED = {("plan",): 3.0, ("bootstrap", "--yes"): 3.5, ("status",): 2.0, ("doctor",): 5.0, ("verify",): 10.0}
"""Commands for a cluster that needs no change, each with its goal as a multiple of `FLOOR`."""
DISTANT = {("doctor",): 4.0, ("verify",): 5.0}
"""The commands and goals of `--distant`."""
FLOOR = ("exec", "--", "true")
FLOOR_TITLE = f"`{' '.join(FLOOR)}`"
START_GOAL = 15.0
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
    goal: float | None
    samples: list[Spent] = field(default_factory=list)
    floors: list[Spent] = field(default_factory=list)

    def add(self, sample: Spent, floor: Spent) -> None:
        self.samples.append(sample)
        self.floors.append(floor)
        print(f"  {self.title}: {sample.wall:.1f} s, floor {floor.wall:.1f} s", file=sys.stderr)

    @property
    def ratio(self) -> float:
        return median(sample.wall / floor.wall for sample, floor in zip(self.samples, self.floors, strict=True))


class Operator:
    """Types commands for the hosts of a lab, on a control machine that has never seen them."""

    def __init__(self, hosts: Lab, folder: Path, checkout: Path, round_trip: float = 0) -> None:
        """`round_trip`: seconds between this machine and the hosts. They stay close to each other."""
        self.lab, self.folder = hosts, folder
        link = shlex.join([sys.executable, "-I", "-S", far_link.__file__])
        self._proxy = f"ProxyCommand={link} %h %p {round_trip}" if round_trip else "ProxyCommand=none"
        self._ssh_config = folder / "ssh_config"
        self._ssh_config.write_text(f"{self._proxy}\n")
        self._inventory = folder / "inventory.yaml"
        self._log = folder / "log"
        self.environment = {
            "MESOSCTL_STATE": str(folder / "state"),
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
        inventory = yaml.safe_load(self._inventory.read_text())
        inventory["ssh"]["config"] = str(self._ssh_config)
        self._inventory.write_text(yaml.safe_dump(inventory, sort_keys=False))

    def set_up(self, count: int) -> Spent:
        """Make the lab's first hosts a running cluster."""
        self.declare(count)
        return self.mesosctl("bootstrap", "--yes") + self.mesosctl("start-cluster")

    def mesosctl(self, *arguments: str) -> Spent:
        return self.run([sys.executable, "-P", "-m", "mesosctl", *arguments])

    def ssh(self, commands: Mapping[str, str]) -> Spent:
        """Run a command on each host with OpenSSH, in parallel, and with the key exchange that mesosctl uses."""
        script = ""
        for host, command in commands.items():
            program, *arguments = self.lab.ssh_command(host, command)
            login = [program, "-o", self._proxy, "-o", "KexAlgorithms=curve25519-sha256", *arguments]
            script += f'{shlex.join(login)} & pids="$pids $!"\n'
        return self.run(["sh", "-c", f"{script}for pid in $pids; do wait $pid || exit; done"])

    def run(self, command: Sequence[str]) -> Spent:
        """Raises RuntimeError, also for a `plan` with changes, and for a `status` that is not green."""
        before = self.read_hosts_cpu()
        sample = measure(command, self._log, timeout=TIMEOUT, env=self.environment)
        if sample.status:
            output = self._log.read_text()[-3000:]
            raise RuntimeError(f"{shlex.join(command)} exited with {sample.status}:\n{output}")
        return Spent(wall=sample.wall, client_cpu=sample.cpu, hosts_cpu=self.read_hosts_cpu() - before)

    def read_hosts_cpu(self) -> float:
        return sum(self.read_cpu_by_host())

    def read_cpu_by_host(self) -> list[float]:
        return [_cpu_seconds(Path(f"/proc/{pid}/root/sys/fs/cgroup")) for pid in self._inits]


def _cpu_seconds(groups: Path) -> float:
    if (usage := groups / "cpuacct/cpuacct.usage").exists():
        return int(usage.read_text()) / 1e9
    counters = dict(line.split() for line in (groups / "cpu.stat").read_text().splitlines())
    return int(counters["usage_usec"]) / 1e6


@contextmanager
def new_hosts(count: int, kind: ImageKind, checkout: Path, round_trip: float = 0) -> Iterator[Operator]:
    name = f"bench-{os.getpid()}"
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        try:
            yield Operator(lab.up(name, count, kind), Path(folder), checkout, round_trip)
        finally:
            lab.down(name)


def first_run(count: int, rounds: int, checkout: Path) -> Row:
    """Bare hosts, beside a script that installs the packages that mesosctl has installed on each."""
    row = Row(f"{plural(count, 'bare host')}, `bootstrap` and `start-cluster`", "only the packages", FIRST_GOAL)
    for _ in range(rounds):
        with new_hosts(count, ImageKind.PLAIN, checkout) as operator:
            sample = operator.set_up(count)
            packages = {host.name: _installed_packages(operator.lab, host.name) for host in operator.lab.hosts}
        with new_hosts(count, ImageKind.PLAIN, checkout) as operator:
            row.add(sample, operator.ssh({host: _installation(names) for host, names in packages.items()}))
    return row


def _installed_packages(hosts: Lab, host: str) -> list[str]:
    return hosts.exec(host, ["sed", "-n", "s/^package //p", "/var/lib/mesosctl/manifest"]).stdout.decode().split()


def _installation(packages: Sequence[str]) -> str:
    install = "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -y -q install --no-install-recommends"
    return f"{install} {' '.join(packages)}"


def running_cluster(options: argparse.Namespace, checkout: Path) -> Iterator[Row]:
    """The rows of `unchanged` and `start`. Each first start needs new hosts; the other commands use the first lab."""
    count = options.hosts
    installation = Row(f"{count} hosts, the first `bootstrap`", FLOOR_TITLE, None)
    start = Row(f"{count} hosts, the first `start-cluster`", FLOOR_TITLE, START_GOAL)
    for number in range(options.labs if "start" in options.rows else 1):
        with new_hosts(count, ImageKind.BAKED, checkout, options.round_trip / 1000) as operator:
            operator.declare(count)
            operator.mesosctl(*FLOOR)  # a host's first login costs more than later ones
            floor = operator.mesosctl(*FLOOR)
            installation.add(operator.mesosctl("bootstrap", "--yes"), floor)
            start.add(operator.mesosctl("start-cluster"), floor)
            if number == 0 and "unchanged" in options.rows:
                yield from _unchanged(operator, count, options.rounds, DISTANT if options.distant else UNCHANGED)
    if "start" in options.rows:
        yield from (installation, start)


def _unchanged(operator: Operator, count: int, rounds: int, goals: Mapping[tuple[str, ...], float]) -> Iterator[Row]:
    def measured(title: str, goal: float | None, work: Callable[[], Spent]) -> Row:
        row = Row(f"{count} hosts, {title}", FLOOR_TITLE, goal)
        for _ in range(rounds):
            floor = operator.mesosctl(*FLOOR)
            row.add(work(), floor)
        return row

    yield measured("a plain `ssh` loop", None, lambda: operator.ssh({host.name: "true" for host in operator.lab.hosts}))
    for command, goal in goals.items():
        yield measured(f"`{command[0]}`", goal, partial(operator.mesosctl, *command))


def one_more_agent(count: int, rounds: int, checkout: Path) -> Row:
    """The cluster grows by an agent with each round."""
    row = Row(f"{count} hosts, one more agent", f"the same for {SMALL_CLUSTER} hosts", ADD_GOAL)
    with new_hosts(count + rounds, ImageKind.BAKED, checkout) as operator:
        row.floors = _add_agents(operator, SMALL_CLUSTER, rounds)
        row.samples = _add_agents(operator, count, rounds)
    return row


def _add_agents(operator: Operator, count: int, rounds: int) -> list[Spent]:
    operator.set_up(count)
    return [operator.set_up(count + added) for added in range(1, rounds + 1)]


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
        f"{row.goal:g}" if row.goal else "",
        *(f"{middle(row.samples, cpu)} ({middle(row.floors, cpu)})" for cpu in ("client_cpu", "hosts_cpu")),
    )
    return f"| {' | '.join(cells)} |"


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.cluster", description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=GROUPS, default=GROUPS)
    parser.add_argument("--hosts", type=int, default=20, help="size of the running cluster (default: 20)")
    parser.add_argument("--bare-hosts", type=int, nargs="+", default=[1, 3], help="sizes of first (default: 1 3)")
    parser.add_argument("--rounds", type=int, default=3, help="samples of unchanged and add (default: 3)")
    parser.add_argument("--labs", type=int, help="samples of start and first, each on new hosts (default: --rounds)")
    parser.add_argument("--round-trip", type=float, default=0, metavar="MS", help="to the hosts of unchanged and start")
    parser.add_argument("--distant", action="store_true", help="only doctor and verify, on 3 hosts at 100 ms")
    parser.add_argument("--checkout", type=Path, default=Path(__file__).parents[2], help="measure another checkout")
    parser.add_argument("--json", type=Path, help="write all samples to this file")
    options = parser.parse_args(arguments)
    if options.distant:
        options.rows, options.hosts, options.round_trip = ["unchanged"], 3, 100
    options.labs = options.labs or options.rounds
    if options.round_trip and {"add", "first"} & set(options.rows):
        parser.error("--round-trip needs --rows unchanged, start or both")
    if "add" in options.rows and options.hosts < SMALL_CLUSTER + options.rounds:
        parser.error(f"add needs at least {SMALL_CLUSTER + options.rounds} hosts")
    return options


def _rows(options: argparse.Namespace, checkout: Path) -> Iterator[Row]:
    if {"unchanged", "start"} & set(options.rows):
        yield from running_cluster(options, checkout)
    if "add" in options.rows:
        yield one_more_agent(options.hosts, options.rounds, checkout)
    if "first" in options.rows:
        yield from (first_run(count, options.labs, checkout) for count in options.bare_hosts)


@contextmanager
def install_copy(checkout: Path) -> Iterator[Path]:
    """A copy of the package with its bytecode, as pip leaves it. The checkout may be read-only, or change meanwhile."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        shutil.copytree(checkout / "mesosctl", Path(folder, "mesosctl"))
        compileall.compile_dir(folder, quiet=1)
        yield Path(folder)


def main(arguments: Sequence[str] | None = None) -> None:
    options = _options(arguments)
    documents = []
    print(HEAD, flush=True)
    with install_copy(options.checkout) as checkout:
        for row in _rows(options, checkout):
            print(line(row), flush=True)
            documents.append(asdict(row))
            if options.json:
                options.json.write_text(json.dumps(documents, indent=1) + "\n")


if __name__ == "__main__":
    main()
