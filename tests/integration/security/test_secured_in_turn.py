"""An open cluster becomes a secured one while it works, and goes back: its servers are restarted one by one."""

import http.client
import itertools
import json
import os
import random
import signal
import ssl
import subprocess
import sys
import threading
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from tests.helpers.logs import assert_no_traceback
from tests.helpers.ports import SITE_PORTS, free_port
from tests.helpers.sites.authority import Authority
from tests.helpers.waiting import eventually
from tests.integration.zookeeper import ZooKeeper

WAIT_SECONDS = 180.0
SECRETS = {"ops": "s3cret-ops", "agent": "s3cret-agent", "marathon": "s3cret-marathon"}
ZOOKEEPER_LOGIN = "stack:s3cret-zk"
OPEN, MIXED, STRICT, PLAIN = "open", "mixed", "strict", "plain"
"""PLAIN: without TLS and requirements, but with the credentials that programs show, which frameworks cannot lose."""
APP = {"cmd": "exec python3 -m http.server $PORT0", "cpus": 0.1, "mem": 32, "instances": 2}
POD = {
    "id": "/pod",
    "scaling": {"kind": "fixed", "instances": 2},
    "containers": [
        {
            "name": "web",
            "resources": {"cpus": 0.1, "mem": 32},
            "endpoints": [{"name": "http", "hostPort": 0}],
            "exec": {"command": {"shell": "exec python3 -m http.server $ENDPOINT_HTTP"}},
        }
    ],
}


