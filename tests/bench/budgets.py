"""What a run costs a host, in counts that do not depend on the machine's load: processes, round trips and bytes."""

import json
import re
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from tests.bench import ssh_traffic
lazy from tests.cluster.conftest import Cluster

ROOM = 1.1
"""The factor by which processes and bytes may exceed their recorded counts."""


@dataclass
class Cost:
    """The cost of one run to one host."""

    processes: int = 0
    """All that descend from sshd, including those of the login. Threads do not count."""
    sessions: int = 0
    round_trips: int = 0
    """The programs that were sent. The client waits for the answer to each."""
    sent: int = 0
    """Bytes of programs and files."""
    programs: Counter[str] = field(default_factory=Counter)
    """How often each program was executed: where to look when there are too many processes."""

    def within(self, budget: Cost) -> bool:
        """Sessions and round trips get no room, because each one makes every run wait for the network."""
        return (
            self.sessions <= budget.sessions
            and self.round_trips <= budget.round_trips
            and self.processes <= budget.processes * ROOM
            and self.sent <= budget.sent * ROOM
        )


CLUSTER = {
    ("bootstrap", "--yes"): (
        Cost(processes=214, sessions=1, round_trips=4, sent=134_000),
        Cost(processes=107, sessions=1, round_trips=3, sent=124_000),
    ),
    ("plan",): (
        Cost(processes=172, sessions=1, round_trips=2, sent=124_000),
        Cost(processes=103, sessions=1, round_trips=2, sent=117_000),
    ),
    ("start-cluster",): (
        Cost(processes=349, sessions=1, round_trips=5, sent=83_000),
        Cost(processes=116, sessions=1, round_trips=4, sent=71_000),
    ),
    ("status",): (
        Cost(processes=181, sessions=1, round_trips=1, sent=18_000),
        Cost(processes=63, sessions=1, round_trips=1, sent=11_000),
    ),
    ("doctor",): (
        Cost(processes=580, sessions=1, round_trips=11, sent=169_000),
        Cost(processes=289, sessions=1, round_trips=9, sent=114_000),
    ),
    ("verify",): (
        Cost(processes=740, sessions=1, round_trips=10, sent=243_000),
        Cost(processes=416, sessions=1, round_trips=7, sent=166_000),
    ),
}
"""The costs of a server with all roles and of an agent, measured in a secured cluster that needs no change."""
CONCURRENT_COMMANDS = ("doctor", "verify")
"""On a busy machine, their late checks get a round trip of their own, and those that wait long get another session."""
SPARE_SESSIONS, SPARE_ROUND_TRIPS = 2, 4


def assert_within_budgets(cluster: Cluster) -> None:
    """Run the commands of `CLUSTER` on a running cluster whose only server is h1, and check what each costs a host."""
    excesses = []
    for command, (server_budget, agent_budget) in CLUSTER.items():
        for host, cost in measure_command(cluster, command).items():
            print(command[0], host, cost)
            budget = server_budget if host == "h1" else agent_budget
            if command[0] in CONCURRENT_COMMANDS:
                budget = replace(
                    budget,
                    sessions=budget.sessions + SPARE_SESSIONS,
                    round_trips=budget.round_trips + SPARE_ROUND_TRIPS,
                )
            if not cost.within(budget):
                excesses.append(f"{command[0]} on {host} costs {cost}, but its budget is {budget}")
    assert not excesses, "\n".join(excesses)


def measure_command(cluster: Cluster, arguments: Sequence[str]) -> dict[str, Cost]:
    """Run a command in a process of its own, and return its cost to each host that it has contacted."""
    sshds = {host.name: _sshd(cluster, host.container) for host in cluster.lab.hosts}
    with tempfile.NamedTemporaryFile() as file, _count_processes(sshds) as costs:
        command = cluster.command(sys.executable, "-m", ssh_traffic.__name__, file.name, *arguments)
        done = subprocess.run(
            command, env=cluster.environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600
        )
        assert done.returncode == 0, f"{arguments[0]} failed, or found changes:\n{done.stdout}{done.stderr}"
        traffic = json.load(file)
    return {host: replace(costs[host], **counts) for host, counts in sorted(traffic.items())}


@contextmanager
def counting(sshds: Mapping[str, int]) -> Iterator[dict[str, Cost]]:
    """Count what this process asks of hosts, given their sshds' process ids by name. Read the costs afterwards."""
    with _count_processes(sshds) as costs, ssh_traffic.count_traffic() as traffic:
        yield costs
    for host, counts in traffic.items():
        costs[host] = replace(costs[host], **counts)


@contextmanager
def _count_processes(sshds: Mapping[str, int]) -> Iterator[dict[str, Cost]]:
    costs = {name: Cost() for name in sshds}
    with ExitStack() as stack:
        for name, pid in sshds.items():
            stack.enter_context(_traced(pid, costs[name]))
        yield costs


@contextmanager
def _traced(pid: int, cost: Cost) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder:
        # A file for each process, so that no call is split over two lines. Only successful calls, because the kernel
        # restarts a fork that a signal interrupts.
        command = ["strace", "-ff", "-z", "-e", "trace=process", "-o", f"{folder}/trace", "-p", str(pid)]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
            assert strace.stderr
            try:
                first_line = strace.stderr.readline()
                assert "attached" in first_line, first_line
                # It names every further process too, and would stop them all at a full pipe.
                threading.Thread(target=strace.stderr.read, daemon=True).start()
                yield
            finally:
                strace.terminate()
                strace.wait()
        calls = "".join(file.read_text(errors="replace") for file in Path(folder).iterdir())
    cost.processes = len(re.findall(r"(?m)^(?:v?fork|clone3?)\((?!.*CLONE_THREAD)", calls))
    cost.programs.update(re.findall(r'(?m)^execve\("[^"]*?([^"/]*)"', calls))


def _sshd(cluster: Cluster, container: str) -> int:
    """The process id, on this machine, of a lab host's listening sshd."""
    processes = cluster.lab.docker.run("top", container, "-o", "pid,args").splitlines()
    return next(int(line.split()[0]) for line in processes if "[listener]" in line)
