"""Masters that a real ZooKeeper elects, and their agent."""

import http.client
import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.helpers.ports import TASK_PORTS_FLAG, free_port
from tests.helpers.waiting import ends_of_logs, eventually

WAIT_SECONDS = 60.0
SESSION_SECONDS = 4.0


class Cluster:
    """Two masters and an agent on one ZooKeeper. Masters are named by their ports."""

    def __init__(self, folder: Path, url: str) -> None:
        self.folder = folder
        self.url = url
        self.masters = [free_port(), free_port()]
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    def start_master(self, port: int) -> None:
        arguments = [
            f"--port={port}",
            f"--zk={self.url}",
            "--quorum=1",
            f"--zk_session_timeout={SESSION_SECONDS}secs",
            f"--work_dir={self.folder / str(port)}",
        ]
        self._start(str(port), "master", arguments)
        self.wait(lambda: self.ask(port, "/health")[0] == 200)

    def start_agent(self) -> None:
        (self.folder / "url").write_text(f"{self.url}\n")
        arguments = [
            f"--port={free_port()}",
            f"--master=file://{self.folder / 'url'}",
            f"--zk_session_timeout={SESSION_SECONDS}secs",
            f"--work_dir={self.folder / 'agent'}",
            f"--resources=cpus:2;mem:512;disk:1024;{TASK_PORTS_FLAG}",
            "--registration_backoff_factor=10ms",
            *([] if os.geteuid() == 0 else ["--no-switch_user"]),
        ]
        self._start("agent", "agent", arguments)
        self.wait(lambda: self.slaves(self.leader()))

    def leader(self) -> int:
        """The port of the master that leads, waiting for it."""
        found: list[int] = []

        def look() -> bool:
            found[:] = [port for port in self.masters if self.ask(port, "/state")[0] == 200]
            return bool(found)

        self.wait(look)
        assert len(found) == 1
        return found[0]

    def slaves(self, port: int) -> list[dict[str, Any]]:
        status, _, body = self.ask(port, "/slaves")
        return [each for each in json.loads(body)["slaves"] if each["active"]] if status == 200 else []

    def ask(self, port: int, path: str) -> tuple[int, str | None, bytes]:
        """Status (0 for no answer), Location and body of a GET."""
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.headers.get("Location"), answer.read()
        except OSError, http.client.HTTPException:
            return 0, None, b""
        finally:
            connection.close()

    def send(self, name: object, number: signal.Signals) -> None:
        self._running[str(name)].send_signal(number)

    def ended(self, name: object) -> int:
        """The exit status, waiting for it."""
        status = self._running.pop(str(name)).wait(WAIT_SECONDS)
        assert isinstance(status, int)
        return status

    def log(self, name: object) -> str:
        return (self.folder / f"{name}.log").read_text()

    def wait(self, condition: Callable[[], object]) -> None:
        eventually(condition, WAIT_SECONDS, explain=lambda: ends_of_logs(self.folder))

    def stop(self) -> None:
        for process in self._running.values():
            process.send_signal(signal.SIGCONT)
            process.terminate()
        for process in self._running.values():
            process.wait(WAIT_SECONDS)

    def _start(self, name: str, program: str, arguments: list[str]) -> None:
        with (self.folder / f"{name}.log").open("ab") as log:
            command = [sys.executable, "-m", f"mesosctl.runtime.{program}", "--ip=127.0.0.1", *arguments]
            self._running[name] = subprocess.Popen(command, stdout=log, stderr=log)