class Cluster:
    """Two masters, agents and Marathons. Each is started in one of the modes above."""

    def __init__(self, folder: Path, zookeeper: ZooKeeper) -> None:
        folder.chmod(0o755)
        self._folder = folder
        self._zookeeper = zookeeper
        self._variables = Authority(folder).variables()
        self._context = ssl.create_default_context(cafile=self._variables["LIBPROCESS_SSL_CA_FILE"])
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self.ports = {f"{program}-{number}": free_port() for program in PROGRAMS for number in (1, 2)}
        self._file("credentials", "\n".join(" ".join(each) for each in SECRETS.items()))
        for name, secret in SECRETS.items():
            self._file(name, f"{name} {secret}")
        self._file("secret", SECRETS["marathon"])
        self._file("key", "0123456789abcdef" * 2)

    def start(self, name: str, mode: str) -> None:
        program, _, number = name.partition("-")
        flags = PROGRAMS[program](self, int(number), self.ports[name], mode)
        variables = {} if mode in (OPEN, PLAIN) else dict(self._variables)
        if mode == MIXED:
            variables["LIBPROCESS_SSL_SUPPORT_DOWNGRADE"] = "true"
        with (self._folder / f"{name}.log").open("ab") as log:
            command = [sys.executable, "-m", f"mesosctl.runtime.{program}", *flags]
            self._running[name] = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | variables)

    def restart(self, name: str, mode: str) -> None:
        """Returns when it serves again, and what depends on it is back."""
        self.stop(name)
        self.start(name, mode)
        self.settle()

    def settle(self) -> None:
        for name in self._running:
            self.wait(partial(self._answers, name))
        self.wait(lambda: len([each for each in self.state()["slaves"] if each["active"]]) == 2)
        self.wait(lambda: [each for each in self.state()["frameworks"] if each["active"]])
        self.wait(lambda: self.marathon("/v2/leader"))

    def _answers(self, name: str) -> bool:
        return self.ask(name, "/ping" if name.startswith("marathon") else "/health") is not None

    def stop(self, name: str) -> None:
        process = self._running.pop(name)
        process.send_signal(signal.SIGTERM)
        process.wait(WAIT_SECONDS)

    def end(self) -> None:
        for name, process in self._running.items():
            process.send_signal(signal.SIGUSR1 if name.startswith("agent") else signal.SIGTERM)
        for process in self._running.values():
            process.wait(WAIT_SECONDS)

    def ask(self, name: str, path: str, method: str = "GET", body: str | None = None) -> bytes | None:
        """By HTTPS or HTTP, whichever is there; the body of an answer with a good status."""
        login = b64encode(f"ops:{SECRETS['ops']}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        port = self.ports[name]
        for connection in (
            http.client.HTTPSConnection("127.0.0.1", port, timeout=20, context=self._context),
            http.client.HTTPConnection("127.0.0.1", port, timeout=20),
        ):
            try:
                connection.request(method, path, body, headers)
                answer = connection.getresponse()
                found = answer.read()
                return found if answer.status in (200, 201) else None
            except OSError, http.client.HTTPException:
                continue
            finally:
                connection.close()
        return None

    def state(self) -> Any:
        """Of the leading master."""
        for name in ("master-1", "master-2"):
            if found := self.ask(name, "/state"):
                return json.loads(found)
        return {"slaves": [], "frameworks": []}

    def marathon(self, path: str, method: str = "GET", body: str | None = None) -> Any:
        found = [self.ask(name, path, method, body) for name in ("marathon-1", "marathon-2")]
        return json.loads(found[0]) if found[0] and found[1] else None

    def tasks(self) -> dict[str, int]:
        """The ports of the running tasks, by id, as the leading master knows them."""
        tasks = [task for framework in self.state()["frameworks"] for task in framework["tasks"]]
        return {
            each["id"]: int(each["resources"]["ports"].strip("[]").partition("-")[0])
            for each in tasks
            if each["state"] == "TASK_RUNNING"
        }

    def launch(self, path: str, body: object, expected: int) -> dict[str, int]:
        """Launch an app or a pod, and return all tasks once they answer."""
        self.wait(lambda: self.ask("marathon-1", path, "POST", json.dumps(body)))
        self.wait(lambda: len(self.tasks()) == expected and all(map(answers, self.tasks().values())))
        return self.tasks()

    def wait(self, condition: Callable[[], object]) -> None:
        eventually(condition, WAIT_SECONDS, explain=lambda: self.logs()[-20_000:])

    def logs(self) -> str:
        return "\n".join(f"{path.name}:\n{path.read_text()[-6000:]}" for path in sorted(self._folder.glob("*.log")))

    def master_flags(self, number: int, port: int, mode: str) -> list[str]:
        flags = ["--ip=127.0.0.1", f"--port={port}", f"--zk={self._url('mesos', mode)}", "--quorum=1"]
        flags += ["--zk_session_timeout=6secs", f"--work_dir={self._folder}/master-{number}"]
        if mode != OPEN:
            flags.append(f"--credentials={self._folder}/credentials")
        if mode == STRICT:
            flags += ["--authenticate_agents", "--authenticate_http_frameworks", *REQUIRED]
            flags.append("--http_framework_authenticators=basic")
        return flags

    def agent_flags(self, number: int, port: int, mode: str) -> list[str]:
        first = SITE_PORTS[0] + 50 * number
        flags = ["--ip=127.0.0.1", f"--port={port}", f"--master={self._url('mesos', mode)}"]
        flags += [f"--hostname=127.0.1.{number}", f"--work_dir={self._folder}/agent-{number}"]
        flags += [f"--resources=cpus:4;mem:1024;ports:[{first}-{first + 49}]", "--registration_backoff_factor=50ms"]
        flags.append("--executor_reregistration_timeout=15secs")
        if mode != OPEN:
            flags += [f"--credential={self._folder}/agent", f"--jwt_secret_key={self._folder}/key"]
        if mode == STRICT:
            flags += [f"--http_credentials={self._folder}/credentials", "--authenticate_http_executors", *REQUIRED]
        return flags

    def marathon_flags(self, number: int, port: int, mode: str) -> list[str]:
        flags = ["--hostname", "127.0.0.1", "--zk", self._url("marathon", mode), "--master", self._url("mesos", mode)]
        flags += ["--zk_session_timeout", "6000", "--http_address", "127.0.0.1", "--http_port", str(port)]
        if mode != OPEN:
            flags += ["--mesos_authentication", "--mesos_authentication_principal", "marathon"]
            flags += ["--mesos_authentication_secret_file", f"{self._folder}/secret"]
        if mode == STRICT:
            flags += ["--disable_http", "--https_address", "127.0.0.1", "--https_port", str(port)]
            flags += ["--http_credentials", f"ops:{SECRETS['ops']}"]
        return flags

    def _url(self, path: str, mode: str) -> str:
        """In a file, since it has a password in it."""
        url = self._zookeeper.url(f"{self._folder.name}/{path}", "" if mode == OPEN else ZOOKEEPER_LOGIN)
        return url if mode == OPEN else f"file://{self._file(f'{path}-url', url)}"

    def _file(self, name: str, content: str) -> Path:
        path = self._folder / name
        path.write_text(content)
        path.chmod(0o600)
        return path


PROGRAMS = {"master": Cluster.master_flags, "agent": Cluster.agent_flags, "marathon": Cluster.marathon_flags}
REQUIRED = ("--authenticate_http_readonly", "--authenticate_http_readwrite")


def answers(port: int) -> bool:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request("GET", "/")
        return connection.getresponse().status == 200
    except OSError, http.client.HTTPException:
        return False
    finally:
        connection.close()


class Visitors:
    """Ask every instance of the app again and again, and count."""

    def __init__(self, ports: Iterable[int]) -> None:
        self.answered = self.failed = 0
        self._ports = [*ports]
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Visitors:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._ended.wait(0.1):
            for port in self._ports:
                if answers(port):
                    self.answered += 1
                else:
                    self.failed += 1


@pytest.fixture
def cluster(tmp_path: Path, zookeeper: ZooKeeper) -> Iterator[Cluster]:
    made = Cluster(tmp_path, zookeeper)
    yield made
    made.end()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_an_app_keeps_answering_while_its_cluster_is_secured(cluster: Cluster, seed: int) -> None:
    names = sorted(cluster.ports)
    for name in names:
        cluster.start(name, OPEN)
    cluster.settle()
    cluster.launch("/v2/apps", {"id": "/web", **APP}, 2)
    tasks = cluster.launch("/v2/pods", POD, 4)
    chance = random.Random(seed)

    def restart(mode: str) -> None:
        for name in chance.sample(names, len(names)):
            cluster.restart(name, mode)
            cluster.wait(lambda: cluster.tasks() == tasks)

    with Visitors(tasks.values()) as visitors:
        restart(MIXED)
        restart(STRICT)
        for name, path in itertools.product(names, ("/flags", "/state", "/v2/info")):
            assert "s3cret" not in (cluster.ask(name, path) or b"").decode()
    print(f"On the way there, {visitors.answered} requests were answered and {visitors.failed} failed")
    assert not visitors.failed
    tasks = cluster.launch("/v2/apps", {"id": "/later", **APP}, 6)
    with Visitors(tasks.values()) as visitors:
        restart(MIXED)
        restart(PLAIN)
    print(f"On the way back, {visitors.answered} requests were answered and {visitors.failed} failed")
    assert not visitors.failed
    logs = cluster.logs()
    assert "s3cret" not in logs
    assert_no_traceback(logs)
