"""The loss of a leader, beside Nomad: `python -m tests.bench.failover [--nomad PROGRAM] [--rounds N]`.

Seconds until a task runs that is requested at the moment of the fault. Each system has three servers and one agent with
default settings, on loopback in namespaces of its own (see `beside_nomad`). It needs root.
"""

import argparse
import asyncio
import http.client
import json
import os
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

import aiohttp

from mesosctl.runtime.balancing.follower import MarathonFollower
from tests.bench.beside_nomad import GET_NOMAD, NAMESPACES, THIS_CHECKOUT, cgroups_of_nomad, remove_cgroups_of_nomad
from tests.helpers import processes
from tests.helpers.waiting import eventually

SERVERS = (0, 1, 2)
FAULTS = ("killed", "frozen")
RESTART_SECONDS = 2.0
"""`RestartSec` of the units, ours and Nomad's."""
REQUEST_SECONDS = 1.0
"""After which the client gives up a request and repeats it."""
PATIENCE_SECONDS = 180.0
FOLLOWER = "ingress"
COLUMNS = {
    "master": "our master",
    "marathon": "our Marathon",
    "server": "Nomad",
    FOLLOWER: "the ingress, after the new Marathon leads",
}


def call(port: int, path: str, body: object = None) -> tuple[int, Any]:
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=REQUEST_SECONDS)) as connection:
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection.request(method, path, data, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        content = answer.read()
    return answer.status, json.loads(content) if answer.status < 300 else {}


def until[T](look: Callable[[], T]) -> T:
    """Return the first result that is true. Servers may be away meanwhile."""
    return eventually(look, PATIENCE_SECONDS, ignoring=(OSError, http.client.HTTPException), interval=0.05)


class System(ABC):
    kinds: tuple[str, ...]
    """Its kinds of servers that have a leader."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._processes: dict[str, subprocess.Popen[bytes]] = {}

    def spawn(self, name: str, *command: str) -> None:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "PYTHONPATH": str(THIS_CHECKOUT)}
        with (self.folder / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    @contextmanager
    def fault(self, name: str, fault: str) -> Iterator[None]:
        """A killed server is treated as systemd would. A frozen one stands for a host without power."""
        process = self._processes[name]
        restart = threading.Timer(RESTART_SECONDS, self.spawn, [name, *process.args])
        if fault == "killed":
            _kill(process)
            restart.start()
            yield
        else:
            process.send_signal(signal.SIGSTOP)
            yield
            _kill(process)
            restart.start()
        restart.join()

    def run_task(self, server: int, marker: int) -> None:
        until(lambda: self.request(server, marker))
        until(lambda: processes.running(f"sleep {marker}"))

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def leaders(self, kind: str) -> set[int | None]:
        """What each server takes for the leader; None if one is not ready for the next fault."""

    @abstractmethod
    def request(self, server: int, marker: int) -> bool:
        """Ask this server for a task `sleep MARKER`. Returns whether the request was accepted."""


def _kill(process: subprocess.Popen[bytes]) -> None:
    others = processes.descendants(process.pid)
    process.kill()
    process.wait()
    processes.kill(*others, number=signal.SIGTERM)


class Bundled(System):
    kinds = ("master", "marathon")

    def start(self) -> None:
        for number in SERVERS:
            self._start_zookeeper(number)
        zookeeper = "zk://" + ",".join(f"127.0.0.1:{2181 + number}" for number in SERVERS)
        masters = f"--master={zookeeper}/mesos"
        for number in SERVERS:
            own = ("--ip=127.0.0.1", f"--port={5060 + number}", f"--work_dir={self.folder}/master{number}")
            self._start(f"master{number}", "master", f"--zk={zookeeper}/mesos", "--quorum=2", *own)
            own = ("--http_address=127.0.0.1", f"--http_port={8080 + number}")
            self._start(f"marathon{number}", "marathon", masters, f"--zk={zookeeper}/marathon", *own)
        self._start("agent", "agent", masters, "--ip=127.0.0.1", f"--work_dir={self.folder}/agent")

    def _start(self, name: str, program: str, *flags: str) -> None:
        self.spawn(name, sys.executable, "-m", f"mesosctl.runtime.{program}", "--hostname=127.0.0.1", *flags)

    def _start_zookeeper(self, number: int) -> None:
        data = self.folder / f"zookeeper{number}"
        data.mkdir()
        (data / "myid").write_text(f"{number + 1}\n")
        lines = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"]
        lines += [f"dataDir={data}", f"clientPort={2181 + number}"]
        lines += [f"server.{server + 1}=127.0.0.1:{2888 + server}:{3888 + server}" for server in SERVERS]
        (data / "zoo.cfg").write_text("\n".join(lines))
        server = ("-cp", "/usr/share/java/zookeeper.jar", "org.apache.zookeeper.server.quorum.QuorumPeerMain")
        self.spawn(data.name, "java", "-Xmx256m", *server, str(data / "zoo.cfg"))

    def leaders(self, kind: str) -> set[int | None]:
        ask = self._leading_master if kind == "master" else self._leading_marathon
        return set(map(ask, SERVERS))

    def _leading_master(self, server: int) -> int | None:
        with closing(http.client.HTTPConnection("127.0.0.1", 5060 + server, timeout=REQUEST_SECONDS)) as connection:
            connection.request("GET", "/redirect")
            return _server(connection.getresponse().headers["Location"], 5060)

    def _leading_marathon(self, server: int) -> int | None:
        return _server(call(8080 + server, "/v2/leader")[1].get("leader"), 8080)

    def request(self, server: int, marker: int) -> bool:
        app = {"id": f"a{marker}", "cmd": f"exec sleep {marker}", "cpus": 0.01, "mem": 10, "portDefinitions": []}
        return call(8080 + server, "/v2/apps", app)[0] in (201, 409)

    def began_to_lead(self) -> float:
        """When the latest Marathon did, by its log."""
        lines = [line for log in self.folder.glob("marathon*.log") for line in log.read_text().splitlines()]
        latest = max(line for line in lines if line.endswith("This Marathon is now the leader"))
        return datetime.fromisoformat(" ".join(latest.split()[:2])).timestamp()


class Nomad(System):
    kinds = ("server",)
    CLIENT = 3

    def __init__(self, folder: Path, program: str) -> None:
        super().__init__(folder)
        self._program = program

    def start(self) -> None:
        join = {"retry_join": [f"127.0.0.1:{4800 + number}" for number in SERVERS], "retry_interval": "1s"}
        for number in SERVERS:
            self._start(number, {"server": {"enabled": True, "bootstrap_expect": 3, "server_join": join}})
        options = {
            "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
            "driver.allowlist": "raw_exec",
        }
        client = {
            "enabled": True,
            "servers": [f"127.0.0.1:{4700 + number}" for number in SERVERS],
            "network_interface": "lo",
            "options": options,
            "cpu_total_compute": 4000,
            "gc_disk_usage_threshold": 100,
        }
        self._start(self.CLIENT, {"client": client, "plugin": [{"raw_exec": [{"config": [{"enabled": True}]}]}]})

    def _start(self, number: int, role: dict[str, Any]) -> None:
        configuration = {
            "name": f"n{number}",
            "data_dir": str(self.folder / f"n{number}"),
            "bind_addr": "127.0.0.1",
            "ports": {"http": 4600 + number, "rpc": 4700 + number, "serf": 4800 + number},
            "advertise": dict.fromkeys(("http", "rpc", "serf"), "127.0.0.1"),
            "disable_update_check": True,
            "consul": dict.fromkeys(("auto_advertise", "server_auto_join", "client_auto_join"), False),
        }
        file = self.folder / f"n{number}.json"
        file.write_text(json.dumps(configuration | role))
        self.spawn(f"server{number}", self._program, "agent", "-config", str(file))

    def leaders(self, kind: str) -> set[int | None]:
        if call(4600, "/v1/operator/autopilot/health")[1].get("FailureTolerance") != 1:
            return {None}
        return {_server(call(4600 + server, "/v1/status/leader")[1], 4700) for server in SERVERS}

    def request(self, server: int, marker: int) -> bool:
        task = {
            "Name": "task",
            "Driver": "raw_exec",
            "Config": {"command": "/bin/sh", "args": ["-c", f"exec sleep {marker}"]},
            "Resources": {"CPU": 10, "MemoryMB": 10},
            "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
        }
        group = {"Name": "group", "Count": 1, "EphemeralDisk": {"SizeMB": 10}, "Tasks": [task]}
        job = {"ID": f"a{marker}", "Datacenters": ["*"], "TaskGroups": [group]}
        return call(4600 + server, "/v1/jobs", {"Job": job})[0] == 200


def _server(address: str | None, first_port: int) -> int | None:
    return int(address.rpartition(":")[2]) - first_port if address else None


class _Access(NamedTuple):
    marathons: tuple[str, ...]
    login: str = ""
    authorities: str = ""


class Follower(MarathonFollower):
    """Follows the routes as an ingress does, in the worst place: connected to the leader itself."""

    def __init__(self, leader: int) -> None:
        access = _Access(tuple(f"http://127.0.0.1:{8080 + (leader + step) % len(SERVERS)}" for step in SERVERS))
        super().__init__(lambda: access, "routes", 0.3)
        self.first_answers: dict[str, float] = {}
        """When each leader's first answer came."""

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        async with session.get(f"{url}/v2/ingress", params={"after": digest}, raise_for_status=True) as response:
            self.first_answers.setdefault(response.headers["X-Marathon-Leader"], time.time())
            return str((await response.json())["digest"])

    @contextmanager
    def running(self) -> Iterator[None]:
        async def follow_until_stopped() -> None:
            following = asyncio.create_task(self.follow())
            await asyncio.to_thread(stop.wait)
            following.cancel()

        stop = threading.Event()
        thread = threading.Thread(target=lambda: asyncio.run(follow_until_stopped()))
        thread.start()
        try:
            until(lambda: self.first_answers)
            yield
        finally:
            stop.set()
            thread.join()


def settled_leader(system: System, kind: str) -> int:
    def agreed() -> set[int | None]:
        leaders = system.leaders(kind)
        return leaders if len(leaders) == 1 and None not in leaders else set()

    (leader,) = until(agreed)
    assert leader is not None
    return leader


def one_failover(system: System, kind: str, fault: str, marker: int) -> dict[str, float]:
    """Seconds, by column."""
    leader = settled_leader(system, kind)
    follower = Follower(leader)
    with ExitStack() as stack:
        if kind == "marathon":
            stack.enter_context(follower.running())
        time.sleep(random.uniform(1, 4))  # faults come at any point between two heartbeats
        start = time.monotonic()
        stack.enter_context(system.fault(f"{kind}{leader}", fault))
        system.run_task((leader + 1) % len(SERVERS), marker)
        seconds = {kind: time.monotonic() - start}
        if kind == "marathon":
            assert isinstance(system, Bundled)
            until(lambda: len(follower.first_answers) > 1)
            seconds[FOLLOWER] = max(follower.first_answers.values()) - system.began_to_lead()
    return seconds


def measure(system: System, faults: list[str], rounds: int) -> dict[str, dict[str, list[float]]]:
    """The samples, by fault and column."""
    markers = iter(range(1000, 10_000))
    system.start()
    system.run_task(0, next(markers))
    samples: dict[str, dict[str, list[float]]] = {fault: defaultdict(list) for fault in faults}
    for fault in faults:
        for kind in system.kinds * rounds:
            for column, seconds in one_failover(system, kind, fault, next(markers)).items():
                samples[fault][column].append(round(seconds, 2))
            settled_leader(system, kind)
    return samples


def _inside(nomad: str, folder: Path, faults: list[str], rounds: int) -> None:
    if os.getpid() != 1:
        raise SystemExit("--inside is for this program's own use")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    try:
        print(json.dumps(measure(Bundled(folder) if nomad == "none" else Nomad(folder, nomad), faults, rounds)))
    except BaseException:
        for log in folder.glob("*.log"):
            print(f"{log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
        raise


def in_namespaces(nomad: str, faults: list[str], rounds: int) -> dict[str, dict[str, list[float]]]:
    """Measure Nomad's program, or with `none` the bundled runtime."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder, ExitStack() as stack:
        if nomad != "none":
            stack.callback(remove_cgroups_of_nomad)
        inside = ["--inside", folder, "--nomad", nomad, "--rounds", str(rounds), "--faults", *faults]
        command = [*NAMESPACES, sys.executable, "-m", "tests.bench.failover", *inside]
        return json.loads(subprocess.run(command, cwd=THIS_CHECKOUT, stdout=subprocess.PIPE, check=True).stdout)


def table(samples: dict[str, dict[str, list[float]]]) -> str:
    """Medians and ranges, as Markdown."""
    columns = [column for column in COLUMNS if all(column in row for row in samples.values())]
    rows = [["the leader is", *(COLUMNS[column] for column in columns)], ["---"] * (len(columns) + 1)]
    rows += [[fault, *(_cell(row[column]) for column in columns)] for fault, row in samples.items()]
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def _cell(seconds: list[float]) -> str:
    return f"{statistics.median(seconds):.1f} ({min(seconds):.1f} to {max(seconds):.1f})"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.failover", description=__doc__)
    parser.add_argument("--nomad", default="nomad", help="its program; `none` leaves Nomad out")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--json", type=Path, help="write the samples to this file, too")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        _inside(options.nomad, options.inside, options.faults, options.rounds)
        return
    if os.geteuid() != 0:
        parser.error("creating namespaces needs root")
    systems = ["none"]
    if options.nomad != "none":
        if not (program := shutil.which(options.nomad)):
            parser.error(f"Nomad is missing: {GET_NOMAD}")
        if groups := cgroups_of_nomad():  # a second Nomad would kill the tasks in them
            parser.error(f"another Nomad uses {groups[0]}; if none is running, remove its cgroups with rmdir")
        systems.append(str(Path(program).absolute()))
    samples: dict[str, dict[str, list[float]]] = {fault: {} for fault in options.faults}
    for system in systems:
        for fault, columns in in_namespaces(system, options.faults, options.rounds).items():
            samples[fault] |= columns
    print(f"{table(samples)}\n\nload of the machine, one minute: {os.getloadavg()[0]:.1f}")
    if options.json:
        options.json.write_text(json.dumps(samples, indent=1) + "\n")


if __name__ == "__main__":
    main()
