"""The loss of an agent's host, beside Nomad: `python -m tests.bench.lost_host [--nomad PROGRAM] [--rounds N]`.

Seconds until its task runs on another host. A host is a network namespace on a bridge, and is lost as by a power cut:
its link goes first, so that not even its kernel says goodbye. Each round has a new cluster, in namespaces of its own
(see `beside_nomad`). It needs root.
"""

import argparse
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from abc import ABC, abstractmethod
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.bench.beside_nomad import GET_NOMAD, NAMESPACES, THIS_CHECKOUT
from tests.bench.failover import until
from tests.helpers import processes
from tests.helpers.waiting import eventually

SERVERS, ONLY_AGENT = (1, 2, 3), 4
"""As in the tutorial, the servers are agents too."""
ALONE, WITH_LEADERS = "alone", "with-leaders"
ROWS = {ALONE: "an agent's host", WITH_LEADERS: "the host of an agent and the leaders"}
TASK = "sleep 100000"
SETTLE_SECONDS = (6, 12)
"""The fault comes at any point between two heartbeats."""
LIMIT_SECONDS = 900.0


def address(host: int) -> str:
    return f"192.0.2.{host}"


def ip(command: str) -> str:
    return subprocess.run(["ip", *command.split()], check=True, stdout=subprocess.PIPE, text=True).stdout


