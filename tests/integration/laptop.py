"""A secured cluster with Docker on loopback, and a client that has only Marathon's address, the CA and a login."""

import fcntl
import http.client
import json
import os
import pty
import select
import signal
import ssl
import struct
import subprocess
import sys
import tempfile
import termios
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from tests.helpers.logs import assert_no_traceback
from tests.helpers.sites.authority import Authority
from tests.integration.docker_engine import IMAGE, PROGRAMS, make_image
from tests.integration.programs import WAIT_SECONDS
from tests.integration.site_with_logins import Site, password

MESOSCTL = (sys.executable, "-m", "mesosctl")
SLEEP = "exec sleep 1000"


class Laptop(Site):
    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.tls = Authority(folder).variables()
        self.ca_file = self.tls["LIBPROCESS_SSL_CA_FILE"]

    def _start(self, program: str, arguments: list[str], flags: tuple[str, ...]) -> None:
        if program == "agent":
            flags += ("--containerizers=docker,mesos", "--docker_remove_delay=0secs")
        if program == "marathon":
            arguments = [each for each in arguments if not each.startswith("--http_port")]
            flags += ("--disable_http", "--https_address=127.0.0.1", f"--https_port={self.marathon_port}")
            flags += (f"--logins={self.folder}/logins",)
        with patch.dict(os.environ, self.tls):
            super()._start(program, arguments, flags)

    def connect(self, port: int) -> http.client.HTTPConnection:
        context = ssl.create_default_context(cafile=self.ca_file)
        return http.client.HTTPSConnection("127.0.0.1", port, timeout=WAIT_SECONDS, context=context)

    def environment(self, who: str = "admin") -> dict[str, str]:
        return os.environ | {
            "MESOSCTL_MARATHON": f"https://127.0.0.1:{self.marathon_port}",
            "MESOSCTL_CA_FILE": self.ca_file,
            "MESOSCTL_USER": who,
            "MESOSCTL_PASSWORD": password(who),
        }

    def run(self, *words: str, who: str = "admin", input: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            [*MESOSCTL, *words], input=input, env=self.environment(who), capture_output=True, timeout=2 * WAIT_SECONDS
        )

    @contextmanager
    def running(self, *words: str, **streams: Any) -> Iterator[subprocess.Popen[bytes]]:
        streams = streams or {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen([*MESOSCTL, *words], env=self.environment(), **streams) as process:
            try:
                yield process
            finally:
                process.kill()

    @contextmanager
    def at_terminal(self, *words: str) -> Iterator[Terminal]:
        ours, theirs = pty.openpty()
        terminal = Terminal(ours)
        terminal.resize(30, 100)
        try:
            with self.running(*words, preexec_fn=lambda: os.login_tty(theirs)) as terminal.process:
                yield terminal
        finally:
            os.close(ours)
            os.close(theirs)


class Terminal:
    process: subprocess.Popen[bytes]

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self.screen = ""

    @property
    def is_raw(self) -> bool:
        return not termios.tcgetattr(self._descriptor)[3] & termios.ICANON

    def type(self, keys: str) -> None:
        os.write(self._descriptor, keys.encode())

    def resize(self, rows: int, columns: int) -> None:
        fcntl.ioctl(self._descriptor, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def expect(self, text: str) -> None:
        while text not in self.screen:
            assert select.select([self._descriptor], [], [], WAIT_SECONDS)[0], self.screen
            self.screen += os.read(self._descriptor, 2**16).decode(errors="replace")


@contextmanager
def laptop() -> Iterator[Laptop]:
    """Needs a Docker engine."""
    make_image(programs=(*PROGRAMS, "stty"))
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        site = Laptop(Path(folder))
        try:
            site.start()
            _deploy(site)
            yield site
        finally:
            site.kill("marathon")
            site.kill("agent", signal.SIGUSR1)
            site.stop()
            owned = ["docker", "ps", "-aq", f"--filter=ancestor={IMAGE}"]
            for container in subprocess.run(owned, capture_output=True, text=True).stdout.split():
                subprocess.run(["docker", "rm", "-f", container], capture_output=True)
            subprocess.run(["docker", "rmi", "-f", IMAGE], capture_output=True)
        assert_no_traceback(site.log("agent"), site.log("master"))


def _deploy(site: Laptop) -> None:
    container = {"type": "DOCKER", "docker": {"image": IMAGE}}
    site.deploy("/shop/web", cmd=SLEEP, user="nobody")
    site.deploy("/other", cmd=SLEEP, user="nobody")
    site.deploy("/shop/image", cmd=SLEEP, container=container, networks=[{"mode": "container/bridge"}])
    site.deploy("/shop/host-network", cmd=SLEEP, container=container)
    resources, command = {"cpus": 0.1, "mem": 32}, {"command": {"shell": SLEEP}}
    members = [{"name": name, "resources": resources, "exec": command, "environment": {"PART": name}} for name in "ab"]
    pod = {"id": "/shop/pod", "user": "nobody", "containers": members}
    assert site.ask("admin", "POST", "/v2/pods", pod, site.marathon_port)[0] == 201
    site.wait(lambda: json.loads(site.ask("admin", "GET", "/v2/deployments", port=site.marathon_port)[1]) == [])
