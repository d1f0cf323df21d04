"""A cluster with three Marathons and an ingress, and web apps on it whose visitors never retry."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from mesosctl.errors import ExitCode
from tests.cluster import release_app
from tests.cluster.conftest import Cluster
from tests.cluster.traffic_programs import Attempt, Client, Traffic
from tests.cluster.workload import VOLUMES
from tests.helpers.waiting import eventually

ROLES = {"h1": "zookeeper master marathon agent", "h2": "marathon agent ingress", "h3": "marathon agent"}
PROGRAM = "/usr/local/share/release_app.py"
UNAVAILABLE = (OSError, HTTPException)


def send_request(address: str, port: int, method: str, path: str, body: object = None, **headers: str) -> str:
    """Send one request on a new connection, and return the body. Raise HTTPException unless it has succeeded."""
    with closing(HTTPConnection(address, port, timeout=30)) as connection:
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json", **headers})
        response = connection.getresponse()
        text = response.read().decode()
    if response.status >= 300:
        raise HTTPException(response.status)
    return text


class ReleaseSite:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def set_up(self) -> None:
        self.cluster.edit(lambda document: document.update(marathon=VOLUMES, names={"enabled": False}))
        self.cluster.mesosctl("bootstrap", "--yes")
        self.cluster.mesosctl("start-cluster")
        program = Path(release_app.__file__).read_bytes()
        for host in ROLES:
            self.cluster.lab.exec(host, ["sh", "-c", f"cat >{PROGRAM}"], stdin=program).check_returncode()

    def ask_marathon(self, method: str, path: str, body: object = None) -> Any:
        return json.loads(send_request(self.cluster.lab.host("h1").address, 8080, method, path, body))

    def replace_leader(self) -> None:
        """Kill the leading Marathon, and wait until another one answers."""
        leader = self._find_leader()
        self.cluster.kill(leader, "marathon")
        eventually(lambda: self._find_leader() != leader and self.ask_marathon("GET", "/v2/apps"), ignoring=UNAVAILABLE)

    def _find_leader(self) -> str:
        name = self.ask_marathon("GET", "/v2/leader")["leader"].rpartition(":")[0]
        (leader,) = (host.name for host in self.cluster.lab.hosts if name in (host.name, host.address))
        return leader


class WebApp:
    """An app that runs `release_app.py`. `log` has the commands that were run for it, with their output."""

    def __init__(self, site: ReleaseSite, name: str, fields: dict[str, Any]) -> None:
        self.site = site
        self.name = name
        self.log: list[str] = []
        self.attempts: list[Attempt] = []
        self._fields = fields
        self._host_name = f"{name}.example.test"
        self._processes: list[subprocess.Popen[str]] = []

    def write(self, version: str, mode: str, **fields: Any) -> str:
        """Write a definition of the app, and return the file's path."""
        definition = {
            "cmd": f"exec /usr/bin/python3 -S {PROGRAM}",
            "instances": 2,
            "env": {"VERSION": version, "MODE": mode},
            "portDefinitions": [{}],
            "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": self._host_name},
        }
        return self._write_file(self.name, definition | self._fields | fields)

    def write_worker(self, cmd: str) -> str:
        """Write the definition of a worker that depends on the app, and return the file's path."""
        return self._write_file(f"{self.name}-worker", {"cmd": cmd, "dependencies": [f"/{self.name}"]})

    def _write_file(self, name: str, fields: dict[str, Any]) -> str:
        file = self.site.cluster.inventory.with_name(f"{name}.json")
        file.write_text(json.dumps({"id": f"/{name}", "cpus": 0.01, "mem": 32, **fields}))
        return str(file)

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Start `mesosctl app` with these arguments."""
        self.log.append(f"{time.strftime('%X')} $ mesosctl app {' '.join(arguments)}")
        process = subprocess.Popen(
            [sys.executable, "-m", "mesosctl", "app", *arguments],
            env=self.site.cluster.environment(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self._processes.append(process)
        return process

    def finish(self, process: subprocess.Popen[str], expect: int | None) -> str:
        """Wait for a command, check its exit code unless `expect` is None, and return its output."""
        output, _ = process.communicate(timeout=300)
        self.log.append(f"{output}{time.strftime('%X')} exit code {process.returncode}")
        assert expect in (None, process.returncode), output
        assert "Traceback" not in output
        return output

    def run(self, *arguments: str, expect: int | None = ExitCode.OK) -> str:
        return self.finish(self.start(*arguments), expect)

    def visit(self) -> str:
        """Send one request through the ingress, and return the version that has answered."""
        return send_request(self.site.cluster.lab.host("h2").address, 80, "GET", "/", Host=self._host_name)

    @contextmanager
    def send_traffic(self) -> Iterator[None]:
        """Visit the app during the block. Afterwards, stop any command that is still running."""
        eventually(self.visit, ignoring=UNAVAILABLE)
        traffic = Traffic([Client("GET", 0.2, self.visit)])
        try:
            yield
        finally:
            self.attempts = traffic.stop()
            for process in self._processes:
                process.kill()
                process.wait()

    def fetch(self) -> dict[str, Any]:
        """Return the app as Marathon shows it, waiting for a leader if necessary."""
        return eventually(lambda: self.site.ask_marathon("GET", f"/v2/apps/{self.name}")["app"], ignoring=UNAVAILABLE)

    def list_tasks(self) -> set[str]:
        return {task["id"] for task in self.fetch()["tasks"]}

    def await_launch(self, version: str) -> None:
        """Wait until a task of this version runs or has failed."""

        def is_launched() -> bool:
            app = self.fetch()
            tasks = [task for task in app["tasks"] if task["state"] == "TASK_RUNNING"]
            launched = {task.get("version") for task in (*tasks, app.get("lastTaskFailure", {}))}
            return app["env"]["VERSION"] == version and app["version"] in launched

        eventually(is_launched, 120, interval=0.5)

    def await_only(self, version: str, instances: int = 2) -> None:
        """Wait until no deployment is left, and each task answers with this version at its own port."""
        addresses = {host.name: host.address for host in self.site.cluster.lab.hosts}

        def is_reached() -> bool:
            app = self.fetch()
            if app["deployments"] or app["env"]["VERSION"] != version or app["tasksRunning"] != instances:
                return False
            places = [(addresses.get(task["host"], task["host"]), task["ports"][0]) for task in app["tasks"]]
            answers = [send_request(*place, "GET", "/") for place in places]
            return answers == [version] * instances and self.visit() == version

        eventually(is_reached, 150, ignoring=UNAVAILABLE, interval=1, explain=self.fetch)