def call(host: int, port: int, path: str, body: object = None) -> Any:
    """Raises OSError, also for a status that is not a success."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{address(host)}:{port}{path}", data, {"Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as answer:
        return json.load(answer)


class Hosts:
    """Only for the first process of new namespaces for the network, processes and mounts."""

    def __init__(self, folder: Path) -> None:
        if os.getpid() != 1:
            raise SystemExit("--inside is for this program's own use")
        self.folder = folder
        self._programs: dict[tuple[int, str], subprocess.Popen[bytes]] = {}
        subprocess.run(["mount", "-t", "tmpfs", "run", "/run"], check=True)  # `ip netns` keeps its names there
        ip("link add switch type bridge")
        ip(f"address add {address(254)}/24 dev switch")
        ip("link set switch up")
        for host in (*SERVERS, ONLY_AGENT):
            ip(f"netns add h{host}")
            ip(f"link add cable{host} master switch up type veth peer name eth0 netns h{host}")
            ip(f"-n h{host} address add {address(host)}/24 dev eth0")
            ip(f"-n h{host} link set eth0 up")
            ip(f"-n h{host} link set lo up")

    def spawn(self, host: int, name: str, *command: str) -> None:
        """`ip netns exec` hides the control groups, so the agents of different hosts cannot meet in them."""
        self._run(host, name, ["ip", "netns", "exec", f"h{host}", *command])

    def _run(self, host: int, name: str, command: Any) -> None:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "PYTHONPATH": str(THIS_CHECKOUT)}
        with (self.folder / f"{name}{host}.log").open("ab") as log:
            self._programs[host, name] = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def program(self, host: int, name: str) -> subprocess.Popen[bytes]:
        return self._programs[host, name]

    def start_again(self, host: int, name: str) -> None:
        self._run(host, name, self.program(host, name).args)

    def power_off(self, host: int) -> None:
        ip(f"link set cable{host} down")
        processes.kill(*map(int, ip(f"netns pids h{host}").split()))


class System(ABC):
    def __init__(self, hosts: Hosts) -> None:
        self.hosts = hosts

    @abstractmethod
    def start_servers(self) -> int:
        """Return the host of the leaders."""

    @abstractmethod
    def start_agent(self, host: int) -> None: ...

    @abstractmethod
    def run_task(self) -> object:
        """Ask for one instance of `TASK`, without a health check."""

    @abstractmethod
    def is_complete(self, leader: int, agents: int) -> bool:
        """Whether so many agents are registered, and the leader has its standbys."""


class Bundled(System):
    ZOOKEEPER = "zk://" + ",".join(f"{address(host)}:2181" for host in SERVERS)

    def start_servers(self) -> int:
        leader = SERVERS[-1]  # ZooKeeper prefers the highest id, so it has to elect a new leader too
        for host in reversed(SERVERS):
            self._start_zookeeper(host)
        self._start_candidates(leader)
        until(lambda: call(leader, 8080, "/v2/info")["frameworkId"])
        for host in SERVERS[:-1]:
            self._start_candidates(host)
        return leader

    def _start_zookeeper(self, host: int) -> None:
        data = self.hosts.folder / f"zookeeper{host}"
        data.mkdir()
        (data / "myid").write_text(f"{host}\n")
        lines = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"]
        lines += [f"dataDir={data}", "clientPort=2181"]
        lines += [f"server.{server}={address(server)}:2888:3888" for server in SERVERS]
        (data / "zoo.cfg").write_text("\n".join(lines))
        server = ("-cp", "/usr/share/java/zookeeper.jar", "org.apache.zookeeper.server.quorum.QuorumPeerMain")
        self.hosts.spawn(host, "zookeeper", "java", "-Xmx256m", *server, str(data / "zoo.cfg"))

    def _start_candidates(self, host: int) -> None:
        own = (f"--ip={address(host)}", f"--work_dir={self.hosts.folder}/master{host}")
        self._start(host, "master", f"--zk={self.ZOOKEEPER}/mesos", "--quorum=2", "--quick_agent_detection", *own)
        self._start(host, "marathon", f"--master={self.ZOOKEEPER}/mesos", f"--zk={self.ZOOKEEPER}/marathon")

    def start_agent(self, host: int) -> None:
        own = (f"--ip={address(host)}", f"--work_dir={self.hosts.folder}/agent{host}")
        as_installed = "--executor_reregistration_timeout=15secs"
        self._start(host, "agent", f"--master={self.ZOOKEEPER}/mesos", as_installed, *own)

    def _start(self, host: int, program: str, *flags: str) -> None:
        module = f"mesosctl.runtime.{program}"
        self.hosts.spawn(host, program, sys.executable, "-m", module, f"--hostname={address(host)}", *flags)

    def run_task(self) -> object:
        app = {"id": "app", "cmd": f"exec {TASK}", "cpus": 0.01, "mem": 10, "portDefinitions": []}
        return call(SERVERS[0], 8080, "/v2/apps", app)

    def is_complete(self, leader: int, agents: int) -> bool:
        leaders = {call(host, 8080, "/v2/leader")["leader"] for host in SERVERS}
        active = call(leader, 5050, "/metrics/snapshot")["master/slaves_active"]
        return leaders == {f"{address(leader)}:8080"} and active == agents


class Nomad(System):
    def __init__(self, hosts: Hosts, program: str) -> None:
        super().__init__(hosts)
        self._program = program

    def start_servers(self) -> int:
        join = {"retry_join": [address(host) for host in SERVERS], "retry_interval": "1s"}
        for host in SERVERS:
            self._start(host, "server", {"server": {"enabled": True, "bootstrap_expect": 3, "server_join": join}})
        return until(self._leader)

    def _leader(self) -> int:
        leader = call(SERVERS[0], 4646, "/v1/status/leader")
        return next((host for host in SERVERS if leader == f"{address(host)}:4647"), 0)

    def start_agent(self, host: int) -> None:
        options = {
            "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
            "driver.allowlist": "raw_exec",
        }
        client = {
            "enabled": True,
            "servers": [address(server) for server in SERVERS],
            "network_interface": "eth0",
            "options": options,
            "cpu_total_compute": 4000,
            "gc_disk_usage_threshold": 100,
        }
        plugin = [{"raw_exec": [{"config": [{"enabled": True}]}]}]
        self._start(host, "client", {"client": client, "plugin": plugin, "ports": {"http": 5646}})

    def _start(self, host: int, name: str, role: dict[str, Any]) -> None:
        configuration = {
            "name": f"{name}{host}",
            "data_dir": str(self.hosts.folder / f"{name}{host}"),
            "bind_addr": address(host),
            "disable_update_check": True,
            "consul": dict.fromkeys(("auto_advertise", "server_auto_join", "client_auto_join"), False),
        }
        file = self.hosts.folder / f"{name}{host}.json"
        file.write_text(json.dumps(configuration | role))
        self.hosts.spawn(host, name, self._program, "agent", "-config", str(file))

    def run_task(self) -> object:
        task = {
            "Name": "task",
            "Driver": "raw_exec",
            "Config": {"command": "/bin/sh", "args": ["-c", f"exec {TASK}"]},
            "Resources": {"CPU": 10, "MemoryMB": 10},
            "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
        }
        group = {"Name": "group", "Count": 1, "EphemeralDisk": {"SizeMB": 10}, "Tasks": [task]}
        return call(SERVERS[0], 4646, "/v1/jobs", {"Job": {"ID": "app", "Datacenters": ["*"], "TaskGroups": [group]}})

    def is_complete(self, leader: int, agents: int) -> bool:
        ready = sum(node["Status"] == "ready" for node in call(leader, 4646, "/v1/nodes"))
        has_standbys = call(leader, 4646, "/v1/operator/autopilot/health")["FailureTolerance"] == 1
        return ready == agents and has_standbys and self._leader() == leader


def seconds_until_replaced(system: System, row: str) -> float:
    leader = system.start_servers()
    lost = leader if row == WITH_LEADERS else ONLY_AGENT
    system.start_agent(lost)
    until(system.run_task)
    first = until(lambda: processes.running(TASK))

    others = [host for host in SERVERS if host != lost]
    for host in others:
        system.start_agent(host)
    until(lambda: system.is_complete(leader, agents=len(others) + 1))
    time.sleep(random.uniform(*SETTLE_SECONDS))

    start = time.monotonic()
    system.hosts.power_off(lost)
    eventually(lambda: set(processes.running(TASK)) - set(first), LIMIT_SECONDS, interval=0.2)
    return time.monotonic() - start


def _inside(nomad: str, folder: Path, row: str) -> None:
    hosts = Hosts(folder)
    try:
        print(seconds_until_replaced(Bundled(hosts) if nomad == "none" else Nomad(hosts, nomad), row))
    except BaseException:
        for log in folder.glob("*.log"):
            print(f"{log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
        raise


def one_round(nomad: str, row: str) -> float:
    """Measure Nomad's program, or with `none` the bundled runtime."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder:
        inside = ["--inside", folder, "--nomad", nomad, "--rows", row]
        command = [*NAMESPACES, sys.executable, "-m", "tests.bench.lost_host", *inside]
        return round(float(subprocess.check_output(command, cwd=THIS_CHECKOUT)), 1)


