"""The bundled runtime and Nomad behind one interface, each with one server and one agent on their default ports."""

import compileall
import http.client
import json
import os
import subprocess
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from tests.helpers.waiting import eventually

SLEEPER = "sleep 1000"
CPU_SHARE, MEM = 0.005, 10
PATIENCE_SECONDS = 120.0


def until(condition: Callable[[], object], pause: float = 0.01) -> None:
    eventually(condition, PATIENCE_SECONDS, ignoring=(ConnectionError,), interval=pause)


def call(port: int, path: str, body: object = None, method: str = "GET") -> Any:
    """Raises ConnectionError, also for a server that is not ready."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:
        data = None if body is None else json.dumps(body)
        connection.request(method, path, data, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        content = answer.read()
    if answer.status >= 300:
        raise ConnectionError(f"{method} {path}: {answer.status} {content[:300]!r}")
    return json.loads(content or "null")


class Orchestrator(ABC):
    listing: list[str]
    """The command that lists the apps."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder)}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}

    def spawn(self, name: str, *command: str) -> None:
        with (self.folder / f"{name}.log").open("wb") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=log, stderr=log)
        self._processes[name] = process

    def until_ready(self, is_ready: Callable[[], object]) -> None:
        def check() -> object:
            if ended := [name for name, process in self._processes.items() if process.poll() is not None]:
                raise RuntimeError(f"{ended[0]} has exited")
            return is_ready()

        until(check)

    @abstractmethod
    def start(self) -> None:
        """Return when apps can run."""

    @abstractmethod
    def run(self, name: str, count: int, version: int) -> None:
        """Create or change an app. An upgrade replaces a quarter of its instances at a time."""

    @abstractmethod
    def running(self, name: str) -> int: ...

    @abstractmethod
    def is_upgraded(self, name: str, count: int) -> bool:
        """Whether the instances of the latest version are running, and no others."""

    @abstractmethod
    def stop_all(self) -> None: ...


class Bundled(Orchestrator):
    """Master, agent and Marathon of a checkout, with their default flags and their state in files."""

    PORT = 8080

    def __init__(self, checkout: Path, folder: Path) -> None:
        super().__init__(folder)
        compileall.compile_dir(checkout / "mesosctl", quiet=2)
        self.environment["PYTHONPATH"] = str(checkout)
        program = str(Path(sys.executable).with_name("mesosctl"))
        self.listing = [program, "app", "list", "--marathon", f"http://127.0.0.1:{self.PORT}"]

    def start(self) -> None:
        master = "--master=127.0.0.1:5050"
        flags = {
            "master": ("--ip=127.0.0.1", f"--work_dir={self.folder}/master"),
            "agent": ("--ip=127.0.0.1", f"--work_dir={self.folder}/agent", master, "--resources=cpus:2;mem:4096"),
            "marathon": ("--http_address=127.0.0.1", f"--zk=file://{self.folder}/marathon", master, "--disable_ha"),
        }
        for name, own in flags.items():
            self.spawn(name, sys.executable, "-m", f"mesosctl.runtime.{name}", "--hostname=localhost", *own)
        self.until_ready(lambda: call(self.PORT, "/v2/info").get("frameworkId") and call(5050, "/slaves")["slaves"])

    def run(self, name: str, count: int, version: int) -> None:
        app = {"id": name, "cmd": f"exec {SLEEPER}", "cpus": CPU_SHARE, "mem": MEM, "instances": count}
        strategy = {"minimumHealthCapacity": 0.75, "maximumOverCapacity": 0}
        more = {"portDefinitions": [], "env": {"VERSION": str(version)}, "upgradeStrategy": strategy}
        call(self.PORT, f"/v2/apps/{name}", app | more, "PUT")

    def running(self, name: str) -> int:
        return int(call(self.PORT, f"/v2/apps/{name}")["app"]["tasksRunning"])

    def is_upgraded(self, name: str, count: int) -> bool:
        app = call(self.PORT, f"/v2/apps/{name}")["app"]
        return [(task["state"], task["version"]) for task in app["tasks"]] == [("TASK_RUNNING", app["version"])] * count

    def stop_all(self) -> None:
        call(self.PORT, "/v2/groups/?force=true", method="DELETE")


class Nomad(Orchestrator):
    """One process as server and client, with a data directory and the driver raw_exec."""

    PORT = 4646

    def __init__(self, program: Path, folder: Path) -> None:
        super().__init__(folder)
        self._program = str(program)
        self.listing = [self._program, "job", "status"]

    def start(self) -> None:
        options = {
            "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
            "driver.allowlist": "raw_exec",
        }
        client = {"enabled": True, "servers": ["127.0.0.1"], "network_interface": "lo", "options": options}
        room = {"cpu_total_compute": 4000, "memory_total_mb": 4096, "gc_max_allocs": 500}
        configuration = {
            "data_dir": str(self.folder / "nomad"),
            "bind_addr": "127.0.0.1",
            "advertise": dict.fromkeys(("http", "rpc", "serf"), "127.0.0.1"),
            "disable_update_check": True,
            "consul": dict.fromkeys(("auto_advertise", "server_auto_join", "client_auto_join"), False),
            "server": {"enabled": True, "bootstrap_expect": 1},
            "client": client | room | {"gc_disk_usage_threshold": 100},
            "plugin": [{"raw_exec": [{"config": [{"enabled": True}]}]}],
        }
        (file := self.folder / "nomad.json").write_text(json.dumps(configuration))
        self.spawn("nomad", self._program, "agent", "-config", str(file))
        self.until_ready(lambda: any(node["Status"] == "ready" for node in call(self.PORT, "/v1/nodes")))

    def run(self, name: str, count: int, version: int) -> None:
        task = {
            "Name": "task",
            "Driver": "raw_exec",
            "Config": {"command": "/bin/sh", "args": ["-c", f"exec {SLEEPER}"]},
            "Env": {"VERSION": str(version)},
            "Resources": {"CPU": 10, "MemoryMB": MEM},
            "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
        }
        # Like Marathon without health checks, it counts a running task as healthy. Its default would wait 10 s.
        update = {"MaxParallel": max(1, count // 4), "HealthCheck": "task_states", "MinHealthyTime": 1}
        group = {"Name": "group", "Count": count, "EphemeralDisk": {"SizeMB": 10}, "Update": update, "Tasks": [task]}
        job = {"ID": name, "Type": "service", "Datacenters": ["*"], "TaskGroups": [group]}
        call(self.PORT, "/v1/jobs", {"Job": job}, "POST")

    def running(self, name: str) -> int:
        return int(call(self.PORT, f"/v1/job/{name}/summary")["Summary"]["group"]["Running"])

    def is_upgraded(self, name: str, count: int) -> bool:
        version = call(self.PORT, f"/v1/job/{name}")["Version"]
        allocations = call(self.PORT, f"/v1/job/{name}/allocations")
        return [each["JobVersion"] for each in allocations if each["ClientStatus"] == "running"] == [version] * count

    def stop_all(self) -> None:
        for job in call(self.PORT, "/v1/jobs"):
            call(self.PORT, f"/v1/job/{job['ID']}", method="DELETE")
