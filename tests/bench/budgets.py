"""What a run costs a host, in counts that do not depend on the machine's load: processes, round trips and bytes."""

from __future__ import annotations

import os
import re
import subprocess
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any
from unittest import mock

from mesosctl.cli import root
from mesosctl.transport import Completed
from mesosctl.transport.pool import EMPTY_PROGRAM
from mesosctl.transport.sessions.session import CommandSession
from mesosctl.transport.ssh import SshConnection

if TYPE_CHECKING:
    from tests.cluster.conftest import Cluster

ROOM = 1.5
"""Processes and bytes grow a little with every feature, so only a jump by this factor fails a test."""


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
    ("bootstrap", "--yes"): Cost(processes=202, sessions=1, round_trips=4, sent=110_000),
    ("plan",): Cost(processes=160, sessions=1, round_trips=2, sent=99_000),
    ("start-cluster",): Cost(processes=352, sessions=2, round_trips=5, sent=83_000),
    ("status",): Cost(processes=176, sessions=1, round_trips=1, sent=17_000),
}
"""Measured on a secured host that runs ZooKeeper, a master, an agent with names, and Marathon, if nothing changes."""


def assert_within_budgets(cluster: Cluster) -> None:
    """Run the commands of `CLUSTER` on a bootstrapped and running cluster, and check what each costs every host."""
    sshds = {host.name: _sshd(cluster, host.container) for host in cluster.lab.hosts}
    for command, budget in CLUSTER.items():
        with mock.patch.dict(os.environ, cluster.environment()), counting(sshds) as costs:
            assert not root.main(command, standalone_mode=False), f"{command[0]} failed, or found changes"
        over = {name: cost for name, cost in costs.items() if not cost.within(budget)}
        assert not over, f"{command[0]} exceeds its budget {budget}: {over}"


@contextmanager
def counting(sshds: Mapping[str, int]) -> Iterator[dict[str, Cost]]:
    """Count what this process asks of hosts, given their sshds' process ids by name. Read the costs afterwards."""
    costs = {name: Cost() for name in sshds}
    cost_of: dict[CommandSession, Cost] = {}
    begin, run, send = SshConnection._open_session, SshConnection.run, CommandSession.send

    def counted_begin(connection: SshConnection, *arguments: Any) -> CommandSession:
        session = begin(connection, *arguments)
        cost_of[session] = costs[connection._host.name]
        cost_of[session].sessions += 1
        return session

    def counted_run(connection: SshConnection, *arguments: Any, **options: Any) -> Completed:
        # Whether an idle login is tested depends on the machine's load.
        costs[connection._host.name].round_trips += arguments[0] != EMPTY_PROGRAM
        return run(connection, *arguments, **options)

    def counted_send(session: CommandSession, data: bytes) -> bool:
        cost_of[session].sent += len(data)
        return send(session, data)

    with ExitStack() as stack:
        for name, pid in sshds.items():
            stack.enter_context(_traced(pid, costs[name]))
        stack.enter_context(mock.patch.object(SshConnection, "_open_session", counted_begin))
        stack.enter_context(mock.patch.object(SshConnection, "run", counted_run))
        stack.enter_context(mock.patch.object(CommandSession, "send", counted_send))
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