def measure(nomad: str, rows: list[str], rounds: int) -> dict[str, dict[str, list[float]]]:
    """The samples, by row and system."""
    samples: dict[str, dict[str, list[float]]] = {row: {} for row in rows}
    with ThreadPoolExecutor(rounds) as pool:
        # A new leader of Nomad waits five minutes for its clients. Those idle rounds run beside the others.
        has_long_rounds = nomad != "none" and WITH_LEADERS in rows
        long_rounds = [pool.submit(one_round, nomad, WITH_LEADERS) for _ in range(rounds) if has_long_rounds]
        for row in rows:
            samples[row]["mesosctl"] = [one_round("none", row) for _ in range(rounds)]
        if nomad != "none" and ALONE in rows:
            samples[ALONE]["Nomad"] = [one_round(nomad, ALONE) for _ in range(rounds)]
        if has_long_rounds:
            samples[WITH_LEADERS]["Nomad"] = [future.result() for future in long_rounds]
    return samples


def table(samples: dict[str, dict[str, list[float]]]) -> str:
    """Medians and ranges, as Markdown."""
    lines = [["lost", "mesosctl", "Nomad", "times Nomad"], ["---"] * 4]
    for row, systems in samples.items():
        ours, nomad = systems["mesosctl"], systems.get("Nomad")
        beside = [_cell(nomad), f"{statistics.median(ours) / statistics.median(nomad):.2f}"] if nomad else ["", ""]
        lines.append([ROWS[row], _cell(ours), *beside])
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def _cell(seconds: list[float]) -> str:
    return f"{statistics.median(seconds):.1f} ({min(seconds):.1f} to {max(seconds):.1f})"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.lost_host", description=__doc__)
    parser.add_argument("--nomad", default="nomad", help="its program; `none` leaves Nomad out")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--json", type=Path, help="write the samples to this file, too")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        _inside(options.nomad, options.inside, options.rows[0])
        return

    if os.geteuid() != 0:
        parser.error("creating namespaces needs root")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    nomad = options.nomad
    if nomad != "none":
        if not (program := shutil.which(nomad)):
            parser.error(f"Nomad is missing: {GET_NOMAD}")
        nomad = str(Path(program).absolute())

    samples = measure(nomad, options.rows, options.rounds)
    print(f"{table(samples)}\n\nload of the machine, one minute: {os.getloadavg()[0]:.1f}")
    if options.json:
        options.json.write_text(json.dumps(samples, indent=1) + "\n")


if __name__ == "__main__":
    main()
